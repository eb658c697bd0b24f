import { describe, expect, it } from 'vitest';
import { InlineAttachmentScanner, type RequestBodyDocumentShape } from './attachment-scanner.ts';

/** Scans a text in pieces of `pieceBytes`. Gives the contents, and the text with `#` in their place. */
function scanned(text: string, shape: RequestBodyDocumentShape, pieceBytes: number) {
  const scanner = new InlineAttachmentScanner(shape);
  const bytes = Buffer.from(text);
  const contents: string[] = [];
  let rest = '';
  let isInside = false;
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    for (const part of scanner.scan(bytes.subarray(at, at + pieceBytes))) {
      const piece = Buffer.from(part.bytes).toString('latin1');
      if (part.kind === 'text') rest += piece;
      else {
        if (!isInside) contents.push('');
        contents.push(`${contents.pop()}${piece}`);
        if (part.isLast) rest += '#';
        isInside = !part.isLast;
      }
    }
  }
  return { contents, rest: Buffer.from(rest, 'latin1').toString() };
}

const document = String.raw`{ "_id" : "é\"{[", "data":"no", "list":[{"_attachments":{"a":{"data":"no"}}}, "\\"],
  "_attachments":{"a \"b\"":{"data" : "AAAA","content_type":"x"}, "data":{"data":"BB\/B","more":{"data":"no"}},
  "c":{"stub":true}}, "deep":[[[[[[[{"data":"no"}]]]]]]], "_attachments2":{"a":{"data":"no"}}, "z":1.5e3 }`;
const without = document.replace('AAAA', '#').replace(String.raw`BB\/B`, '#');

describe('The scanner for contents', () => {
  it.each([1, 2, 3, 7, 64, 10_000])('finds them in a document in pieces of %i bytes', (pieceBytes) => {
    const { contents, rest } = scanned(document, 'document', pieceBytes);
    expect(contents).toEqual(['AAAA', String.raw`BB\/B`]);
    expect(rest).toBe(without);
  });

  it.each([1, 5, 10_000])('finds them in a list of documents in pieces of %i bytes', (pieceBytes) => {
    const list = `{"new_edits":true,"other":[${document}],"docs":[${document},{"_id":"b"},${document}]}`;
    const { contents, rest } = scanned(list, 'documents', pieceBytes);
    expect(contents).toHaveLength(4);
    expect(rest).toBe(`{"new_edits":true,"other":[${document}],"docs":[${without},{"_id":"b"},${without}]}`);
  });

  it.each(['', ']]]}', '{"a', '[{"_attachments":', '"\\'])('leaves %j to others', (text) => {
    expect(scanned(text, 'document', 2)).toEqual({ contents: [], rest: text });
  });
});

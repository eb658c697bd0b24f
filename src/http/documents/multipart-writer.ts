/**
 * Documents with their attachments as `multipart/related` (the JSON first, then each content as it is), and several
 * revisions as `multipart/mixed` of those.
 */

import { randomBytes } from 'node:crypto';
import type { Database } from '../../database/database.ts';
import type { DocumentRevision, OpenRevision } from '../../database/model.ts';
import { renderDocument } from '../../document/document.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { StreamedAnswer } from '../exchange/streamed-answer.ts';
import {
  contentOf,
  contentsFor,
  type DocumentView,
  historyShown,
  throughHooks,
  withoutHiddenPath,
  writeStubbed,
} from './document-answer.ts';

/**
 * The parts of one multipart body. CouchDB's replicator is strict: nothing may follow the last boundary, and file names are
 * sent unencoded.
 */
export class PartsWriter {
  readonly answer: StreamedAnswer;
  readonly #boundary: string;
  #delimiter = '--';

  constructor(answer: StreamedAnswer, boundary: string) {
    this.answer = answer;
    this.#boundary = boundary;
  }

  /** Begins a part. The bytes that the answer gets next are its content. */
  begin(headers: readonly string[]): void {
    this.answer.text(`${this.#delimiter}${this.#boundary}\r\n${headers.join('\r\n')}\r\n\r\n`);
    this.#delimiter = '\r\n--';
  }

  end(): void {
    this.answer.text(`${this.#delimiter}${this.#boundary}--`);
  }
}

/** The database and the exchange of a document, and the multipart body that it belongs to. */
export interface Writing {
  readonly exchange: Exchange;
  readonly database: Database;
  readonly parts: PartsWriter;
}

const jsonHeader = 'Content-Type: application/json';

export function newBoundary(): string {
  return randomBytes(16).toString('hex');
}

export function multipartType(kind: 'related' | 'mixed', boundary: string): string {
  return `multipart/${kind}; boundary="${boundary}"`;
}

/** Writes a document and the contents that its view shows: a whole `multipart/related` body. */
export async function writeRelated(
  { exchange, database, parts }: Writing,
  document: DocumentRevision,
  view: DocumentView,
): Promise<void> {
  const { answer } = parts;
  const wanted = contentsFor(document, view);
  const following = new Set(wanted.map((attachment) => attachment.name));
  const json = renderDocument(withoutHiddenPath(document, view), {
    following,
    ...historyShown(exchange, database, document),
  });
  parts.begin([jsonHeader]);
  answer.bytes(throughHooks(exchange, database, json));
  for (const attachment of wanted) {
    const { name, contentType, length } = attachment;
    parts.begin([
      `Content-Disposition: attachment; filename="${withoutControls(name)}"`,
      `Content-Type: ${contentType}`,
      `Content-Length: ${length}`,
    ]);
    for await (const chunk of contentOf(exchange, database, answer, attachment)) {
      answer.bytes(chunk);
      if (answer.isFull) await answer.flush();
    }
  }
  parts.end();
}

/** One part of a `multipart/mixed` answer: a document, a document with contents, or a note that it is missing. */
export async function writeRevisionPart(writing: Writing, revision: OpenRevision, view: DocumentView): Promise<void> {
  const { exchange, database, parts } = writing;
  if (revision.kind === 'missing') {
    writeErrorPart(parts, { missing: revision.revision });
    return;
  }
  const { document } = revision;
  if (contentsFor(document, view).length > 0) {
    const boundary = newBoundary();
    const type = `Content-Type: ${multipartType('related', boundary)}`;
    parts.begin([`X-Doc-Id: ${withoutControls(document.id)}`, `X-Rev-Id: ${document.revision}`, type]);
    await writeRelated({ exchange, database, parts: new PartsWriter(parts.answer, boundary) }, document, view);
    return;
  }
  parts.begin([jsonHeader]);
  writeStubbed(exchange, database, parts.answer, withoutHiddenPath(document, view));
}

/** CouchDB's replicator recognises an error by `error="true"`. */
export function writeErrorPart(parts: PartsWriter, error: object): void {
  parts.begin([`${jsonHeader}; error="true"`]);
  parts.answer.text(JSON.stringify(error));
}

/** Control characters could end the header line, so they are percent-encoded. Quotes and backslashes stay, as in CouchDB. */
function withoutControls(name: string): string {
  return name.replace(/\p{Cc}/gu, (character) => encodeURIComponent(character));
}

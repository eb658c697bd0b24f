/**
 * Turns a plain text into a rich one with a paragraph for each line, and keeps its words once when several editors do that apart.
 * A device's editor converts, and every join of rich texts ends here (rich-text-join.ts).
 *
 *     Plan⏎Buy tea        <paragraph>Plan</paragraph><paragraph>Buy tea</paragraph>
 *
 * 1. A conversion is the only edit of a Yjs author whose number follows from the blocks. It refers to no other edit. So equal texts
 *    give the same conversion in any state, and the words that people type into it merge.
 * 2. A conversion is current while its record is there. Of several current ones the lowest stays, and the lines that only
 *    the others have become a clash.
 * 3. An editor takes back an unstored conversion when the text changes, although somebody else may have stored the same one. So a join
 *    can end all conversions, and then brings back the blocks of one side.
 */

import {
  applyUpdate,
  Doc,
  encodeStateAsUpdate,
  type Snapshot,
  typeListToArraySnapshot,
  typeMapGetAllSnapshot,
  XmlElement,
  type XmlFragment,
} from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { recordClash } from './concurrent-line-edits.ts';
import type { YjsJoinSide } from './lost-words.ts';
import {
  flagRichText,
  hasRichTextFlag,
  paragraphsOfPlainText,
  type RichTextContent,
  readRichText,
  richTextFragmentNamesOf,
  wordsOfRichText,
  writeRichText,
} from './rich-text.ts';
import { yjsTextKey } from './text-pieces.ts';
import { findUnusedYjsClientId } from './yjs-snapshots.ts';

const conversionsName = 'tercet:conversions';
const encoder = new TextEncoder();

/** The authors of the current conversions, the lowest first. */
export function richTextConversionsOf(doc: Doc, state?: Snapshot): readonly number[] {
  const records = doc.getMap(conversionsName);
  const keys = state ? Object.keys(typeMapGetAllSnapshot(records, state)) : [...records.keys()];
  return keys.map(Number).sort((a, b) => a - b);
}

export function wasTextEverConverted(doc: Doc): boolean {
  return doc.getMap(conversionsName)._map.size > 0;
}

/** Blocks that the fragment has already stay beside the new ones. Returns the conversion's author. */
export function convertToRichText(doc: Doc, text: string, fragment: string, digest: DigestFunction): number {
  // The blocks of an earlier conversion are ordinary ones by now.
  doc.getMap(conversionsName).clear();
  const author = addConversion(doc, paragraphsOfPlainText(text, fragment), digest);
  deletePlainText(doc);
  flagRichText(doc, digest);
  return author;
}

/** Rule 1. */
function addConversion(doc: Doc, content: RichTextContent, digest: DigestFunction): number {
  const made = new Doc({ guid: yjsTextKey });
  made.clientID = findUnusedYjsClientId(doc, digest(encoder.encode(JSON.stringify([...content]))), 'writer');
  made.transact(() => {
    made.getMap(conversionsName).set(String(made.clientID), true);
    writeRichText(made, content);
  });
  applyUpdate(doc, encodeStateAsUpdate(made));
  return made.clientID;
}

export function deletePlainText(doc: Doc): void {
  const plain = doc.getText(yjsTextKey);
  plain.delete(0, plain.length);
}

/** Deletes the record and the blocks of a conversion, with all that was typed into them. */
export function takeBackRichTextConversion(doc: Doc, author: number): void {
  doc.transact(() => {
    doc.getMap(conversionsName).delete(String(author));
    for (const fragment of fragmentsOf(doc))
      for (const [at, block] of [...fragment.toArray().entries()].reverse())
        if (isBlockOf(author, block)) fragment.delete(at);
  });
}

function fragmentsOf(doc: Doc): readonly XmlFragment[] {
  return richTextFragmentNamesOf(doc).map((name) => doc.getXmlFragment(name));
}

function isBlockOf(author: number, block: unknown): boolean {
  return block instanceof XmlElement && block._item!.id.client === author;
}

/** Rule 3. */
export function reviveRichTextConversion(joined: Doc, sides: readonly YjsJoinSide[], digest: DigestFunction): void {
  if (!wasTextEverConverted(joined) || richTextConversionsOf(joined).length > 0) return;
  for (const { doc, state } of sides)
    for (const author of richTextConversionsOf(doc, state)) {
      // A later conversion may have ended only the record.
      if (fragmentsOf(joined).some((fragment) => fragment.toArray().some((block) => isBlockOf(author, block))))
        continue;
      const own = [...readRichText(doc, state)].map(([name, copies]) => {
        const blocks = typeListToArraySnapshot(doc.share.get(name)!, state);
        return [name, copies.filter((_, at) => isBlockOf(author, blocks[at]))] as const;
      });
      addConversion(joined, new Map(own), digest);
    }
}

/** Whether {@link resolveRivalConversions} has work to do. */
export function hasRivalOfConversion(doc: Doc): boolean {
  const { length } = richTextConversionsOf(doc);
  return length > 1 || (length === 1 && hasRichTextFlag(doc) && doc.getText(yjsTextKey).length > 0);
}

/** Rule 2. Words that an editor of plain text has typed beside a conversion join that clash, because no reader would see them. */
export function resolveRivalConversions(doc: Doc, digest: DigestFunction): void {
  if (!hasRivalOfConversion(doc)) return;
  const before = wordsOfRichText(doc).split('\n');
  for (const author of richTextConversionsOf(doc).slice(1)) takeBackRichTextConversion(doc, author);
  const kept = new Set(wordsOfRichText(doc).split('\n'));
  const lines = before.filter((line) => !kept.has(line));
  if (hasRichTextFlag(doc)) {
    lines.push(doc.getText(yjsTextKey).toString());
    deletePlainText(doc);
  }
  const words = lines.join('\n').trim();
  if (words !== '') recordClash(doc, { sides: ['', words] }, digest);
}

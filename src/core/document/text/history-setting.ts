/**
 * Lets a Yjs document keep no history, as a whiteboard wants, whose every move replaces a value. The choice is in the state, where
 * any editor can make it. Devices, merges and live documents then add no versions, and drop the contents that people have deleted.
 *
 * The plain text keeps its deleted characters, because a merge reads them to keep words apart (merge-seams.ts).
 * A rich text keeps its deleted blocks as empty shells, or Yjs would drop the words that arrive for them unread (lost-words.ts).
 */

import { ContentType, type Doc, type Item, snapshot, tryGc, XmlElement, XmlText } from 'yjs';
import { yjsTextKey } from './text-pieces.ts';

const settingsName = 'tercet:settings';

export function keepsTextHistory(doc: Doc): boolean {
  return doc.getMap(settingsName).get('history') !== false;
}

export function disableTextHistory(doc: Doc): void {
  if (keepsTextHistory(doc)) doc.getMap(settingsName).set('history', false);
}

/**
 * Leaves only the lengths of deleted contents, as Yjs does by default. Does nothing to a document that keeps its history.
 * Yjs spares the contents that an editor needs for undoing.
 */
export function dropUnwantedTextHistory(doc: Doc): void {
  if (keepsTextHistory(doc)) return;
  const text = doc.getText(yjsTextKey);
  const isBlock = ({ content }: Item) =>
    content instanceof ContentType && (content.type instanceof XmlElement || content.type instanceof XmlText);
  tryGc(snapshot(doc).ds, doc.store, (item) => item.parent !== text && !isBlock(item));
}

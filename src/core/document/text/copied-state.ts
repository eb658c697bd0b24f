/** Makes the Yjs state for the copy of a document in another database, whose readers must not see what was deleted. A device's `move` calls it. */

import { toBase64 } from 'lib0/buffer';
import { type Doc, encodeStateAsUpdate, snapshot, tryGc } from 'yjs';
import type { JsonObject } from '../json/json-values.ts';
import { clashesName } from './concurrent-line-edits.ts';
import { decodeStoredYjsState } from './shared-text.ts';
import { yjsTextHistoryKey } from './text-authorship.ts';
import { yjsTextKey } from './text-pieces.ts';

/** The types at the root besides the plain text and Tercet's records. */
export function sharedTypeNamesOfApp(doc: Doc): readonly string[] {
  const isOfApp = (name: string) =>
    ![yjsTextKey, yjsTextHistoryKey, clashesName].includes(name) && !name.startsWith('tercet:');
  return [...doc.share.keys()].filter(isOfApp);
}

/** Undefined for a plain text, which needs no state. A rich text and a whiteboard have their contents only there. */
export function yjsStateForCopy(body: JsonObject): string | undefined {
  const doc = decodeStoredYjsState(body);
  if (doc === undefined || sharedTypeNamesOfApp(doc).length === 0) return undefined;
  const history = doc.getArray(yjsTextHistoryKey);
  history.delete(0, history.length);
  doc.getMap(clashesName).clear();
  tryGc(snapshot(doc).ds, doc.store, () => true);
  return toBase64(encodeStateAsUpdate(doc));
}

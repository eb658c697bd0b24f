/**
 * Tells the Yjs states of one text from before and after an erasure apart: a purge, or a write with `"yjs": null`. Live
 * documents and devices use it. An editor keeps its whole state, so a join of the two would bring the erased words back.
 *
 * A state that is made after an erasure has a record of it, the same on every node. The number of its author is in a
 * range of its own. So the state vector, which an editor sends before any edit, already names its erasures.
 *
 * A deletion has a weaker record, because replicas may not know of it and an open text may go on through it. That record only keeps
 * out states that lack it.
 */

import { createDeleteSet, type Doc, getState, Item, iterateDeletedStructs, type Snapshot, snapshot, tryGc } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { isDatabaseStamp } from './database-stamps.ts';
import { writeYjsTextMetadata } from './text-provenance.ts';
import { yjsAuthorCategoryOf } from './yjs-snapshots.ts';

const erasuresName = 'tercet:erasures';

const erasureKinds = ['erasure', 'deletion'] as const;
type ErasureKind = (typeof erasureKinds)[number];

/** A state vector, or the edits of a document by their authors. */
export type YjsAuthors = ReadonlyMap<number, unknown>;

/** @param name differs for each erasure of the text */
export function recordTextErasure(doc: Doc, name: string, digest: DigestFunction, kind: ErasureKind = 'erasure'): void {
  writeYjsTextMetadata(doc, erasuresName, [name], true, digest, kind);
}

/** Lets a state that begins anew name the earlier erasures too, so that the order of the two states is known. */
export function copyTextErasures(from: Doc, to: Doc, digest: DigestFunction): void {
  for (const [name, { id }] of from.getMap(erasuresName)._map)
    if (yjsAuthorCategoryOf(id.client) === 'erasure') recordTextErasure(to, name, digest);
}

export function hasEditsBesideErasures({ store }: Doc): boolean {
  return [...store.clients.keys()].some((author) => !erasureKinds.some((kind) => yjsAuthorCategoryOf(author) === kind));
}

/** Whether a state has edits, and lacks an erasure that the other state has. */
export function predatesTextErasure(state: YjsAuthors, other: YjsAuthors, kind: ErasureKind = 'erasure'): boolean {
  const isMissed = (author: number) => yjsAuthorCategoryOf(author) === kind && !state.has(author);
  return state.size > 0 && [...other.keys()].some(isMissed);
}

export function predatesTextErasureOrDeletion(state: YjsAuthors, other: YjsAuthors): boolean {
  return erasureKinds.some((kind) => predatesTextErasure(state, other, kind));
}

/** Deletes all edits that the other state lacks, in every shared type. Returns their ranges. */
export function deleteYjsEditsBeyond(doc: Doc, kept: Doc): Snapshot['ds'] {
  const ranges = createDeleteSet();
  for (const [client, end] of snapshot(doc).sv) {
    const clock = getState(kept.store, client);
    if (clock < end && !isDatabaseStamp(client)) ranges.clients.set(client, [{ clock, len: end - clock }]);
  }
  doc.transact((transaction) =>
    iterateDeletedStructs(transaction, ranges, (piece) => piece instanceof Item && piece.delete(transaction)),
  );
  return ranges;
}

/** Leaves only the lengths of these deleted edits, also of those that an editor keeps for undoing. */
export function dropContentsOfYjsEdits({ store }: Doc, ranges: Snapshot['ds']): void {
  for (const client of ranges.clients.keys())
    for (const piece of store.clients.get(client) ?? []) if (piece instanceof Item) piece.keep = false;
  tryGc(ranges, store, () => true);
}

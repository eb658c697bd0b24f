/**
 * Set operations on Yjs snapshots, and Yjs author ids that are the same on every node. The code that edits and merges
 * collaborative texts uses them to compare states, and to make one edit identically on several replicas.
 */

import { createDeleteSet, createSnapshot, type Doc, mergeDeleteSets, type Snapshot } from 'yjs';

const hexDigitsOfClient = 8;
/**
 * An author's number tells its kind, and orders the edits at one position. Editors, inferred edits and metadata use the
 * first range. A writer has sent a whole plain text. text-erasures.ts explains the last two kinds,
 * and database-stamps.ts the numbers above them.
 */
const authorKinds = ['editor', 'writer', 'separator', 'erasure', 'deletion'] as const;
export const yjsClientIdRangeSize = 2 ** 32;

export type YjsAuthorCategory = (typeof authorKinds)[number];

export type YjsDeletions = Snapshot['ds'];

interface Range {
  readonly clock: number;
  readonly len: number;
}

export function intersectYjsSnapshots(one: Snapshot, other: Snapshot): Snapshot {
  const clocks = new Map<number, number>();
  for (const [client, clock] of one.sv) {
    const least = Math.min(clock, other.sv.get(client) ?? 0);
    if (least > 0) clocks.set(client, least);
  }
  return createSnapshot(subtractYjsDeletions(one.ds, subtractYjsDeletions(one.ds, other.ds)), clocks);
}

export function unionYjsSnapshots(states: readonly Snapshot[]): Snapshot {
  const clocks = new Map<number, number>();
  for (const { sv } of states)
    for (const [client, clock] of sv) clocks.set(client, Math.max(clock, clocks.get(client) ?? 0));
  return createSnapshot(unionYjsDeletions(states.map(({ ds }) => ds)), clocks);
}

/** It takes no longer for thousands of small sets than for a few large ones. */
export function unionYjsDeletions(all: readonly YjsDeletions[]): YjsDeletions {
  const union = createDeleteSet();
  for (const { clients } of all)
    for (const [client, ranges] of clients) {
      if (!union.clients.has(client)) union.clients.set(client, []);
      // Yjs may change the ranges that it merges, so it gets copies.
      for (const { clock, len } of ranges) if (len > 0) union.clients.get(client)!.push({ clock, len });
    }
  return mergeDeleteSets([union]);
}

/** The authors and deletions by which a state is ahead of the known one. Undefined when there are none. */
export function subtractYjsSnapshot({ ds, sv }: Snapshot, known: Snapshot): Snapshot | undefined {
  const clocks = new Map([...sv].filter(([client, clock]) => clock > (known.sv.get(client) ?? 0)));
  const deletions = subtractYjsDeletions(ds, known.ds);
  return clocks.size === 0 && deletions.clients.size === 0 ? undefined : createSnapshot(deletions, clocks);
}

export function subtractYjsDeletions(all: YjsDeletions, known: YjsDeletions): YjsDeletions {
  const deletions = createDeleteSet();
  for (const [client, ranges] of all.clients) {
    const left = subtractRanges(ranges, known.clients.get(client) ?? []);
    if (left.length > 0) deletions.clients.set(client, left);
  }
  return deletions;
}

/** Takes ranges away from others. Both lists are in order, and the ranges of one list do not overlap. */
function subtractRanges(ranges: readonly Range[], taken: readonly Range[]): Range[] {
  const left: Range[] = [];
  let next = 0;
  for (const { clock, len } of ranges) {
    const end = clock + len;
    let at = clock;
    for (let other = taken[next]; other !== undefined && other.clock < end; other = taken[++next]) {
      if (other.clock > at) left.push({ clock: at, len: other.clock - at });
      at = Math.max(at, other.clock + other.len);
      if (at > end) break;
    }
    if (at < end) left.push({ clock: at, len: end - at });
  }
  return left;
}

/** Writes into the document as an author whose number follows from these hex digits, so that every node writes the same. */
export function writeAsDeterministicYjsClient(
  doc: Doc,
  digits: string,
  write: () => void,
  kind: YjsAuthorCategory = 'editor',
): void {
  const own = doc.clientID;
  doc.clientID = findUnusedYjsClientId(doc, digits, kind);
  doc.transact(write);
  doc.clientID = own;
}

/** A number by which Yjs knows the author of an edit, and which no edit of this text has yet. */
export function findUnusedYjsClientId(doc: Doc, digits: string, kind: YjsAuthorCategory): number {
  const first = authorKinds.indexOf(kind) * yjsClientIdRangeSize;
  let number = Number.parseInt(digits.slice(0, hexDigitsOfClient), 16);
  while (doc.store.clients.has(first + number)) number = (number + 1) % yjsClientIdRangeSize;
  return first + number;
}

export function yjsAuthorCategoryOf(author: number): YjsAuthorCategory | undefined {
  return authorKinds[Math.floor(author / yjsClientIdRangeSize)];
}

/**
 * How a group is founded, once, and how its nodes learn of it.
 *
 * Nodes of a new cluster start in any order and ask each other. The first node by name founds the group, once all others have
 * said that there is none. It writes down the founders, disk by disk, and the others learn of them when they ask again.
 *
 *     n1  hello? ─► n2: n2#bb, none   n3: n3#cc, none      → founds { n1#aa, n2#bb, n3#cc }, durably
 *     n2  hello? ─► n1: founders { n1#aa, n2#bb, n3#cc }    → it is one of them: a voter with an empty log
 *     n3  with a new disk, n3#dd, hears the same            → not one of them: waits to be taken in
 *
 * 1. A founder that comes late is like one that was cut off from the start: it holds nothing and has promised nothing.
 * 2. No node founds a group while a peer is silent, because that peer may know a group.
 * 3. The nodes must agree on the list of nodes, or two of them could each be the first.
 *
 *   F group    the store's record: { founders, isJoining, was, disk }
 */

import type { NodeId } from '../../replication/strategy.ts';
import { appliedKeyOf, groupKey } from '../../store/keys.ts';
import type { Operation, Store, Entry as StoredPair } from '../../store/store.ts';
import type { Hello } from './calls.ts';
import { DriverLog, type FoundLog, type GroupWrite, logRange, readLog, type StateWrite } from './driver-log.ts';
import { shortenedLog } from './driver-log-damage.ts';
import { nameOf } from './node-id.ts';
import type { LogPosition, Member, MemberKind, Membership } from './raft/entry.ts';
import { asIndex, asTerm } from './raft/entry.ts';
import type { LogWrite } from './raft/events.ts';
import { freshState } from './raft/raft.ts';
import type { WrittenLog } from './replica.ts';

/** The index that stands for a state from before the log. The log begins behind it, so every other member fetches the state. */
export const stateBeforeLog = asIndex(1);

/** The place of a group in the store of this node. */
export interface GroupPart {
  readonly store: Store;
  readonly group: number;
}

export interface GroupRecord {
  readonly founders: readonly NodeId[];
  /** This node came after the founding, and waits to be taken in. */
  readonly isJoining: boolean;
  /** The kind of member that it was before others went on without it. */
  readonly was?: MemberKind;
  /**
   * Replaces the disk's uuid in the id of this member. The disk lost writes that it had synced, so the node is taken in again as
   * with a new disk.
   */
  readonly disk?: string;
}

/** The record of a node that has its place in the group. */
export function settled({ disk, founders }: GroupRecord): GroupRecord {
  return { founders, isJoining: false, ...(disk !== undefined && { disk }) };
}

export interface StoredGroup {
  readonly record: GroupRecord;
  readonly log: WrittenLog;
}

/** Undefined: this disk knows no group. */
export async function readGroup(part: GroupPart): Promise<StoredGroup | undefined> {
  const { lost, pairs } = await storedLog(part);
  if (lost.length > 0) await shorten(part, pairs, lost);
  const log = readLog(lost.length > 0 ? (await storedLog(part)).pairs : pairs);
  const record = part.store.get(groupKey(part.group));
  if (log.durable === undefined || record === undefined) return undefined;
  return {
    record: JSON.parse(new TextDecoder().decode(record)) as GroupRecord,
    log: { ...log, durable: log.durable },
  };
}

async function storedLog({ group, store }: GroupPart) {
  const [pairs, lost]: [StoredPair[], StoredPair[]] = [[], []];
  const scan = store.scan(logRange(group), { onLost: (pair) => lost.push(pair) });
  for await (const chunk of scan) pairs.push(...chunk);
  return { pairs, lost };
}

/** @throws TercetError `damaged_data` if this disk must not take part any more */
async function shorten(part: GroupPart, pairs: readonly StoredPair[], lost: readonly StoredPair[]): Promise<void> {
  const applied = part.store.get(appliedKeyOf(part.group));
  const position = applied && (JSON.parse(new TextDecoder().decode(applied)) as LogPosition);
  const { found, write } = shortenedLog(pairs, lost, position);
  await persisted(part, found, [write]);
}

export interface FoundingOptions {
  readonly urlOf?: ((name: string) => string | undefined) | undefined;
  /** Whether the founder has a state from before the log; see {@link GroupOptions.hasState}. */
  readonly hasState?: boolean | undefined;
}

/** Makes this disk one of the group, durably: as a founder, or as one that waits. */
export async function writeGroup(
  part: GroupPart,
  record: GroupRecord,
  { hasState = false, urlOf = () => undefined }: FoundingOptions = {},
): Promise<void> {
  const fresh = freshState(record.isJoining ? undefined : foundedBy(record.founders, urlOf));
  const { hardState } = fresh;
  const isLater = hasState && !record.isJoining;
  const start = isLater ? { ...fresh.start, index: stateBeforeLog } : fresh.start;
  const found = { start: start.index, last: start.index };
  const belonging: StateWrite = {
    kind: 'state',
    operations: [recordOperation(part, record)],
    durable: () => {},
  };
  const empty: LogWrite = { hardState, reset: false, truncateFrom: undefined, entries: [], start };
  await persisted(part, found, [belonging, empty]);
}

function persisted({ group, store }: GroupPart, found: FoundLog, writes: readonly GroupWrite[]): Promise<void> {
  return new Promise((resolve, reject) => {
    const log = new DriverLog({
      group,
      found,
      commit: (operations, settled) => {
        store.commit(operations).then(
          () => settled(undefined),
          (error: unknown) => settled(error as Error),
        );
      },
    });
    log.persist(writes, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

export async function writeRecord(part: GroupPart, record: GroupRecord): Promise<void> {
  await part.store.commit([recordOperation(part, record)]);
}

function recordOperation({ group }: GroupPart, record: GroupRecord): Operation {
  return { kind: 'put', key: groupKey(group), value: new TextEncoder().encode(JSON.stringify(record)) };
}

/** Each founder writes down the addresses that it knows. The first change of members makes those of the leader common to all. */
function foundedBy(founders: readonly NodeId[], urlOf: (name: string) => string | undefined): Membership {
  const members = founders.map((id): Member => {
    const url = urlOf(nameOf(id));
    return { id, kind: 'voter', ...(url !== undefined && { url }) };
  });
  return { members, lineage: asTerm(0) };
}

export interface FoundingFacts {
  readonly self: NodeId;
  /** All nodes that this one was told of, itself included, in order. */
  readonly names: readonly string[];
  /** The answers of the nodes that answered. */
  readonly hellos: readonly Hello[];
  readonly mayFound: boolean;
}

export type FoundingDecision =
  | { readonly kind: 'found'; readonly record: GroupRecord }
  /** There is a group already. */
  | { readonly kind: 'belong'; readonly record: GroupRecord }
  | { readonly kind: 'wait'; readonly reason: string };

export function decideFounding({ self, names, hellos, mayFound }: FoundingFacts): FoundingDecision {
  const groups = new Map(
    hellos.flatMap(({ founders }) => (founders === undefined ? [] : [[founders.join(), founders]])),
  );
  const [founders] = groups.values();
  if (groups.size > 1) return { kind: 'wait', reason: 'the peers belong to different groups' };
  if (founders !== undefined) return { kind: 'belong', record: { founders, isJoining: !founders.includes(self) } };
  if (!mayFound) return { kind: 'wait', reason: 'none of the nodes that it was told to join knows a group' };
  const silent = names.find((name) => name !== nameOf(self) && !hellos.some(({ id }) => nameOf(id) === name));
  if (silent !== undefined) return { kind: 'wait', reason: `${silent} does not answer` };
  const other = hellos.find((hello) => hello.names.join() !== names.join());
  if (other !== undefined)
    return { kind: 'wait', reason: `${nameOf(other.id)} was told of other nodes: ${other.names.join(', ')}` };
  if (names[0] !== nameOf(self)) return { kind: 'wait', reason: `${names[0]} founds the group` };
  const ids = [self, ...hellos.map(({ id }) => id)].sort();
  return { kind: 'found', record: { founders: ids, isJoining: false } };
}

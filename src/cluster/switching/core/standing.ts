/** The questions that the cluster's leader asks during a switch, how a node stands, and what holds a switch up. */

import { sizeInWords } from '../../../errors/format-size.ts';
import type { Position } from '../../../replication/position.ts';
import { isHolder, type Placement } from '../../../replication/switch-state.ts';

/**
 * A node answers each question with its standing, once it has done what the question says. It gives no answer to a question
 * whose `close` is over.
 */
export type SwitchQuestion =
  /** Answer at once. */
  | { readonly op: 'standing' }
  /**
   * Apply the log through this `close`, and wait until the writes that passed the gate have ended. A write that was proposed to a
   * log has ended when it is applied, even if its client has had an answer.
   */
  | { readonly op: 'shut'; readonly closed: number }
  /**
   * Take no more changes from other replicas either, and wait for those on their way to the disk. A node of a region passes a
   * read barrier. A node that starts with a `close` in force behaves as if it had been asked this.
   */
  | { readonly op: 'end'; readonly closed: number }
  /** To the base: take what these feeds have up to these places, and nothing after you have answered. */
  | { readonly op: 'gather'; readonly closed: number; readonly ends: readonly FeedEnd[] }
  /** Bring your copy to this place, on disk. A node that has the base's feed itself brings its replica there. */
  | { readonly op: 'reach'; readonly closed: number; readonly at: Position };

export interface FeedEnd extends Position {
  /** A node that has the feed up to this place. */
  readonly node: string;
}

/** How far a replica or a copy is. */
export interface Held extends Position {
  /** Any text that is equal for equal replicas, such as their numbers of documents and deletions. */
  readonly counters: string;
}

export interface Standing {
  readonly own: Held;
  /** The copy of the base, under the base's incarnation. */
  readonly copy?: Held | undefined;
  /** Another node of the region leads, so this one cannot gather. */
  readonly isFollower?: boolean | undefined;
  /** The size of the replica on disk. */
  readonly bytes: number;
  /** Undefined: the node cannot tell. */
  readonly freeBytes?: number | undefined;
  /** The disk refuses writes for lack of room. */
  readonly isFull?: boolean | undefined;
  /** The size of the records that the copy has got so far. */
  readonly bytesCopied?: number | undefined;
  /** At the base: the changes of other feeds that it has yet to gather. */
  readonly changesToGather?: number | undefined;
  /** Why the switch has to wait for this node. Continues a sentence that begins with its name. */
  readonly hindrance?: string | undefined;
  /** The node fails to get data from another one. The leader does not wait long for that. */
  readonly isStuck?: boolean | undefined;
}

/** By the name of the node. A node that did not answer is missing. */
export type Standings = ReadonlyMap<string, Standing>;

export interface Member {
  readonly name: string;
  readonly hasDocuments: boolean;
  /** False: the node runs a release that does not know the commands of a switch. */
  readonly canSwitch: boolean;
}

export interface Situation {
  readonly from: Placement;
  readonly to: Placement;
  readonly leader: string;
  readonly members: readonly Member[];
}

export interface Hindrance {
  /** `owner_gone` and `no_room` end a switch. `busy` usually passes by itself. */
  readonly kind: 'earlier_release' | 'owner_gone' | 'silent' | 'no_room' | 'busy';
  readonly node: string;
  readonly reason: string;
}

/** A copy must leave this share of its size free. A full disk would stop the writes of all databases on the node. */
const reserveShare = 0.1;

/** The nodes that must confirm a `close`. Any node with documents may acknowledge a write, or answer from its old replica. */
export function confirmers({ members }: Pick<Situation, 'members'>): readonly string[] {
  return members.filter((each) => each.hasDocuments).map(({ name }) => name);
}

/** The node that answers for the base. Of the replicas of a single-leader database it is the most advanced one. */
export function baseNodeOf(standings: Standings, base: string): string | undefined {
  const able = [...standings].filter(([, { isFollower, own }]) => own.incarnation === base && !isFollower);
  return able.sort(([, left], [, right]) => right.own.place - left.own.place)[0]?.[0];
}

/**
 * The incarnation of the best base. An old owner has little to gather, a new one saves a copy, and the leader saves round
 * trips. Undefined: no node that could gather has answered.
 */
export function chooseBase(situation: Situation, standings: Standings): string | undefined {
  const { from, leader, to } = situation;
  const merit = (node: string) =>
    4 * Number(isHolder(from, node)) + 2 * Number(isHolder(to, node)) + Number(node === leader);
  const [best] = confirmers(situation)
    .filter((node) => standings.has(node) && !standings.get(node)!.isFollower)
    .sort((left, right) => merit(right) - merit(left));
  return best === undefined ? undefined : standings.get(best)!.own.incarnation;
}

/** The nodes that have answered and need a copy of the base beside their replica. */
export function copiers(situation: Situation, standings: Standings, base: string): readonly string[] {
  return confirmers(situation).filter(
    (node) => isHolder(situation.to, node) && (standings.get(node)?.own.incarnation ?? base) !== base,
  );
}

/** What a node has of the base's feed: its replica, its copy, or nothing. */
export function heldOf({ copy, own }: Pick<Standing, 'own' | 'copy'>, base: string): Held | undefined {
  return [own, copy].find((held) => held?.incarnation === base);
}

/** For each node that has answered and will hold the database, the changes that it has yet to gather or to copy. */
export function changesToGo(situation: Situation, standings: Standings, base: string): ReadonlyMap<string, number> {
  const baseNode = baseNodeOf(standings, base);
  if (baseNode === undefined) return new Map();
  const { changesToGather = 0, own } = standings.get(baseNode)!;
  const holders = confirmers(situation).filter((node) => standings.has(node) && isHolder(situation.to, node));
  const toCopy = (node: string) => Math.max(0, own.place - (heldOf(standings.get(node)!, base)?.place ?? 0));
  return new Map([...holders.map((node) => [node, toCopy(node)] as const), [baseNode, changesToGather]]);
}

/** Everything that forbids closing the database now, apart from changes to go. */
export function hindrancesOf(
  situation: Situation,
  standings: Standings,
  base: string | undefined,
): readonly Hindrance[] {
  const { members, to } = situation;
  const found: Hindrance[] = [];
  const add = (kind: Hindrance['kind'], node: string, words: string) =>
    found.push({ kind, node, reason: `${node} ${words}.` });
  for (const { canSwitch, name } of members)
    if (!canSwitch) add('earlier_release', name, 'runs an earlier release, which cannot switch databases');
  for (const { node } of to.owners ?? [])
    if (!members.some(({ name }) => name === node))
      add('owner_gone', node, 'was to be an owner, and has left the cluster');
  for (const node of confirmers(situation)) {
    if (found.some((known) => known.node === node)) continue;
    const standing = standings.get(node);
    const remedy = `start it, or remove it with "tercet node remove ${node}"`;
    if (standing === undefined) add('silent', node, `does not answer: ${remedy}`);
    else if (standing.isFull) add('no_room', node, 'has a full disk');
    else if (standing.hindrance !== undefined) add('busy', node, standing.hindrance);
  }
  const baseNode = base === undefined ? undefined : baseNodeOf(standings, base);
  if (base === undefined || baseNode === undefined) return found;
  const { bytes } = standings.get(baseNode)!;
  for (const node of copiers(situation, standings, base)) {
    const { bytesCopied = 0, freeBytes = Number.POSITIVE_INFINITY } = standings.get(node)!;
    const needed = Math.max(0, bytes - bytesCopied) + reserveShare * bytes;
    if (freeBytes < needed)
      add('no_room', node, `needs ${sizeInWords(needed)} for its copy and has ${sizeInWords(freeBytes)}`);
  }
  return found;
}

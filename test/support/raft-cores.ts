/**
 * A group of Raft cores for tests: a network whose messages lie in the open and a disk for each replica whose writes
 * are durable when the test says so. Not a simulator: no clock, no workload, no checkers.
 */

import { assert } from '../../src/core/errors/errors.ts';
import type { NodeId } from '../../src/core/replication/replication-core.ts';
import type { AckPolicyWithTimeout } from '../../src/replication/log/group/raft/ack-policy.ts';
import type {
  RaftDurableState,
  RaftEffect,
  RaftEvent,
  RaftLogWrite,
  RaftNotice,
} from '../../src/replication/log/group/raft/events.ts';
import { snapshotMetadataAtIndex } from '../../src/replication/log/group/raft/log-changes.ts';
import type {
  LogIndex,
  LogPosition,
  RaftLogEntry,
  RaftMember,
  RaftMemberKind,
  RaftSnapshotMetadata,
} from '../../src/replication/log/group/raft/log-entry.ts';
import { asLogIndex, asRaftTerm } from '../../src/replication/log/group/raft/log-entry.ts';
import type { RaftMessage } from '../../src/replication/log/group/raft/messages.ts';
import {
  checkRaftInvariants,
  createRaftState,
  initialRaftDurableState,
  stepRaft,
} from '../../src/replication/log/group/raft/raft.ts';
import type { RaftOptions, RaftState } from '../../src/replication/log/group/raft/state.ts';
import { raftDefaults } from '../../src/replication/log/group/raft/state.ts';

/** Ids as a test writes them. */
export function nodeId(name: string): NodeId {
  return name as NodeId;
}

export function parseRaftMembers(...names: readonly string[]): RaftMember[] {
  return names.map((name) => {
    const [id, kind] = name.split(':');
    return { id: nodeId(id as string), kind: (kind ?? 'voter') as RaftMemberKind };
  });
}

export function testLogEntry(index: number, term: number, text = `${index}:${term}`): RaftLogEntry {
  return {
    index: asLogIndex(index),
    term: asRaftTerm(term),
    body: { kind: 'data', data: new TextEncoder().encode(text) },
  };
}

/** The same numbers for the same seed, uniform in [0, 1) (mulberry32). */
function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296;
  };
}

/** The content of a disk after a write. */
function diskAfterWrite(disk: RaftDurableState, write: RaftLogWrite): RaftDurableState {
  const { hardState, reset, truncateFrom, entries, start } = write;
  const kept = reset ? [] : disk.entries.filter(({ index }) => truncateFrom === undefined || index < truncateFrom);
  const from = start ?? disk.start;
  return {
    hardState: hardState ?? disk.hardState,
    start: from,
    entries: [...kept, ...entries].filter(({ index }) => index > from.index),
    applied: start === undefined || start.index < disk.applied ? disk.applied : start.index,
  };
}

/** Jobs in a replica's disk queue become durable in this order. */
export type DiskJob =
  | { readonly kind: 'write'; readonly ticket: number; readonly write: RaftLogWrite }
  | { readonly kind: 'applied'; readonly through: LogIndex };

export interface TestRaftCore {
  readonly id: NodeId;
  raft: RaftState;
  disk: RaftDurableState;
  queue: DiskJob[];
  /** A silent disk answers nothing: {@link runUntilIdle} leaves its queue as it is, and ticks tell for how long. */
  isSilent: boolean;
  silence: number;
  isUp: boolean;
  /** The positions that the replica applied, or got with a fetched state. */
  applied: LogPosition[];
  notices: RaftNotice[];
}

export interface SentRaftMessage {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: RaftMessage;
}

export interface TestRaftCoreGroupOptions {
  /** `n1`, or `w1:witness`, `l1:learner`. */
  readonly names: readonly string[];
  readonly options?: Partial<RaftOptions>;
  readonly seed?: number;
  /** Called with every effect, right after the step that made it. */
  readonly observe?: (replica: TestRaftCore, effect: RaftEffect) => void;
}

export interface TestRaftCoreGroup {
  readonly replicas: Map<NodeId, TestRaftCore>;
  readonly options: RaftOptions;
  readonly random: () => number;
  readonly observe: (replica: TestRaftCore, effect: RaftEffect) => void;
  now: number;
  network: SentRaftMessage[];
  /** Pairs of replicas: no message gets from the first to the second. */
  partitions: Set<string>;
}

export function createRaftCoreGroup({
  names,
  options,
  seed = 1,
  observe = () => {},
}: TestRaftCoreGroupOptions): TestRaftCoreGroup {
  const group: TestRaftCoreGroup = {
    replicas: new Map(),
    options: { ...raftDefaults, ...options },
    random: seededRandom(seed),
    observe,
    now: 0,
    network: [],
    partitions: new Set(),
  };
  const all = parseRaftMembers(...names);
  for (const { id } of all) addRaftCore(group, id, initialRaftDurableState({ members: all, lineage: asRaftTerm(0) }));
  return group;
}

/** Starts a replica from a disk; without one it waits to be taken in. */
export function addRaftCore(
  group: TestRaftCoreGroup,
  id: NodeId,
  disk: RaftDurableState = initialRaftDurableState(undefined),
): TestRaftCore {
  const raft = startCore(group, id, disk);
  const applied: LogPosition[] = disk.entries.filter(({ index }) => index <= disk.applied);
  const replica: TestRaftCore = {
    id,
    raft,
    disk,
    queue: [],
    isSilent: false,
    silence: 0,
    isUp: true,
    applied,
    notices: [],
  };
  group.replicas.set(id, replica);
  return replica;
}

function startCore({ options, now, random }: TestRaftCoreGroup, self: NodeId, durable: RaftDurableState): RaftState {
  return createRaftState({ self, options, durable, now, random: random() });
}

export function raftCoreNamed(group: TestRaftCoreGroup, name: string): TestRaftCore {
  const replica = group.replicas.get(nodeId(name));
  assert(replica !== undefined, `the test speaks of ${name}`);
  return replica;
}

export function giveRaftEvent(group: TestRaftCoreGroup, replica: TestRaftCore, event: RaftEvent): void {
  if (!replica.isUp) return;
  const effects = stepRaft(replica.raft, event);
  checkRaftInvariants(replica.raft);
  for (const effect of effects) {
    carryOut(group, replica, effect);
    group.observe(replica, effect);
  }
}

function carryOut(group: TestRaftCoreGroup, replica: TestRaftCore, effect: RaftEffect): void {
  switch (effect.kind) {
    case 'persist':
      replica.queue.push({ kind: 'write', ticket: effect.ticket, write: effect.write });
      return;
    case 'send':
      group.network.push({ from: replica.id, to: effect.to, message: effect.message });
      return;
    case 'apply': {
      for (const { index, term } of effect.entries) replica.applied.push({ index, term });
      const last = effect.entries.at(-1) as RaftLogEntry;
      replica.queue.push({ kind: 'applied', through: last.index });
      return;
    }
    default:
      replica.notices.push(effect);
  }
}

/** Makes the first `count` jobs of a replica's disk durable. */
export function flushDisk(group: TestRaftCoreGroup, replica: TestRaftCore, count = replica.queue.length): void {
  const done = replica.queue.splice(0, count);
  let ticket: number | undefined;
  for (const job of done) {
    if (job.kind === 'write') {
      replica.disk = diskAfterWrite(replica.disk, job.write);
      ticket = job.ticket;
    } else {
      replica.disk = { ...replica.disk, applied: job.through };
    }
  }
  if (ticket !== undefined) giveRaftEvent(group, replica, { kind: 'persisted', ticket });
}

export function partitionPair(group: TestRaftCoreGroup, one: string, other: string): void {
  group.partitions.add(`${one}>${other}`).add(`${other}>${one}`);
}

export function healPartitions(group: TestRaftCoreGroup): void {
  group.partitions.clear();
}

export function deliverRaftMessage(group: TestRaftCoreGroup, { from, to, message }: SentRaftMessage): void {
  const replica = group.replicas.get(to);
  if (replica !== undefined && !group.partitions.has(`${from}>${to}`))
    giveRaftEvent(group, replica, { kind: 'received', from, message });
}

/** Delivers in order and makes everything durable, until nothing is on its way. */
export function runUntilIdle(group: TestRaftCoreGroup, roundsMax = 10_000): void {
  for (let round = 0; round < roundsMax; round++) {
    const next = group.network.shift();
    if (next !== undefined) {
      deliverRaftMessage(group, next);
      continue;
    }
    const busy = [...group.replicas.values()].find(
      ({ isSilent, isUp, queue }) => isUp && !isSilent && queue.length > 0,
    );
    if (busy === undefined) return;
    flushDisk(group, busy);
  }
  assert(false, 'a group comes to rest');
}

/** One tick for all replicas, then everything that follows from it. */
export function tickGroup(group: TestRaftCoreGroup, count = 1): void {
  for (let done = 0; done < count; done++) {
    group.now += 1;
    for (const replica of group.replicas.values()) {
      replica.silence = replica.isSilent && replica.queue.length > 0 ? replica.silence + 1 : 0;
      const { silence: diskSilence } = replica;
      giveRaftEvent(group, replica, { kind: 'tick', now: group.now, diskSilence, random: group.random() });
    }
    runUntilIdle(group);
  }
}

/** Lets time pass for all replicas, but only `name` misses its leader. */
export function expireElectionTimer(group: TestRaftCoreGroup, name: string): void {
  const replica = raftCoreNamed(group, name);
  for (const other of group.replicas.values()) other.raft.electionTicks = Number.POSITIVE_INFINITY;
  replica.raft.electionTicks = group.options.electionTicksMin;
  tickGroup(group, group.options.electionTicksMin);
}

/** Stops a replica, which loses everything that is not durable. */
export function crashRaftCore(replica: TestRaftCore): void {
  replica.isUp = false;
  replica.queue = [];
}

export function restartRaftCore(group: TestRaftCoreGroup, replica: TestRaftCore): void {
  replica.raft = startCore(group, replica.id, replica.disk);
  replica.applied = replica.applied.filter(({ index }) => index <= replica.disk.applied);
  replica.notices = [];
  replica.isUp = true;
}

/** Gives a replica the state that `state_needed` asks for: the whole applied state of another replica. */
export function installSnapshotFrom(
  group: TestRaftCoreGroup,
  replica: TestRaftCore,
  source: TestRaftCore,
): RaftSnapshotMetadata {
  const index = asLogIndex(Math.max(source.raft.log.start.index, source.applied.at(-1)?.index ?? 0));
  const point = snapshotMetadataAtIndex(source.raft, index);
  replica.applied = source.applied.filter((position) => position.index <= index);
  giveRaftEvent(group, replica, { kind: 'state_installed', point });
  return point;
}

export function leadingRaftCoreOf(group: TestRaftCoreGroup): TestRaftCore | undefined {
  const leaders = [...group.replicas.values()].filter(({ raft, isUp }) => isUp && raft.role.kind === 'leader');
  return leaders.sort((left, right) => right.raft.term - left.raft.term)[0];
}

/** `1:1 2:1 3:4`: the log as index:term, after `[start]`. */
export function formatRaftLog({ raft: { log } }: TestRaftCore): string {
  const start = log.start.index === 0 ? [] : [`[${log.start.index}:${log.start.term}]`];
  return [...start, ...log.entries.map(({ index, term }) => `${index}:${term}`)].join(' ');
}

let ids = 0;

/** A request id that no other test uses. */
export function nextRequestId(): number {
  ids += 1;
  return ids;
}

const blocking: AckPolicyWithTimeout = {
  policy: { kind: 'semi_sync', followers: 'majority' },
  onTimeout: 'block',
  timeoutTicks: 0,
};

/** Proposes a text to a replica. By default it waits for a majority, without a time limit. */
export function proposeText(
  group: TestRaftCoreGroup,
  name: string,
  text: string,
  ack: AckPolicyWithTimeout = blocking,
): number {
  const id = nextRequestId();
  const data = new TextEncoder().encode(text);
  giveRaftEvent(group, raftCoreNamed(group, name), { kind: 'propose', proposals: [{ id, data, ack }] });
  return id;
}

/** A disk whose log has entries of these terms, as the paper draws logs: `[1, 1, 4]` is 1:1 2:1 3:4. */
function diskWith(
  names: readonly string[],
  terms: readonly number[],
  { term = terms.at(-1) ?? 0, applied = 0 }: { readonly term?: number; readonly applied?: number } = {},
): RaftDurableState {
  const fresh = initialRaftDurableState({ members: parseRaftMembers(...names), lineage: asRaftTerm(0) });
  return {
    ...fresh,
    hardState: { ...fresh.hardState, term: asRaftTerm(term) },
    entries: terms.map((entryTerm, at) => testLogEntry(at + 1, entryTerm)),
    applied: asLogIndex(applied),
  };
}

/** A group of replicas with logs of their own; see {@link diskWith}. */
export function groupWithLogs(
  logs: Readonly<Record<string, readonly number[]>>,
  { term, ...setup }: Omit<TestRaftCoreGroupOptions, 'names'> & { readonly term?: number } = {},
): TestRaftCoreGroup {
  const names = Object.keys(logs);
  const group = createRaftCoreGroup({ names, ...setup });
  for (const name of names) {
    const terms = logs[name] as readonly number[];
    addRaftCore(group, nodeId(name), diskWith(names, terms, term === undefined ? {} : { term }));
  }
  return group;
}

/** A group that has elected its first replica and is at rest. */
export function groupLedBy(names: readonly string[], options: Partial<RaftOptions> = {}): TestRaftCoreGroup {
  const group = createRaftCoreGroup({ names, options });
  expireElectionTimer(group, names[0] as string);
  assert(leadingRaftCoreOf(group)?.id === names[0], 'the first replica leads');
  return group;
}

/** Notices of a kind that a replica gave so far. */
export function raftNoticesOf<Kind extends RaftNotice['kind']>(
  replica: TestRaftCore,
  kind: Kind,
): Extract<RaftNotice, { kind: Kind }>[] {
  return replica.notices.filter((notice): notice is Extract<RaftNotice, { kind: Kind }> => notice.kind === kind);
}

/** A message as a peer would send it in its term. */
export function deliverFromPeer(group: TestRaftCoreGroup, from: string, to: string, message: RaftMessage): void {
  deliverRaftMessage(group, { from: nodeId(from), to: nodeId(to), message });
}

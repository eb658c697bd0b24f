/** Members of a group for tests: real HTTP servers and links in one process, each over a disk that outlives it. */

import { randomUUID } from 'node:crypto';
import { failure } from '../../src/core/errors/errors.ts';
import type { Logger } from '../../src/core/runtime/logger.ts';
import type { Clock } from '../../src/core/runtime/ports.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import type { AckPolicyWithTimeout } from '../../src/replication/log/group/raft/ack-policy.ts';
import { raftDefaults } from '../../src/replication/log/group/raft/state.ts';
import {
  type CommittedLogEntry,
  openRaftGroup,
  type RaftGroup,
  type RaftGroupOptions,
} from '../../src/replication/log/group/raft-group.ts';
import type { RaftGroupSettings } from '../../src/replication/log/group/settings.ts';
import type { RaftStateMachine } from '../../src/replication/log/group/state-machine.ts';
import { PeerRequestRefusal } from '../../src/replication/peers/peer-acceptor.ts';
import { createMemoryStore, type MemoryStore } from '../../src/storage/store/memory-store.ts';
import type { StoreEntry } from '../../src/storage/store/store.ts';
import { closePeerNodes, linkPeerNodes, type PeerTestNode, retryUntilPassing, startPeerNode } from './peer-nodes.ts';

export const fastRaftGroupSettings: RaftGroupSettings = {
  tickMs: 10,
  raft: { ...raftDefaults, electionTicksMin: 15, electionTicksMax: 30 },
  readMsMax: 4_000,
  handOverMsMax: 1_000,
  absentThirdMsMax: 300_000,
  helloWaitMsMax: 2_000,
  retryMs: 20,
  removalCheckIntervalMs: 100,
  logEntriesKept: 1_000,
  logEntriesMax: 4_000,
  logBytesKept: 32_000_000,
  logBytesMax: 256_000_000,
  catchUpEntriesMax: 20_000,
  catchUpBytesMax: 512_000_000,
};

export const ackByMajority: AckPolicyWithTimeout = {
  policy: { kind: 'semi_sync', followers: 'majority' },
  onTimeout: 'block',
  timeoutTicks: 1,
};

export const ackByLeader: AckPolicyWithTimeout = { policy: { kind: 'async' }, onTimeout: 'block', timeoutTicks: 1 };

/** The parts that survive a restart: the store, and the texts that were applied to it. */
export interface TestDisk {
  readonly uuid: string;
  readonly store: MemoryStore;
  readonly machine: RaftStateMachine;
  texts(): readonly string[];
  /** While full, nothing becomes durable. */
  setFull(isFull: boolean): void;
  /** Copies the disk as it is now. The copy stands for a disk that forgets everything synced from here on. */
  copy(): Promise<TestDisk>;
}

/** The content of a disk. */
interface DiskContents {
  readonly uuid: string;
  readonly pairs: readonly StoreEntry[];
  readonly applied: ReadonlyMap<number, string>;
  readonly index: number;
}

export function createTestDisk(contents?: DiskContents): TestDisk {
  let isFull = false;
  const store = createMemoryStore({
    sync: async () => {
      if (isFull) throw failure('insufficient_storage');
    },
  });
  const uuid = contents?.uuid ?? randomUUID();
  const applied = new Map<number, string>(contents?.applied);
  let index = contents?.index ?? 0;
  if (contents !== undefined) void store.commit(contents.pairs.map(({ key, value }) => ({ kind: 'put', key, value })));
  return {
    uuid,
    store,
    machine: {
      appliedIndex: () => index,
      enterLineage: async () => {},
      async apply(entries, through) {
        await store.commit([{ kind: 'put', key: Buffer.from('T'), value: Buffer.from(`${through.index}`) }]);
        for (const entry of entries) applied.set(entry.index, Buffer.from(entry.data).toString());
        index = through.index;
      },
    },
    texts: () => [...applied.values()],
    async copy() {
      const pairs: StoreEntry[] = [];
      const range = { from: Uint8Array.of(0), to: Uint8Array.of(255) };
      const before = { applied: new Map(applied), index };
      for await (const chunk of store.scan(range)) pairs.push(...chunk);
      return createTestDisk({ uuid, pairs, ...before });
    },
    setFull(full) {
      isFull = full;
      // A real store finds out by itself that there is room again. This one needs a write for it.
      if (!full) void store.commit([{ kind: 'put', key: Buffer.from('room'), value: Buffer.from('yes') }]);
    },
  };
}

export interface RecoveredTestEntries {
  readonly texts: readonly string[];
  readonly epoch: number;
}

export interface TestRaftMember {
  readonly name: string;
  readonly disk: TestDisk;
  readonly group: RaftGroup;
  readonly node: PeerTestNode;
  readonly recovered: RecoveredTestEntries[];
  /** Refuses the member's recovered entries from now on. */
  refuseRecovered(): void;
  readonly defects: unknown[];
  readonly warnings: string[];
  /** While it is cut off, no message from it or to it arrives. */
  setCut(isCut: boolean): void;
  isCut(): boolean;
  close(): Promise<void>;
}

export interface TestRaftMemberOptions {
  readonly name: string;
  readonly peers: readonly string[];
  readonly disk?: TestDisk;
  readonly mayFound?: boolean;
  readonly promotesAll?: boolean;
  readonly settings?: Partial<RaftGroupSettings>;
  readonly log?: Logger;
  readonly clock?: Clock;
}

const members = new Set<TestRaftMember>();

/** For `afterEach`. */
export async function closeRaftMembers(): Promise<void> {
  await Promise.all([...members].map((member) => member.close()));
  await closePeerNodes();
}

function keepWarnings(warnings: string[]): Logger {
  return { info: () => {}, warn: (_, message) => warnings.push(message), error: () => {} };
}

export async function startRaftMember({
  name,
  peers,
  disk = createTestDisk(),
  mayFound = true,
  promotesAll = false,
  settings,
  log,
  clock = systemClock,
}: TestRaftMemberOptions): Promise<TestRaftMember> {
  let isCut = false;
  let isRefusing = false;
  let group: RaftGroup | undefined;
  const recovered: RecoveredTestEntries[] = [];
  const node = await startPeerNode(name, {
    onMessage: (from, kind, bytes) => {
      if (!isCut) group?.receive(from, kind, bytes);
    },
    onRequest: (from, kind, bytes) => {
      const response = isCut ? undefined : group?.serve(from, kind, bytes);
      if (response === undefined) throw new PeerRequestRefusal('not now');
      return response;
    },
  });
  const { transport } = node;
  const partitionableTransport: RaftGroupOptions['transport'] = {
    send: (peer, kind, bytes) => (isCut ? 'link_down' : transport.send(peer, kind, bytes)),
    request: (peer, kind, bytes, options) => transport.request(peer, kind, bytes, options),
    reportMalformed: transport.reportMalformed,
  };
  const defects: unknown[] = [];
  const warnings: string[] = [];
  const opened = await openRaftGroup({
    store: disk.store,
    diskUuid: disk.uuid,
    self: name,
    peers,
    mayFound,
    promotesAll,
    transport: partitionableTransport,
    clock,
    random: systemRandom,
    stateMachine: disk.machine,
    log: log ?? keepWarnings(warnings),
    onRecovered: async (entries, epoch) => {
      recovered.push({ texts: entries.map(textOf), epoch });
      if (isRefusing) throw new Error('nobody takes it');
    },
    onSnapshotNeeded: () => {},
    fetchMembership: async (peer) => (isCut ? undefined : membershipOn(peer)),
    onDefect: (error) => defects.push(error),
    settings: { ...fastRaftGroupSettings, ...settings },
  });
  group = opened;
  const member: TestRaftMember = {
    name,
    disk,
    group: opened,
    node,
    recovered,
    defects,
    warnings,
    refuseRecovered: () => {
      isRefusing = true;
    },
    setCut: (cut) => {
      isCut = cut;
    },
    isCut: () => isCut,
    async close() {
      members.delete(member);
      await opened.close();
      await node.close();
    },
  };
  return linkToOthers(member);
}

function linkToOthers(member: TestRaftMember): TestRaftMember {
  for (const { node } of members) linkPeerNodes(node, member.node);
  members.add(member);
  return member;
}

function membershipOn(name: string): ReturnType<RaftGroup['committedMembership']> {
  const target = [...members].find((member) => member.name === name && !member.isCut());
  return target?.group.committedMembership();
}

function textOf({ data }: CommittedLogEntry): string {
  return Buffer.from(data).toString();
}

export function startRaftMembers(...names: readonly string[]): Promise<TestRaftMember[]> {
  return Promise.all(names.map((name) => startRaftMember({ name, peers: names.filter((peer) => peer !== name) })));
}

/** Closes a member and starts it again, with the same disk or with a new one. */
export async function restartRaftMember(
  member: TestRaftMember,
  { peers, disk = member.disk }: { readonly peers: readonly string[]; readonly disk?: TestDisk },
): Promise<TestRaftMember> {
  await member.close();
  return startRaftMember({ name: member.name, peers, disk });
}

/** Waits until one of these members leads and may be asked, and all of them know it. Returns that one. */
export async function waitForRaftLeader(group: readonly TestRaftMember[]): Promise<TestRaftMember> {
  let found: TestRaftMember | undefined;
  await retryUntilPassing(() => {
    const leader = group.find((member) => member.group.status().leaderReady);
    const known = group.map((member) => member.group.status().leader);
    if (leader === undefined || known.some((name) => name !== leader.name))
      throw new Error(`no leader that all know: ${known.join()}`);
    found = leader;
  });
  return found as TestRaftMember;
}

export function followersAmongMembers(group: readonly TestRaftMember[], leader: TestRaftMember): TestRaftMember[] {
  return group.filter((member) => member !== leader);
}

export function proposeOnMember(member: TestRaftMember, text: string, ack: AckPolicyWithTimeout = ackByMajority) {
  return member.group.propose(Buffer.from(text), ack);
}

export async function untilTextsApplied(group: readonly TestRaftMember[], texts: readonly string[]): Promise<void> {
  await retryUntilPassing(() => {
    for (const { name, disk } of group) {
      if (disk.texts().join() !== texts.join()) throw new Error(`${name} applied ${disk.texts().join()}`);
    }
  });
}

/** Members of a group for tests: real HTTP servers and links in one process, each over a disk that outlives it. */

import { randomUUID } from 'node:crypto';
import { failure } from '../../src/errors/errors.ts';
import { type CommittedEntry, type Group, type GroupOptions, openGroup } from '../../src/log/group/group.ts';
import type { AckRule } from '../../src/log/group/raft/ack-policy.ts';
import { raftDefaults } from '../../src/log/group/raft/state.ts';
import type { GroupSettings } from '../../src/log/group/settings.ts';
import type { StateMachine } from '../../src/log/group/state-machine.ts';
import { PeerRefusal } from '../../src/peers/peer-acceptor.ts';
import type { Log } from '../../src/runtime/log.ts';
import { systemClock } from '../../src/runtime/system-clock.ts';
import { systemRandom } from '../../src/runtime/system-random.ts';
import { createMemoryStore, type MemoryStore } from '../../src/store/memory-store.ts';
import type { Entry } from '../../src/store/store.ts';
import { closeTestNodes, link, startNode, type TestNode, until } from './peer-nodes.ts';

export const quick: GroupSettings = {
  tickMs: 10,
  raft: { ...raftDefaults, electionTicksMin: 15, electionTicksMax: 30 },
  readMsMax: 4_000,
  handOverMsMax: 1_000,
  absentThirdMsMax: 300_000,
  acquaintanceMsMax: 2_000,
  retryMs: 20,
  askRemovalMs: 100,
  logEntriesKept: 1_000,
  logEntriesMax: 4_000,
  logBytesKept: 32_000_000,
  logBytesMax: 256_000_000,
};

export const byMajority: AckRule = {
  policy: { kind: 'semi_sync', followers: 'majority' },
  onTimeout: 'block',
  timeoutTicks: 1,
};

export const byLeader: AckRule = { policy: { kind: 'async' }, onTimeout: 'block', timeoutTicks: 1 };

/** The parts that survive a restart: the store, and the texts that were applied to it. */
export interface TestDisk {
  readonly uuid: string;
  readonly store: MemoryStore;
  readonly machine: StateMachine;
  texts(): readonly string[];
  /** While full, nothing becomes durable. */
  setFull(isFull: boolean): void;
  /** Copies the disk as it is now. The copy stands for a disk that forgets everything synced from here on. */
  copy(): Promise<TestDisk>;
}

/** The content of a disk. */
interface Held {
  readonly uuid: string;
  readonly pairs: readonly Entry[];
  readonly applied: ReadonlyMap<number, string>;
  readonly index: number;
}

export function createDisk(held?: Held): TestDisk {
  let isFull = false;
  const store = createMemoryStore({
    sync: async () => {
      if (isFull) throw failure('insufficient_storage');
    },
  });
  const uuid = held?.uuid ?? randomUUID();
  const applied = new Map<number, string>(held?.applied);
  let index = held?.index ?? 0;
  if (held !== undefined) void store.commit(held.pairs.map(({ key, value }) => ({ kind: 'put', key, value })));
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
      const pairs: Entry[] = [];
      const range = { from: Uint8Array.of(0), to: Uint8Array.of(255) };
      const before = { applied: new Map(applied), index };
      for await (const chunk of store.scan(range)) pairs.push(...chunk);
      return createDisk({ uuid, pairs, ...before });
    },
    setFull(full) {
      isFull = full;
      // A real store finds out by itself that there is room again. This one needs a write for it.
      if (!full) void store.commit([{ kind: 'put', key: Buffer.from('room'), value: Buffer.from('yes') }]);
    },
  };
}

export interface Recovered {
  readonly texts: readonly string[];
  readonly epoch: number;
}

export interface TestMember {
  readonly name: string;
  readonly disk: TestDisk;
  readonly group: Group;
  readonly node: TestNode;
  readonly recovered: Recovered[];
  /** Refuses the member's recovered entries from now on. */
  refuseRecovered(): void;
  readonly defects: unknown[];
  readonly warnings: string[];
  /** While it is cut off, no message from it or to it arrives. */
  setCut(isCut: boolean): void;
  isCut(): boolean;
  close(): Promise<void>;
}

export interface MemberStart {
  readonly name: string;
  readonly peers: readonly string[];
  readonly disk?: TestDisk;
  readonly mayFound?: boolean;
  readonly promotesAll?: boolean;
  readonly settings?: Partial<GroupSettings>;
  readonly log?: Log;
}

const members = new Set<TestMember>();

/** For `afterEach`. */
export async function closeMembers(): Promise<void> {
  await Promise.all([...members].map((member) => member.close()));
  await closeTestNodes();
}

function keepWarnings(warnings: string[]): Log {
  return { info: () => {}, warn: (_, message) => warnings.push(message), error: () => {} };
}

export async function startMember({
  name,
  peers,
  disk = createDisk(),
  mayFound = true,
  promotesAll = false,
  settings,
  log,
}: MemberStart): Promise<TestMember> {
  let isCut = false;
  let isRefusing = false;
  let group: Group | undefined;
  const recovered: Recovered[] = [];
  const node = await startNode(name, {
    onMessage: (from, kind, bytes) => {
      if (!isCut) group?.receive(from, kind, bytes);
    },
    onRequest: (from, kind, bytes) => {
      const answer = isCut ? undefined : group?.serve(from, kind, bytes);
      if (answer === undefined) throw new PeerRefusal('not now');
      return answer;
    },
  });
  const { transport } = node;
  const cutTransport: GroupOptions['transport'] = {
    send: (peer, kind, bytes) => (isCut ? 'link_down' : transport.send(peer, kind, bytes)),
    request: (peer, kind, bytes, options) => transport.request(peer, kind, bytes, options),
    reportMalformed: transport.reportMalformed,
  };
  const defects: unknown[] = [];
  const warnings: string[] = [];
  const opened = await openGroup({
    store: disk.store,
    diskUuid: disk.uuid,
    self: name,
    peers,
    mayFound,
    promotesAll,
    transport: cutTransport,
    clock: systemClock,
    random: systemRandom,
    stateMachine: disk.machine,
    log: log ?? keepWarnings(warnings),
    onRecovered: async (entries, epoch) => {
      recovered.push({ texts: entries.map(textOf), epoch });
      if (isRefusing) throw new Error('nobody takes it');
    },
    onStateNeeded: () => {},
    askMembership: async (peer) => (isCut ? undefined : membershipOn(peer)),
    onDefect: (error) => defects.push(error),
    settings: { ...quick, ...settings },
  });
  group = opened;
  const member: TestMember = {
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
  return linked(member);
}

function linked(member: TestMember): TestMember {
  for (const { node } of members) link(node, member.node);
  members.add(member);
  return member;
}

function membershipOn(name: string): ReturnType<Group['committedMembership']> {
  const asked = [...members].find((member) => member.name === name && !member.isCut());
  return asked?.group.committedMembership();
}

function textOf({ data }: CommittedEntry): string {
  return Buffer.from(data).toString();
}

export function startMembers(...names: readonly string[]): Promise<TestMember[]> {
  return Promise.all(names.map((name) => startMember({ name, peers: names.filter((peer) => peer !== name) })));
}

/** Closes a member and starts it again, with the same disk or with a new one. */
export async function restart(
  member: TestMember,
  { peers, disk = member.disk }: { readonly peers: readonly string[]; readonly disk?: TestDisk },
): Promise<TestMember> {
  await member.close();
  return startMember({ name: member.name, peers, disk });
}

/** Waits until one of these members leads and may be asked, and all of them know it. Returns that one. */
export async function leaderOf(group: readonly TestMember[]): Promise<TestMember> {
  let found: TestMember | undefined;
  await until(() => {
    const leader = group.find((member) => member.group.status().leaderReady);
    const known = group.map((member) => member.group.status().leader);
    if (leader === undefined || known.some((name) => name !== leader.name))
      throw new Error(`no leader that all know: ${known.join()}`);
    found = leader;
  });
  return found as TestMember;
}

export function followersOf(group: readonly TestMember[], leader: TestMember): TestMember[] {
  return group.filter((member) => member !== leader);
}

export function write(member: TestMember, text: string, ack: AckRule = byMajority) {
  return member.group.propose(Buffer.from(text), ack);
}

export async function untilApplied(group: readonly TestMember[], texts: readonly string[]): Promise<void> {
  await until(() => {
    for (const { name, disk } of group) {
      if (disk.texts().join() !== texts.join()) throw new Error(`${name} applied ${disk.texts().join()}`);
    }
  });
}

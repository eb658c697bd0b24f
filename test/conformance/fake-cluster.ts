/** Cluster services that do as a test says, and databases whose writes tell of the acknowledgement that it says. */

import { failure, type TercetError } from '../../src/core/errors/errors.ts';
import { peerAuthProofHeader } from '../../src/core/runtime/peer-proof-headers.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { buildDatabaseReplicationConfig } from '../../src/replication/log/catalog/replication-choice.ts';
import type {
  ClusterServices,
  LeaderLocation,
  RaftGroupLogPosition,
  RaftGroupStatus,
} from '../../src/replication/services/node-services.ts';
import { onBehalfOfHeader } from '../../src/server/access/on-behalf-of.ts';
import { signPeerRequest } from '../../src/server/access/peer-proof.ts';
import type { Databases, WritePathFactory } from '../../src/storage/database/databases.ts';
import type {
  DatabaseWriteOptions,
  RequestedAckSettings,
  SingleLeaderAckReceipt,
} from '../../src/storage/database/writing/write-path.ts';
import { startTestApp, type TestApp, type TestAppOptions } from './http-app.ts';

const secret = 'the secret of the test cluster';
const inLog = { reference: 1, identity: 'abcd' };

/** What a test may change at any time. */
export interface FakeGroup {
  place: LeaderLocation;
  followerWrites: 'forward' | 'refuse';
  /** Undefined: no leader confirms. */
  confirmedBy: 'quorum' | 'lease' | undefined;
  stalenessMs: number | undefined;
  applied: RaftGroupLogPosition;
  /** What the next writes are told. */
  receipt: Partial<SingleLeaderAckReceipt>;
  /** What edits fail with. */
  refusal: TercetError | undefined;
  status: Partial<RaftGroupStatus>;
  isWitness: boolean;
  releases?: Readonly<Record<string, string>>;
  /** True says so only: there is nobody to take an edit to. */
  forwardsEdits: boolean;
  readonly requestedAcks: (RequestedAckSettings | undefined)[];
  /** Read barriers wait for `held`, and fail with it. */
  readonly barriers: { count: number; held?: Promise<void> | undefined };
  readonly promotions: object[];
  readonly transfers: (string | undefined)[];
  readonly nodeChanges: string[];
  /** Changes who leads and tells it. */
  lead(place: LeaderLocation): void;
  /** How many wait to hear of a change. */
  listening(): number;
}

export interface FakeNode {
  readonly app: TestApp;
  readonly group: FakeGroup;
  /** Makes a request that waits in vain for a leader. The node's clock jumps, so the wait takes no real time. */
  outwait<Result>(request: () => Promise<Result>): Promise<Result>;
}

export async function startFakeNode(name: string, options: TestAppOptions = {}): Promise<FakeNode> {
  const listeners = new Set<() => void>();
  const group = fakeGroup(listeners);
  const time = { isSkipping: false, skippedMs: 0 };
  const app = await startTestApp({
    ...{ name, secret, routeWrites: routeWrites(group) },
    clock: { ...systemClock, monotonic: () => systemClock.monotonic() + time.skippedMs },
    cluster: (databases) => fakeCluster({ name, group, databases, listeners, time }),
    ...options,
  });
  const outwait: FakeNode['outwait'] = (request) => {
    time.isSkipping = true;
    return request().finally(() => {
      time.isSkipping = false;
    });
  };
  return { app, group, outwait };
}

function fakeGroup(listeners: ReadonlySet<() => void>): FakeGroup {
  const group: FakeGroup = {
    place: { kind: 'here' },
    followerWrites: 'forward',
    confirmedBy: 'lease',
    stalenessMs: undefined,
    applied: { term: 4, index: 100 },
    receipt: {},
    refusal: undefined,
    status: {},
    isWitness: false,
    forwardsEdits: false,
    ...{ requestedAcks: [], barriers: { count: 0 }, promotions: [], transfers: [], nodeChanges: [] },
    lead: (place) => {
      group.place = place;
      for (const listener of [...listeners]) listener();
    },
    listening: () => listeners.size,
  };
  return group;
}

function routeWrites(group: FakeGroup): WritePathFactory {
  const tell = ({ ack, onReceipt }: DatabaseWriteOptions): void => {
    group.requestedAcks.push(ack);
    const { term, index } = group.applied;
    const usual = { met: true, policy: 'semi-sync', durableOn: ['n1', 'n2'], elapsedMs: 1.23456 };
    onReceipt?.({ ...usual, term, index: index + 1, ...group.receipt });
  };
  return (_database, _replication, local) => ({
    edit: async (edits, options) => {
      if (group.refusal !== undefined) throw group.refusal;
      tell(options);
      return local.edit(edits, options);
    },
    insert: (revisions, options) => {
      tell(options);
      return local.insert(revisions, options);
    },
    purge: (request, options) => {
      tell(options);
      return local.purge(request, options);
    },
    writeLocal: (write, options) => {
      tell(options);
      return local.writeLocal(write, options);
    },
    changeSettings: (change) => local.changeSettings(change),
    storeBlob: (content, bytesMax, options) => {
      group.requestedAcks.push(options.ack);
      return local.storeBlob(content, bytesMax, options);
    },
    flush: () => local.flush(),
  });
}

interface Fake {
  readonly name: string;
  readonly group: FakeGroup;
  readonly databases: Databases;
  readonly listeners: Set<() => void>;
  readonly time: { readonly isSkipping: boolean; skippedMs: number };
}

function fakeCluster({ name, group, databases, listeners, time }: Fake): ClusterServices {
  const onLeaderChange = (listener: () => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };
  return {
    get followerWrites() {
      return group.followerWrites;
    },
    get forwardsEdits() {
      return group.forwardsEdits;
    },
    ...{ leaderChoice: 'elected', readLease: false },
    hasDocuments: () => !group.isWitness,
    status: () => statusOf(name, group),
    removal: () => (group.place.kind === 'removed' ? group.place.advice : undefined),
    ...{ committedMembership: () => undefined, ownersMax: () => undefined },
    nodes: {
      add: async ({ name: added, url, kind }) => {
        group.nodeChanges.push(`add ${added} ${url} ${kind}`);
        return { name: added, id: `${added}#ff`, url, kind };
      },
      promote: async (promoted) => {
        group.nodeChanges.push(`promote ${promoted}`);
        return { name: promoted, id: `${promoted}#ff`, url: undefined, kind: 'voter' };
      },
      planRemoval: () => Promise.reject(failure('not_implemented')),
      remove: async (removed) => void group.nodeChanges.push(`remove ${removed}`),
    },
    leader: async (waitMs) => {
      if (!time.isSkipping) return waitForLeader(group, onLeaderChange, waitMs);
      // A request that knows a leader keeps the time for a few attempts.
      time.skippedMs += group.place.kind === 'none' ? waitMs : 1_000;
      return group.place;
    },
    onLeaderChange,
    readBarrier: async () => {
      group.barriers.count += 1;
      await group.barriers.held;
      if (group.confirmedBy === undefined) throw failure('service_unavailable', 'No leader confirmed it.');
      return { index: group.applied.index, by: group.confirmedBy };
    },
    stalenessMs: () => group.stalenessMs,
    visiblePosition: () => group.applied,
    waitForPosition: async ({ index }) => {
      if (index > group.applied.index) throw failure('service_unavailable', 'Not there yet.');
    },
    isInCatalog: (database) => databases.replication(database).reference !== undefined,
    releaseOf: (node) => group.releases?.[node],
    requireFieldRuleSupport: async () => {},
    requireResolverSupport: async () => {},
    requireSettingSupport: async () => {},
    doAllMembersRunAtLeast: () => true,
    createDatabase: async (database, choice) => {
      await databases.create(database, {
        incarnation: 'abcd',
        replication: buildDatabaseReplicationConfig(choice, inLog),
      });
    },
    deleteDatabase: (database) => databases.drop(database, []),
    setReplication: (database, choice) => databases.configure(database, buildDatabaseReplicationConfig(choice, inLog)),
    replaceOwner: async () => undefined,
    ...leadership(group),
    peerHeaders: (request) => ({
      [peerAuthProofHeader]: signPeerRequest([secret], name, request, Date.now()),
      [onBehalfOfHeader]: request.onBehalfOf,
    }),
  };
}

function statusOf(name: string, { applied, place, status }: FakeGroup): RaftGroupStatus {
  const leader = place.kind === 'here' ? name : place.kind === 'there' ? place.name : undefined;
  return {
    ...{ role: place.kind === 'here' ? 'leader' : 'follower', term: applied.term, leader },
    ...{ hasQuorum: leader !== undefined, commit: applied.index, applied: applied.index },
    ...{ epochs: [], members: [], kind: 'voter', quorum: undefined },
    ...status,
  };
}

function leadership(group: FakeGroup): Pick<ClusterServices, 'promote' | 'transfer'> {
  return {
    promote: async (options) => {
      group.promotions.push(options);
      return { ok: true, outcome: 'elected' };
    },
    transfer: async (to) => {
      group.transfers.push(to);
      return { ok: true, outcome: 'done' };
    },
  };
}

function waitForLeader(
  group: FakeGroup,
  onLeaderChange: (listener: () => void) => () => void,
  waitMs: number,
): Promise<LeaderLocation> {
  if (group.place.kind !== 'none' || waitMs === 0) return Promise.resolve(group.place);
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      stop();
      resolve(group.place);
    };
    const timer = setTimeout(end, waitMs);
    const stop = onLeaderChange(end);
  });
}

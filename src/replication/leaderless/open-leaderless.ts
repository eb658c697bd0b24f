/**
 * Builds and starts the parts of leaderless replication when a node starts: RPCs, hints, anti-entropy and the failure
 * detector. `LeaderlessStrategy` exists earlier, because databases get their write path from it, and gets its parts
 * here.
 */

import type { FailureDetectorOptions } from '../../core/leaderless/failure-detector.ts';
import {
  defaultHintedHandoffLimits,
  HintDeliveryScheduler,
  type HintedHandoffLimits,
} from '../../core/leaderless/hint-scheduler.ts';
import { createFullTokenBucket, type TokenBucketRate } from '../../core/leaderless/token-bucket.ts';
import type { LifecycleComponent } from '../../core/runtime/lifecycle.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import { createThrottledLogger } from '../../core/runtime/throttled-logger.ts';
import { readCheckRecord } from '../../storage/database/check-record.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';
import type { CatchUpWaiter } from '../cluster/catch-up-waiter.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { peerMessageRegistry } from '../peers/messages.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { AntiEntropyScheduler, type AntiEntropySchedulerOptions } from './anti-entropy/anti-entropy-scheduler.ts';
import { catchUpLeaderlessReplicas, hintBacklogPeerRequest } from './anti-entropy/leaderless-catch-up.ts';
import { MerkleRootComparer } from './anti-entropy/merkle-roots.ts';
import { ReplicaBootstrapper } from './anti-entropy/replica-bootstrapper.ts';
import { TombstoneCollector } from './anti-entropy/tombstone-collector.ts';
import { createCancellableClock } from './cancellable-clock.ts';
import { FallbackPurgeCopier } from './fallback-purges.ts';
import { openHintStore } from './hints/hint-store.ts';
import { createHandoffHint, HintedHandoff } from './hints/hinted-handoff.ts';
import type { LeaderlessStrategy, LeaderlessStrategyComponents } from './leaderless-strategy.ts';
import { PeerAttachmentSender } from './messages/attachment-transfer.ts';
import { restrictTransportToMembers } from './messages/members-only.ts';
import { waitForCatalogToCatchUp } from './messages/new-databases.ts';
import { RemoteRevisionApplier } from './messages/remote-revision-applier.ts';
import { ReplicaRequestRouter } from './messages/replica-request-router.ts';
import { ReplicaRpcClient } from './messages/replica-rpc-client.ts';
import { ReplicaRpcServer } from './messages/replica-rpc-server.ts';
import type { ReceivedReplicaInsert } from './messages/revision-codec.ts';
import { ReplicaRevisionSender } from './messages/revision-sender.ts';
import { PeerLivenessMonitor } from './owners/liveness-monitor.ts';
import type { LeaderlessReplicaSetRegistry } from './owners/replica-sets.ts';
import { reportLocalCaughtUpStatus } from './owners/replica-status.ts';

export interface LeaderlessNodeSettings {
  readonly detector: FailureDetectorOptions;
  readonly hints: HintedHandoffLimits;
  /** Time between two attempts to bootstrap a replica whose disk was lost. */
  readonly bootstrapRetryMs: number;
  /** See AntiEntropySchedulerOptions. */
  readonly antiEntropy: {
    readonly intervalMs: number;
    readonly peerReturnDelayMs: number;
    readonly pace: TokenBucketRate;
  };
}

const defaultNodeSettings: LeaderlessNodeSettings = {
  detector: { heartbeatMs: 500, intervalMsMax: 2_500, phiMax: 8, samplesMax: 100, slowFactor: 4, slowMsMin: 20 },
  hints: defaultHintedHandoffLimits,
  bootstrapRetryMs: 1_000,
  antiEntropy: { intervalMs: 60_000, peerReturnDelayMs: 2_000, pace: { tokensPerSecond: 8_000_000, burst: 8_000_000 } },
};

export interface OpenLeaderlessOptions {
  readonly databases: Databases;
  readonly store: KeyValueStore;
  readonly self: string;
  readonly peers: () => readonly string[];
  readonly transport: Pick<PeerTransport, 'send' | 'request' | 'reportMalformed' | 'linkState'>;
  readonly inbox: PeerInbox;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
  /** Absent where no log creates databases. */
  readonly cluster?: Parameters<typeof waitForCatalogToCatchUp>[0];
  /** See ReplicaBootstrapperOptions. */
  readonly isReplaying: () => boolean;
  /** See AntiEntropySchedulerOptions. */
  readonly onCaughtUp?: AntiEntropySchedulerOptions['onCaughtUp'];
  readonly settings?: Partial<LeaderlessNodeSettings>;
}

interface OpenedLeaderlessStrategy extends Required<Omit<LifecycleComponent, 'handOver'>> {
  readonly catchUp: (waiter: CatchUpWaiter) => Promise<void>;
}

export async function openLeaderlessStrategy(
  strategy: LeaderlessStrategy,
  options: OpenLeaderlessOptions,
): Promise<OpenedLeaderlessStrategy> {
  const timers = createCancellableClock(options.clock);
  const parts = await openComponents(strategy, {
    ...options,
    clock: timers.clock,
    log: createThrottledLogger(options.log, options.clock),
  });
  const { antiEntropy, attachments, handoff, liveness, bootstrapper } = parts;
  const { sets } = strategy;
  const waitForNewDatabases = async () => options.cluster && waitForCatalogToCatchUp(options.cluster, options.clock);
  const server = new ReplicaRpcServer({
    databaseOf: (identity) => sets.databaseOf(identity),
    mayRead: (identity, node) => sets.mayRead(identity, node),
    isOwner: (identity, node) => sets.isOwner(identity, node),
    waitForNewDatabases,
    storeFallbackHints: (arrivals) => storeFallbackHints(arrivals, sets, handoff),
  });
  const router = new ReplicaRequestRouter({
    server,
    attachments,
    sets,
    waitForNewDatabases,
    willFetch: (identity, peer) => bootstrapper.willFetch(sets.byIdentity(identity), peer),
    readiness: (identity) =>
      reportLocalCaughtUpStatus(sets.byIdentity(identity), { bootstrapper, members: sets.members() }),
  });
  strategy.begin(parts);
  router.listen(options.inbox);
  options.inbox.handleNotice(peerMessageRegistry.replicaHeartbeat, (from) => liveness.recordHeartbeat(from));
  options.inbox.handleRequest(hintBacklogPeerRequest, (from) => {
    handoff.onOwnerReturned(from);
    return { hints: parts.hints.backlogs().get(from)?.hints ?? 0 };
  });
  return {
    catchUp: (waiter) => catchUpLeaderlessReplicas({ ...parts, sets }, waiter),
    start() {
      for (const part of [liveness, handoff, antiEntropy, bootstrapper]) part.start();
    },
    async close() {
      liveness.stop();
      // A comparison may wait for a peer.
      void antiEntropy.close();
      void bootstrapper.close();
      void parts.fallbackPurges.close();
      sets.end();
      timers.close();
      await handoff.close();
    },
  };
}

interface OpenComponents extends LeaderlessStrategyComponents {
  readonly attachments: PeerAttachmentSender;
  readonly fallbackPurges: FallbackPurgeCopier;
}

async function openComponents({ sets }: LeaderlessStrategy, options: OpenLeaderlessOptions): Promise<OpenComponents> {
  const { clock, databases, log, onDefect, peers, random, self, store } = options;
  const transport = restrictTransportToMembers(options.transport, (node) => sets.isMember(node));
  const settings = { ...defaultNodeSettings, ...options.settings };
  sets.begin(databases);
  const liveness: PeerLivenessMonitor = new PeerLivenessMonitor({
    peers,
    transport,
    clock,
    detector: settings.detector,
    onPeerReturned: (peer) => {
      handoff.onOwnerReturned(peer);
      antiEntropy.onPeerReturned(peer);
      fallbackPurges.onPeerReturned(peer);
    },
  });
  const fallbackPurges = new FallbackPurgeCopier({ self, sets, liveness, transport, clock, onDefect });
  const caller = new ReplicaRpcClient({
    transport,
    onDefect,
    now: () => clock.monotonic(),
    onAnswered: (peer, elapsedMs) => liveness.recordResponse(peer, elapsedMs),
  });
  const attachments = new PeerAttachmentSender(transport, onDefect);
  const delivery = new ReplicaRevisionSender(caller, attachments);
  const scheduler = new HintDeliveryScheduler(settings.hints);
  const hints = await openHintStore({ store, clock, random, scheduler });
  const handoff = new HintedHandoff({
    store: hints,
    scheduler,
    delivery,
    clock,
    random,
    log,
    sets,
    isReachable: (node) => !liveness.isSuspected(node),
  });
  const applier = new RemoteRevisionApplier({ self, transport, caller, clock, log });
  const { pace, ...times } = settings.antiEntropy;
  const antiEntropy = new AntiEntropyScheduler({
    sets,
    liveness,
    clock,
    random,
    log,
    ...times,
    tombstoneCollector: new TombstoneCollector(self, clock),
    comparison: {
      transport,
      caller,
      delivery,
      applier,
      clock,
      pace: { bucket: createFullTokenBucket(pace, clock.monotonic()) },
    },
    roots: new MerkleRootComparer({ transport, clock, onDefect }),
    willFetch: (set, peer) => bootstrapper.willFetch(set, peer),
    onCaughtUp: options.onCaughtUp ?? (() => undefined),
  });
  const retryMs = settings.bootstrapRetryMs;
  const { isReplaying } = options;
  const bootstrapper: ReplicaBootstrapper = new ReplicaBootstrapper({
    sets,
    antiEntropy,
    liveness,
    isReplaying,
    oddNodesOf: (name) => readCheckRecord(databases).differing.find(({ database }) => database === name)?.nodes ?? [],
    transport,
    clock,
    log,
    onDefect,
    retryMs,
  });
  const messaging = { transport, caller, attachments, delivery, applier };
  return { ...messaging, self, clock, liveness, hints, handoff, antiEntropy, bootstrapper, fallbackPurges };
}

/** Stores hints for the owners of these revisions: a fallback node counts only once they are durable. */
function storeFallbackHints(
  arrivals: readonly ReceivedReplicaInsert[],
  sets: LeaderlessReplicaSetRegistry,
  handoff: HintedHandoff,
): Promise<'stored' | 'refused'> {
  const hints = arrivals.flatMap(({ identity, owner, revision }) => {
    const set = sets.byIdentity(identity);
    if (set === undefined || owner === undefined || owner === sets.self) return [];
    return [createHandoffHint(owner, set, revision.id, revision.revision)];
  });
  return handoff.storeHints(hints);
}

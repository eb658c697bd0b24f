/**
 * Wires the parts of a node's leaderless databases together: questions to peers and their answers, writes, reads, hints, and
 * the failure detector. {@link Replicas} exists before anything is opened, because databases get their write path from it;
 * {@link openReplicas} then supplies its parts.
 */

import type { Databases } from '../database/databases.ts';
import type { Inbox } from '../peers/inbox.ts';
import { messages } from '../peers/messages.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { Log } from '../runtime/log.ts';
import type { Part } from '../runtime/parts.ts';
import type { Clock, Random } from '../runtime/ports.ts';
import { sparingLog } from '../runtime/sparing-log.ts';
import type { Store } from '../store/store.ts';
import { AntiEntropy, type AntiEntropyOptions } from './anti-entropy/anti-entropy.ts';
import { Forgetting } from './anti-entropy/forgetting.ts';
import { Rejoining } from './anti-entropy/rejoining.ts';
import { Roots } from './anti-entropy/roots.ts';
import { closingClock } from './closing-clock.ts';
import type { DetectorOptions } from './core/failure-detector.ts';
import { HintBook, type HintLimits, hintLimitsDefault } from './core/hints.ts';
import { fullBucket, type Pace } from './core/token-bucket.ts';
import { Handoff, hintFor } from './hints/handoff.ts';
import { openHintStore } from './hints/hint-store.ts';
import { ContentSender } from './messages/contents.ts';
import { Delivery } from './messages/delivery.ts';
import { Joining } from './messages/joining.ts';
import { membersOnly } from './messages/members-only.ts';
import { hearOfNewDatabases } from './messages/new-databases.ts';
import { PeerDesk } from './messages/peer-desk.ts';
import { ReplicaCaller } from './messages/replica-caller.ts';
import { ReplicaServer } from './messages/replica-server.ts';
import type { ArrivedRevision } from './messages/revision-codec.ts';
import { Liveness } from './owners/liveness.ts';
import type { ReplicaSets } from './owners/replica-sets.ts';
import { standingHere } from './owners/replica-status.ts';
import type { Replicas, ReplicasParts } from './replicas.ts';

export interface ReplicasSettings {
  readonly detector: DetectorOptions;
  readonly hints: HintLimits;
  /** Time between two attempts to fill a replica whose disk was lost. */
  readonly rejoinMs: number;
  /** See AntiEntropyOptions. */
  readonly antiEntropy: { readonly intervalMs: number; readonly returnMs: number; readonly pace: Pace };
}

const replicasDefaults: ReplicasSettings = {
  detector: {
    heartbeatMs: 500,
    intervalMsMax: 2_500,
    phiMax: 8,
    samplesMax: 100,
    slowFactor: 4,
    slowMsMin: 20,
  },
  hints: hintLimitsDefault,
  rejoinMs: 1_000,
  antiEntropy: {
    intervalMs: 60_000,
    returnMs: 2_000,
    pace: { tokensPerSecond: 8_000_000, burst: 8_000_000 },
  },
};

export interface OpenReplicasOptions {
  readonly databases: Databases;
  readonly store: Store;
  readonly self: string;
  readonly peers: () => readonly string[];
  readonly transport: Pick<PeerTransport, 'send' | 'request' | 'reportMalformed' | 'linkState'>;
  readonly inbox: Inbox;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly onDefect: (error: unknown) => void;
  /** Absent where no log creates databases. */
  readonly cluster?: Parameters<typeof hearOfNewDatabases>[0];
  /** See RejoiningOptions. */
  readonly isReplaying: () => boolean;
  /** See AntiEntropyOptions. */
  readonly onCaughtUp?: AntiEntropyOptions['onCaughtUp'];
  readonly settings?: Partial<ReplicasSettings>;
}

export async function openReplicas(
  replicas: Replicas,
  options: OpenReplicasOptions,
): Promise<Required<Omit<Part, 'handOver'>>> {
  const closing = closingClock(options.clock);
  const parts = await openParts(replicas, {
    ...options,
    clock: closing.clock,
    log: sparingLog(options.log, options.clock),
  });
  const { antiEntropy, contents, handoff, liveness, rejoining } = parts;
  const { sets } = replicas;
  const server = new ReplicaServer({
    databaseOf: (identity) => sets.databaseOf(identity),
    mayRead: (identity, node) => sets.mayRead(identity, node),
    isOwner: (identity, node) => sets.isOwner(identity, node),
    hearOfNewDatabases: async () => options.cluster && hearOfNewDatabases(options.cluster, options.clock),
    standIn: (arrivals) => standIn(arrivals, sets, handoff),
  });
  const desk = new PeerDesk({
    server,
    contents,
    sets,
    standing: (identity) => standingHere(sets.byIdentity(identity), { rejoining, members: sets.members() }),
  });
  replicas.begin(parts);
  desk.listen(options.inbox);
  options.inbox.hear(messages.replicaHeartbeat, (from) => liveness.heard(from));
  return {
    start() {
      for (const part of [liveness, handoff, antiEntropy, rejoining]) part.start();
    },
    async close() {
      liveness.stop();
      // A comparison may wait for a peer.
      void antiEntropy.close();
      void rejoining.close();
      sets.end();
      closing.close();
      await handoff.close();
    },
  };
}

interface OpenParts extends ReplicasParts {
  readonly contents: ContentSender;
}

async function openParts({ sets }: Replicas, options: OpenReplicasOptions): Promise<OpenParts> {
  const { clock, databases, log, onDefect, peers, random, self, store } = options;
  const transport = membersOnly(options.transport, (node) => sets.isMember(node));
  const settings = { ...replicasDefaults, ...options.settings };
  sets.begin(databases);
  const liveness: Liveness = new Liveness({
    peers,
    transport,
    clock,
    detector: settings.detector,
    onBack: (peer) => {
      handoff.back(peer);
      antiEntropy.back(peer);
    },
  });
  const caller = new ReplicaCaller({
    transport,
    onDefect,
    now: () => clock.monotonic(),
    onReply: (peer, reply, elapsedMs) => {
      if (reply === 'answered') liveness.answered(peer, elapsedMs);
    },
  });
  const contents = new ContentSender(transport, onDefect);
  const delivery = new Delivery(caller, contents);
  const book = new HintBook(settings.hints);
  const hints = await openHintStore({ store, clock, random, book });
  const handoff = new Handoff({
    store: hints,
    book,
    delivery,
    clock,
    random,
    log,
    sets,
    isThere: (node) => !liveness.isSuspected(node),
  });
  const joining = new Joining({ self, transport, caller, clock, log });
  const { pace, ...times } = settings.antiEntropy;
  const antiEntropy = new AntiEntropy({
    sets,
    liveness,
    clock,
    random,
    log,
    ...times,
    forgetting: new Forgetting(self, clock),
    comparison: {
      transport,
      caller,
      delivery,
      joining,
      clock,
      pace: { bucket: fullBucket(pace, clock.monotonic()) },
    },
    roots: new Roots({ transport, clock, onDefect }),
    onCaughtUp: options.onCaughtUp ?? (() => undefined),
  });
  const retryMs = settings.rejoinMs;
  const { isReplaying } = options;
  const rejoining = new Rejoining({
    sets,
    antiEntropy,
    liveness,
    isReplaying,
    transport,
    clock,
    log,
    onDefect,
    retryMs,
  });
  const talking = { transport, caller, contents, delivery, joining };
  return { ...talking, self, clock, liveness, hints, handoff, antiEntropy, rejoining };
}

/** Stores hints for the owners of these revisions: a stand-in counts only once they are durable. */
function standIn(
  arrivals: readonly ArrivedRevision[],
  sets: ReplicaSets,
  handoff: Handoff,
): Promise<'stored' | 'refused'> {
  const kept = arrivals.flatMap(({ identity, owner, revision }) => {
    const set = sets.byIdentity(identity);
    if (set === undefined || owner === undefined || owner === sets.self) return [];
    return [hintFor(owner, set, revision.id, revision.revision)];
  });
  return handoff.keepNow(kept);
}

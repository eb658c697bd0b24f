/** The entry to leaderless (Dynamo-style) replication on a node: HTTP and the databases read and write through it. */

import { databaseNotFoundError, failure } from '../../core/errors/errors.ts';
import { findOwnerReplacementBlocker } from '../../core/leaderless/owner-replacement.ts';
import { applyQuorumOverrides } from '../../core/leaderless/presets.ts';
import type { Database } from '../../storage/database/database.ts';
import type { WritePathFactory } from '../../storage/database/databases.ts';
import { formatTruncatedNameList } from '../../storage/database/name-list.ts';
import type { RepairCopyFetcher } from '../../storage/database/repair/replica-repairer.ts';
import type { RequestedQuorum } from '../../storage/database/writing/write-path.ts';
import type { PeerRequester } from '../peers/typed-requests.ts';
import type {
  AntiEntropyResult,
  BootstrappingReplicas,
  LeaderlessMetrics,
  LeaderlessPlacement,
  LeaderlessReplicaStatus,
  LeaderlessServices,
  QuorumReadResult,
  ReplicaReadiness,
} from '../services/leaderless-services.ts';
import type { ActiveTask, ReplicaOwnerReplacement } from '../services/node-services.ts';
import type { ReplicationStrategy } from '../services/strategy.ts';
import type { AntiEntropyScheduler } from './anti-entropy/anti-entropy-scheduler.ts';
import { refreshFallbackReplica } from './anti-entropy/fallback-refresh.ts';
import { eraseForgottenContents } from './anti-entropy/forgotten-contents.ts';
import { fetchRepairCopiesFromOwners } from './anti-entropy/owner-copies.ts';
import type { ReplicaBootstrapper } from './anti-entropy/replica-bootstrapper.ts';
import type { HintStore } from './hints/hint-store.ts';
import {
  type LeaderlessReplicaSet,
  LeaderlessReplicaSetRegistry,
  type LeaderlessReplicaSetRegistryOptions,
} from './owners/replica-sets.ts';
import {
  antiEntropyToActiveTask,
  collectCaughtUpStatuses,
  listReplicaStatuses,
  replicaBootstrapToActiveTask,
  reportedFailureDetectorPhiMax,
} from './owners/replica-status.ts';
import { purgeOnAllReplicas, sendPurgesToOwners } from './purge.ts';
import { type NodeQuorumReadPorts, runQuorumRead } from './quorums/quorum-reads.ts';
import { QuorumWritePath, type QuorumWritePathContext } from './quorums/quorum-writes.ts';
import { canReadFromLocalReplica } from './quorums/read-round.ts';
import { createQuorumReadPorts, createQuorumWritePorts, type QuorumRoundComponents } from './quorums/round-ports.ts';
import type { QuorumWritePorts } from './quorums/write-round.ts';

/** An emptied node bootstraps all its replicas. Those that it began with are at work, and the others wait. */
const listedBootstrapsMax = 100;

/** The parts that exist once everything is open. */
export interface LeaderlessStrategyComponents extends QuorumRoundComponents {
  readonly hints: HintStore;
  readonly transport: PeerRequester;
  readonly antiEntropy: AntiEntropyScheduler;
  readonly bootstrapper: ReplicaBootstrapper;
}

export interface LeaderlessStrategyContext extends LeaderlessReplicaSetRegistryOptions {
  /** Changes settings on all nodes. */
  readonly changeSettings: QuorumWritePathContext['changeSettings'];
}

export class LeaderlessStrategy implements LeaderlessServices, ReplicationStrategy {
  readonly sets: LeaderlessReplicaSetRegistry;
  readonly #options: LeaderlessStrategyContext;
  #readRepairs = 0;
  #parts: LeaderlessStrategyComponents | undefined;
  #readPorts: NodeQuorumReadPorts | undefined;
  #writePorts: QuorumWritePorts | undefined;

  constructor(options: LeaderlessStrategyContext) {
    this.#options = options;
    this.sets = new LeaderlessReplicaSetRegistry(options);
  }

  begin(parts: LeaderlessStrategyComponents): void {
    this.#parts = parts;
    this.#writePorts = createQuorumWritePorts(parts, this.sets);
    const onRepair = () => {
      this.#readRepairs += 1;
    };
    this.#readPorts = createQuorumReadPorts(parts, this.sets, { digest: this.#options.digest, onRepair });
  }

  /** The write path of a leaderless database. Undefined for any other database. */
  readonly routeWrites = (...[database, replication, local]: Parameters<WritePathFactory>) => {
    if (replication.settings === undefined) return undefined;
    return new QuorumWritePath({
      database,
      local,
      round: () => this.#requireOpen(this.#writePorts),
      setOf: (name) => this.sets.of(name),
      catchUp: (set, ids) => this.#requireOpen(this.#parts).applier.catchUp(set, ids),
      changeSettings: this.#options.changeSettings,
      purge: (set, request) => purgeOnAllReplicas(set, request, this.#requireOpen(this.#parts), this.sets),
      sendPurges: (set) => sendPurgesToOwners(set, this.#requireOpen(this.#parts)),
    });
  };

  /** Does nothing for a database of another strategy. Resolves with false when an owner has not answered. */
  readonly prepareErasure = async ({ name }: { readonly name: string }): Promise<boolean> => {
    const set = this.sets.of(name);
    if (set === undefined) return true;
    const parts = this.#requireOpen(this.#parts);
    if (!set.isOwner) await refreshFallbackReplica(parts, set);
    return eraseForgottenContents(parts, set);
  };

  placementOf(database: string): LeaderlessPlacement | undefined {
    const set = this.sets.of(database);
    if (set === undefined) return undefined;
    const { isOwner, isCaughtUp, owners, settings, fallbackNodes } = set;
    return { isOwner, isCaughtUp, owners, settings, fallbackNodes };
  }

  /** Undefined: no replica here is bootstrapping, after a lost disk or because this node is a new owner. */
  bootstrappingReplicas(): BootstrappingReplicas | undefined {
    const { sets } = this;
    const names = sets.bootstrapping();
    const [first] = names;
    if (first === undefined) return undefined;
    const removedOwnerOf = (name: string) => this.#setOf(name).owners.find((owner) => !sets.isMember(owner));
    const summary = { count: names.size, first, removedOwner: removedOwnerOf(first) };
    for (const name of names)
      if (sets.isDiskLost(name) && removedOwnerOf(name) === undefined) return { ...summary, canRefillLostDisk: true };
    return { ...summary, canRefillLostDisk: false };
  }

  bootstrappingDatabases(): Iterable<string> {
    return this.sets.bootstrapping();
  }

  /** Owners that probably answer, the best one first. */
  reachableOwners(database: string): readonly string[] {
    const { liveness, self } = this.#requireOpen(this.#parts);
    const others = (this.sets.of(database)?.owners ?? []).filter((node) => node !== self);
    return liveness.sortByPreference(others).filter((node) => !liveness.isSuspected(node));
  }

  async read(database: string, id: string, requestedQuorum: RequestedQuorum): Promise<QuorumReadResult> {
    const set = this.#setOf(database);
    const settings = applyQuorumOverrides(set.settings, requestedQuorum);
    const { n, r } = settings;
    if (canReadFromLocalReplica(set, settings))
      return { reader: undefined, from: [this.sets.self], isAgreed: false, n, r };
    const { from, isAgreed, reader } = await runQuorumRead(this.#requireOpen(this.#readPorts), { set, settings, id });
    return { reader, from, isAgreed, n, r };
  }

  readonly copies: RepairCopyFetcher = async ({ name }, ids, _, from) =>
    fetchRepairCopiesFromOwners(this.#requireOpen(this.#parts), this.#setOf(name), ids, from);

  fetchMissing({ name }: Database, missing: ReadonlyMap<string, readonly string[]>): Promise<void> {
    return this.#requireOpen(this.#parts).applier.catchUp(this.#setOf(name), [...missing.keys()]);
  }

  async catchUp(databases: readonly string[]): Promise<readonly string[]> {
    // A removed node stays an owner until another one takes its place, but its data is not the cluster's.
    const failed = [...(await this.compareAll(databases))].flatMap(([name, rounds]) =>
      rounds
        .filter(({ outcome, peer }) => outcome === 'failed' && this.sets.isMember(peer))
        .map(({ peer }) => ({ name, peer })),
    );
    return [...new Set(failed.map(({ peer }) => peer))].map((peer) => {
      const names = failed.filter((round) => round.peer === peer).map(({ name }) => name);
      return `writes to ${formatTruncatedNameList(names)} that only ${peer} has`;
    });
  }

  /** Compares the replicas that can be read here with those of one peer. Returns the databases whose round has failed. */
  catchUpWith(peer: string, databases: readonly string[]): Promise<readonly string[]> {
    return this.#requireOpen(this.#parts).antiEntropy.runWith(peer, databases);
  }

  replicasOf(database: string): readonly LeaderlessReplicaStatus[] {
    const set = this.sets.of(database);
    return set === undefined ? [] : listReplicaStatuses(set, this.#requireOpen(this.#parts));
  }

  async readinessOfOwners(database: string): Promise<ReadonlyMap<string, ReplicaReadiness>> {
    const set = this.sets.of(database);
    return set === undefined ? new Map() : this.#requestReadiness(set, set.owners);
  }

  async confirmRemoved(database: string, { by, node: removedOwner }: ReplicaOwnerReplacement): Promise<void> {
    const set = this.#setOf(database);
    const others = set.owners.filter((owner) => owner !== removedOwner && this.sets.isMember(owner));
    if (others.length === 0) {
      throw failure(
        'precondition_failed',
        `No other node has the data of ${removedOwner} in ${database}, so ${by} would be empty: take ${removedOwner} in again, or delete the database.`,
      );
    }
    const readinessByNode = await this.#requestReadiness(set, [...others, by]);
    const blocker = findOwnerReplacementBlocker({ removedOwner, by, others, readinessByNode });
    if (blocker === undefined) return;
    const { node } = blocker;
    const reason =
      blocker.kind === 'silent'
        ? `${node} does not answer: ${node === by ? 'it cannot bootstrap' : 'its data is needed to bootstrap another owner'}.`
        : `${node} has not heard yet ${node === by ? 'what the cluster decided' : `that ${removedOwner} was removed`}: try again.`;
    throw failure('service_unavailable', reason);
  }

  #requestReadiness(set: LeaderlessReplicaSet, nodes: readonly string[]): ReturnType<typeof collectCaughtUpStatuses> {
    return collectCaughtUpStatuses(set, nodes, { ...this.#requireOpen(this.#parts), members: this.sets.members() });
  }

  fetchGraves(database: string, id: string): Promise<boolean> {
    return this.#requireOpen(this.#parts).applier.fetchGraves(this.#setOf(database), id);
  }

  compareNow(database: string): Promise<readonly AntiEntropyResult[]> {
    return this.#requireOpen(this.#parts).antiEntropy.runNow(database);
  }

  compareWith(database: string, peer: string): Promise<AntiEntropyResult> {
    return this.#requireOpen(this.#parts).antiEntropy.compare(this.#setOf(database), peer);
  }

  compareAll(databases: readonly string[]): Promise<ReadonlyMap<string, readonly AntiEntropyResult[]>> {
    return this.#requireOpen(this.#parts).antiEntropy.runAll(databases);
  }

  activeTasks(): readonly ActiveTask[] {
    const { antiEntropy, clock, bootstrapper } = this.#requireOpen(this.#parts);
    const at = { node: this.sets.self, nowMs: clock.now() };
    const bootstrapTasks = [...this.sets.bootstrapping()].slice(0, listedBootstrapsMax).flatMap((name) => {
      const progress = bootstrapper.progress(this.#setOf(name));
      return progress === undefined ? [] : [replicaBootstrapToActiveTask(name, progress, at)];
    });
    return [...bootstrapTasks, ...antiEntropy.activeRounds().map((round) => antiEntropyToActiveTask(round, at))];
  }

  metrics(): LeaderlessMetrics {
    const { antiEntropy, hints, liveness } = this.#requireOpen(this.#parts);
    return {
      hintsPending: hints.backlogs(),
      hints: { ...hints.counters() },
      rounds: antiEntropy.counts(),
      readRepairs: this.#readRepairs,
      phi: new Map(liveness.health().map(({ peer, phi }) => [peer, Math.min(phi, reportedFailureDetectorPhiMax)])),
    };
  }

  #setOf(database: string): LeaderlessReplicaSet {
    const set = this.sets.of(database);
    if (set === undefined) throw databaseNotFoundError();
    return set;
  }

  #requireOpen<Part>(part: Part | undefined): Part {
    if (part === undefined) throw failure('service_unavailable', 'The node is starting.');
    return part;
  }
}

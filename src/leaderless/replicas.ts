/** The leaderless databases of a node, as its databases and its HTTP server see them. */

import type { Database } from '../database/database.ts';
import type { RouteWrites } from '../database/databases.ts';
import type { PurgeOutcome } from '../database/model.ts';
import type { CopySource } from '../database/repair/mending.ts';
import { someNames } from '../database/some-names.ts';
import { purgeInTurn } from '../database/writing/local-writes.ts';
import type { QuorumWish } from '../database/writing/writes.ts';
import { failure, noDatabase } from '../errors/errors.ts';
import type { PeerRequester } from '../peers/typed-requests.ts';
import type {
  ComparedReplica,
  LeaderlessFigures,
  LeaderlessPlace,
  LeaderlessServices,
  QuorumReadAnswer,
  ReplicaStanding,
  ReplicaStatus,
  UnfilledReplica,
} from '../services/leaderless-services.ts';
import type { ActiveTask, OwnerReplacement } from '../services/services.ts';
import type { Strategy } from '../services/strategy.ts';
import type { AntiEntropy } from './anti-entropy/anti-entropy.ts';
import { copiesFromOwners } from './anti-entropy/copies.ts';
import type { Rejoining } from './anti-entropy/rejoining.ts';
import { settingsOfRequest } from './core/presets.ts';
import { hindranceOf } from './core/replacing.ts';
import type { HintStore } from './hints/hint-store.ts';
import { type ReplicaSet, ReplicaSets, type ReplicaSetsOptions } from './owners/replica-sets.ts';
import { phiShownMax, replicaStandings, replicaStatuses, shownFill, shownTask } from './owners/replica-status.ts';
import { purgeEverywhere } from './purging.ts';
import { quorumRead } from './quorums/quorum-reads.ts';
import { QuorumWrites, type QuorumWritesContext } from './quorums/quorum-writes.ts';
import { isReadHere, type ReadRoundPorts } from './quorums/read-round.ts';
import { type RoundParts, readRoundPorts, writeRoundPorts } from './quorums/round-ports.ts';
import type { WriteRoundPorts } from './quorums/write-round.ts';

/** The parts that exist once everything is open. */
export interface ReplicasParts extends RoundParts {
  readonly hints: HintStore;
  readonly transport: PeerRequester;
  readonly antiEntropy: AntiEntropy;
  readonly rejoining: Rejoining;
}

export interface ReplicasOptions extends ReplicaSetsOptions {
  /** Changes settings on all nodes. */
  readonly changeSettings: QuorumWritesContext['changeSettings'];
}

export class Replicas implements LeaderlessServices, Strategy {
  readonly sets: ReplicaSets;
  readonly #options: ReplicasOptions;
  #readRepairs = 0;
  #parts: ReplicasParts | undefined;
  #readPorts: ReadRoundPorts | undefined;
  #writePorts: WriteRoundPorts | undefined;

  constructor(options: ReplicasOptions) {
    this.#options = options;
    this.sets = new ReplicaSets(options);
  }

  begin(parts: ReplicasParts): void {
    this.#parts = parts;
    this.#writePorts = writeRoundPorts(parts, this.sets);
    const onRepair = () => {
      this.#readRepairs += 1;
    };
    this.#readPorts = readRoundPorts(parts, this.sets, { digest: this.#options.digest, onRepair });
  }

  /** The write path of a leaderless database. Undefined for any other database. */
  readonly routeWrites = (...[database, replication, local]: Parameters<RouteWrites>) => {
    if (replication.settings === undefined) return undefined;
    return new QuorumWrites({
      database,
      local,
      round: () => this.#begun(this.#writePorts),
      setOf: (name) => this.sets.of(name),
      catchUp: (set, ids) => this.#begun(this.#parts).joining.catchUp(set, ids),
      changeSettings: this.#options.changeSettings,
      purge: (set, request) => this.#purge(set, request),
    });
  };

  place(database: string): LeaderlessPlace | undefined {
    const set = this.sets.of(database);
    if (set === undefined) return undefined;
    const { isOwner, isWhole, owners, settings, standIns } = set;
    return { isOwner, isWhole, owners, settings, standIns };
  }

  /** The replicas here that are being filled: after a lost disk, or because this node is a new owner. */
  unfilled(): readonly UnfilledReplica[] {
    const sets = this.sets.unfilled();
    return sets.map(({ database: { name }, owners }) => ({
      name,
      isDiskLost: this.sets.isDiskLost(name),
      removedOwner: owners.find((owner) => !this.sets.isMember(owner)),
    }));
  }

  /** Owners that probably answer, the best one first. */
  reachableOwners(database: string): readonly string[] {
    const { liveness, self } = this.#begun(this.#parts);
    const others = (this.sets.of(database)?.owners ?? []).filter((node) => node !== self);
    return liveness.preferred(others).filter((node) => !liveness.isSuspected(node));
  }

  async read(database: string, id: string, wish: QuorumWish): Promise<QuorumReadAnswer> {
    const set = this.#setOf(database);
    const settings = settingsOfRequest(set.settings, wish);
    const { n, r } = settings;
    if (isReadHere(set, settings)) return { reader: undefined, from: [this.sets.self], isAgreed: false, n, r };
    const { from, isAgreed, reader } = await quorumRead(this.#begun(this.#readPorts), { set, settings, id });
    return { reader, from, isAgreed, n, r };
  }

  readonly copies: CopySource = async ({ name }, damaged) => {
    const ids = damaged.map(({ id }) => id);
    return copiesFromOwners(this.#begun(this.#parts), this.#setOf(name), ids);
  };

  /** Fetches these documents from the other replicas and joins them. */
  fetchMissing({ name }: Database, missing: ReadonlyMap<string, readonly string[]>): Promise<void> {
    return this.#begun(this.#parts).joining.catchUp(this.#setOf(name), [...missing.keys()]);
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
      return `writes to ${someNames(names)} that only ${peer} has`;
    });
  }

  replicasOf(database: string): readonly ReplicaStatus[] {
    const set = this.sets.of(database);
    return set === undefined ? [] : replicaStatuses(set, this.#begun(this.#parts));
  }

  async standingsOf(database: string): Promise<ReadonlyMap<string, ReplicaStanding>> {
    const set = this.sets.of(database);
    return set === undefined ? new Map() : this.#standings(set, set.owners);
  }

  async confirmRemoved(database: string, { by, node: gone }: OwnerReplacement): Promise<void> {
    const set = this.#setOf(database);
    const others = set.owners.filter((owner) => owner !== gone && this.sets.isMember(owner));
    if (others.length === 0) {
      throw failure(
        'precondition_failed',
        `No other node has the data of ${gone} in ${database}, so ${by} would be empty: take ${gone} in again, or delete the database.`,
      );
    }
    const standings = await this.#standings(set, [...others, by]);
    const hindrance = hindranceOf({ gone, by, others, standings });
    if (hindrance === undefined) return;
    const { node } = hindrance;
    const reason =
      hindrance.kind === 'silent'
        ? `${node} does not answer: ${node === by ? 'it cannot bootstrap' : 'its data is needed to bootstrap another owner'}.`
        : `${node} has not heard yet ${node === by ? 'what the cluster decided' : `that ${gone} was removed`}: try again.`;
    throw failure('service_unavailable', reason);
  }

  #standings(set: ReplicaSet, nodes: readonly string[]): ReturnType<typeof replicaStandings> {
    return replicaStandings(set, nodes, { ...this.#begun(this.#parts), members: this.sets.members() });
  }

  hearGraves(database: string, id: string): Promise<boolean> {
    return this.#begun(this.#parts).joining.hearGraves(this.#setOf(database), id);
  }

  compareNow(database: string): Promise<readonly ComparedReplica[]> {
    return this.#begun(this.#parts).antiEntropy.runNow(database);
  }

  compareWith(database: string, peer: string): Promise<ComparedReplica> {
    return this.#begun(this.#parts).antiEntropy.compare(this.#setOf(database), peer);
  }

  compareAll(databases: readonly string[]): Promise<ReadonlyMap<string, readonly ComparedReplica[]>> {
    return this.#begun(this.#parts).antiEntropy.runAll(databases);
  }

  activeTasks(): readonly ActiveTask[] {
    const { antiEntropy, clock, rejoining } = this.#begun(this.#parts);
    const at = { node: this.sets.self, nowMs: clock.now() };
    const fills = this.sets.unfilled().flatMap((set) => {
      const fill = rejoining.progress(set);
      return fill === undefined ? [] : [shownFill(set.database.name, fill, at)];
    });
    return [...fills, ...antiEntropy.present().map((round) => shownTask(round, at))];
  }

  figures(): LeaderlessFigures {
    const { antiEntropy, hints, liveness } = this.#begun(this.#parts);
    return {
      hintsPending: hints.backlogs(),
      hints: { ...hints.counters() },
      rounds: antiEntropy.counts(),
      readRepairs: this.#readRepairs,
      phi: new Map(liveness.health().map(({ peer, phi }) => [peer, Math.min(phi, phiShownMax)])),
    };
  }

  async #purge(set: ReplicaSet, request: ReadonlyMap<string, readonly string[]>): Promise<PurgeOutcome> {
    const { liveness, transport } = this.#begun(this.#parts);
    const here = () => set.database.submit((turn) => purgeInTurn(turn, request, set.database.inTurn));
    const others = set.owners.filter((node) => node !== this.sets.self);
    return purgeEverywhere({
      identity: set.identity,
      others,
      standIns: set.standIns,
      request,
      here,
      liveness,
      transport,
    });
  }

  #setOf(database: string): ReplicaSet {
    const set = this.sets.of(database);
    if (set === undefined) throw noDatabase();
    return set;
  }

  #begun<Part>(part: Part | undefined): Part {
    if (part === undefined) throw failure('service_unavailable', 'The node is starting.');
    return part;
  }
}

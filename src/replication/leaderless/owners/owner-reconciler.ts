/**
 * The background task by which the cluster's leader keeps the owners of leaderless databases in line with the voters.
 * It replaces removed owners, and adds owners up to the wanted number. It remembers nothing, so any leader goes on
 * where another stopped.
 *
 *     carts: n1           n4 becomes a voter             carts: n1 n4       three owners are wanted
 *     carts: n1 n2 n3     n1 is removed, n4 has none     carts: n4 n2 n3    another voter takes the place
 *     carts: n1 n4        n1 is removed, no spare voter  carts: n4          no quorum would ever be met again
 *
 * Owners stay as long as they are members. A change that fails, because a node does not answer, is tried
 * again. Otherwise the leader looks at a database only after its settings or the members changed.
 */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import {
  desiredReplicaCountOf,
  type LeaderlessDatabaseOwners,
  type VoterAgesForOwnerCount,
} from '../../../core/leaderless/desired-replica-count.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import { defaultReplicationFactor } from '../../../core/leaderless/presets.ts';
import {
  quorumsAfterAddingOwner,
  quorumsAfterRemovingOwner,
  quorumsBeforeAddingOwner,
} from '../../../core/leaderless/quorum-resizing.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { createThrottledLogger } from '../../../core/runtime/throttled-logger.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { DatabaseReplicationConfig } from '../../../storage/database/model.ts';
import type { LeaderlessServices } from '../../services/leaderless-services.ts';
import type { ClusterServices, LeaderlessOwnersService } from '../../services/node-services.ts';

const reconcileIntervalMs = 1_000;
/** Changes of databases at the same time share the fsyncs of the log. */
const changedAtOnce = 64;

/** The group, whose log lists the owners. */
interface OwnersLog extends Pick<ClusterServices, 'leader' | 'replaceOwner' | 'status'> {
  seniority(): VoterAgesForOwnerCount;
  changeOwners(
    name: string,
    change: { readonly nodes: readonly string[]; readonly settings: LeaderlessSettings },
    basis: DatabaseReplicationConfig,
  ): Promise<DatabaseReplicationConfig>;
}

export interface ReplicaPlacementReconcilerContext {
  readonly cluster: OwnersLog;
  readonly databases: Pick<Databases, 'follow' | 'names' | 'replication'>;
  readonly leaderless: Pick<LeaderlessServices, 'confirmRemoved' | 'placementOf' | 'readinessOfOwners'>;
  /** Whether every member with documents has applied the group's decisions so far. */
  readonly isAppliedEverywhere: () => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
}

interface DatabaseOwners extends LeaderlessDatabaseOwners {
  readonly name: string;
  /** The source of these facts. The cluster refuses a change if it has another one by then. */
  readonly basis: DatabaseReplicationConfig;
}

/** The facts that all databases of one pass share. The status of the cluster costs too much to read it for each of them. */
interface ReconcilePass extends VoterAgesForOwnerCount {
  readonly members: readonly string[];
  readonly isAppliedEverywhere: () => Promise<boolean>;
}

export class ReplicaPlacementReconciler extends BackgroundTask implements LeaderlessOwnersService {
  readonly #context: ReplicaPlacementReconcilerContext;
  /** Names of the databases that the next pass covers. */
  readonly #due = new Set<string>();
  readonly #stopFollowing: () => void;
  readonly #log: Logger;
  /** The members at the last pass; undefined while this node does not lead. */
  #members: string | undefined;

  constructor(context: ReplicaPlacementReconcilerContext) {
    const { clock, onDefect } = context;
    super({ clock, run: () => this.#reconcileAll(), onFailure: onDefect, pace: { beatMs: reconcileIntervalMs } });
    this.#context = context;
    this.#log = createThrottledLogger(context.log, context.clock);
    this.#stopFollowing = context.databases.follow((name) => {
      if (this.#members !== undefined) this.#due.add(name);
    });
  }

  override close(): Promise<void> {
    this.#stopFollowing();
    return super.close();
  }

  wanted(): ReadonlyMap<string, number> {
    const seniority = this.#context.cluster.seniority();
    const owned = this.#ownersOf(this.#context.databases.names());
    return new Map(owned.map((each) => [each.name, desiredReplicaCountOf(each, seniority)]));
  }

  groupByWanted(databases: readonly string[]): ReadonlyMap<number, readonly string[]> {
    const [first] = this.#ownersOf(databases.slice(0, 1));
    if (first === undefined) return new Map();
    const seniority = this.#context.cluster.seniority();
    const wantedIfCreatedAt = (reference: number) => desiredReplicaCountOf({ ...first, reference }, seniority);
    // Age matters only for settings of an earlier release, until the leader has recorded their choice.
    if (wantedIfCreatedAt(0) === wantedIfCreatedAt(Infinity)) return new Map([[wantedIfCreatedAt(0), databases]]);
    const groups = new Map<number, string[]>();
    for (const { name, reference } of this.#ownersOf(databases)) {
      const wanted = wantedIfCreatedAt(reference);
      if (!groups.has(wanted)) groups.set(wanted, []);
      groups.get(wanted)!.push(name);
    }
    return groups;
  }

  async add(database: string, node: string): Promise<void> {
    const [owned] = this.#ownersOf([database]);
    if (owned === undefined) throw failure('bad_request', 'The database has no owners that were chosen.');
    const { cluster } = this.#context;
    const { name, owners, settings } = owned;
    const before = quorumsBeforeAddingOwner(settings);
    const basis =
      before === undefined
        ? owned.basis
        : await cluster.changeOwners(name, { settings: before, nodes: owners }, owned.basis);
    if (!(await this.#context.isAppliedEverywhere()))
      throw failure('service_unavailable', 'Not every node answers: an owner more is added when they do.');
    const grown = { settings: quorumsAfterAddingOwner(before ?? settings), nodes: [...owners, node] };
    await cluster.changeOwners(name, grown, basis);
  }

  async #reconcileAll(): Promise<void> {
    const { cluster, databases } = this.#context;
    const before = this.#members;
    this.#members = (await cluster.leader(0)).kind === 'here' ? this.#membersNow() : undefined;
    if (this.#members === undefined) return;
    const due = this.#ownersOf(before === this.#members ? [...this.#due] : databases.names());
    this.#due.clear();
    // One answer serves all databases, because it is asked for after their owners and settings were read.
    let applied: Promise<boolean> | undefined;
    const pass: ReconcilePass = {
      members: cluster.status().members.map(({ name }) => name),
      ...cluster.seniority(),
      isAppliedEverywhere: () => (applied ??= this.#context.isAppliedEverywhere()),
    };
    await forEachConcurrently(due, changedAtOnce, async (owned) => {
      if (this.isClosed) return;
      const outcome = await this.#reconcile(owned, pass).catch((error: unknown) => this.#onFailure(owned, error));
      if (outcome === 'again') this.#due.add(owned.name);
    });
  }

  /** An operating error means that a node is away, or has not applied an earlier decision yet. */
  #onFailure({ name }: DatabaseOwners, error: unknown): 'again' {
    if (error instanceof TercetError)
      this.#log.info({ database: name, reason: error.reason }, 'the owners of a database cannot be changed yet');
    else this.#context.onDefect(error);
    return 'again';
  }

  /** Makes at most one change. */
  async #reconcile(owned: DatabaseOwners, pass: ReconcilePass): Promise<'done' | 'again'> {
    const { cluster, leaderless } = this.#context;
    const { name, owners, settings } = owned;
    const { members, voters } = pass;
    const spare = voters.filter((node) => !owners.includes(node));
    const staying = owners.filter((node) => members.includes(node));
    // If all owners are gone, no node could bootstrap a new one, and a disk of theirs may still come back.
    if (staying.length === 0) return 'done';
    const removedOwner = owners.find((node) => !staying.includes(node));
    if (removedOwner !== undefined) {
      const by = leaderless.placementOf(name)?.fallbackNodes.find((node) => spare.includes(node));
      if (by !== undefined) {
        const replacement = { node: removedOwner, by };
        await cluster.replaceOwner(name, replacement, () => leaderless.confirmRemoved(name, replacement));
      } else if (staying.length < Math.max(settings.r, settings.w)) {
        await requireAppliedEverywhere(pass);
        const nodes = owners.filter((node) => node !== removedOwner);
        return this.#change(owned, nodes, quorumsAfterRemovingOwner(settings));
      }
      // A new voter becomes a fallback node a moment later.
      return spare.length > 0 ? 'again' : 'done';
    }
    // A switch chooses the owners anew, and its end makes the database due again.
    if (spare.length === 0 || owned.basis.switching !== undefined) return 'done';
    if (settings.n < desiredReplicaCountOf(owned, pass)) return this.#addOwnerStep(owned, pass);
    // The evidence of a choice under an earlier release fades when members change, so the choice is recorded.
    if (settings.nWanted === undefined && settings.n < defaultReplicationFactor)
      return this.#change(owned, owners, { ...settings, nWanted: settings.n });
    return 'done';
  }

  async #addOwnerStep(owned: DatabaseOwners, pass: ReconcilePass): Promise<'done' | 'again'> {
    const { leaderless } = this.#context;
    const { name, owners, settings } = owned;
    await requireAppliedEverywhere(pass);
    // The next counts may need an answer of each present owner, and an owner that is bootstrapping answers no read.
    const readinessByNode = await leaderless.readinessOfOwners(name);
    if (!owners.every((node) => readinessByNode.get(node)?.isWhole)) return 'again';
    const newcomer = leaderless.placementOf(name)?.fallbackNodes.find((node) => pass.voters.includes(node));
    if (newcomer === undefined) return 'again';
    const before = quorumsBeforeAddingOwner(settings);
    if (before !== undefined) return this.#change(owned, owners, before);
    this.#log.info({ database: name, owner: newcomer }, 'a database gets a further owner');
    return this.#change(owned, [...owners, newcomer], quorumsAfterAddingOwner(settings));
  }

  /** Changes nothing if the members are not those with which the pass began. */
  async #change(owned: DatabaseOwners, nodes: readonly string[], settings: LeaderlessSettings): Promise<'again'> {
    if (this.#membersNow() === this.#members)
      await this.#context.cluster.changeOwners(owned.name, { nodes, settings }, owned.basis);
    return 'again';
  }

  #membersNow(): string {
    return this.#context.cluster
      .status()
      .members.map(({ kind, name }) => `${name} ${kind}`)
      .join();
  }

  #ownersOf(names: readonly string[]): readonly DatabaseOwners[] {
    const { databases } = this.#context;
    return names.flatMap((name) => {
      const basis = databases.replication(name);
      if (basis.owners === undefined) return [];
      const { owners, reference = 0, settings } = basis;
      return [{ name, owners: owners.map(({ node }) => node), settings, reference, basis }];
    });
  }
}

async function requireAppliedEverywhere({ isAppliedEverywhere }: ReconcilePass): Promise<void> {
  if (!(await isAppliedEverywhere())) throw failure('service_unavailable', 'Not every node answers.');
}

/** Knows the owners and readiness of each leaderless database, for quorum reads, writes, hints and anti-entropy. */

import type { DigestFunction } from '../../../core/document/graph/revision.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import { computeReplicaPlacement, type ReplicaPlacement } from '../../../core/leaderless/placement.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { LeaderlessReplicaState } from '../../../storage/database/leaderless/leaderless-replica.ts';
import type { DatabaseReplicationConfig, LeaderlessOwnerNode } from '../../../storage/database/model.ts';

/** The properties of a database that decide what its replica may answer. */
export interface LeaderlessDatabaseHandle {
  readonly name: string;
  readonly leaderless: Pick<LeaderlessReplicaState, 'wholeSince'> | undefined;
}

/** The part of the node's databases that is used here; the simulator has its own. */
interface DatabasesOf<Own extends LeaderlessDatabaseHandle>
  extends Pick<Databases, 'follow' | 'has' | 'nameOf' | 'names' | 'onCommit' | 'replication'> {
  get(name: string): Own;
}

/** One leaderless database as this node sees it now. */
export interface LeaderlessReplicaSet<Own extends LeaderlessDatabaseHandle = Database> extends ReplicaPlacement {
  readonly database: Own;
  /** Names the database on all nodes, for as long as it exists. */
  readonly identity: string;
  readonly settings: LeaderlessSettings;
  readonly isOwner: boolean;
  /** Whether this node is an owner that has everything it once acknowledged. False while it bootstraps. */
  readonly isCaughtUp: boolean;
  /** Names the time when this node replaced an owner, and its disk if that is new since. Empty for a founding owner. */
  readonly since: string;
}

export interface LeaderlessReplicaSetRegistryOptions {
  readonly self: string;
  /** Id of this node's disk, as the list of owners records it. */
  readonly disk: string;
  /** A new id for the disk after it was found to have forgotten writes: its replicas then have to bootstrap too. */
  readonly renewedDisk?: () => string | undefined;
  /** Names of all nodes, this one included. */
  readonly nodes: () => readonly string[];
  /** Names of the members that have documents. The array is the same one until the members change. */
  readonly members: () => readonly string[];
  readonly digest: DigestFunction;
}

/** A set, and what it was computed from. */
interface CachedSet<Own extends LeaderlessDatabaseHandle> {
  readonly set: LeaderlessReplicaSet<Own>;
  readonly replication: DatabaseReplicationConfig;
  readonly nodes: readonly string[];
  readonly renewed: string | undefined;
}

type LeaderlessReplication = Extract<DatabaseReplicationConfig, { readonly settings: LeaderlessSettings }>;

export class LeaderlessReplicaSetRegistry<Own extends LeaderlessDatabaseHandle = Database> {
  readonly #options: LeaderlessReplicaSetRegistryOptions;
  readonly #sets = new Map<string, CachedSet<Own>>();
  /** Names of the databases that changed since {@link takeChanged} was called. */
  readonly #changed = new Set<string>();
  readonly #bootstrapping = new Set<string>();
  readonly #replacedNodes = new Set<string>();
  #hintWindowMsMin = Number.POSITIVE_INFINITY;
  /** The nodes and the disk, as {@link #checkNodesAndDisk} saw them last. */
  #nodesAndDisk: { readonly nodes: string; readonly disk: string | undefined } | undefined;
  #databases: DatabasesOf<Own> | undefined;
  #stops: readonly (() => void)[] = [];

  constructor(options: LeaderlessReplicaSetRegistryOptions) {
    this.#options = options;
  }

  /** Has to be called before databases are looked up by identity. */
  begin(databases: DatabasesOf<Own>): void {
    this.#databases = databases;
    this.#checkNodesAndDisk();
    this.#stops = [
      databases.follow((name) => this.#invalidate(name)),
      databases.onCommit((name) => {
        if (databases.replication(name).settings !== undefined) this.#changed.add(name);
      }),
    ];
  }

  end(): void {
    for (const stop of this.#stops) stop();
  }

  get self(): string {
    return this.#options.self;
  }

  /** Undefined: there is no such database here, or it is not leaderless. */
  of(name: string): LeaderlessReplicaSet<Own> | undefined {
    const databases = this.#databases;
    const replication = databases?.replication(name);
    if (replication?.settings === undefined || databases === undefined || !databases.has(name)) {
      return undefined;
    }
    const { identity, settings } = replication;
    const database = databases.get(name);
    const nodes = replication.owners === undefined ? this.#options.nodes() : this.#options.members();
    const renewed = this.#options.renewedDisk?.();
    const known = this.#sets.get(name);
    const isSame = known?.replication === replication && known.set.database === database && known.renewed === renewed;
    if (isSame && areSame(known.nodes, nodes)) return known.set;
    const { owners, fallbackNodes } = this.#placementOf(replication, nodes);
    const isOwner = owners.includes(this.self);
    const own = replication.owners?.find(({ node }) => node === this.self);
    const since = this.#sinceOf(own);
    const isCaughtUp = isOwner && this.#isCaughtUp(own, database);
    const set = { owners, fallbackNodes, database, identity, settings, isOwner, isCaughtUp, since };
    this.#sets.set(name, { set, replication, nodes, renewed });
    return set;
  }

  byIdentity(identity: string): LeaderlessReplicaSet<Own> | undefined {
    const name = this.#databases?.nameOf(identity);
    return name === undefined ? undefined : this.of(name);
  }

  databaseOf(identity: string): Own | undefined {
    const name = this.#databases?.nameOf(identity);
    const database = name !== undefined && this.#databases?.has(name) === true ? this.#databases.get(name) : undefined;
    return database?.leaderless === undefined ? undefined : database;
  }

  /** Rereads the database after the record that it has caught up became durable: from now on it counts for reads. */
  onCaughtUp({ database }: LeaderlessReplicaSet<Own>): void {
    this.#reread(database.name);
  }

  /** Names of the members; empty as long as this node does not know them. */
  members(): readonly string[] {
    return this.#options.members();
  }

  /** Whether a node is a member: this node neither asks nor answers removed ones. */
  isMember(node: string): boolean {
    const members = this.#options.members();
    return members.length === 0 || members.includes(node);
  }

  /** Whether a node may ask as an owner. A replaced owner may not know yet that it is none any more. */
  isOwner(identity: string, node: string): boolean {
    return this.byIdentity(identity)?.owners.includes(node) === true && this.isMember(node);
  }

  /** Whether a node may count this replica for a read. The replica must have everything that it once acknowledged. */
  mayRead(identity: string, node: string): boolean {
    return this.byIdentity(identity)?.isCaughtUp === true && this.isOwner(identity, node);
  }

  /** Whether this node became an owner of the database with another disk. */
  isDiskLost(name: string): boolean {
    const own = this.#databases?.replication(name).owners?.find(({ node }) => node === this.self);
    return own !== undefined && own.disk !== (this.#options.renewedDisk?.() ?? this.#options.disk);
  }

  /** A bootstrapping replica keeps most of its documents if its disk forgot writes, or if it missed a switch. */
  beganEmpty({ database, identity, since }: LeaderlessReplicaSet<Own>): boolean {
    if (this.#options.renewedDisk?.() !== undefined) return false;
    return since !== identity || this.isDiskLost(database.name);
  }

  /** The node that took an owner's place. Undefined: the owner was not replaced. */
  successorOf(identity: string, node: string): string | undefined {
    const name = this.#databases?.nameOf(identity);
    const replication = name === undefined ? undefined : this.#databases?.replication(name);
    const owners = replication?.owners;
    if (owners === undefined || owners.some((owner) => owner.node === node)) return undefined;
    return owners.find(({ replaced = [] }) => replaced.includes(node))?.node;
  }

  /** False when no other node took the place of this one in any database. */
  mayBeReplaced(node: string): boolean {
    return this.#replacedNodes.has(node);
  }

  /** No database keeps hints for a shorter time. */
  get hintWindowMsMin(): number {
    return this.#hintWindowMsMin;
  }

  /** The names of all databases, also those of other strategies. Work on a timer does not use them. */
  names(): readonly string[] {
    return this.#databases?.names() ?? [];
  }

  /** The names of the databases that had a commit, or may have other owners or settings, since the last call; all at the first call. */
  takeChanged(): readonly string[] {
    this.#checkNodesAndDisk();
    const names = [...this.#changed];
    this.#changed.clear();
    return names;
  }

  /** The names of the databases of which this node is an owner whose replica has not caught up. */
  bootstrapping(): ReadonlySet<string> {
    this.#checkNodesAndDisk();
    return this.#bootstrapping;
  }

  #reread(name: string): void {
    this.#sets.delete(name);
    const databases = this.#databases;
    const own = databases?.replication(name).owners?.find(({ node }) => node === this.self);
    if (databases?.has(name) === true && !this.#isCaughtUp(own, databases.get(name))) this.#bootstrapping.add(name);
    else this.#bootstrapping.delete(name);
  }

  #invalidate(name: string): void {
    this.#reread(name);
    const { owners = [], settings } = this.#databases?.replication(name) ?? {};
    if (settings === undefined) return;
    this.#changed.add(name);
    this.#hintWindowMsMin = Math.min(this.#hintWindowMsMin, settings.hintWindowMs);
    for (const { replaced = [] } of owners) for (const node of replaced) this.#replacedNodes.add(node);
  }

  /** A disk that turned out to have forgotten writes changes every set. Other nodes change the owners that were not chosen. */
  #checkNodesAndDisk(): void {
    const [before, databases] = [this.#nodesAndDisk, this.#databases];
    const [disk, nodes] = [this.#options.renewedDisk?.(), this.#options.nodes().join()];
    this.#nodesAndDisk = { disk, nodes };
    if (before === undefined || databases === undefined || (before.disk === disk && before.nodes === nodes)) return;
    for (const name of databases.names())
      if (before.disk !== disk || databases.replication(name).owners === undefined) this.#invalidate(name);
  }

  /** Chosen owners stay; only the fallback nodes follow the nodes. */
  #placementOf(
    { identity, owners, settings: { n } }: LeaderlessReplication,
    nodes: readonly string[],
  ): ReplicaPlacement {
    const { digest } = this.#options;
    if (owners === undefined) return computeReplicaPlacement({ database: identity, nodes, n }, digest);
    const chosen = owners.map(({ node }) => node);
    const others = nodes.filter((node) => !chosen.includes(node));
    const { fallbackNodes } = computeReplicaPlacement({ database: identity, nodes: others, n: 0 }, digest);
    return { owners: chosen, fallbackNodes };
  }

  #sinceOf(own: LeaderlessOwnerNode | undefined): string {
    const [joined, renewed] = [own?.joined ?? '', this.#options.renewedDisk?.()];
    return renewed === undefined ? joined : `${joined}#${renewed}`;
  }

  /** A replica on its founding disk has caught up. On any other disk it has to bootstrap first. */
  #isCaughtUp(own: LeaderlessOwnerNode | undefined, { leaderless }: Own): boolean {
    const disk = this.#options.renewedDisk?.() ?? this.#options.disk;
    if (own === undefined || (own.joined === undefined && own.disk === disk)) return true;
    return leaderless?.wholeSince() === this.#sinceOf(own);
  }
}

function areSame(nodes: readonly string[], others: readonly string[]): boolean {
  return nodes.length === others.length && nodes.every((node, at) => node === others[at]);
}

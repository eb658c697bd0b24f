/**
 * A node's interface to its cluster: who leads, who is a member, which databases exist, and how these are replicated.
 *
 * HTTP endpoints and the replication strategies create, configure and delete databases through it. Each change is an
 * entry of the cluster's Raft log (log/replicated-log.ts), which the catalog applies.
 */

import { type LeaderChoiceMode, limits } from '../../core/config/config.ts';
import { usesLogReplication, usesPullReplication } from '../../core/config/strategies.ts';
import { listDeclaredMoves } from '../../core/document/merge/field-rules.ts';
import { assert, databaseNotFoundError, failure, toUnknownOutcomeError } from '../../core/errors/errors.ts';
import type { VoterAgesForOwnerCount } from '../../core/leaderless/desired-replica-count.ts';
import type { LeaderlessSettings } from '../../core/leaderless/leaderless-settings.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import type { Databases, WritePathFactory } from '../../storage/database/databases.ts';
import { validateDatabaseName } from '../../storage/database/databases.ts';
import type {
  AckSettings,
  DatabaseReplicationConfig,
  LeaderlessOwnerNode,
  ReplicationStrategyChoice,
} from '../../storage/database/model.ts';
import type { DatabaseSettings, RequestedReplication } from '../../storage/database/settings.ts';
import type { DatabaseWritePath } from '../../storage/database/writing/write-path.ts';
import type { RaftCommand, StrategySwitchRaftCommand } from '../log/catalog/raft-commands.ts';
import {
  assignInitialReplicaOwners,
  buildReplacementReplicaOwner,
  type ChooseReplicaOwners,
  canMemberOwnReplicas,
  clusterWideDatabaseIdentityOf,
  reassignReplicaOwners,
  requireUnchangedReplicaCount,
} from '../log/catalog/replication-choice.ts';
import type { RaftGroup } from '../log/group/raft-group.ts';
import { RaftLeaderTracker } from '../log/leader-tracker.ts';
import { toPublicClusterStatus } from '../log/public-status.ts';
import type { RaftLogSubsystemHandle } from '../log/replicated-log.ts';
import { handleLeadershipTransfer } from '../log/transfer-request.ts';
import { catalogWriteAckSettings, type RaftCommandProposer } from '../log/writes/command-proposer.ts';
import { DocumentIdLocks } from '../log/writes/document-id-locks.ts';
import { requireSatisfiableAckSettings } from '../log/writes/enough-followers.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type {
  ClusterMembershipService,
  ClusterServices,
  RaftGroupStatus,
  ReplicaOwnerReplacement,
} from '../services/node-services.ts';
import type { NodeAddressBook } from './address-book.ts';
import { DatabaseCountLimiter } from './database-count-limiter.ts';
import { type LeaderPromotionOptions, promoteSelfToLeader } from './leader-promotion.ts';
import type { MemberReleases } from './member-releases.ts';
import { ClusterMembershipAdmin } from './membership-admin.ts';
import { type GatedSetting, requireNodesKnowSetting } from './release-gates.ts';

const APPLY_MS_MAX = 10_000;
const droppedMeanwhile =
  'The database was deleted again, or another one of the same name was, which was created at the same time.';

export interface ClusterNodeContext {
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly databases: Databases;
  readonly addresses: NodeAddressBook;
  readonly transport: PeerTransport;
  readonly hasSecret: boolean;
  readonly followerWrites: ClusterServices['followerWrites'];
  readonly leaderChoice: LeaderChoiceMode;
  readonly readLease: boolean;
  readonly peerHeaders: ClusterServices['peerHeaders'];
  /** Asks the node at that URL for its leader; see fetchLeaderKnownToPeer. Absent: no node can be asked. */
  readonly fetchLeader?: (url: string) => Promise<string | null | undefined>;
  /** Absent: the cluster is opened without HTTP, so no request needs them. */
  readonly releases?: MemberReleases | undefined;
  /** Default: that of the limits. */
  readonly databasesMax?: number;
  /** Chooses the N nodes that will hold a new leaderless database. */
  readonly placeOwners: ChooseReplicaOwners;
}

export class ClusterNode extends RaftLeaderTracker implements ClusterServices {
  readonly leaderChoice: LeaderChoiceMode;
  readonly readLease: boolean;
  readonly peerHeaders: ClusterServices['peerHeaders'];
  readonly log: RaftCommandProposer;
  readonly nodes: ClusterMembershipService;
  readonly #context: ClusterNodeContext;
  readonly #limit: DatabaseCountLimiter;
  /** By name. The deletion of a database and the changes of its replication run one after the other. */
  readonly #locks = new DocumentIdLocks();
  #announceDrop: ((identity: string) => Promise<void>) | undefined;
  readonly #replicatedLog: RaftLogSubsystemHandle;
  readonly #databases: Databases;

  constructor(replicated: RaftLogSubsystemHandle, context: ClusterNodeContext) {
    super({ ...context, group: () => replicated.group, removal: () => replicated.removal() });
    this.#context = context;
    this.#limit = new DatabaseCountLimiter(context.databases, context.databasesMax ?? limits.databasesMax);
    this.#replicatedLog = replicated;
    this.#databases = context.databases;
    this.log = replicated.commands;
    this.nodes = new ClusterMembershipAdmin({ ...context, group: () => replicated.group });
    this.leaderChoice = context.leaderChoice;
    this.readLease = context.readLease;
    this.peerHeaders = context.peerHeaders;
  }

  /** Routes the writes of a group's database whose content does not travel by the log: only its settings go through the log. */
  readonly routeWrites: WritePathFactory = (database, { reference }, local) =>
    reference === undefined ? local : withLoggedSettings(local, (change) => this.changeSettings(database.name, change));

  status(): RaftGroupStatus {
    return toPublicClusterStatus(this.#group.status());
  }

  /** The nodes that a forced membership left behind, by name and disk. */
  leftBehind(): readonly string[] {
    return (this.#group.status().leftBehind ?? []).map(({ id }) => id);
  }

  renewedDisk(): string | undefined {
    return this.#group.renewedDisk();
  }

  committedMembership(): ReturnType<ClusterServices['committedMembership']> {
    return this.#group.committedMembership();
  }

  seniority(): VoterAgesForOwnerCount {
    const { members, membersSince = Number.POSITIVE_INFINITY } = this.#group.status();
    const voters = members.filter(canMemberOwnReplicas);
    const committed = this.#group.committedMembership();
    // After a forced promotion, founders may have been away for a while.
    const founders: readonly string[] = committed?.lineage === 0 ? committed.founders : [];
    return {
      voters: voters.map(({ name }) => name),
      founders: voters.filter(({ id }) => founders.includes(id)).map(({ name }) => name),
      sinceIndex: membersSince,
    };
  }

  removal(): string | undefined {
    return this.#replicatedLog.removal();
  }

  /** False for a witness, which keeps none of the group's databases. */
  hasDocuments(): boolean {
    const { id, members } = this.#group.status();
    return !members.some((member) => member.id === id && member.kind === 'witness');
  }

  knowsLeader(): boolean {
    return this.#group.statusSummary().leader !== undefined;
  }

  /** Whether this node knows no group, and waits for its peers to found one. */
  isFounding(): boolean {
    const { awaitsAdmission, founded } = this.#group.status();
    return !founded && !awaitsAdmission;
  }

  ownersMax(): number | undefined {
    const { members } = this.#group.status();
    return members.length === 0 ? undefined : members.filter(canMemberOwnReplicas).length;
  }

  /** @throws TercetError `not_found` for a database without a leader */
  ackSettings(database: string): AckSettings {
    const { ack } = this.#databases.replication(database);
    if (ack === undefined) throw failure('not_found', 'The database has no leader.');
    return ack;
  }

  isInCatalog(database: string): boolean {
    return this.#databases.replication(database).reference !== undefined;
  }

  async createDatabase(
    name: string,
    replication: ReplicationStrategyChoice,
    settings?: Partial<DatabaseSettings>,
  ): Promise<void> {
    validateDatabaseName(name);
    this.log.requireLeading();
    const isAdopted = usesPullReplication(replication) && !this.isInCatalog(name);
    if (this.#databases.has(name) && !isAdopted) throw failure('file_exists');
    requireSatisfiableAckSettings(replication, undefined, this.#group.status().members);
    await this.#limit.admit(name, () => this.#create(name, replication, settings));
  }

  /** @param hasPassedBefore true for the rules of a template, which were checked when it was written */
  requireFieldRuleSupport(hasPassedBefore = false): Promise<void> {
    const { databases } = this.#context;
    const isInUse = hasPassedBefore || databases.names().some((name) => databases.get(name).fieldRules());
    return this.#requireSetting('fields', isInUse);
  }

  /** @param hasPassedBefore true for the resolver of a template, which was checked when it was written */
  async requireResolverSupport({ choice, fields, resolver }: RequestedReplication, hasPassedBefore = false) {
    if (usesLogReplication(choice) && (resolver === 'text' || (resolver === 'merge' && !fields)))
      await this.#requireSetting('singleLeaderMerges', hasPassedBefore);
    if (fields?._deleted) await this.#requireSetting('latestDeletion', hasPassedBefore);
    if (listDeclaredMoves(fields).length > 0) await this.#requireSetting('declaredMoves', hasPassedBefore);
  }

  requireSettingSupport(setting: GatedSetting): Promise<void> {
    return this.#requireSetting(setting, false);
  }

  #requireSetting(setting: GatedSetting, hasPassedBefore: boolean): Promise<void> {
    const { releases } = this.#context;
    assert(releases !== undefined, 'a node that takes requests knows the releases of its members');
    const { members } = this.#group.status();
    const nodes = members.filter(({ kind }) => kind !== 'witness').map(({ name }) => name);
    return requireNodesKnowSetting(setting, releases, nodes, hasPassedBefore);
  }

  /** False while the release of a member is unknown. */
  doAllMembersRunAtLeast(release: string): boolean {
    return this.#group.status().members.every(({ name }) => this.#context.releases?.runsAtLeast(name, release));
  }

  releaseOf(node: string): string | undefined {
    return this.#context.releases?.releaseOf(node);
  }

  /** Creates a database of the group. A database of this node alone that has the same name is renamed. */
  async createSystemDatabase(name: string): Promise<void> {
    await this.#create(name, { strategy: 'single-leader', ack: catalogWriteAckSettings });
  }

  async #create(
    name: string,
    replication: ReplicationStrategyChoice,
    settings?: Partial<DatabaseSettings>,
  ): Promise<void> {
    const identity = this.#context.random.hex(8);
    const { members } = this.#group.status();
    const placed = assignInitialReplicaOwners(replication, { identity, members, place: this.#context.placeOwners });
    await this.#commitCommand({ kind: 'create', name, incarnation: identity, replication: placed, settings });
    // The log decides between two creations of one name. If the database was dropped since, nobody can tell whose it was.
    if (!this.#databases.has(name)) throw failure('write_outcome_unknown', droppedMeanwhile);
    if (clusterWideDatabaseIdentityOf(this.#databases, name) !== identity) throw failure('file_exists');
  }

  /** Sets the work that precedes the drop of a database whose writes do not pass the log. */
  beforeDrop(announce: (identity: string) => Promise<void>): void {
    this.#announceDrop = announce;
  }

  async deleteDatabase(name: string): Promise<void> {
    const database = this.#referenceOf(name);
    // Only a request that finds the database drops it, and none drops the next one of its name.
    const unlock = await this.#locks.acquire([name]);
    try {
      const replication = this.#databases.replication(name);
      const references = [replication, ...(replication.past ?? [])].map(({ reference }) => reference);
      if (!references.includes(database)) throw databaseNotFoundError();
      this.log.requireLeading();
      if ('identity' in replication) await this.#announceDrop?.(replication.identity);
      await this.#commitCommand({ kind: 'drop', database: this.#referenceOf(name) });
    } finally {
      unlock();
    }
  }

  /** Logs a step of a switch. A deletion waits for it, because `succeed` gives the database another reference. */
  async logSwitch(name: string, entry: StrategySwitchRaftCommand): Promise<void> {
    const unlock = await this.#locks.acquire([name]);
    await this.#commitCommand(entry).finally(unlock);
  }

  /** Chooses the owners of a database's successor. Present owners stay, as far as `n` allows. @throws TercetError `bad_request` */
  placeSuccessor(name: string, requested: ReplicationStrategyChoice): ReplicationStrategyChoice {
    const { members } = this.#group.status();
    const present = this.#databases.replication(name);
    requireSatisfiableAckSettings(requested, undefined, members);
    const place: ChooseReplicaOwners = ({ identity, n, nodes }) => {
      const staying = (present.owners ?? []).map(({ node }) => node).filter((node) => nodes.includes(node));
      const ranked = this.#context.placeOwners({ identity, nodes, n: nodes.length });
      return [...new Set([...staying, ...ranked])].slice(0, n);
    };
    const identity = clusterWideDatabaseIdentityOf(this.#databases, name);
    return assignInitialReplicaOwners(requested, { identity, members, place });
  }

  appliedThrough(index: number, timeoutMs: number): Promise<void> {
    return this.#group.appliedThrough(index, timeoutMs);
  }

  async setReplication(name: string, replication: ReplicationStrategyChoice): Promise<void> {
    const present = this.#databases.replication(name);
    requireUnchangedReplicaCount(present, replication);
    requireSatisfiableAckSettings(replication, present, this.#group.status().members);
    await this.#configure(name, replication, present);
  }

  async replaceOwner(
    name: string,
    replacement: ReplicaOwnerReplacement,
    confirmRemoved: () => Promise<void>,
  ): Promise<void> {
    this.#replacingOwner(name, replacement);
    await confirmRemoved();
    // The check is repeated, because the old owner may have become a member again. Changes that follow this one in the log do not
    // matter.
    const by = this.#replacingOwner(name, replacement);
    const database = this.#referenceOf(name);
    const unlock = await this.#locks.acquire([name]);
    await this.#commitCommand({ kind: 'replace_owner', database, node: replacement.node, by }).finally(unlock);
  }

  /**
   * Changes the counts, with one owner more or fewer. The caller makes sure that all nodes may use the new counts.
   * @throws TercetError `conflict` if another change has replaced the basis
   */
  async changeOwners(
    name: string,
    { nodes, settings }: { readonly nodes: readonly string[]; readonly settings: LeaderlessSettings },
    basis: DatabaseReplicationConfig,
  ): Promise<DatabaseReplicationConfig> {
    const joined = this.#context.random.hex(8);
    const { members } = this.#group.status();
    return this.#configure(name, reassignReplicaOwners(basis, { joined, members, nodes, settings }), basis);
  }

  /**
   * The entry replaces all settings. If they came from an outdated basis, it would undo another change, or give the new owners the
   * counts of the old ones. Resolves with the basis for a further change.
   */
  async #configure(
    name: string,
    replication: ReplicationStrategyChoice,
    basis: DatabaseReplicationConfig,
  ): Promise<DatabaseReplicationConfig> {
    const unlock = await this.#locks.acquire([name]);
    try {
      this.log.requireLeading();
      // The entry of a change that timed out may still be on its way.
      await this.#group.appliedThrough(this.#group.status().lastIndex, APPLY_MS_MAX);
      const database = this.#referenceOf(name);
      if (this.#databases.replication(name) !== basis)
        throw failure('conflict', 'The replication of the database was changed meanwhile: try again.');
      await this.#commitCommand({ kind: 'configure', database, replication });
      return this.#databases.replication(name);
    } finally {
      unlock();
    }
  }

  #replacingOwner(name: string, replacement: ReplicaOwnerReplacement): LeaderlessOwnerNode {
    this.log.requireLeading();
    const { members } = this.#group.status();
    // The membership in force may not be committed yet. If it is given up, the node that was removed could return.
    const committed = this.#group.committedMembership()?.members;
    if (committed?.join() !== members.map(({ id }) => id).join())
      throw failure('service_unavailable', 'A change of members is under way.');
    const joined = this.#context.random.hex(8);
    return buildReplacementReplicaOwner(this.#databases.replication(name), replacement, { joined, members });
  }

  /** Changes settings that all nodes share. Works on the leader only. @throws TercetError `not_found`, `not_leader` */
  async changeSettings(name: string, change: Partial<DatabaseSettings>): Promise<void> {
    await this.#commitCommand({ kind: 'settings', database: this.#referenceOf(name), change });
  }

  promote(options: LeaderPromotionOptions): Promise<object> {
    return promoteSelfToLeader(
      this.#group,
      options,
      this.leaderChoice,
      (voters) => this.#pollVotersForLeader(voters),
      (name) => this.#explainRefusedLink(name),
    );
  }

  transfer(to: string | undefined): Promise<object> {
    return handleLeadershipTransfer(this.#group, to);
  }

  get #group(): RaftGroup {
    return this.#replicatedLog.group;
  }

  async #commitCommand(command: RaftCommand): Promise<void> {
    this.log.requireLeading();
    await this.log.propose([command], catalogWriteAckSettings, {});
    const applied = this.#group.appliedThrough(this.#group.status().commit, APPLY_MS_MAX);
    await applied.catch((cause: unknown) => {
      throw toUnknownOutcomeError(cause);
    });
  }

  #referenceOf(name: string): number {
    const { reference } = this.#databases.replication(name);
    if (reference === undefined) throw databaseNotFoundError();
    return reference;
  }

  async #pollVotersForLeader(voters: readonly string[]): Promise<ReadonlyMap<string, string | null>> {
    const { addresses, fetchLeader } = this.#context;
    const responses = await Promise.all(
      voters.map(async (name) => {
        const url = addresses.urlOfPeer(name);
        return [name, url === undefined ? undefined : await fetchLeader?.(url)] as const;
      }),
    );
    return new Map(responses.flatMap(([name, leader]) => (leader === undefined ? [] : [[name, leader]])));
  }

  #explainRefusedLink(name: string): string | undefined {
    const state = this.#context.transport.linkState(name);
    return state.kind === 'down' && state.isRefused ? state.reason.replace(/^\d{3}: /, '') : undefined;
  }
}

/**
 * The settings of a database go through the group's log even if its content does not. Access rights and the length of histories
 * are then the same on every node, and outlive the node that changed them.
 */
function withLoggedSettings(
  local: DatabaseWritePath,
  changeSettings: (change: Partial<DatabaseSettings>) => Promise<void>,
): DatabaseWritePath {
  return {
    edit: (edits, options) => local.edit(edits, options),
    insert: (revisions, options) => local.insert(revisions, options),
    purge: (request, options) => local.purge(request, options),
    writeLocal: (write, options) => local.writeLocal(write, options),
    changeSettings,
    storeBlob: (content, bytesMax, options) => local.storeBlob(content, bytesMax, options),
    flush: () => local.flush(),
  };
}

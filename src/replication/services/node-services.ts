/**
 * The interfaces by which HTTP handlers use the rest of a node: authentication, cluster membership, leadership and
 * replications. The composition root (node.ts) provides the implementations.
 */

import type { Agent, IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { AdjustableLimits } from '../../core/config/config.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import type { TercetError } from '../../core/errors/errors.ts';
import type { ReplicationLinkMetrics } from '../../core/replication/stream-progress.ts';
import type { AuditTrail } from '../../core/runtime/audit-trail.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { ReplicationStrategyChoice } from '../../storage/database/model.ts';
import type { DatabaseSettings, RequestedReplication } from '../../storage/database/settings.ts';
import type { StoreHealth } from '../../storage/store/store.ts';
import type { BucketService } from './bucket.ts';
import type { BucketMaintenanceService } from './bucket-maintenance.ts';
import type { DesignFunctionService } from './design-functions.ts';
import type { IndexService } from './indexes.ts';
import type { LeaderlessServices } from './leaderless-services.ts';
import type { LiveEditingService, LiveEditorTokenService } from './live-editing.ts';
import type { ClusterMonitoringService, WriteTraceService } from './monitoring.ts';
import type { ReadinessService, StartupCatchUpService } from './readiness.ts';
import type { ReplicaCheckService } from './replica-check.ts';
import type { SessionConsistencyService, SignOutService } from './sessions.ts';
import type { DatabaseSharingServices } from './sharing.ts';
import type { ReplicationStrategies } from './strategy.ts';
import type { StrategySwitchServices } from './switching.ts';
import type { TemplateUpdatesService } from './template-updates.ts';
import type { TlsServices } from './tls-services.ts';
import type { PerUserDatabaseServices } from './user-databases.ts';

/** The sender of a request, after authentication. */
export interface Principal {
  /** Undefined for an anonymous request. */
  readonly name: string | undefined;
  readonly roles: readonly string[];
  /** Whether everything is allowed. While the node has no admin, everybody is one ("admin party", loopback only). */
  readonly isAdmin: boolean;
  /** Another node of the cluster, proved by the shared secret. Such an admin also sees password hashes. */
  readonly isPeer: boolean;
  /** The method of authentication, for `GET /_session` (`info.authenticated`). */
  readonly by: 'admin-party' | 'anonymous' | 'basic' | 'cookie' | 'peer' | 'token';
  /** The end of an identity provider's token, in milliseconds since 1970. Present exactly if `by` is `token`. */
  readonly untilMs?: number;
  /** The address of the client, as the node that has forwarded its request reports it. */
  readonly address?: string;
}

export interface IdentityProviderState {
  readonly label: string;
  /** Whether the node can check its tokens. */
  readonly hasKeys: boolean;
  /** Why the last fetch of its keys failed. */
  readonly lastFailure: string | undefined;
}

export interface RequestCredentials {
  readonly authorization: string | undefined;
  readonly cookie: string | undefined;
  /** The `Tercet-Peer` header, which also proves the method and target of the request. */
  readonly peerProof: string | undefined;
  /** The `Tercet-On-Behalf-Of` header: the user whom the forwarding peer has authenticated. The peer's proof covers it. */
  readonly onBehalfOf?: string | undefined;
  readonly method: string;
  /** Path and query as on the request line, still encoded. */
  readonly target: string;
  readonly remoteAddress: string;
}

export interface AccessControl {
  /**
   * Finds out who sends a request. A malformed Authorization header counts as anonymous. Every request passes here, so
   * the answer comes without a promise when nothing has to be computed, as in the admin party or for a remembered login.
   * @throws TercetError `unauthorized` for wrong credentials, `too_many_requests` while locked out, `service_unavailable` for a
   * token that this node cannot check
   */
  authenticate(credentials: RequestCredentials): Promise<Principal> | Principal;
  /**
   * The user with the roles that he has now. Checks no password. A principal that no account of this node gave stays as it is.
   * @throws TercetError `unauthorized` when the account is gone or has a new password
   */
  readonly refreshPrincipal: (principal: Principal) => Principal;
  /** The roles of an account. @throws TercetError `service_unavailable` when users cannot be read */
  readonly findUser: (name: string) => Pick<Principal, 'isAdmin' | 'name' | 'roles'> | undefined;
  /** Checks a name and password for POST /_session, and returns the Set-Cookie value. */
  openSession(
    name: string,
    password: string,
    remoteAddress: string,
  ): Promise<{ principal: Principal; setCookie: string }>;
  readonly editorTokens: LiveEditorTokenService;
  /** Absent on a node without identity providers. */
  readonly providers?: (() => readonly IdentityProviderState[]) | undefined;
  /**
   * Checks the document of a person who signs up, and returns the document to store.
   * @throws TercetError `forbidden`, `bad_request`, `conflict`, `too_many_requests`
   */
  signUp(document: JsonObject, remoteAddress: string): Promise<JsonObject>;
  /** Whether the node's options open or close the sign-up. Undefined: the settings decide. */
  readonly signUpByOption?: boolean | undefined;
  /** The Set-Cookie value that ends a session. */
  closedSessionCookie(): string;
  /** The user for whom a node has signed this cookie. It looks at no account, and so cannot fail. */
  userOfSessionCookie?(cookieHeader: string | undefined): string | undefined;
  /** For how long a new cookie of this user counts. */
  readonly sessionMsOf?: (name: string) => number;
  /** The Set-Cookie value that renews a session whose cookie is some time old; undefined when none is needed. */
  readonly renewedSessionCookie?: (cookieHeader: string | undefined) => string | undefined;
  /** Server admins, for the endpoints of CouchDB's configuration. */
  readonly admins?: {
    /** The password hash of each admin, in CouchDB's form. */
    hashes(): ReadonlyMap<string, string>;
    /** Runs on the leader only. Without a password the admin is removed. @throws TercetError with what to do instead */
    write(name: string, password: string | undefined, audit?: AuditTrail): Promise<void>;
  };
  /** Only `_users` has rules for its documents: it hashes passwords, and users see only their own document. */
  documentHooks?(databaseName: string): DocumentAccessHooks | undefined;
}

/** Names and values by section, as in a configuration file of CouchDB. */
export type ConfigSections = ReadonlyMap<string, ReadonlyMap<string, string>>;

/** Settings that admins write over HTTP, the same on every node. */
export interface ClusterConfigService {
  /** Returns the same object until something changes. */
  sections(): ConfigSections;
  /** Calls back within the commit that changes a setting. The returned function stops that. */
  onChange(listener: () => void): () => void;
  /** Runs on the leader only. No value removes the name. @throws TercetError `not_leader`, `service_unavailable` */
  write(
    values: readonly { section: string; name: string; value: string | undefined }[],
    audit?: AuditTrail,
  ): Promise<void>;
}

/** Takes over a connection on which a peer opens a stream between nodes. It returns a stream that carries HTTP requests. */
export type PeerConnectionHandler = (
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
) => (Duplex & { readonly bytesRead: number }) | undefined;

/**
 * Functions that see every document of a database when it is written or read. In a database with hooks, they decide who
 * may use a single document, in place of the check of members. Its lists (`_all_docs`, `_changes`, `_local_docs`,
 * `_purge` ...) are for admins.
 */
export interface DocumentAccessHooks {
  /**
   * Called for PUT, POST, DELETE, COPY, attachment writes and each row of `_bulk_docs`, also with `new_edits: false`.
   * `edit` has `_id`, `_rev` if the client gave one, and `_deleted: true` for a deletion.
   * @returns the document to store instead, with the same `_id`, `_rev` and `_deleted`
   * @throws TercetError `forbidden`, `unauthorized`, ...: nothing is written; in `_bulk_docs` an error of that row
   */
  beforeEdit(edit: JsonObject, principal: Principal): Promise<JsonObject>;
  /** Takes the place of `beforeEdit` for a document of a backup. @throws TercetError */
  beforeRestore?(document: JsonObject): void;
  /**
   * Called before the document of a request is looked up, so that a refusal does not show whether the document exists.
   * @throws TercetError when this user may not know about the document
   */
  beforeRead(id: string, principal: Principal): void;
  /**
   * Called for a document in every response that carries its body: GET, `open_revs`, `_bulk_get`, `include_docs`.
   * @returns the document to show instead, for example without password hashes
   * @throws TercetError when this user may not see the document
   */
  afterRead(document: JsonObject, principal: Principal): JsonObject;
}

export interface ActiveTask {
  readonly type: 'replication' | 'database_compaction' | 'indexer' | 'anti_entropy' | 'replica_fill' | 'switch';
  readonly [field: string]: unknown;
}

type Listed<Row> = readonly Row[] | Promise<readonly Row[]>;

/** The replications of this node, and the lasting ones of the cluster. Requests and responses have the JSON form of CouchDB. */
export interface ReplicatorService {
  /**
   * Handles POST /_replicate, with the parsed JSON as `request`. A one-shot replication resolves at its end; a
   * continuous one and a cancellation resolve at once.
   */
  replicate(request: unknown, principal: Principal): Promise<{ readonly status: 200 | 202; readonly body: object }>;
  /** Opens both endpoints at the node that would run this `_replicator` document. @throws TercetError `bad_request`, `service_unavailable` */
  probeEndpoints?(document: JsonObject): Promise<object>;
  jobs(): Listed<object>;
  documents(): Listed<object>;
  activeTasks(): Listed<ActiveTask>;
  /** How many of the replications that this node runs are in each state. Links between nodes do not count. */
  states?(): ReplicationStateCounts;
  /** The number of documents that the replications of this node have skipped, and that have not arrived since. */
  countMissing?(): number;
  /** For each link between nodes, the databases that lack something, and the first of the others. */
  links?(): readonly ReplicationLinkMetrics[];
}

export type ReplicationStateCounts = Readonly<Record<'pending' | 'running' | 'crashing' | 'failed', number>>;

export interface RaftGroupLogPosition {
  readonly term: number;
  readonly index: number;
}

export type LeaderLocation =
  /** This node leads, and has applied all writes that earlier leaders committed. */
  | { readonly kind: 'here' }
  | { readonly kind: 'there'; readonly name: string; readonly url: string }
  /** This node was removed from the cluster; `advice` says what to do. */
  | { readonly kind: 'removed'; readonly advice: string }
  | { readonly kind: 'none' };

export interface ClusterMember {
  readonly name: string;
  /** The id of the member's disk. */
  readonly id: string;
  readonly kind: 'voter' | 'witness' | 'learner';
  /** The member's URL, as the group records it. */
  readonly url?: string | undefined;
  /** Only the leader knows these: how many entries are not yet durable on the member, and since when. */
  readonly lagEntries?: number | undefined;
  readonly lagMs?: number | undefined;
  readonly lastHeardMs?: number | undefined;
}

/** The group of single-leader databases as this node sees it. */
export interface RaftGroupStatus {
  readonly role: string;
  readonly term: number;
  /** The name of the leader, if this node knows it. */
  readonly leader: string | undefined;
  /** Whether the leader is in touch with enough voters to write. Undefined when this node does not know. */
  readonly hasQuorum: boolean | undefined;
  /** The number of voters, the number of them that form a majority, and, on the leader, the number that it hears from. */
  readonly quorum:
    | { readonly voters: number; readonly needed: number; readonly inTouch: number | undefined }
    | undefined;
  /** The kind of member that this node is; undefined when it is none, as far as it knows. */
  readonly kind: ClusterMember['kind'] | undefined;
  /** Set when this node has been removed: the node that said so, the index of the removal in the log, and what to do. */
  readonly removal?: { readonly by: string; readonly index: number; readonly advice: string } | undefined;
  /** Whether the node may not found a group and has not yet been taken into the existing one. */
  readonly awaitsAdmission?: boolean;
  /** Whether the node's disk lost writes that it had confirmed, and the group has not taken it in again yet. */
  readonly isForgetful?: boolean;
  /** Whether the node needs a snapshot, or has returned and is still far behind its leader. */
  readonly isCatchingUp?: boolean;
  /** Set when peers belong to another group, so that they and this node do not replicate: these peers, and what to do. */
  readonly split?: { readonly nodes: readonly string[]; readonly advice: string } | undefined;
  readonly commit: number;
  readonly applied: number;
  readonly epochs: readonly { readonly term: number; readonly leader: string; readonly firstIndex: number }[];
  readonly members: readonly ClusterMember[];
  /** Whether this node does not know yet that the last change of `members` is committed. The next leader may take it back. */
  readonly areMembersUnconfirmed?: boolean;
  /** The names of nodes that are no members, and that the group takes in again when they return. */
  readonly leftBehind?: readonly string[];
}

export interface AddNodeRequest {
  readonly name: string;
  readonly url: string;
  readonly kind: 'learner' | 'witness';
}

export interface AddedClusterMember extends Pick<ClusterMember, 'name' | 'id' | 'kind'> {
  readonly url: string | undefined;
  /** Set when the cluster survives no further failure, with what to do. */
  readonly warning?: string;
}

/**
 * Changes the members of the group. Changes run on the leader only.
 * @throws TercetError `not_found`, `conflict`, `precondition_failed`, `service_unavailable`, ... with what to do next
 */
export interface ClusterMembershipService {
  /** Resolves once the node is a member. It may still be catching up. @param partner as for `promote`, beside a witness */
  add(node: AddNodeRequest, partner?: string): Promise<AddedClusterMember>;
  /**
   * Makes a learner that has caught up a voter. If the member that it replaces does not answer, that one loses its vote first.
   * @param partner another learner, which becomes a voter in the same change
   */
  promote(name: string, replaced?: string, partner?: string): Promise<AddedClusterMember>;
  remove(name: string): Promise<void>;
  /** Changes nothing, and runs on any node. */
  planRemoval(name: string): Promise<NodeRemovalQuorumPreview>;
}

/** The group after a removal: its voters, the majority of them, and how many of them answer. */
export interface NodeRemovalQuorumPreview {
  readonly voters: number;
  readonly needed: number;
  readonly inTouch: number;
  /** Whether the node leads, so that another one has to take over first. */
  readonly handsOver: boolean;
  /** Why the group would refuse. */
  readonly blocker: TercetError | undefined;
}

/** Replaces an owner of a leaderless database that is gone for good (`node`) by another node (`by`). */
export interface ReplicaOwnerReplacement {
  readonly node: string;
  readonly by: string;
}

/** Copies the data that only one node has to the others, before that node is removed. */
export interface NodeRemovalService {
  /** Whether this node refuses writes to databases that others copy from it, because it is about to be removed. */
  isLeaving(): boolean;
  /**
   * Runs on the leader. Calls `change`, which changes the members, once the node refuses such writes and the others have all its data.
   * The result is `silent` when the node does not answer; nobody knows then whether it had data that no other node has.
   * @throws TercetError `still_filling` with what is missing and where, `precondition_failed` when data would be lost, or that of `change`
   */
  remove(node: string, change: () => Promise<void>): Promise<'copied' | 'silent'>;
  /** Makes the first checks of {@link remove} on any node, and returns its refusal. The node goes on taking writes. */
  precheck(node: string): Promise<'copied' | 'silent' | TercetError>;
}

export interface LaggingDatabasesService {
  /** The databases of which this node lacks many changes that other nodes have. */
  laggingDatabases(): readonly LocalDatabaseLag[];
}

export interface LeaderlessOwnersService {
  /** How many owners each leaderless database gets when the cluster has enough voters, by its name. */
  wanted(): ReadonlyMap<string, number>;
  /** Sorts databases with equal owners and settings by that number, and keeps their order. It seldom looks at more than the first. */
  groupByWanted(databases: readonly string[]): ReadonlyMap<number, readonly string[]>;
  /**
   * Runs on the leader only. Adds an owner, which then bootstraps from the other owners.
   * @throws TercetError `bad_request`, `conflict`, `service_unavailable`
   */
  add(database: string, node: string): Promise<void>;
}

export interface LocalDatabaseLag {
  readonly database: string;
  /** The node from which the database is copied. */
  readonly from: string;
  /** The number of changes of that node which are not here yet. */
  readonly changesPending: number;
}

/** The leader of a log that carries databases, as this node sees it. */
export interface LeadershipServices {
  /** Whether a follower forwards writes to the leader, or answers with the leader's address. */
  readonly followerWrites: 'forward' | 'refuse';
  /** Whether databases forward the edits of clients to the leader by themselves when this node does not lead. */
  readonly forwardsEdits: boolean;
  /** The present leader; waits up to `waitMs` for one. Never rejects. */
  leader(waitMs: number): Promise<LeaderLocation>;
  /** Calls back when the leader changes or becomes ready. The returned function stops the calls. */
  onLeaderChange(listener: () => void): () => void;
  /**
   * Resolves once this node has applied all writes that any node acknowledged before the call.
   * @throws TercetError `service_unavailable`, after a bounded time; `removed_from_cluster`
   */
  readBarrier(): Promise<{ readonly index: number; readonly by: 'quorum' | 'lease' }>;
  /** The greatest possible age of the applied state; undefined when it is unknown. */
  stalenessMs(): number | undefined;
  /** All readable data comes from entries up to this position. Some of these entries may not be applied yet. */
  visiblePosition(): RaftGroupLogPosition;
  /**
   * Resolves once the position is applied here. When the entry at the position's index has another term, the position
   * was never committed, and never will be.
   * @throws TercetError `service_unavailable` when that takes longer than `timeoutMs`
   */
  waitForPosition(position: RaftGroupLogPosition, timeoutMs: number): Promise<void>;
}

/** The region of a node, whose log carries the content of multi-leader databases there. */
export interface RegionServices {
  readonly leadership: LeadershipServices;
  /** Whether no other node has this one's writes until another region has copied them. */
  readonly isAlone: boolean;
  /** The region of a node, as that node says; undefined: it has said none. */
  regionOf(node: string): string | undefined;
  /** For how long another node has not answered this one; 0 while it answers. */
  silentMs(node: string): number;
  /** The group that leads the region's databases; undefined for a node that is a region of its own. */
  status(): RaftGroupStatus | undefined;
  /** See `--topology`. `detour`: why this node copies from all other regions nevertheless; undefined: it does not. */
  topology(): { readonly name: string; readonly detour: string | undefined };
  regionStatus(): {
    readonly region: string | undefined;
    readonly group: string | undefined;
    readonly members: readonly string[];
    readonly leader: string | undefined;
  };
}

/** Single-leader databases. A node without them has no cluster services. */
export interface ClusterServices extends LeadershipServices {
  status(): RaftGroupStatus;
  readonly nodes: ClusterMembershipService;
  readonly leaderChoice: 'elected' | 'appointed';
  /** Whether a leader may answer linearizable reads by lease. */
  readonly readLease: boolean;
  /** For nodes that ask whether they were removed. Undefined when this node is no member. */
  committedMembership(): { readonly founders: readonly string[] } | undefined;
  /** Why this node is no longer a member, and what to do. Undefined when it is one, or does not know of its removal. */
  removal(): string | undefined;
  /** The number of members that can own leaderless databases. Undefined when this node does not know the members yet. */
  ownersMax(): number | undefined;
  /** False on a witness, which passes reads of the group's databases on to the leader. */
  hasDocuments(): boolean;
  /** Whether the group created the database. It is then on every node, and only the group can drop it. */
  isInCatalog(database: string): boolean;
  /** Runs on the leader only. Resolves once applied here. @throws TercetError `file_exists`, `illegal_database_name` */
  createDatabase(
    name: string,
    replication: ReplicationStrategyChoice,
    settings?: Partial<DatabaseSettings>,
  ): Promise<void>;
  /** The release that a node runs, or last ran if it is down. Undefined: it is unknown. */
  releaseOf(node: string): string | undefined;
  /** Checks by the members' releases whether a database may get the setting `fields`. @throws TercetError `not_implemented`, `service_unavailable` */
  requireFieldRuleSupport(): Promise<void>;
  /** Checks in the same way whether a database may get this resolver. */
  requireResolverSupport(requested: RequestedReplication): Promise<void>;
  /** Checks in the same way whether a setting of the cluster may be written. */
  requireSettingSupport(setting: 'appVersionMin' | 'databaseQuota' | 'httpSettings' | 'loginDays'): Promise<void>;
  /** False also while the release of a member is unknown. */
  doAllMembersRunAtLeast(release: string): boolean;
  /** Runs on the leader only. @throws TercetError `not_found` */
  deleteDatabase(name: string): Promise<void>;
  /**
   * Runs on the leader only. The strategy must be the one that the database has.
   * @throws TercetError `not_found`; `conflict` if another change comes between this call and its entry in the log
   */
  setReplication(name: string, replication: ReplicationStrategyChoice): Promise<void>;
  /**
   * Runs on the leader only. Gives the place of an owner of a leaderless database that is gone for good to another node.
   * When all other conditions hold, it calls `confirmRemoved`, which resolves when no other owner speaks with the old
   * one any more.
   * @throws TercetError `not_found`, `bad_request`, `precondition_failed` while the old owner is a member of the cluster
   */
  replaceOwner(name: string, replacement: ReplicaOwnerReplacement, confirmRemoved: () => Promise<void>): Promise<void>;
  /**
   * Makes this node the leader; HTTP sends the request to the node that it names. The result tells the operator what was
   * done, what may be lost, and which nodes are fenced. With `dryRun` nothing is done, and the result says what would
   * be.
   */
  promote(options: { readonly dryRun: boolean; readonly force: boolean }): Promise<object>;
  /**
   * Runs on the leader only. Hands over to the given node, or to the one that is closest to being up to date.
   * @throws TercetError `not_found`, `conflict`, `precondition_failed`, ... with the reason
   */
  transfer(to: string | undefined): Promise<object>;
  /** Headers that prove this node to a peer, for one request on behalf of a user. */
  peerHeaders(request: {
    readonly method: string;
    readonly target: string;
    readonly onBehalfOf: string;
  }): Readonly<Record<string, string>>;
}

/**
 * Lets a client whose requests reach different nodes see one database, even when each replica counts its changes and
 * keeps its local documents by itself.
 */
export interface CrossNodeClientService {
  /** Fetches the named revisions from other nodes, as far as that is possible in a short time. */
  fetchMissing(database: Database, wanted: ReadonlyMap<string, readonly string[]>): Promise<void>;
  /** Fetches the latest version of a local document from other nodes, before a client reads or replaces it. */
  catchUp(database: Database, id: string): Promise<void>;
  /** Sends the other nodes a local document that a client wrote here. @param replaced the revision that a deletion removed */
  broadcastLocal(database: Database, id: string, replaced?: string): Promise<void>;
}

export interface BackupCatchUpService {
  /**
   * Fetches the multi-leader and leaderless writes that any node has acknowledged. Returns descriptions of data that may be missing.
   * @param changedHere the databases that have changed on this node since the caller's last call
   */
  catchUp(changedHere: readonly string[]): Promise<readonly string[]>;
}

export interface NodeServices {
  readonly bucketMaintenance?: BucketMaintenanceService;
  readonly bucket?: BucketService;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly databases: Databases;
  readonly access: AccessControl;
  readonly replications: ReplicatorService;
  readonly functions: DesignFunctionService;
  readonly cluster?: ClusterServices;
  readonly leaderless?: LeaderlessServices;
  readonly sessions?: SessionConsistencyService;
  readonly signOuts?: SignOutService;
  readonly switches?: StrategySwitchServices;
  readonly strategies?: ReplicationStrategies;
  readonly replicaCheck?: ReplicaCheckService;
  readonly backupCatchUp?: BackupCatchUpService;
  /** Absent in a node without peers. */
  readonly roamingClients?: CrossNodeClientService;
  /** The indexes of views and Mango queries. */
  readonly indexes?: IndexService;
  readonly collaboration?: LiveEditingService;
  readonly userDatabases?: PerUserDatabaseServices;
  readonly sharing?: DatabaseSharingServices;
  readonly templateUpdates?: TemplateUpdatesService;
  readonly departures?: NodeRemovalService;
  readonly copyProgress?: LaggingDatabasesService;
  readonly owners?: LeaderlessOwnersService;
  readonly region?: RegionServices;
  readonly readiness?: ReadinessService;
  readonly startupCatchUp?: StartupCatchUpService;
  readonly traces?: WriteTraceService;
  readonly monitoring?: ClusterMonitoringService;
  readonly node: {
    readonly name: string;
    readonly region: string | undefined;
    /** The same on all nodes of a cluster, and after restarts. */
    readonly clusterUuid: string;
    readonly version: string;
    /** The URL at which other nodes reach this one, if it is known. */
    readonly url?: string | undefined;
    /** Every other node that is known now. */
    readonly peers: readonly { readonly name: string; readonly url: string }[];
    /** Whether nobody needs credentials. Peers then have no credentials either that other clients lack. */
    readonly isOpen?: boolean;
    /** The fingerprints of the node's secrets: that of the old one first, while it is rotated. */
    readonly secretFingerprints?: readonly string[];
    readonly storeHealth: () => StoreHealth;
    /** Peers that answer but refuse this node, or are refused by it, and what to do. */
    readonly peerRefusals?: () => readonly { readonly peer: string; readonly reason: string }[];
    /** By peer: the connections that this node gave up, because their bytes had changed on the way. */
    readonly linkDamage?: ReadonlyMap<string, number>;
    /** The space on the disk of the data directory; undefined when the system does not tell. */
    readonly diskSpace?: () => Promise<{ readonly freeBytes: number; readonly sizeBytes: number } | undefined>;
    /** The number of values that the disk changed and that are lost here, and of bytes that were corrected. */
    readonly storeDamage?: () => { readonly lost: number; readonly repairedBytes: number };
  };
  readonly http: HttpSettings;
  /** Certificates. Absent: the node speaks HTTP and trusts the authorities of the system. */
  readonly tls?: TlsServices;
  /** Settings that admins write as CouchDB's configuration; absent when they cannot write any. */
  readonly settings?: ClusterConfigService;
  /** Absent in a node without peers. */
  readonly acceptPeer?: PeerConnectionHandler;
  /** The agent whose connections to a peer have checksums. Undefined: the peer takes only plain HTTP. */
  readonly peerAgentOf?: (peer: string) => Agent | undefined;
  /** Called with errors that clients see only as status 500. They are defects of Tercet. */
  readonly reportDefect?: (error: unknown, request: string) => void;
  /**
   * Called with the reason why a browser refuses a web page its requests, and the setting that would allow them. The
   * page itself does not learn the reason.
   */
  readonly reportBlockedWebPage?: (text: string) => void;
  readonly auditLog?: Pick<Logger, 'warn'>;
  readonly warn?: (fields: object, message: string) => void;
}

export interface HttpSettings {
  readonly cors: CorsSettings | undefined;
  /** Whether the node's options set the origins, so that admins cannot change them over HTTP. */
  readonly isCorsByOption?: boolean;
  /** Where the files of the console are. Undefined: the node offers no console. */
  readonly consoleDirectory?: string | undefined;
  /** How long a connection stays open without a request. Undefined: the default of config.ts. */
  readonly keepAliveMs?: number | undefined;
  /** Limits that replace those of config.ts, for tests and operators. */
  readonly limits: HttpLimits;
}

export interface CorsSettings {
  /** Exact origins, `*` for every page, or `loopback` for the pages of this machine. */
  readonly origins: readonly string[];
  readonly credentials: boolean;
  readonly headers: readonly string[];
  readonly methods: readonly string[];
  readonly maxAgeSeconds: number;
}

export type HttpLimits = Omit<AdjustableLimits, 'databasesMax' | 'liveMemoryOfUserBytesMax'>;

/**
 * The registry of all kinds of messages between nodes: number, meaning, encoding, and the file that handles each.
 * Senders look up their kind here, and PeerInbox checks at the start that each kind has a handler.
 *
 * To add one, give it a row here, declare its shapes beside its users (typed-requests.ts), and register its handler with the node's
 * inbox (inbox.ts). A binary message needs no declaration: it is sent with `peerMessageRegistry.NAME.kind`, and its codec checks it.
 *
 * Releases work together during an upgrade, so a number keeps its meaning for ever. 32 and 34 are retired, and numbers from 240 on
 * belong to the transport (peer-frames.ts). A node drops a notice that it does not know, and refuses such a request.
 */

export interface PeerMessageRegistryRow {
  readonly kind: number;
  /** A request gets a response. A notice gets none, and may be lost. */
  readonly form: 'notice' | 'request';
  /** `mixed`: the request or the response has binary parts beside JSON. */
  readonly body: 'json' | 'mixed' | 'binary';
  /** The file in src/replication/ or src/server/ that registers the handler. */
  readonly by: string;
}

export const peerMessageRegistry = {
  /** A message between the Raft cores of the cluster's group: votes, entries, heartbeats. */
  raftMessage: { kind: 16, form: 'notice', body: 'binary', by: 'log/group/group-router.ts' },
  /** A request beside Raft: a greeting, a request to join, a change of members or of the leader. */
  raftGroupRpc: { kind: 17, form: 'request', body: 'json', by: 'log/group/group-router.ts' },
  /** The leader tells through which index all members have the log. */
  groupTruncate: { kind: 18, form: 'notice', body: 'binary', by: 'log/group/group-router.ts' },
  /** A notice of kind 16 or 18 for the region's group. */
  numberedGroupNotice: { kind: 19, form: 'notice', body: 'binary', by: 'log/group/group-router.ts' },
  /** A request of kind 17 for the region's group. */
  numberedGroupCall: { kind: 19, form: 'request', body: 'json', by: 'log/group/group-router.ts' },

  /** A node that the cluster's log does not reach fetches the catalog and the single-leader databases. */
  clusterSnapshot: { kind: 33, form: 'request', body: 'mixed', by: 'log/replicated-log.ts' },
  /** A follower brings edits of single-leader databases to the leader. */
  clusterEdits: { kind: 35, form: 'request', body: 'binary', by: 'log/replicated-log.ts' },
  /** A deposed leader brings the writes that it alone had to the present one. */
  deposedLeaderWrites: { kind: 36, form: 'request', body: 'mixed', by: 'single-leader/single-leader.ts' },
  /** A node asks the leader for the database of a user whose request waits for it. */
  userDatabase: { kind: 37, form: 'request', body: 'binary', by: 'per-user/per-user-databases.ts' },
  /** The same for the person of an identity provider, whom `_users` does not know. */
  personDatabase: { kind: 38, form: 'request', body: 'binary', by: 'per-user/per-user-databases.ts' },
  /** Asks which release a node runs. */
  release: { kind: 39, form: 'request', body: 'json', by: 'cluster/member-releases.ts' },
  /** Nodes find out whether they have all data of a node that leaves. */
  feedProgress: { kind: 40, form: 'request', body: 'json', by: 'cluster/node-removal-driver.ts' },
  /** Asks with which bucket for attachments a node was started. */
  bucketLocation: { kind: 41, form: 'request', body: 'json', by: 'bucket/bucket-monitor.ts' },
  /** Before a point of a backup, a node asks which databases have had a commit since its last request. */
  changedDatabases: { kind: 43, form: 'request', body: 'json', by: 'cluster/backup-catch-up.ts' },
  /** A bootstrapping node asks whether another one is ready, and which regions it knows. */
  readiness: { kind: 44, form: 'request', body: 'json', by: 'cluster/readiness/bootstrap-source-poller.ts' },
  /** The leader is about to drop a multi-leader or leaderless database. */
  dropAnnouncement: { kind: 45, form: 'request', body: 'binary', by: 'cluster/readiness/drop-guard.ts' },
  /** A node that cannot record a write on its disk asks whether the database exists at the end of the cluster's log. */
  dropCheck: { kind: 46, form: 'request', body: 'binary', by: 'cluster/readiness/drop-guard.ts' },

  /** Revisions that a leaderless replica joins into its documents. */
  replicaInsert: { kind: 48, form: 'request', body: 'binary', by: 'leaderless/messages/replica-request-router.ts' },
  /** Asks for digests of documents. */
  replicaDigests: { kind: 49, form: 'request', body: 'binary', by: 'leaderless/messages/replica-request-router.ts' },
  /** Asks for all leaves of documents. */
  replicaDocuments: { kind: 50, form: 'request', body: 'binary', by: 'leaderless/messages/replica-request-router.ts' },
  /** A rare request to a replica, as JSON: graves, purges, whether it is caught up. */
  replicaControl: { kind: 51, form: 'request', body: 'json', by: 'leaderless/messages/replica-request-router.ts' },
  /** A chunk of an attachment's content. */
  replicaContent: { kind: 52, form: 'request', body: 'binary', by: 'leaderless/messages/replica-request-router.ts' },
  /** A sign of life, for the failure detector. */
  replicaHeartbeat: { kind: 53, form: 'notice', body: 'binary', by: 'leaderless/open-leaderless.ts' },
  /** One step of a round of anti-entropy. */
  replicaCompare: { kind: 54, form: 'request', body: 'binary', by: 'leaderless/messages/replica-request-router.ts' },
  /** Asks for all leaves of documents, which only a replica answers that has everything that it once acknowledged. */
  replicaRead: { kind: 55, form: 'request', body: 'binary', by: 'leaderless/messages/replica-request-router.ts' },
  /** Asks for a part of a document that does not fit into one frame. */
  replicaPart: { kind: 56, form: 'request', body: 'binary', by: 'leaderless/messages/replica-request-router.ts' },
  /** Asks whether the Merkle trees of many databases have these roots. */
  replicaRoots: { kind: 57, form: 'request', body: 'binary', by: 'leaderless/messages/replica-request-router.ts' },
  /** A node that has started asks for the hints that wait for it, and how many are left. */
  hintBacklog: { kind: 58, form: 'request', body: 'json', by: 'leaderless/open-leaderless.ts' },

  /** The checkpoint of a client whose requests reach different nodes. */
  checkpoint: { kind: 64, form: 'request', body: 'json', by: 'multi-leader/roaming-clients.ts' },
  /** Asks for the region of a node, with its members and its leader. */
  regionStatus: { kind: 65, form: 'request', body: 'json', by: 'multi-leader/regions/region-status-poller.ts' },
  /** A node that its region's log does not reach fetches the multi-leader databases. */
  regionSnapshot: { kind: 66, form: 'request', body: 'mixed', by: 'log/replicated-log.ts' },
  /** A follower brings edits of multi-leader databases to the leader of its region. */
  regionEdits: { kind: 67, form: 'request', body: 'binary', by: 'log/replicated-log.ts' },
  /** Asks for the lasting replications that a node runs, or to try the endpoints of one that it would run. */
  replications: { kind: 70, form: 'request', body: 'json', by: 'replicator/node-replicator.ts' },

  /** Keystrokes and cursors in a document that people edit live at several nodes. */
  liveEditing: { kind: 72, form: 'request', body: 'binary', by: 'collaborate/live-document-registry.ts' },

  /** A leader asks another one which multi-leader databases have changed. The response waits until some have. */
  streamUpdates: { kind: 80, form: 'request', body: 'mixed', by: 'multi-leader/stream/stream-server.ts' },
  /** Asks for the next changes of one of these databases. */
  streamBatch: { kind: 81, form: 'request', body: 'mixed', by: 'multi-leader/stream/stream-server.ts' },
  /** Asks for revisions that did not come along with their changes. */
  streamRevisions: { kind: 82, form: 'request', body: 'mixed', by: 'multi-leader/stream/stream-server.ts' },
  /** Asks for a piece of an attachment's content. */
  streamContent: { kind: 83, form: 'request', body: 'mixed', by: 'multi-leader/stream/stream-server.ts' },
  /** Asks for the next purges of a database. */
  streamPurges: { kind: 88, form: 'request', body: 'json', by: 'multi-leader/stream/stream-server.ts' },
  /** A node that has started asks a source, or the leader of its region, to catch up. The response waits for that. */
  streamCatchUp: { kind: 89, form: 'request', body: 'json', by: 'multi-leader/regions/multi-leader-catch-up.ts' },

  /** Asks whether a replica has the data that the session of a client has seen. */
  sessionPositions: { kind: 90, form: 'request', body: 'json', by: 'sessions/session-peer-requests.ts' },
  /** Asks for the leaves of documents, before a write that may be a repetition is refused. */
  sessionLeafRevisions: { kind: 91, form: 'request', body: 'json', by: 'sessions/session-peer-requests.ts' },
  /** A browser has given up the cookie of a user. */
  signOut: { kind: 92, form: 'request', body: 'json', by: 'sessions/sign-outs.ts' },
  /** A node at which a worker waits asks for the ends of changed leaderless databases that it does not own. */
  templateEnds: { kind: 93, form: 'request', body: 'json', by: 'cluster/template-updates.ts' },
  /** Asks which of these leaves a replica has stemmed from their documents' histories. */
  stemmedLeaves: { kind: 94, form: 'request', body: 'json', by: 'cluster/outgrown-leaves.ts' },
  /** Asks for the live leaves of documents, before a replica forgets which revisions it has stemmed. */
  liveLeaves: { kind: 95, form: 'request', body: 'json', by: 'cluster/outgrown-leaves.ts' },
  /** Asks a replica for digests of its documents, to catch up, or to repair itself. */
  replicaCheck: { kind: 96, form: 'request', body: 'json', by: 'check/replica-checker.ts' },

  /** A task of `tercet attachments` for one member. */
  bucketTask: { kind: 101, form: 'request', body: 'json', by: 'bucket/maintenance/bucket-maintenance.ts' },

  /** Asks for the status and the health of a node, for the overview. */
  report: { kind: 110, form: 'request', body: 'json', by: 'overview/overview-collector.ts' },
  /** A node asks another one to record the steps of a document, and later for that record. */
  trace: { kind: 111, form: 'request', body: 'json', by: 'traces/write-tracer.ts' },

  /** Asks for the next records of a replica whose database changes its strategy. */
  replicaCopyStream: { kind: 120, form: 'request', body: 'mixed', by: 'wiring/switch-copying.ts' },
  /** The leader of a switch asks a node to take a step, and for its progress. */
  strategySwitchStep: { kind: 124, form: 'request', body: 'json', by: 'cluster/switching/switch-participant.ts' },
  /** Asks for the ids and leaves in the feed of a switch's base. */
  baseReplicaFeedPage: { kind: 125, form: 'request', body: 'json', by: 'cluster/switching/switch-participant.ts' },
  /** The leader of a region asks a member which of these switched databases it lacks, too. */
  regionLacks: { kind: 126, form: 'request', body: 'json', by: 'multi-leader/regions/missed-switches.ts' },
} as const satisfies Record<string, PeerMessageRegistryRow>;

type Rows = typeof peerMessageRegistry;
export type TypedPeerRequestName = {
  [Name in keyof Rows]: Rows[Name]['body'] extends 'binary' ? never : Name;
}[keyof Rows];

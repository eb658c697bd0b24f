/**
 * The limits of the whole product, and the options of a node with their defaults and their validation. `openNode`
 * resolves the options here, and every subsystem reads `limits`.
 *
 * Units are in the names; docs/reference/options.md explains each. src/tools/cli/ reads flags, environment and files. The rules here are the same
 * for the command and for programs that embed a node.
 */

import { formatUnknownNameMessage } from '../errors/nearest-name.ts';
import { type PerUserDatabaseOptions, perUserSettingDefinitions } from './per-user-settings.ts';

export const limits = {
  documentBytesMax: 8_000_000,
  /** The size of a JSON body without its larger attachments, which are not held in memory. */
  requestBodyBytesMax: 64_000_000,
  /** A JSON body with its attachments: a hundred documents, as PouchDB sends them, with photos of 4 MB as base64. */
  attachedBodyBytesMax: 640_000_000,
  /** The bodies of all requests together, without small ones. At least one body of the largest size fits. */
  bodyMemoryBytesMax: 128_000_000,
  /** The memory for the values that all JSON bodies become when they are parsed. A node gives at most half of its heap. */
  parsedMemoryBytesMax: 1_000_000_000,
  /** The size of a body, also after decompression, whose sender is not known to have the right to the route. */
  strangerBodyBytesMax: 65_536,
  /** All responses that wait for their clients. Beyond it, the client that has read nothing for longest is cut off. */
  answerMemoryBytesMax: 256_000_000,
  /** A client that reads nothing of its response for so long is cut off. */
  answerTimeMsMax: 120_000,
  attachmentBytesMax: 1_073_741_824,
  documentIdBytesMax: 7_168,
  databaseNameLengthMax: 238,
  /** The databases of a cluster, without system databases such as `_users`. */
  databasesMax: 100_000,
  /** The setting `fields` of a database as JSON. Devices get it with every sync. */
  fieldRulesBytesMax: 4_096,
  attachmentNameBytesMax: 1_024,
  jsonDepthMax: 256,
  connectionsMax: 10_000,
  /** For one address or user. An address may be that of a proxy, with a whole class behind it. */
  passwordsWaitingMax: 200,
  /** A token of an identity provider, the time until its end, and the name and the roles (as JSON) that it gives. */
  tokenBytesMax: 16_384,
  tokenLifeMsMax: 86_400_000,
  /** A longer name would not fit into the name of a private database. */
  tokenNameBytesMax: 115,
  tokenRolesBytesMax: 2_048,
  /** New tokens of one address that wait for the check of their signatures. */
  tokensWaitingMax: 2_000,
  /** The key set of an identity provider. */
  providerKeysMax: 100,
  providerKeysBytesMax: 1_000_000,
  headerBytesMax: 32_768,
  headerTimeMsMax: 10_000,
  /** A sender must deliver its whole body within this time, unless it keeps a minimal pace (attachments). */
  requestTimeMsMax: 300_000,
  bulkDocumentsMax: 100_000,
  /** The approximate size of one key, and of all other parameters together, in the body of a list, a view, a query or a feed. */
  parameterBytesMax: 500_000,
  /** The leader checks a transaction without a pause, and logs its bodies as one entry. */
  transactionReadsMax: 10_000,
  transactionWritesMax: 1_000,
  transactionBytesMax: 8_000_000,
  /** Ids and revisions together, in one `_revs_diff` or `_missing_revs`. */
  comparedRevisionsMax: 200_000,
  /** Ids and revisions together, in one `_purge`: all of them are one write. */
  purgedRevisionsMax: 10_000,
  /** The revisions that all documents of one transaction have together, unless a server admin sends it. */
  touchedRevisionsMax: 50_000,
  /** Conditions in a selector. Items of `$in` and `$nin` count only if they are arrays or objects. */
  selectorConditionsMax: 10_000,
  /** Values in a selector, with all items of its lists. Each 32 characters of texts and names count as one more. */
  selectorSizeMax: 500_000,
  /** The time for compiling a selector, for planning its query, or for matching one document. */
  selectorTimeMsMax: 5_000,
  /** The work of one user or database that waits for one thread. Each request counts as 4,000 bytes at least. */
  threadQueueBytesMax: 128_000_000,
  /** Names in `fields` or in `sort` of a query. */
  shownFieldsMax: 1_000,
  /** Values in a design document, a user or a `_security`, unless a server admin writes it. Names and long texts count as several. */
  definitionSizeMax: 50_000,
  /** Fields of one object in a document, unless a server admin writes it. V8 enlarges the table of an object in one step. */
  objectMembersMax: 200_000,
  /** The indexes among which a query chooses, unless a server admin asks. */
  databaseIndexesMax: 2_000,
  /** Fields of one index. */
  indexFieldsMax: 32,
  /** The memory that one user takes on a node with documents that are open for live editing. */
  liveMemoryOfUserBytesMax: 128_000_000,
  /** The documents that are open for live editing on a node, and the editors of each. */
  liveDocumentsMax: 10_000,
  liveEditorsMax: 500,
  /** One message of an editor. The first one after a long time offline may bring a whole text. */
  liveMessageBytesMax: 4_000_000,
  /** The state of one document in Yjs, which includes the text that was deleted. */
  liveStateBytesMax: 4_000_000,
  /** The runs of characters in that state. The main thread passes over all of them without a pause. */
  livePiecesMax: 100_000,
  /** The time of the main thread for one message of an editor, in all slices together. */
  liveEditTimeMsMax: 10_000,
  /** The name, the cursor and other things that an editor shows to the others while it is connected. */
  livePresenceBytesMax: 65_536,
  /** The budget of one merge or comparison of a document's contents, which runs in a thread. */
  mergeTimeMsMax: 30_000,
  mergeHeapMegabytesMax: 512,
  revisionsLimitDefault: 1_000,
  revisionsLimitMax: 1_000_000,
  /** A write takes time for each revision of its document. A much longer history would hold up a leader until it is deposed. */
  clusterRevisionsMax: 50_000,
  /** The revisions in all branches of one document, unless a server admin writes it. */
  documentRevisionsMax: 25_000,
  /** The attachments of one document, unless a server admin writes it. */
  documentAttachmentsMax: 2_000,
  /** A sign-up. While users' databases have a size, also a user's own document in `_users`, and a `_security` that a user writes. */
  userRecordBytesMax: 65_536,
  /** The life of a code with which a user chooses a new password: a week. */
  resetCodeMinutesMax: 10_080,
  /** The people whom a shared database names, and the length of each name. Every node has them in memory. */
  sharedPeopleMax: 200,
  sharedNameBytesMax: 256,
  /** The title of a shared database, in code points. The client library checks the same number. */
  sharedTitleCharactersMax: 200,
  /** The open invitations of a shared database, and the life of each. */
  sharedInvitationsMax: 20,
  sharedInvitationDaysMax: 30,
  /** The shared databases that name one person. */
  sharedDatabasesOfPersonMax: 500,
  /** Creations, deletions and changes of rights by one person. Each is an entry in the cluster's log. */
  sharedChangesPerMinuteMax: 60,
  /** A local document that a reader writes. */
  readerLocalBytesMax: 16_384,
  changesHeartbeatMsDefault: 60_000,
  changesTimeoutMsDefault: 60_000,
} as const;

/**
 * Limits that an operator may set. The nodes of a cluster have to agree on the others: a document that one node takes must be one
 * that every other node can take.
 */
export const adjustableLimitNames = [
  'documentBytesMax',
  'requestBodyBytesMax',
  'attachedBodyBytesMax',
  'bodyMemoryBytesMax',
  'parsedMemoryBytesMax',
  'answerMemoryBytesMax',
  'answerTimeMsMax',
  'attachmentBytesMax',
  'databasesMax',
  'liveMemoryOfUserBytesMax',
  'touchedRevisionsMax',
  'jsonDepthMax',
  'connectionsMax',
  'headerBytesMax',
  'headerTimeMsMax',
  'requestTimeMsMax',
  'tokenBytesMax',
  'tokenLifeMsMax',
  'tokenRolesBytesMax',
] as const satisfies readonly (keyof typeof limits)[];

/** Reads and writes wait this long for a leader. An election takes a second or two, even if it needs a second vote. */
export const leaderWaitTimeoutMs = 5_000;

/** Longer than the 60 seconds for which nginx and many load balancers keep an idle connection. */
export const httpKeepAliveMsDefault = 75_000;

/** Deeper JSON would overflow the stack of the functions that walk through it, whatever an operator allows. */
export const jsonDepthHardMax = 1_000;

/** A node that forwards a request names the roles to its peer, in a header or in a field whose length has 16 bits. */
export const tokenRolesBytesHardMax = 16_384;

/** The target and the other headers of a request with the largest token. */
const headerBytesBesideToken = 8_192;

export type AdjustableLimits = { readonly [Name in (typeof adjustableLimitNames)[number]]: number };

export const logLevels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

export const leaderChoiceModes = ['elected', 'appointed'] as const;
export type LeaderChoiceMode = (typeof leaderChoiceModes)[number];

export const followerWriteModes = ['forward', 'refuse'] as const;
export type FollowerWriteMode = (typeof followerWriteModes)[number];

/** Which regions copy from which. A star names the region in its middle. */
export type ReplicationTopology = 'all' | 'ring' | `star:${string}`;

/** An identity provider whose tokens (JWT) sign people in. */
export interface ProviderOptions {
  /** Equals the `iss` of its tokens. The issuers of a list share `keys`, which must be given, and their equal subjects are one person. */
  readonly issuer: string | readonly string[];
  /** A token must have one of these in `aud`. A token without `aud` is judged by `azp` or `client_id`. */
  readonly audience: string | readonly string[];
  /** The URL of its JSON Web Key Set, or the set. Default: `jwks_uri` of the issuer's `/.well-known/openid-configuration`. */
  readonly keys?: string | { readonly keys: readonly object[] };
  /** A JSON Pointer to a claim with a role or a list of roles, which people cannot edit. Default: no roles. */
  readonly roles?: string;
  /** A JSON Pointer to a claim that is unique and never changes. Default `/sub`. */
  readonly name?: string;
  /** Names do not begin with the label, so they are those of the users with passwords. It closes the sign-up. Default false. */
  readonly plain_names?: boolean;
  /**
   * By JSON Pointer, the values of which a claim must have one, or with `not` none. `null` stands for an absent claim. A claim that is a
   * list has the values of its items, as have `scope` and `scp`. Without an entry for `/sts`, its value `pending` is refused.
   * @example { '/hd': ['acme.example'], '/firebase/sign_in_provider': { not: ['anonymous'] } }
   */
  readonly claims?: Readonly<Record<string, ClaimValues | { readonly not: ClaimValues }>>;
}

type ClaimValues = readonly (string | number | boolean | null)[];

/** An S3-compatible store, with either a file of credentials or a key. */
export interface S3Options {
  /** The URL of the store, without the bucket. */
  readonly endpoint?: string;
  /** Default `us-east-1`. */
  readonly region?: string;
  /** Whether the bucket is in the path of a request or in its host name. Default `path`. */
  readonly addressing?: 'path' | 'virtual';
  /** Has the lines `TERCET_S3_KEY_ID=…` and `TERCET_S3_SECRET=…`, and is read again when it changes. */
  readonly credentialsFile?: string;
  readonly keyId?: string;
  readonly secret?: string;
  readonly sessionToken?: string;
}

/** The options of `openNode`. All but the data directory have a default. */
export interface NodeOptions extends PerUserDatabaseOptions {
  /** Where the node keeps its data; made when absent. */
  readonly dataDirectory: string;
  /** The node's name, unique in its cluster. Default `n1`. */
  readonly name?: string;
  /** `HOST:PORT`, `[IPV6]:PORT` or `PORT`. Port 0 takes a free one. Default `127.0.0.1:5984`. */
  readonly listen?: string;
  /** Every node of the cluster, this one too: name → `http://HOST:PORT`. Default: none, a single node. */
  readonly peers?: Readonly<Record<string, string>>;
  /** For a node that is to be added to a running cluster, in place of `peers`: the URL of a node in that cluster. */
  readonly join?: string;
  /**
   * For a data directory that was copied from a node with peers; without this option the node refuses to start. `new-cluster`: it
   * becomes a cluster of its own, once. `moved`: the old directory will not be started again.
   */
  readonly copy?: 'new-cluster' | 'moved';
  /** Where other nodes reach this one. Default: its URL in `peers`, or where it listens. */
  readonly advertise?: string;
  /** Whether an election may start by itself. Equal on all nodes. Default `elected`. */
  readonly leaderChoice?: LeaderChoiceMode;
  /** What a follower does with writes of single-leader databases. Default `forward`. */
  readonly followerWrites?: FollowerWriteMode;
  /** Linearizable reads by lease, which trusts clocks. Equal on all nodes. Default false. */
  readonly readLease?: boolean;
  /** The datacenter this node is in. */
  readonly region?: string;
  /**
   * From which regions each one copies multi-leader databases: from all (default), from the one before it, or from the one in the
   * middle. Equal on all nodes.
   */
  readonly topology?: ReplicationTopology;
  /** Name of the cluster, equal on all nodes; fixes the `uuid` of `GET /`. Default: taken from the peers' names. */
  readonly cluster?: string;
  /** Server admins: name → password. Without one everybody is admin, and the node listens on loopback only. */
  readonly admins?: Readonly<Record<string, string>>;
  /** Opens a data directory that has had an admin without one; without this option the node refuses to start. */
  readonly noAdmin?: boolean;
  /** A shared secret, by which nodes prove themselves to each other. Needed as soon as a peer is not on loopback. */
  readonly secret?: string;
  /** The secret that `secret` replaces. Restart the nodes one by one with both, and then one by one without this one. */
  readonly oldSecret?: string;
  /** With `oldSecret`: logins of the old secret are not renewed, so they end with it. Equal on all nodes. Default false. */
  readonly endLogins?: boolean;
  /** File with the node's certificate in PEM form, and those of the authorities between. With it the node speaks HTTPS. */
  readonly tlsCert?: string;
  /** File with the private key of the certificate. */
  readonly tlsKey?: string;
  /** File with certificates of authorities. The node trusts them, besides those of the system, when it speaks to others. */
  readonly tlsCa?: string;
  /** With a certificate: the port takes plain HTTP too, while a cluster changes to TLS. Default false. */
  readonly tlsOptional?: boolean;
  /** Origins whose pages may call this node from a browser; `loopback` for those of this machine, `*` for all. Default: none. */
  readonly corsOrigins?: readonly string[];
  /** Whether the node serves the console at `/_console/`, and leads browsers there. Default true. */
  readonly console?: boolean;
  /** How long a signed-in user may be idle. Equal on all nodes. Default 1440, a day. */
  readonly sessionMinutes?: number;
  /** How long a connection stays open without a request. It must be longer than a proxy keeps idle connections. Default 75. */
  readonly keepAliveSeconds?: number;
  /** The bytes of replaced revisions that all databases of this node may keep together. Default 256,000,000. */
  readonly oldRevisionsBytesMax?: number;
  /** Where the contents of attachments above 256 KiB live: `s3://BUCKET/PREFIX`. Equal on all nodes. Default: on the disks. */
  readonly attachments?: string;
  /** How the node reaches the store of `attachments`. */
  readonly s3?: S3Options;
  /** Whether a user who sets a new password must send `old_password` with it. Equal on all nodes. Default false. */
  readonly oldPassword?: boolean;
  /** The iterations of PBKDF2 for a new password. Default 600,000. Fewer make tests quick, and a stolen hash easy to break. */
  readonly passwordIterations?: number;
  /** Whether everybody may create a user. Equal on all nodes. Default: no, until an admin opens `_users` as in CouchDB. */
  readonly signUp?: boolean;
  /** Identity providers by their labels. A person's name is `label:subject`. Equal on all nodes. Default: none. */
  readonly providers?: Readonly<Record<string, ProviderOptions>>;
  /** Messages from this level on go to standard error. Default `warn`; `tercet serve` takes `info`. */
  readonly logLevel?: LogLevel;
  readonly limits?: Partial<AdjustableLimits>;
}

/** The options of `openNode`: a node in a program may also do without a folder, and without a port. */
export type OpenOptions = Omit<NodeOptions, 'dataDirectory' | 'listen'> & {
  /** See {@link NodeOptions.listen}. `false`: the node opens no port, and takes requests through its `fetch` alone. */
  readonly listen?: string | false;
} & (
    | (Pick<NodeOptions, 'dataDirectory'> & { readonly memory?: false })
    | {
        /** For tests: the node keeps everything in memory, and its data is gone when it closes. */
        readonly memory: true;
        readonly dataDirectory?: undefined;
      }
  );

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

export interface PeerNode {
  readonly name: string;
  /** The URL has no slash at the end. */
  readonly url: string;
}

/** Names of files. */
export interface TlsSettings {
  readonly cert: string | undefined;
  readonly key: string | undefined;
  readonly ca: string | undefined;
  readonly isOptional: boolean;
}

/** Options after {@link resolveNodeOptions}: complete, and safe to start a node with. */
export interface NodeSettings {
  readonly dataDirectory: string;
  /** The node touches no file, and `dataDirectory` only says so. */
  readonly isInMemory: boolean;
  readonly name: string;
  readonly listen: ListenAddress;
  /** False: the node does not use `listen`. */
  readonly isListening: boolean;
  /** All nodes that this one was told of, without itself. */
  readonly peers: readonly PeerNode[];
  readonly join: string | undefined;
  readonly copy: NodeOptions['copy'] | undefined;
  /** Undefined: the address where the node listens, once that is known. */
  readonly advertise: string | undefined;
  readonly leaderChoice: LeaderChoiceMode;
  readonly followerWrites: FollowerWriteMode;
  readonly readLease: boolean;
  readonly region: string | undefined;
  readonly topology: ReplicationTopology;
  readonly cluster: string | undefined;
  readonly admins: ReadonlyMap<string, string>;
  readonly noAdmin: boolean;
  readonly secret: string | undefined;
  readonly oldSecret: string | undefined;
  readonly endsLogins: boolean;
  readonly tls: TlsSettings;
  readonly corsOrigins: readonly string[];
  readonly hasConsole: boolean;
  readonly sessionMs: number;
  readonly keepAliveMs: number;
  readonly oldRevisionsBytesMax: number;
  readonly attachments: string | undefined;
  /** As given. objects/open-object-store.ts checks them. */
  readonly s3: S3Options;
  readonly needsOldPassword: boolean;
  readonly hashIterations: number | undefined;
  readonly signUpByOption: boolean | undefined;
  /** As given. access/identity-providers.ts checks them. */
  readonly providers: Readonly<Record<string, ProviderOptions>>;
  /** The values of `couch_peruser` that options fix. */
  readonly perUser: ReadonlyMap<string, string>;
  readonly logLevel: LogLevel;
  readonly limits: AdjustableLimits;
}

/** An option that a node cannot follow. The message says what to do next. */
export class OptionsError extends Error {
  constructor(message: string) {
    // Messages quote what was given, and a URL may have a password in it.
    super(message.replaceAll(/("(?:[^\s"]*?\/\/)?[^\s":]*:)[^\s"]*@/g, '$1*****@'));
    this.name = 'OptionsError';
  }
}

const secretLengthMin = 16;
/** A check of a hash with more iterations would hold a thread for seconds. */
export const pbkdf2IterationsMax = 5_000_000;
/** With a smaller budget, nearly every write would be followed by a compaction. */
const oldRevisionsBytesMin = 10_000;
const sessionMinutesMax = 366 * 24 * 60;
/** Clients give an idle connection up a few seconds before its time, so a shorter time would keep none. */
const keepAliveSecondsMin = 5;
const keepAliveSecondsMax = 86_400;
const namePattern = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$/;

/** The compiler keeps this list complete. */
const optionNames: Readonly<Record<Exclude<keyof OpenOptions, keyof PerUserDatabaseOptions>, true>> = {
  admins: true,
  advertise: true,
  attachments: true,
  cluster: true,
  console: true,
  copy: true,
  corsOrigins: true,
  dataDirectory: true,
  endLogins: true,
  followerWrites: true,
  join: true,
  keepAliveSeconds: true,
  leaderChoice: true,
  limits: true,
  listen: true,
  logLevel: true,
  memory: true,
  name: true,
  noAdmin: true,
  oldPassword: true,
  oldRevisionsBytesMax: true,
  oldSecret: true,
  passwordIterations: true,
  peers: true,
  providers: true,
  readLease: true,
  region: true,
  s3: true,
  secret: true,
  sessionMinutes: true,
  signUp: true,
  tlsCa: true,
  tlsCert: true,
  tlsKey: true,
  tlsOptional: true,
  topology: true,
};

const s3OptionNames = ['endpoint', 'region', 'addressing', 'credentialsFile', 'keyId', 'secret', 'sessionToken'];

/** JavaScript has no compiler that finds `admin` in place of `admins`, and such a node would be open to everybody. */
export function refuseUnknownConfigKeys(what: string, given: object, known: readonly string[]): void {
  const name = Object.keys(given).find((each) => !known.includes(each));
  if (name !== undefined) throw new OptionsError(formatUnknownNameMessage(what, name, known));
}

/** Adds the defaults, and checks the rules between options. @throws OptionsError */
export function resolveNodeOptions(options: OpenOptions): NodeSettings {
  const perUserNames = Object.values(perUserSettingDefinitions).map(({ option }) => option);
  refuseUnknownConfigKeys('option', options, [...Object.keys(optionNames), ...perUserNames]);
  refuseUnknownConfigKeys('option of s3', options.s3 ?? {}, s3OptionNames);
  const name = options.name ?? 'n1';
  if (!isValidNodeName(name)) {
    throw new OptionsError(`"${name}" cannot be a node's name: use letters, digits, "-", "_" and ".", for example n1.`);
  }
  const settings: NodeSettings = {
    dataDirectory: checkedDirectory(options),
    isInMemory: options.memory === true,
    name,
    listen: parseListenAddress(options.listen === false ? '0' : (options.listen ?? '127.0.0.1:5984')),
    isListening: options.listen !== false,
    peers: otherNodes(name, options.peers ?? {}),
    copy: options.copy,
    join: options.join && checkedNodeUrl(options.join, '--join'),
    advertise: ownUrl(name, options),
    leaderChoice: options.leaderChoice ?? 'elected',
    followerWrites: options.followerWrites ?? 'forward',
    readLease: options.readLease ?? false,
    region: options.region,
    topology: checkedTopology(options.topology ?? 'all'),
    cluster: options.cluster,
    admins: checkedAdmins(options.admins ?? {}),
    noAdmin: options.noAdmin === true,
    secret: options.secret,
    oldSecret: options.oldSecret,
    endsLogins: options.endLogins ?? false,
    tls: tlsSettings(options),
    corsOrigins: (options.corsOrigins ?? []).map(parseCorsOrigin),
    hasConsole: options.console ?? true,
    sessionMs: sessionMs(options.sessionMinutes ?? 24 * 60),
    keepAliveMs: keepAliveMs(options.keepAliveSeconds ?? httpKeepAliveMsDefault / 1_000),
    oldRevisionsBytesMax: oldRevisionsBytesMax(options.oldRevisionsBytesMax ?? 256_000_000),
    attachments: options.attachments,
    s3: options.s3 ?? {},
    needsOldPassword: options.oldPassword ?? false,
    hashIterations: hashIterations(options.passwordIterations),
    signUpByOption: options.signUp,
    providers: options.providers ?? {},
    perUser: perUserValues(options),
    logLevel: options.logLevel ?? 'warn',
    limits: resolveLimits(options.limits ?? {}),
  };
  checkSafety(settings);
  checkSecretRotation(settings);
  return settings;
}

function checkedDirectory({ dataDirectory, memory = false }: OpenOptions): string {
  if (dataDirectory === '') throw new OptionsError('The data directory (--data DIR) is empty: name one.');
  if (memory === (dataDirectory !== undefined))
    throw new OptionsError('A node keeps its data in one place: give either `dataDirectory` or `memory: true`.');
  return dataDirectory ?? '(memory)';
}

function checkedTopology(topology: ReplicationTopology): ReplicationTopology {
  if (/^(all|ring|star:.+)$/.test(topology)) return topology;
  throw new OptionsError(`"${topology}" is no topology: use all, ring, or star:REGION (--topology).`);
}

/** A node that others can reach must be protected before it starts, not after somebody has found it. */
function checkSafety({ copy, isListening, listen, admins, noAdmin, join, peers, secret }: NodeSettings): void {
  if (noAdmin && admins.size > 0)
    throw new OptionsError('A node has an admin (--admin) or none (--no-admin): keep one.');
  if (!isListening && (peers.length > 0 || join !== undefined))
    throw new OptionsError('Peers reach a node at its port: leave out `listen: false`, or `peers` and `join`.');
  if (copy === 'new-cluster' && (peers.length > 0 || join !== undefined)) {
    throw new OptionsError(
      'A cluster of its own (--new-cluster) begins with one node: leave out --peers and --join, and add others with "tercet node add".',
    );
  }
  if (admins.size === 0 && !isLoopbackHost(listen.host)) {
    throw new OptionsError(
      `Without an admin everybody may do everything, so a node listens on loopback only, not on ${listen.host}: ` +
        'add --admin USER:PASSWORD, or --listen 127.0.0.1:PORT.',
    );
  }
  if (admins.size > 0 && (peers.length > 0 || join !== undefined) && secret === undefined) {
    throw new OptionsError(
      'With an admin, nodes must prove themselves to each other: make a secret with "openssl rand -hex 32 > secret", ' +
        'give it to every node, and add --secret-file secret (or set TERCET_SECRET).',
    );
  }
  const others = join === undefined ? peers : [...peers, { name: 'to join', url: join }];
  const remotePeer = others.find((peer) => !isLoopbackHost(new URL(peer.url).hostname));
  if (remotePeer !== undefined && secret === undefined) {
    throw new OptionsError(
      `The peer ${remotePeer.name} (${remotePeer.url}) is not on loopback, so the nodes need a shared secret: make one with ` +
        '"openssl rand -hex 32 > secret", copy it to every node, and add --secret-file secret (or set TERCET_SECRET).',
    );
  }
  if (secret !== undefined && secret.length < secretLengthMin) {
    throw new OptionsError(
      `The shared secret is shorter than ${secretLengthMin} characters: make one with "openssl rand -hex 32".`,
    );
  }
}

function checkSecretRotation({ endsLogins, oldSecret, secret }: NodeSettings): void {
  if (oldSecret === undefined) {
    if (endsLogins)
      throw new OptionsError(
        '--end-logins ends the logins of an old secret: add --old-secret-file, or leave both out.',
      );
  } else if (secret === undefined || secret === oldSecret) {
    throw new OptionsError(
      'The old secret (--old-secret-file) needs a new one beside it: make one with "openssl rand -hex 32", and give it as --secret-file.',
    );
  } else if (oldSecret.length < secretLengthMin) {
    throw new OptionsError(
      `The old secret is shorter than ${secretLengthMin} characters, so no node has had it: check --old-secret-file.`,
    );
  }
}

/** @throws OptionsError unless it is `HOST:PORT`, `[IPV6]:PORT` or `PORT` */
export function parseListenAddress(text: string): ListenAddress {
  const match = /^(?:(?:\[([0-9A-Fa-f:.]+)\]|([^:[\]\s/]+)):)?(\d{1,5})$/.exec(text);
  const port = Number(match?.[3]);
  if (match === null || port > 65_535) {
    throw new OptionsError(`Cannot listen on "${text}": write HOST:PORT, for example --listen 127.0.0.1:5984.`);
  }
  return { host: pinLocalhost(match[1] ?? match[2] ?? '127.0.0.1'), port };
}

/** A hosts file may point the name `localhost` elsewhere, so code that relies on this machine uses the address. */
function pinLocalhost(host: string): string {
  return host.toLowerCase() === 'localhost' ? '127.0.0.1' : host;
}

/** Whether only this machine can reach the host. A name other than `localhost` might lead anywhere. */
export function isLoopbackHost(host: string): boolean {
  const bare = host.replace(/^\[|\]$/g, '').toLowerCase();
  return bare === 'localhost' || bare === '::1' || /^127(\.\d{1,3}){3}$/.test(bare);
}

/** Peers whose traffic leaves the machine without TLS, so that others on the way can read and change it. */
export function unencryptedRemotePeers(peers: readonly PeerNode[]): readonly PeerNode[] {
  return peers.filter(({ url }) => url.startsWith('http:') && !isLoopbackHost(new URL(url).hostname));
}

function otherNodes(name: string, peers: Readonly<Record<string, string>>): PeerNode[] {
  const all = Object.entries(peers).map(([peer, url]) => ({ name: peer, url: checkedPeerUrl(peer, url) }));
  if (all.length > 0 && !all.some((peer) => peer.name === name)) {
    throw new OptionsError(
      `The peers (--peers) are ${all.map((peer) => peer.name).join(', ')}, but this node is ${name}: give every node the ` +
        `same list with all of them, add ${name}=http://HOST:PORT, or correct --node.`,
    );
  }
  const twice = all.find((peer, index) => all.findIndex((other) => other.url === peer.url) !== index);
  if (twice !== undefined) throw new OptionsError(`Two peers have the same URL ${twice.url}: correct --peers.`);
  return all.filter((peer) => peer.name !== name);
}

function checkedPeerUrl(name: string, text: string): string {
  if (!isValidNodeName(name))
    throw new OptionsError(`"${name}" in --peers cannot be a node's name: use for example n2.`);
  const url = normalizeNodeUrl(text);
  if (url === undefined) {
    throw new OptionsError(
      `"${text}" is no URL of the peer ${name}: write it without path or password, for example ${name}=http://10.0.0.2:5984.`,
    );
  }
  return url;
}

function checkedNodeUrl(text: string, flag: string): string {
  const url = normalizeNodeUrl(text);
  if (url !== undefined) return url;
  throw new OptionsError(
    `"${text}" is no URL of a node: write it without path or password, for example ${flag} http://10.0.0.1:5984.`,
  );
}

function ownUrl(name: string, { advertise, join, peers = {} }: OpenOptions): string | undefined {
  if (join !== undefined && Object.keys(peers).length > 0) {
    throw new OptionsError(
      '--join is for a node that is added to a running cluster, --peers for one of its founders: keep one.',
    );
  }
  const listed = peers[name];
  if (advertise !== undefined) return checkedNodeUrl(advertise, '--advertise');
  return listed === undefined ? undefined : checkedPeerUrl(name, listed);
}

function tlsSettings({ tlsCa, tlsCert, tlsKey, tlsOptional = false }: OpenOptions): TlsSettings {
  if ((tlsCert === undefined) !== (tlsKey === undefined)) {
    throw new OptionsError('A certificate and its key belong together: give both --tls-cert FILE and --tls-key FILE.');
  }
  if (tlsOptional && tlsCert === undefined) {
    throw new OptionsError(
      'TLS can be optional (--tls-optional on) on a node that has it: add --tls-cert and --tls-key.',
    );
  }
  return { cert: tlsCert, key: tlsKey, ca: tlsCa, isOptional: tlsOptional };
}

export function isValidNodeName(text: string): boolean {
  return namePattern.test(text);
}

/** `http://HOST:PORT` without a slash at the end; undefined for a text that cannot be a node's URL. */
export function normalizeNodeUrl(text: string): string | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isPlain =
    url !== undefined && /^https?:$/.test(url.protocol) && `${url.pathname}${url.search}${url.hash}` === '/';
  if (!isPlain || url.username !== '' || url.password !== '') return undefined;
  // With TLS a certificate proves the name. It would not match an address.
  if (url.protocol === 'http:') url.hostname = pinLocalhost(url.hostname);
  return url.origin;
}

function checkedAdmins(admins: Readonly<Record<string, string>>): ReadonlyMap<string, string> {
  if (Object.prototype.toString.call(admins) !== '[object Object]')
    throw new OptionsError("`admins` is an object of names with passwords: write { anna: 'secret' }.");
  for (const [name, password] of Object.entries(admins)) {
    if (name === '' || !password || name.includes(':')) {
      throw new OptionsError('An admin needs a name and a password: write --admin USER:PASSWORD.');
    }
  }
  return new Map(Object.entries(admins));
}

function perUserValues(options: PerUserDatabaseOptions): ReadonlyMap<string, string> {
  const values = new Map<string, string>();
  for (const [name, { flag, option, pattern, rule }] of Object.entries(perUserSettingDefinitions)) {
    const value = options[option]?.toString();
    if (value === undefined) continue;
    if (!pattern.test(value)) throw new OptionsError(`${flag} must be ${rule}, not "${value}".`);
    values.set(name, value);
  }
  return values;
}

function hashIterations(count: number | undefined): number | undefined {
  if (count === undefined || (Number.isInteger(count) && count >= 1 && count <= pbkdf2IterationsMax)) return count;
  throw new OptionsError(`passwordIterations must be a whole number from 1 to ${pbkdf2IterationsMax}.`);
}

function oldRevisionsBytesMax(bytes: number): number {
  if (Number.isSafeInteger(bytes) && bytes >= oldRevisionsBytesMin) return bytes;
  throw new OptionsError(`--old-revisions-bytes-max must be a whole number of at least ${oldRevisionsBytesMin} bytes.`);
}

function sessionMs(minutes: number): number {
  if (minutes >= 1 && minutes <= sessionMinutesMax) return minutes * 60_000;
  throw new OptionsError(`--session-minutes must be a number from 1 to ${sessionMinutesMax}, a year.`);
}

function keepAliveMs(seconds: number): number {
  if (Number.isInteger(seconds) && seconds >= keepAliveSecondsMin && seconds <= keepAliveSecondsMax)
    return seconds * 1_000;
  throw new OptionsError(
    `--keep-alive-seconds must be a whole number from ${keepAliveSecondsMin} to ${keepAliveSecondsMax}, a day.`,
  );
}

/** The form in which browsers send `Origin`: `https://app.example.com`, `app://obsidian.md`. @throws OptionsError */
export function parseCorsOrigin(text: string): string {
  if (text === '*' || text === 'loopback') return text;
  if (text.includes('*')) {
    throw new OptionsError(
      `"${text}" is no origin, and would match no page: name each origin in full, or write "*" for every page.`,
    );
  }
  const [, scheme, host] = /^([a-z][a-z0-9+.-]*):\/\/([^/?#@,\s]+)\/?$/i.exec(text) ?? [];
  const isWeb = /^https?$/i.test(scheme ?? '');
  if (host !== undefined && !isWeb) return `${scheme}://${host}`.toLowerCase();
  if (host !== undefined && URL.canParse(text)) return new URL(text).origin;
  if (text === 'null' || /^file:/i.test(text)) {
    throw new OptionsError(
      `"${text}" is no origin: pages from files have none of their own, as sandboxed pages of every site, so only "*" lets them in.`,
    );
  }
  throw new OptionsError(
    `"${text}" is no origin: write --cors-origins https://app.example.com,http://localhost:3000, "loopback" for the pages ` +
      'of this machine, or "*" for every page.',
  );
}

function resolveLimits(overrides: Partial<AdjustableLimits>): AdjustableLimits {
  refuseUnknownConfigKeys('limit', overrides, adjustableLimitNames);
  const resolved: Record<string, number> = {};
  for (const name of adjustableLimitNames) {
    const value = overrides[name] ?? limits[name];
    if (!Number.isSafeInteger(value) || value < 1) {
      throw new OptionsError(`The limit ${name} must be a whole number above 0; its default is ${limits[name]}.`);
    }
    resolved[name] = value;
  }
  const { jsonDepthMax = limits.jsonDepthMax } = resolved;
  const all = { ...resolved, jsonDepthMax: Math.min(jsonDepthMax, jsonDepthHardMax) } as AdjustableLimits;
  checkTokenLimits(all);
  return all;
}

/** A token that passes a raised limit must also pass the other places where it travels. */
function checkTokenLimits({ headerBytesMax, tokenBytesMax, tokenRolesBytesMax }: AdjustableLimits): void {
  const headerBytes = tokenBytesMax + headerBytesBesideToken;
  if (tokenBytesMax > limits.tokenBytesMax && headerBytesMax < headerBytes)
    throw new OptionsError(
      `A token travels in a header: with this tokenBytesMax, raise the limit headerBytesMax to ${headerBytes}.`,
    );
  if (tokenRolesBytesMax > tokenRolesBytesHardMax)
    throw new OptionsError(
      `The limit tokenRolesBytesMax can be ${tokenRolesBytesHardMax} at most: let the provider put fewer roles into a token.`,
    );
}

/**
 * Loads and stores a node's identity: its name, its cluster's uuid and its cookie secret. The wiring reads it at each
 * start.
 *
 *   DIR/node.json   { "node": "n1", "clusterUuid": "…32 hex…", "cookieSecret": "…" }, for its owner's eyes only;
 *                   of a node that joins (`--join`), "learned" too: the nodes of that cluster, until it is a member
 *
 * The uuid is part of every client's replication id. It must be the same on all nodes and must not change, or clients start again
 * from zero. A new node therefore asks its peers for it. Nodes that start together for the first time derive it from the facts
 * that they share: the names of the nodes, and the secret. Each node then keeps its uuid, so nodes may come and go. `--cluster
 * NAME` sets the uuid where that is not enough.
 */

import { createHmac, randomBytes } from 'node:crypto';
import { open, readFile, rename, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  isValidNodeName,
  type NodeSettings,
  normalizeNodeUrl,
  OptionsError,
  type PeerNode,
} from '../../core/config/config.ts';
import { fsyncDirectory } from '../../storage/store/data-directory.ts';
import {
  type DataDirectoryLocation,
  detectCopiedDataDirectory,
  isDataDirectoryLocation,
  readDataDirectoryLocation,
  wasDataDirectorySwappedForCopy,
  wereDataFilesOverwrittenInPlace,
} from './copied-directory.ts';
import { retryUntilPeerResponds } from './peer-http-requests.ts';

export interface NodeIdentity {
  /** 32 lowercase hex digits. */
  readonly clusterUuid: string;
  /** Signs session cookies on a node without a shared secret. */
  readonly cookieSecret: string;
  /** The nodes of the cluster that this node was told to join, as the cluster named them last. */
  readonly learned?: readonly PeerNode[];
  /** The directory is a copy that must become a cluster of its own: see force-new-cluster.ts, and then {@link saveNewClusterIdentity}. */
  readonly mustSeparate?: boolean;
}

export interface NodeIdentityContext {
  readonly settings: Pick<NodeSettings, 'dataDirectory' | 'name' | 'peers' | 'join' | 'cluster' | 'secret' | 'copy'>;
  /** A random uuid of the data directory: good enough for a cluster of one. */
  readonly directoryUuid: string;
  /** The cluster uuid that a peer shows; undefined when it does not answer in time. */
  readonly fetchClusterUuid: (url: string) => Promise<string | undefined>;
}

interface StoredIdentity extends NodeIdentity {
  readonly node: string;
  /** Where the directory was when the node last had peers; undefined: it has had none. The key is part of the file's format. */
  readonly place?: DataDirectoryLocation;
  /** Where the directory was when it became a cluster of its own. */
  readonly separatedAt?: DataDirectoryLocation;
  /** When this file was made, as the file itself says; see wereDataFilesOverwrittenInPlace. */
  readonly bornAt?: string;
}

const uuidPattern = /^[0-9a-f]{32}$/;

/** @throws OptionsError when the directory belongs to another node */
export async function openNodeIdentity(context: NodeIdentityContext): Promise<NodeIdentity> {
  const { name, dataDirectory, cluster } = context.settings;
  const path = join(dataDirectory, 'node.json');
  const stored = await readIdentityFile(path);
  if (stored !== undefined && stored.node !== name) {
    throw new OptionsError(
      `The data directory ${dataDirectory} belongs to the node ${stored.node}, not to ${name}: ` +
        `start it with --node ${stored.node}, or choose another directory with --data.`,
    );
  }
  if (stored !== undefined) {
    const place = await readDataDirectoryLocation(dataDirectory);
    const { copy } = context.settings;
    const { separatedAt } = stored;
    // The option may stay in a script or a container's definition. A second separation would drop nodes that have joined since.
    const isSeparated = separatedAt !== undefined && !(await detectCopiedDataDirectory(separatedAt, place));
    if (copy === 'new-cluster' && !isSeparated) {
      const clusterUuid = randomBytes(16).toString('hex');
      return { clusterUuid, cookieSecret: randomBytes(32).toString('hex'), mustSeparate: true };
    }
    if (stored.place !== undefined && copy === undefined) {
      const facts = { before: stored.place, now: place };
      const identityFile = { said: stored.bornAt, bornAt: await birthTimeOf(path) };
      const wasRestoredInPlace =
        wasDataDirectorySwappedForCopy(facts.before, facts.now) || wereDataFilesOverwrittenInPlace(facts, identityFile);
      if (wasRestoredInPlace || (await detectCopiedDataDirectory(facts.before, facts.now)))
        throw new OptionsError(copiedDirectoryMessage(dataDirectory, name, facts.before, wasRestoredInPlace));
    }
  }
  const identity: StoredIdentity = {
    node: name,
    clusterUuid: cluster === undefined ? (stored?.clusterUuid ?? (await firstUuid(context))) : uuidOf(cluster),
    cookieSecret: stored?.cookieSecret ?? randomBytes(32).toString('hex'),
    ...(stored?.learned && { learned: stored.learned }),
    ...(stored?.place && { place: stored.place }),
    ...(stored?.separatedAt && { separatedAt: stored.separatedAt }),
  };
  if (stored?.clusterUuid !== identity.clusterUuid) await writeIdentityFile(path, identity);
  return identity;
}

/** The identity of a node that has no directory in which it could remember one. */
export async function createInMemoryNodeIdentity(context: NodeIdentityContext): Promise<NodeIdentity> {
  const { cluster } = context.settings;
  const clusterUuid = cluster === undefined ? await firstUuid(context) : uuidOf(cluster);
  return { clusterUuid, cookieSecret: randomBytes(32).toString('hex') };
}

function copiedDirectoryMessage(
  directory: string,
  name: string,
  before: DataDirectoryLocation,
  wasRestoredInPlace: boolean,
): string {
  const [what, danger] = wasRestoredInPlace
    ? [
        `${directory} was put back from a copy.`,
        'A node that forgot votes and writes would take them from the whole cluster.',
      ]
    : [
        `${directory} is a copy of the data directory of ${name}, ${before.path} on ${before.host}.`,
        'Two nodes with the same votes would give the cluster two leaders, and each would sweep the bucket of the other.',
      ];
  return (
    `${what} ${danger} To have a cluster of its own with this data, add --new-cluster. To replace a node that is lost, start one with an empty ` +
    'directory: it bootstraps from the others. If the directory was moved here after its node had stopped, and nobody will start the old one again, add ' +
    '--moved once.'
  );
}

/**
 * Called at each start with peers or a bucket, to which a copy is dangerous. A record that is older than the last start
 * shows a copy.
 */
export async function saveDataDirectoryLocation(dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, 'node.json');
  const stored = await readIdentityFile(path);
  const place = await readDataDirectoryLocation(dataDirectory);
  if (stored !== undefined) await writeIdentityFile(path, { ...stored, place });
}

export async function saveNewClusterIdentity(
  { dataDirectory, name }: Pick<NodeSettings, 'dataDirectory' | 'name'>,
  { clusterUuid, cookieSecret }: NodeIdentity,
): Promise<void> {
  const separatedAt = await readDataDirectoryLocation(dataDirectory);
  await writeIdentityFile(join(dataDirectory, 'node.json'), { node: name, clusterUuid, cookieSecret, separatedAt });
}

async function firstUuid({ settings, directoryUuid, fetchClusterUuid }: NodeIdentityContext): Promise<string> {
  const { name, peers, join, secret = '' } = settings;
  if (join !== undefined) return uuidToJoin(join, await retryUntilPeerResponds(() => fetchClusterUuid(join)));
  if (peers.length === 0) return directoryUuid.replaceAll('-', '');
  const responses = await Promise.all(peers.map(({ url }) => fetchClusterUuid(url)));
  const known = responses.filter((response) => response !== undefined && uuidPattern.test(response)).sort()[0];
  return known ?? deriveUuid([name, ...peers.map((peer) => peer.name)].sort().join(' '), secret);
}

function uuidToJoin(join: string, response: string | undefined): string {
  if (response !== undefined && uuidPattern.test(response)) return response;
  throw new OptionsError(`No node of Tercet answers at ${join} (--join): start it first, or name another one.`);
}

/** Stores the nodes that a joining node asks for its cluster after a restart. */
export async function saveLearnedPeerAddresses(
  { dataDirectory, name }: Pick<NodeSettings, 'dataDirectory' | 'name'>,
  { clusterUuid, cookieSecret }: NodeIdentity,
  learned: readonly PeerNode[],
): Promise<void> {
  const path = join(dataDirectory, 'node.json');
  const { place } = (await readIdentityFile(path)) ?? {};
  await writeIdentityFile(path, { node: name, clusterUuid, cookieSecret, learned, ...(place && { place }) });
}

/** A name becomes a uuid; a uuid, as `GET /` of a running node shows it, stays what it is. */
function uuidOf(cluster: string): string {
  return uuidPattern.test(cluster) ? cluster : deriveUuid(cluster, '');
}

function deriveUuid(text: string, secret: string): string {
  return createHmac('sha256', `tercet cluster ${secret}`).update(text).digest('hex').slice(0, 32);
}

async function readIdentityFile(path: string): Promise<StoredIdentity | undefined> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  const value = parseIdentityFile(text);
  if (value === undefined) {
    throw new OptionsError(
      `${path} is damaged. Put it back from a backup and add --moved once, or delete it and add --cluster with the uuid that GET / of ` +
        'another node shows.',
    );
  }
  return value;
}

function parseIdentityFile(text: string): StoredIdentity | undefined {
  try {
    const fields = JSON.parse(text) as Partial<Record<string, unknown>>;
    const { node, clusterUuid, cookieSecret, learned = [], place, separatedAt, bornAt } = fields;
    const hasRequiredFields =
      typeof node === 'string' && typeof clusterUuid === 'string' && typeof cookieSecret === 'string';
    if (!hasRequiredFields || !uuidPattern.test(clusterUuid) || !arePeers(learned)) return undefined;
    const places = {
      ...(isDataDirectoryLocation(place) && { place }),
      ...(isDataDirectoryLocation(separatedAt) && { separatedAt }),
    };
    const birth = typeof bornAt === 'string' ? { bornAt } : {};
    return { node, clusterUuid, cookieSecret, learned, ...places, ...birth };
  } catch {
    return undefined;
  }
}

function arePeers(value: unknown): value is readonly PeerNode[] {
  if (!Array.isArray(value)) return false;
  return value.every((each: Partial<PeerNode> | null) => {
    const { name, url } = each ?? {};
    return (
      typeof name === 'string' && isValidNodeName(name) && typeof url === 'string' && normalizeNodeUrl(url) === url
    );
  });
}

/** Nanoseconds since 1970, as far as the file system knows. */
async function birthTimeOf(path: string): Promise<string> {
  return String((await stat(path, { bigint: true })).birthtimeNs);
}

async function writeIdentityFile(path: string, identity: StoredIdentity): Promise<void> {
  const temporary = `${path}.new`;
  const file = await open(temporary, 'w', 0o600);
  try {
    const bornAt = await birthTimeOf(temporary);
    await file.writeFile(`${JSON.stringify({ ...identity, bornAt })}\n`);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(temporary, path);
  // Otherwise a loss of power may bring the old file back, and with it another secret and uuid.
  await fsyncDirectory(dirname(path));
}

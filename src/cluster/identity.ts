/**
 * The facts, besides its data, that a node must know after a restart: its name, its cluster's uuid and its cookie secret.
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
import { isNodeName, type NodeSettings, nodeUrl, OptionsError, type Peer } from '../config/config.ts';
import { syncDirectory } from '../store/data-directory.ts';
import { type DirectoryPlace, isCopied, isLaidOver, isPlace, isPutBack, placeOfDirectory } from './copied-directory.ts';
import { askAgain } from './peer-questions.ts';

export interface NodeIdentity {
  /** 32 lowercase hex digits. */
  readonly clusterUuid: string;
  /** Signs session cookies on a node without a shared secret. */
  readonly cookieSecret: string;
  /** The nodes of the cluster that this node was told to join, as the cluster named them last. */
  readonly learned?: readonly Peer[];
  /** The directory is a copy that must become a cluster of its own: see separating.ts, and then {@link rememberSeparated}. */
  readonly mustSeparate?: boolean;
}

export interface IdentityContext {
  readonly settings: Pick<NodeSettings, 'dataDirectory' | 'name' | 'peers' | 'join' | 'cluster' | 'secret' | 'copy'>;
  /** A random uuid of the data directory: good enough for a cluster of one. */
  readonly directoryUuid: string;
  /** The cluster uuid that a peer shows; undefined when it does not answer in time. */
  readonly askPeer: (url: string) => Promise<string | undefined>;
}

interface Remembered extends NodeIdentity {
  readonly node: string;
  /** Where the directory was when the node last had peers; undefined: it has had none. */
  readonly place?: DirectoryPlace;
  /** Where the directory was when it became a cluster of its own. */
  readonly separatedAt?: DirectoryPlace;
  /** When this file was made, as the file itself says; see isLaidOver. */
  readonly bornAt?: string;
}

const uuidPattern = /^[0-9a-f]{32}$/;

/** @throws OptionsError when the directory belongs to another node */
export async function openIdentity(context: IdentityContext): Promise<NodeIdentity> {
  const { name, dataDirectory, cluster } = context.settings;
  const path = join(dataDirectory, 'node.json');
  const remembered = await recall(path);
  if (remembered !== undefined && remembered.node !== name) {
    throw new OptionsError(
      `The data directory ${dataDirectory} belongs to the node ${remembered.node}, not to ${name}: ` +
        `start it with --node ${remembered.node}, or choose another directory with --data.`,
    );
  }
  if (remembered !== undefined) {
    const place = await placeOfDirectory(dataDirectory);
    const { copy } = context.settings;
    const { separatedAt } = remembered;
    // The option may stay in a script or a container's definition. A second separation would drop nodes that have joined since.
    const isSeparated = separatedAt !== undefined && !(await isCopied(separatedAt, place));
    if (copy === 'new-cluster' && !isSeparated) {
      const ownCluster = {
        clusterUuid: randomBytes(16).toString('hex'),
        cookieSecret: randomBytes(32).toString('hex'),
      };
      return { ...ownCluster, mustSeparate: true };
    }
    if (remembered.place !== undefined && copy === undefined) {
      const facts = { before: remembered.place, now: place };
      const note = { said: remembered.bornAt, bornAt: await birthOf(path) };
      const isPutBackHere = isPutBack(facts.before, facts.now) || isLaidOver(facts, note);
      if (isPutBackHere || (await isCopied(facts.before, facts.now)))
        throw new OptionsError(copyText(dataDirectory, name, facts.before, isPutBackHere));
    }
  }
  const identity: Remembered = {
    node: name,
    clusterUuid: cluster === undefined ? (remembered?.clusterUuid ?? (await firstUuid(context))) : uuidOf(cluster),
    cookieSecret: remembered?.cookieSecret ?? randomBytes(32).toString('hex'),
    ...(remembered?.learned && { learned: remembered.learned }),
    ...(remembered?.place && { place: remembered.place }),
    ...(remembered?.separatedAt && { separatedAt: remembered.separatedAt }),
  };
  if (remembered?.clusterUuid !== identity.clusterUuid) await remember(path, identity);
  return identity;
}

/** The identity of a node that has no directory in which it could remember one. */
export async function passingIdentity(context: IdentityContext): Promise<NodeIdentity> {
  const { cluster } = context.settings;
  const clusterUuid = cluster === undefined ? await firstUuid(context) : uuidOf(cluster);
  return { clusterUuid, cookieSecret: randomBytes(32).toString('hex') };
}

function copyText(directory: string, name: string, before: DirectoryPlace, isPutBackHere: boolean): string {
  const [what, danger] = isPutBackHere
    ? [
        `${directory} was put back from a copy.`,
        'A node that forgot votes and writes would take them from the whole cluster.',
      ]
    : [
        `${directory} is a copy of the data directory of ${name}, ${before.path} on ${before.host}.`,
        'Two nodes with the same votes would give the cluster two leaders.',
      ];
  return (
    `${what} ${danger} To have a cluster of its own with this data, add --new-cluster. To replace a node that is lost, start one with an empty ` +
    'directory: it bootstraps from the others. If the directory was moved here after its node had stopped, and nobody will start the old one again, add ' +
    '--moved once.'
  );
}

/**
 * Notes where the directory is, at each start with peers. A copy is dangerous to them; a note that is older than the last start
 * gives it away.
 */
export async function rememberPlace(dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, 'node.json');
  const remembered = await recall(path);
  const place = await placeOfDirectory(dataDirectory);
  if (remembered !== undefined) await remember(path, { ...remembered, place });
}

export async function rememberSeparated(
  { dataDirectory, name }: Pick<NodeSettings, 'dataDirectory' | 'name'>,
  { clusterUuid, cookieSecret }: NodeIdentity,
): Promise<void> {
  const separatedAt = await placeOfDirectory(dataDirectory);
  await remember(join(dataDirectory, 'node.json'), { node: name, clusterUuid, cookieSecret, separatedAt });
}

async function firstUuid({ settings, directoryUuid, askPeer }: IdentityContext): Promise<string> {
  const { name, peers, join, secret = '' } = settings;
  if (join !== undefined) return uuidToJoin(join, await askAgain(() => askPeer(join)));
  if (peers.length === 0) return directoryUuid.replaceAll('-', '');
  const answers = await Promise.all(peers.map(({ url }) => askPeer(url)));
  const known = answers.filter((answer) => answer !== undefined && uuidPattern.test(answer)).sort()[0];
  return known ?? derive([name, ...peers.map((peer) => peer.name)].sort().join(' '), secret);
}

function uuidToJoin(join: string, answer: string | undefined): string {
  if (answer !== undefined && uuidPattern.test(answer)) return answer;
  throw new OptionsError(`No node of Tercet answers at ${join} (--join): start it first, or name another one.`);
}

/** Remembers the nodes that this one may ask for its cluster. */
export async function rememberLearned(
  { dataDirectory, name }: Pick<NodeSettings, 'dataDirectory' | 'name'>,
  { clusterUuid, cookieSecret }: NodeIdentity,
  learned: readonly Peer[],
): Promise<void> {
  const path = join(dataDirectory, 'node.json');
  const { place } = (await recall(path)) ?? {};
  await remember(path, { node: name, clusterUuid, cookieSecret, learned, ...(place && { place }) });
}

/** A name becomes a uuid; a uuid, as `GET /` of a running node shows it, stays what it is. */
function uuidOf(cluster: string): string {
  return uuidPattern.test(cluster) ? cluster : derive(cluster, '');
}

function derive(text: string, secret: string): string {
  return createHmac('sha256', `tercet cluster ${secret}`).update(text).digest('hex').slice(0, 32);
}

async function recall(path: string): Promise<Remembered | undefined> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  const value = parse(text);
  if (value === undefined) {
    throw new OptionsError(
      `${path} is damaged. Put it back from a backup and add --moved once, or delete it and add --cluster with the uuid that GET / of ` +
        'another node shows.',
    );
  }
  return value;
}

function parse(text: string): Remembered | undefined {
  try {
    const {
      node,
      clusterUuid,
      cookieSecret,
      learned = [],
      place,
      separatedAt,
      bornAt,
    } = JSON.parse(text) as Partial<Record<string, unknown>>;
    const isWhole = typeof node === 'string' && typeof clusterUuid === 'string' && typeof cookieSecret === 'string';
    if (!isWhole || !uuidPattern.test(clusterUuid) || !arePeers(learned)) return undefined;
    const places = { ...(isPlace(place) && { place }), ...(isPlace(separatedAt) && { separatedAt }) };
    const birth = typeof bornAt === 'string' ? { bornAt } : {};
    return { node, clusterUuid, cookieSecret, learned, ...places, ...birth };
  } catch {
    return undefined;
  }
}

function arePeers(value: unknown): value is readonly Peer[] {
  if (!Array.isArray(value)) return false;
  return value.every((each: Partial<Peer> | null) => {
    const { name, url } = each ?? {};
    return typeof name === 'string' && isNodeName(name) && typeof url === 'string' && nodeUrl(url) === url;
  });
}

/** Nanoseconds since 1970, as far as the file system knows. */
async function birthOf(path: string): Promise<string> {
  return String((await stat(path, { bigint: true })).birthtimeNs);
}

async function remember(path: string, identity: Remembered): Promise<void> {
  const temporary = `${path}.new`;
  const file = await open(temporary, 'w', 0o600);
  try {
    const bornAt = await birthOf(temporary);
    await file.writeFile(`${JSON.stringify({ ...identity, bornAt })}\n`);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(temporary, path);
  // Otherwise a loss of power may bring the old file back, and with it another secret and uuid.
  await syncDirectory(dirname(path));
}

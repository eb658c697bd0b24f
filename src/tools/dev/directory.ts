/**
 * The directory in which `tercet dev` keeps the data of its nodes. A marker file shows that `tercet dev` made it.
 * Starting over deletes only the nodes that this file lists, PouchDB's copy and the keys, and nothing that a running
 * node has open.
 *
 *   .tercet/dev.json           { "createdBy": "tercet dev", "cluster": "…32 hex…", "nodes": ["n1", "n2", "n3"], "run": … }
 *   .tercet/n1/                a node's data directory
 *   .tercet/pouchdb-calendar/  PouchDB's copy
 *   .tercet/share-key          the key of the invitation for phones
 *   .tercet/admin.json         the server admin of an app's cluster
 */

import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { OptionsError } from '../../core/config/config.ts';
import { asDataDirectoryError } from '../../storage/store/data-directory.ts';
import { makeDirectory } from '../../storage/store/make-directory.ts';

export interface DevClusterDirectory {
  /** An absolute path. */
  readonly path: string;
  /** The cluster uuid that all its nodes have. */
  readonly cluster: string;
  /** Every node that ever had a directory here. */
  readonly nodes: readonly string[];
  /** The latest start that came so far as to have nodes. It may have ended. */
  readonly run: DevClusterProcessRecord | undefined;
}

/** One start: the process of `tercet dev`, and where its nodes listen or listened. */
export interface DevClusterProcessRecord {
  readonly pid: number;
  readonly nodes: readonly { readonly name: string; readonly url: string; readonly pid: number }[];
}

interface Marker extends Omit<DevClusterDirectory, 'path' | 'run'> {
  readonly createdBy: 'tercet dev';
  readonly run?: DevClusterProcessRecord;
}

export const defaultDevDirectory = '.tercet';
export const pouchdbSampleDirectoryName = 'pouchdb-calendar';
export const appAdminFileName = 'admin.json';

const markerName = 'dev.json';
const keyName = 'share-key';
const nodePattern = /^n\d$/;

/**
 * The directory as earlier starts left it; undefined when there is none.
 * @throws OptionsError when `tercet dev` did not make its content
 */
export function findDevClusterDirectory(directory: string): DevClusterDirectory | undefined {
  const path = resolve(directory);
  const marker = readMarker(path);
  if (marker !== undefined) return { path, cluster: marker.cluster, nodes: marker.nodes, run: marker.run };
  if (existsSync(path) && readdirSync(path).length > 0) {
    throw new OptionsError(
      `${path} was not made by "tercet dev", so it is left alone: choose another directory with --data DIR.`,
    );
  }
  return undefined;
}

/** Deletes the data of all nodes. None of them may be running. */
export function clearDevClusterDirectory({ path, nodes }: DevClusterDirectory): void {
  for (const name of [...nodes, pouchdbSampleDirectoryName, keyName, appAdminFileName])
    rmSync(join(path, name), { recursive: true, force: true });
}

/**
 * Makes the directory for these nodes, or continues with the one that `found` describes.
 * @throws DataDirectoryError when it cannot be made or written
 */
export function prepareDevClusterDirectory(
  directory: string,
  nodes: readonly string[],
  found: DevClusterDirectory | undefined,
): DevClusterDirectory {
  const prepared: DevClusterDirectory = {
    path: resolve(directory),
    cluster: found?.cluster ?? randomBytes(16).toString('hex'),
    nodes: [...new Set([...(found?.nodes ?? []), ...nodes])].sort(),
    run: undefined,
  };
  try {
    makeDirectory(prepared.path);
    writeMarker(prepared);
  } catch (error) {
    throw asDataDirectoryError(error, prepared.path);
  }
  return prepared;
}

/** Records a start, so that the next one finds nodes that outlived it. */
export function recordDevClusterProcesses(directory: DevClusterDirectory, run: DevClusterProcessRecord): void {
  writeMarker({ ...directory, run });
}

/** The key stays from start to start, so that invited phones go on syncing. */
export function loadOrCreateDevProxyKey({ path }: DevClusterDirectory): string {
  const file = join(path, keyName);
  const kept = existsSync(file) ? readFileSync(file, 'utf8') : '';
  if (/^[0-9a-f]{32}$/.test(kept)) return kept;
  const key = randomBytes(16).toString('hex');
  writeFileSync(file, key, { mode: 0o600 });
  return key;
}

function writeMarker({ path, cluster, nodes, run }: DevClusterDirectory): void {
  const marker: Marker = { createdBy: 'tercet dev', cluster, nodes, ...(run && { run }) };
  writeFileSync(join(path, markerName), `${JSON.stringify(marker, null, 2)}\n`);
}

function readMarker(path: string): Marker | undefined {
  let text: string;
  try {
    text = readFileSync(join(path, markerName), 'utf8');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return undefined;
    throw new OptionsError(`Cannot use ${path} (${message}): choose another directory with --data DIR.`);
  }
  const marker = parseMarker(text);
  if (marker === undefined) {
    throw new OptionsError(
      `${join(path, markerName)} is damaged: delete ${path} yourself, or choose another with --data DIR.`,
    );
  }
  return marker;
}

function parseMarker(text: string): Marker | undefined {
  try {
    const { createdBy, cluster, nodes, run } = JSON.parse(text) as Partial<Record<string, unknown>>;
    const isOurs = createdBy === 'tercet dev' && typeof cluster === 'string' && /^[0-9a-f]{32}$/.test(cluster);
    // The names become paths that --fresh deletes, so only names of the expected form are accepted.
    if (!isOurs || !Array.isArray(nodes) || !nodes.every((node) => nodePattern.test(String(node)))) return undefined;
    return { createdBy, cluster, nodes: nodes.map(String), ...(isRun(run) && { run }) };
  } catch {
    // A marker that is not JSON does not show who made the directory.
    return undefined;
  }
}

function isRun(value: unknown): value is DevClusterProcessRecord {
  const { pid, nodes } = (value ?? {}) as Partial<Record<string, unknown>>;
  return (
    Number.isSafeInteger(pid) &&
    Array.isArray(nodes) &&
    nodes.every((node) => nodePattern.test(node?.name) && URL.canParse(node.url) && Number.isSafeInteger(node.pid))
  );
}

/**
 * Downloads a cluster's backup from its nodes and joins the parts in one stream, for write-backup.ts (`tercet backup`).
 * One node gives all that it can read. Each other database comes from a node that holds it, as a part of its own. A
 * last part names the databases that no node has given.
 */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { Writable } from 'node:stream';
import { OptionsError } from '../../../core/config/config.ts';
import { fetchClusterMembers } from '../../admin/cluster-members.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCount, formatProgress } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { BackupMissingDataTracker } from '../format/gap-tracker.ts';
import {
  type BackupHeader,
  type BackupLine,
  type BackupMissingData,
  parseBackupLine,
  readVerifiedBackupLines,
} from '../format/lines.ts';

export const backupRequestTimeoutMs = 10_000;
/** A database may move to other nodes by a switch, while the command asks for it. */
const roundsMax = 3;

export interface BackupSummary {
  readonly madeAt: string;
  readonly documents: number;
  readonly databases: number;
  readonly gaps: BackupMissingDataTracker;
}

type FetchResult = { readonly kind: 'answered' | 'deleted' } | { readonly kind: 'failed'; readonly reason: string };

export class ClusterBackupDownloader {
  readonly #node: RunningNodeClient;
  readonly #target: Writable;
  readonly #progress: CliProgressReporter;
  readonly #gaps = new BackupMissingDataTracker();
  /** A silent node costs a long wait, so each node is looked for once. */
  readonly #holders = new Map<string, Promise<RunningNodeClient>>();
  #firstHeader: BackupHeader | undefined;
  /** The part that has not ended. */
  #part = { digest: createHash('sha256'), lines: 0 };
  #currentDatabase = { database: '', documents: 0, written: 0 };
  #databases = 0;
  #documents = 0;

  constructor(node: RunningNodeClient, target: Writable, progress: CliProgressReporter) {
    this.#node = node;
    this.#target = target;
    this.#progress = progress;
  }

  /** @param only undefined: all databases @throws NodeAdminRequestError when the first node fails, or no database was saved */
  async collect(only: string | undefined): Promise<BackupSummary> {
    for await (const line of fetchBackupLines(this.#node, only)) await this.#write(line);
    const first = this.#firstHeader!;
    this.#holders.set(first.node, Promise.resolve(this.#node));
    const deleted: string[] = [];
    const missing: BackupMissingData[] = [];
    for (const database of [...this.#gaps.awaited.keys()]) {
      const fetched = await this.#fetch(database);
      if (fetched.kind === 'deleted') deleted.push(database);
      if (fetched.kind === 'failed') missing.push({ lacks: `the database ${database}: ${fetched.reason}`, database });
    }
    if (only !== undefined && this.#databases === 0)
      throw new NodeAdminRequestError(
        `Cannot read ${missing[0]?.lacks ?? this.#gaps.lacks()[0] ?? `${only}, which was deleted.`}`,
      );
    if (deleted.length + missing.length > 0) {
      await this.#add('header', { ...first, elsewhere: {}, behind: [], databases: deleted, deleted });
      await this.#endPart(missing);
    }
    return { madeAt: first.made_at, documents: this.#documents, databases: this.#databases, gaps: this.#gaps };
  }

  async #fetch(database: string): Promise<FetchResult> {
    const failures = new Map<string, string>();
    for (let round = 0; round < roundsMax; round += 1) {
      for (const holder of this.#gaps.awaited.get(database)!) {
        if (failures.has(holder)) continue;
        const fetched = await this.#fetchFrom(holder, database);
        if (fetched.kind === 'deleted' || !this.#gaps.awaited.has(database)) return fetched;
        if (fetched.kind === 'failed') failures.set(holder, fetched.reason);
      }
    }
    const reasons = [...failures].map(([holder, reason]) => `${holder}: ${reason}`);
    return { kind: 'failed', reason: ['No node can read it.', ...reasons].join(' ') };
  }

  async #fetchFrom(holder: string, database: string): Promise<FetchResult> {
    try {
      for await (const line of fetchBackupLines(await this.#find(holder), database)) await this.#write(line);
      return { kind: 'answered' };
    } catch (error) {
      if (!(error instanceof NodeAdminRequestError)) throw error;
      if (error.status === 404 && error.answer?.subcode === 'no_database') return { kind: 'deleted' };
      const isBegun = !this.#gaps.awaited.has(database);
      if (this.#part.lines > 0)
        await this.#endPart(isBegun ? [{ lacks: `the rest of ${database}: ${error.message}`, database }] : []);
      return isBegun ? { kind: 'answered' } : { kind: 'failed', reason: error.message };
    }
  }

  #find(name: string): Promise<RunningNodeClient> {
    const found = this.#holders.get(name) ?? connectToMember(name, this.#node);
    this.#holders.set(name, found);
    return found;
  }

  async #endPart(missing: readonly BackupMissingData[]): Promise<void> {
    for (const entry of missing) await this.#add('lacks', entry);
    await this.#add('end', { end: this.#part.lines, sha256: this.#part.digest.copy().digest('hex') });
  }

  #add(kind: BackupLine['kind'], value: object): Promise<void> {
    return this.#write({ kind, number: this.#part.lines + 1, text: JSON.stringify(value) });
  }

  async #write(line: BackupLine): Promise<void> {
    const text = `${line.text}\n`;
    if (!this.#target.write(text)) await once(this.#target, 'drain');
    if (line.kind === 'end') this.#part = { digest: createHash('sha256'), lines: 0 };
    else {
      this.#part.digest.update(text);
      this.#part.lines += 1;
    }
    this.#gaps.addLine(line);
    if (line.kind === 'header') this.#firstHeader ??= parseBackupLine<BackupHeader>(line);
    if (line.kind === 'database') this.#countDatabase(line);
    if (line.kind === 'doc') this.#countDocument();
  }

  #countDatabase(line: BackupLine): void {
    this.#currentDatabase = { ...parseBackupLine<{ database: string; documents: number }>(line), written: 0 };
    this.#databases += 1;
    if (this.#databases % 100 !== 0) return;
    const all = this.#databases + this.#gaps.awaited.size;
    this.#progress.show(`${formatCount(this.#databases)} of ${formatCount(all)} databases`);
  }

  #countDocument(): void {
    const current = this.#currentDatabase;
    this.#documents += 1;
    current.written += 1;
    if (current.written % 1_000 !== 0) return;
    const { database, documents, written } = current;
    this.#progress.show(`${database}: ${formatProgress(written, documents)}`);
  }
}

/** @throws NodeAdminRequestError unless the node answers */
async function connectToMember(name: string, seedNode: RunningNodeClient): Promise<RunningNodeClient> {
  const { nodes } = await fetchClusterMembers(seedNode, backupRequestTimeoutMs);
  const url = nodes.find((node) => node.name === name)?.url;
  if (!url) throw new NodeAdminRequestError('It is no member of the cluster.');
  const node = seedNode.at(url);
  await node.json('GET', '/', { timeoutMs: backupRequestTimeoutMs }).catch((error: unknown) => {
    const isSilent = error instanceof NodeAdminRequestError && error.answer === undefined;
    throw isSilent ? new NodeAdminRequestError(`${url} does not answer.`) : error;
  });
  return node;
}

/** @throws NodeAdminRequestError */
async function* fetchBackupLines(node: RunningNodeClient, database: string | undefined): AsyncGenerator<BackupLine> {
  try {
    const response = await node.send('GET', '/_backup', {
      query: { confirm: 'later', ...(database !== undefined && { database }) },
      headers: { 'accept-encoding': 'identity' },
    });
    yield* readVerifiedBackupLines(response.body!, 'part');
  } catch (error) {
    if (error instanceof TypeError) throw new NodeAdminRequestError(`${node.url} broke off: ${error.message}.`);
    if (error instanceof OptionsError) throw new NodeAdminRequestError(`${node.url}: ${error.message}`);
    // A missing database has another subcode than a missing route.
    if (!(error instanceof NodeAdminRequestError) || error.answer?.subcode !== 'missing') throw error;
    throw new NodeAdminRequestError(
      `${node.url} runs a release without backups. Stop the node, copy its data directory, and start it again; or name an upgraded node with --url.`,
    );
  }
}

/**
 * Records in the cluster which databases `tercet restore` has not finished, so that a later run can resume or abandon
 * them. database/unfinished-restores.ts describes the records.
 */

import { isDeepStrictEqual } from 'node:util';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { documentUrlPath } from '../../../sdk/client/requests/url-paths.ts';
import { restoreReplacementsDocumentId } from '../../../server/sharing/restore-replacements.ts';
import { restoredFromId } from '../../../storage/database/backup/backed-up-locals.ts';
import { templatesDatabaseName } from '../../../storage/database/databases.ts';
import type { SecurityObject } from '../../../storage/database/model.ts';
import { unfinishedRestoreIdPrefix, unfinishedRestoreIdRange } from '../../../storage/database/unfinished-restores.ts';
import { fetchDatabaseSecurity, ignoreNotFound, requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';

const writesAtOnce = 32;
const replacementsPath = `/${templatesDatabaseName}/${restoreReplacementsDocumentId}`;

/** Lets an interrupted restore go on with its point, although "10m ago" and the last point have moved meanwhile. */
export interface PointRestoreRun {
  /** A digest of the place of the points, of what is restored from there, and how. */
  readonly subject: string;
  /** `--at` as it was typed, or empty. */
  readonly at: string;
  /** The time of the chosen point. */
  readonly point: string;
  /** The time of the last point before the first attempt. */
  readonly last: string;
  /** When the first attempt began. */
  readonly began_ms: number;
}

interface JournalRecord {
  readonly security?: SecurityObject | undefined;
  readonly run?: PointRestoreRun | undefined;
  /** The restore was only of chosen documents. */
  readonly partial?: true | undefined;
  readonly closes_sign_up?: true | undefined;
}

/** A cluster whose `_users` was deleted keeps no journal. */
export class RestoreJournal {
  readonly #node: RunningNodeClient;
  readonly #earlier: ReadonlyMap<string, JournalRecord>;
  #run: PointRestoreRun | undefined;
  #closesSignUp: true | undefined;
  #replacementWrites: Promise<unknown> = Promise.resolve();
  #sourceWrite: Promise<unknown> | undefined;

  private constructor(node: RunningNodeClient, earlier: ReadonlyMap<string, JournalRecord>) {
    this.#node = node;
    this.#earlier = earlier;
    this.#closesSignUp = earlier.get('_users')?.closes_sign_up;
  }

  static async read(node: RunningNodeClient): Promise<RestoreJournal> {
    // A node catches up with the leader before it gives an admin a `_security`, so the list has all records.
    if ((await fetchDatabaseSecurity(node, '_users')) === undefined) return new RestoreJournal(node, new Map());
    const query = new URLSearchParams({
      startkey: JSON.stringify(unfinishedRestoreIdRange.startKey),
      endkey: JSON.stringify(unfinishedRestoreIdRange.endKey),
      include_docs: 'true',
    });
    type Listed = { readonly rows: readonly { readonly id: string; readonly doc: JournalRecord }[] };
    const { rows } = await requestJsonWithRetry<Listed>(node, 'GET', `/_users/_local_docs?${query}`);
    return new RestoreJournal(
      node,
      new Map(rows.map(({ doc, id }) => [id.slice(unfinishedRestoreIdPrefix.length), doc])),
    );
  }

  /** The databases that earlier restores have left unfinished. */
  get unfinished(): readonly string[] {
    return [...this.#earlier.keys()];
  }

  get isSignUpClosed(): boolean {
    return this.#closesSignUp === true;
  }

  /** The rights that an interrupted replacement has saved. */
  savedRights(database: string): SecurityObject | undefined {
    return this.#earlier.get(database)?.security;
  }

  /** The interrupted runs with this subject. */
  unfinishedRuns(subject: string): readonly PointRestoreRun[] {
    return [...this.#earlier.values()].flatMap(({ run }) => (run?.subject === subject ? run : []));
  }

  /**
   * Runs a restore of chosen documents. It leaves no database half restored and completes none, so it needs a record only for its point.
   * The record of a whole restore stays as it is.
   */
  async recordPartialRestore(
    database: string,
    run: PointRestoreRun | undefined,
    restore: () => Promise<void>,
  ): Promise<void> {
    const earlier = this.#earlier.get(database);
    const hasRecord = earlier === undefined ? run !== undefined : earlier.partial === true;
    if (hasRecord) await this.#send('PUT', database, { run, partial: true });
    await restore();
    if (hasRecord) await this.end(database);
  }

  /** Takes over the records of earlier restores, whose points then count no more. */
  begin(databases: readonly string[], run: PointRestoreRun | undefined, progress: CliProgressReporter): Promise<void> {
    this.#run = run;
    const unrecorded = databases.filter((database) => {
      const earlier = this.#earlier.get(database);
      return earlier === undefined || earlier.partial || !isDeepStrictEqual(earlier.run, run);
    });
    let recorded = 0;
    return forEachConcurrently(unrecorded, writesAtOnce, async (database) => {
      await this.saveRights(database, this.savedRights(database));
      recorded += 1;
      if (recorded % 1_000 === 0) progress.show(`Preparing the restore: ${formatCount(recorded)} databases`);
    });
  }

  /** Nodes create no account until `_users` is restored, or its restore is given up. */
  async closeSignUp(): Promise<void> {
    if (this.#closesSignUp) return;
    this.#closesSignUp = true;
    await this.#send('PUT', '_users', { ...this.#earlier.get('_users'), partial: undefined, closes_sign_up: true });
  }

  saveRights(database: string, security: SecurityObject | undefined): Promise<void> {
    const closesSignUp = database === '_users' ? this.#closesSignUp : undefined;
    return this.#send('PUT', database, { security, run: this.#run, closes_sign_up: closesSignUp });
  }

  end(database: string): Promise<void> {
    return this.#send('DELETE', database);
  }

  /** If the backup is of another cluster, this one takes its place, and that cluster's live editors must not bring their later texts. */
  async recordSource(cluster: string | undefined): Promise<void> {
    const write = async () => {
      const { uuid } = await requestJsonWithRetry<{ readonly uuid: string }>(this.#node, 'GET', '/');
      if (cluster === undefined || cluster === uuid) return;
      await ignoreNotFound(requestJsonWithRetry(this.#node, 'PUT', `/_users/${restoredFromId}`, { cluster }));
    };
    this.#sourceWrite ??= write();
    await this.#sourceWrite;
  }

  /** Lists a shared database as being replaced, with its rights; undefined ends that. See sharing/restore-replacements.ts. */
  async recordReplacement(database: string, security: SecurityObject | undefined): Promise<void> {
    if ((await this.#changedReplacements(database, security)) === undefined) return;
    // One local document lists all databases, and its last write wins. So each change reads what the one before has written.
    this.#replacementWrites = this.#replacementWrites.then(async () => {
      const changed = await this.#changedReplacements(database, security);
      if (changed !== undefined) await requestJsonWithRetry(this.#node, 'PUT', replacementsPath, changed);
    });
    await this.#replacementWrites;
  }

  /** Undefined when there is nothing to write. Without `_templates` no device removes a database. */
  async #changedReplacements(database: string, security: SecurityObject | undefined) {
    // The request for a `_security` also makes the node catch up with the leader.
    if ((await fetchDatabaseSecurity(this.#node, templatesDatabaseName)) === undefined) return undefined;
    type Replacements = { readonly databases: Readonly<Record<string, SecurityObject>> };
    const recorded = await ignoreNotFound(requestJsonWithRetry<Replacements>(this.#node, 'GET', replacementsPath));
    if (isDeepStrictEqual(recorded?.databases[database], security)) return undefined;
    return { ...recorded, databases: { ...recorded?.databases, [database]: security } };
  }

  async #send(method: 'PUT' | 'DELETE', database: string, record?: JournalRecord): Promise<void> {
    await ignoreNotFound(
      requestJsonWithRetry(
        this.#node,
        method,
        `/_users/${documentUrlPath(unfinishedRestoreIdPrefix + database)}`,
        record,
      ),
    );
  }
}

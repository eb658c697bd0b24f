/** Restores one database of a backup for restore-backup.ts: creates it if needed, then writes bounded batches. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import type { PresentDocument } from '../../../storage/database/restored-content.ts';
import { defaultDatabaseSettings } from '../../../storage/database/settings.ts';
import { isDbLockedByRestore } from '../../../storage/database/unfinished-restores.ts';
import {
  adminDatabaseUrlPath,
  fetchDatabaseSecurity,
  ignoreNotFound,
  requestJsonWithRetry,
} from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCountWithNoun } from '../../reporting/counts.ts';
import { RestoreAttachmentSpool } from '../format/attachment-spool.ts';
import { type BackupLeafMetadata, dataLengthOfAttachment, readBackupLineContent } from '../format/line-contents.ts';
import type { BackupDatabaseHeader, BackupLine } from '../format/lines.ts';
import type { RestoreDamageGuard } from './damage-guard.ts';
import {
  type BackupLeafRevision,
  backupRevisionToNewEditJson,
  type DocumentRestoreOutcome,
  type PredictedRestoreOutcome,
  predictRestoreOutcomes,
  toBackupLeafRevision,
} from './documents.ts';
import type { RestoreJournal } from './journal.ts';
import { hasLostAttachment, restorableAttachments, standInRevisionOf, toStandInIfLost } from './lost-attachments.ts';
import { OlderStates } from './older-states.ts';
import type { RestoreOptions } from './options.ts';
import { type DatabaseRestoreResult, RestoreOutcomeTally } from './outcome-tally.ts';
import {
  createDatabaseForRestore,
  describeReplicationSettingsDiff,
  raiseReplicationFactorOnRestore,
  restoreFieldRules,
} from './replication.ts';
import {
  type RestorePayloadDocument,
  type RestoreRefusalReason,
  RestoreRequestSender,
  restoreBatchBytesMax,
  restoreBatchDocumentsMax,
} from './request-sender.ts';
import { DatabaseRightsRestorer, fetchSecurityIfDatabaseUsed } from './rights-restorer.ts';
import { restoredCopyLosesTemplateRules, withNonMergingResolver, withoutFieldVersions } from './templates.ts';

interface DatabaseRestoreOptions extends RestoreOptions {
  readonly name: string;
  readonly settings: BackupDatabaseHeader;
  readonly backupTimeMs: number;
  /** The uuid of the backup's cluster. */
  readonly cluster: string | undefined;
  readonly journal: RestoreJournal;
  readonly guard: RestoreDamageGuard;
}

type PendingDocument = BackupLeafRevision & RestorePayloadDocument;

const noMetadata: BackupLeafMetadata = { attachments: [] };

export class DatabaseRestorer {
  readonly #node: RunningNodeClient;
  readonly #options: DatabaseRestoreOptions;
  readonly #path: string;
  readonly #requests: RestoreRequestSender;
  readonly #olderStates: OlderStates;
  readonly #tally: RestoreOutcomeTally;
  readonly #isNew: boolean;
  readonly #isInUse: boolean;
  readonly #rights: DatabaseRightsRestorer;
  #previousId: string | undefined;
  #metadata = noMetadata;
  /** The last leaf, whose attachment contents may still be coming. */
  #last: { readonly document: BackupLeafRevision; readonly contents: RestoreAttachmentSpool } | undefined;
  #batch: PendingDocument[] = [];
  #batchBytes = 0;

  private constructor(node: RunningNodeClient, options: DatabaseRestoreOptions, prepared: PreparedDatabase) {
    this.#node = node;
    this.#options = options;
    this.#path = adminDatabaseUrlPath(options.name);
    this.#requests = new RestoreRequestSender(node, this.#path);
    this.#olderStates = new OlderStates(node, this.#path, options.backupTimeMs);
    this.#tally = new RestoreOutcomeTally(options.name, options.progress, options.settings.documents);
    this.#tally.notes.push(...prepared.notes);
    this.#isNew = prepared.isNew;
    this.#isInUse = prepared.isInUse;
    this.#rights = prepared.rights;
  }

  static async begin(node: RunningNodeClient, options: DatabaseRestoreOptions): Promise<DatabaseRestorer> {
    const { cluster, ids, isDryRun, journal, name, settings } = options;
    const prepared = await (isDryRun ? previewDatabase : prepareDatabase)(node, options);
    const takesPlace = !prepared.isInUse && ids === undefined && name === settings.database;
    if (takesPlace && !isDryRun) await journal.recordSource(cluster);
    return new DatabaseRestorer(node, options, prepared);
  }

  async addLine(line: BackupLine): Promise<void> {
    const { guard, ids, name, settings } = this.#options;
    if (line.kind === 'local' && ids !== undefined) return;
    const content = readBackupLineContent(line);
    if (content.kind === 'data') return this.#last?.contents.add(content.bytes);
    await this.#finishLast();
    if (content.kind === 'attachments') {
      const isOutside = restoredCopyLosesTemplateRules(settings, name);
      this.#metadata = isOutside ? withoutFieldVersions(content.metadata) : content.metadata;
      if (content.purges !== undefined) await this.#restorePurges(content.purges);
    } else if (content.kind === 'doc') {
      const document = toBackupLeafRevision(content.leaf, this.#metadata, this.#previousId, guard.damageOf(line));
      this.#metadata = noMetadata;
      this.#previousId = document.id;
      if (ids?.has(document.id) === false) return;
      // The leaves of a document stay together, because a rule for conflicts would merge a part of them.
      const isFull = this.#batch.length >= restoreBatchDocumentsMax || this.#batchBytes >= restoreBatchBytesMax;
      if (isFull && (document.isWinner || this.#batchBytes >= 2 * restoreBatchBytesMax)) await this.#send();
      this.#last = { document, contents: new RestoreAttachmentSpool() };
    } else if (content.kind === 'local') {
      await this.#writeLocal(content);
    } else if (content.kind === 'unreadable') {
      if (content.localId === undefined) guard.refuseLine(line);
      else if (await this.#lacksLocal(content.localId))
        this.#countOutcome(content.localId, 'refused', guard.refuseDocument(guard.damageOf(line)!));
    }
  }

  async end(): Promise<DatabaseRestoreResult> {
    await this.#finishLast();
    await this.#send();
    const { ids, isDryRun, name, journal } = this.#options;
    if (isDryRun) return this.#tally;
    await this.#rights.letUsersIn();
    if (ids === undefined) await journal.end(name);
    return this.#tally;
  }

  /** A database that is in use has its own purges, and a restore removes nothing from it. */
  async #restorePurges(purges: readonly object[]): Promise<void> {
    if (this.#isInUse || this.#options.isDryRun) return;
    for (const reason of await this.#requests.writePurges(purges))
      this.#tally.notes.push(`A purge is forgotten: ${reason}`);
  }

  async #finishLast(): Promise<void> {
    if (this.#last === undefined) return;
    const { contents: spool, document } = this.#last;
    this.#last = undefined;
    try {
      // The backup could not read the rest, and a line of it says so.
      const length = document.attachments.reduce((sum, each) => sum + dataLengthOfAttachment(each), 0);
      if (!document.damage && spool.length < length) {
        // The gaps of a backup do not decide the exit code of a restore of chosen documents.
        if (this.#options.ids !== undefined)
          this.#countOutcome(document.id, 'refused', 'The backup lacks an attachment.');
        return;
      }
      const contents = await spool.toBufferOrBlob();
      if (contents instanceof Blob) {
        await this.#send();
        await this.#restore([{ ...document, contents }]);
      } else {
        this.#batch.push({ ...document, contents });
        this.#batchBytes += document.text.length + contents.length;
      }
    } finally {
      await spool.discard();
    }
  }

  async #send(): Promise<void> {
    const batch = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    await this.#restore(batch);
  }

  async #restore(batch: readonly PendingDocument[]): Promise<void> {
    const before = this.#isNew ? undefined : await this.#keepWrittenAnew(batch, await this.#predictOutcomes(batch));
    const purged = await this.#findPurged(batch.filter((_, at) => before?.[at]?.outcome === 'restored'));
    const revisions: PendingDocument[] = [];
    for (const [at, leaf] of batch.entries()) {
      const followsShown = before?.[at]?.outcome === 'restored' && hasLostAttachment(leaf);
      revisions.push(
        toStandInIfLost(leaf, followsShown ? await restorableAttachments(this.#node, this.#path, leaf) : undefined),
      );
    }
    if (!this.#options.isDryRun) await this.#olderStates.record(revisions.filter((_, at) => isNeeded(before?.[at])));
    // A database that has the revision itself must not get its stand-in.
    const joins = before?.map((each, at) =>
      hasLostAttachment(batch[at]!) && !isNeeded(each) ? { ...each, isWithheld: true } : each,
    );
    const refusals = await this.#writeSound(revisions, 'revisions', joins);
    // A rule for conflicts may have resolved a conflict as soon as the revision was joined.
    const isContested = this.#options.revives && before?.some(({ outcome }) => outcome === 'conflict') === true;
    // After a switch of strategy, a forgotten deletion shows only when an old revision arrives.
    const mayBeForgotten = before?.some(({ outcome, present }) => outcome === 'restored' && present === undefined);
    const after = isContested || mayBeForgotten === true ? await this.#predictOutcomes(batch) : before;
    const edits: (PendingDocument & PredictedRestoreOutcome)[] = [];
    for (const [at, document] of batch.entries()) {
      const first = before?.[at];
      const wanted = first && refusals[at] === undefined ? this.#wantedEdit(document, first, after![at]!) : undefined;
      // The tombstone of a merged branch is no leaf that the operator knows of.
      if (refusals[at] === undefined && looksLikeDerivedTombstone(document.revision as RevisionId)) continue;
      const staysDeleted = first?.outcome === 'restored' && after![at]!.outcome === 'deleted';
      const outcome = staysDeleted ? 'deleted' : purged.has(document) ? 'unpurged' : (first?.outcome ?? 'restored');
      if (document.deleted || !document.isWinner) this.#tally.hiddenLeaves += 1;
      if (wanted === undefined) {
        // The tombstone of an account that the cluster never had changes nobody's login.
        const isUnseen = document.deleted && first?.present === undefined;
        const counted = isUnseen
          ? this.#tally.count(document.id, outcome, refusals[at])
          : this.#countOutcome(document.id, outcome, refusals[at]);
        if (edits.at(-1)?.id !== document.id) this.#addExample(document, counted, first?.present);
      } else
        edits.push({
          ...document,
          ...wanted,
          text: backupRevisionToNewEditJson(document, wanted.present),
          attachments: await restorableAttachments(this.#node, this.#path, document),
          origin: undefined,
        });
    }
    for (const [at, refusal] of (await this.#writeSound(edits, 'edits')).entries())
      this.#tally.addExample(edits[at]!.id, this.#countOutcome(edits[at]!.id, edits[at]!.outcome, refusal));
  }

  /** A restore is the way to undo a purge by mistake. But a purge may be an erasure, so the operator has to hear of its return. */
  async #findPurged(missing: readonly PendingDocument[]): Promise<ReadonlySet<PendingDocument>> {
    const shown = missing.filter(({ deleted, isWinner }) => isWinner && !deleted);
    if (shown.length === 0) return new Set();
    const states = await this.#requests.sendInHalves(shown, {
      send: async (some) => {
        const [ids, revs] = [some.map(({ id }) => id), some.map(({ revision }) => revision)];
        const request = { ids, revs, since: this.#options.backupTimeMs };
        return (await this.#requests.compare<{ readonly documents: PresentDocument[] }>(request)).documents;
      },
      onRowRefused: (_, error) => Promise.reject(error),
    });
    return new Set(shown.filter((_, at) => states[at]!.backed_up === 'purged'));
  }

  /** Withholds all leaves of such a document, unless the operator has asked to replace it. */
  async #keepWrittenAnew(
    batch: readonly PendingDocument[],
    predictions: readonly PredictedRestoreOutcome[],
  ): Promise<readonly PredictedRestoreOutcome[]> {
    if (this.#options.overwrites || this.#options.fastForwards) return predictions;
    const ids = await this.#olderStates.findWrittenAnew(batch.filter((_, at) => predictions[at]!.present));
    return predictions.map((each, at) =>
      ids.has(batch[at]!.id) ? { ...each, outcome: isNeeded(each) ? 'kept' : each.outcome, isWithheld: true } : each,
    );
  }

  /** A deletion of the backup is named only where it follows a revision that the database has. */
  #addExample({ deleted, id, isWinner }: BackupLeafRevision, outcome: DocumentRestoreOutcome, present?: string): void {
    if (!deleted || outcome === 'kept') this.#tally.addExample(id, outcome);
    else if (isWinner && outcome === 'restored' && present !== undefined) this.#tally.addExample(id, 'removed');
  }

  #predictOutcomes(documents: readonly BackupLeafRevision[]): Promise<readonly PredictedRestoreOutcome[]> {
    return this.#requests.sendInHalves(documents, {
      send: (some) => predictRestoreOutcomes(this.#node, this.#path, some),
      onRowRefused: (_, error) => Promise.reject(error),
    });
  }

  /** Undefined unless the content is written as a new revision, after the one that the database shows. */
  #wantedEdit(
    document: BackupLeafRevision,
    before: PredictedRestoreOutcome,
    after: PredictedRestoreOutcome,
  ): PredictedRestoreOutcome | undefined {
    const { overwrites, revives } = this.#options;
    if (revives && after.outcome === 'deleted') return { ...after, outcome: 'revived' };
    const showsStandIn = before.isWithheld && before.present === standInRevisionOf(document.revision);
    if (showsStandIn && !hasLostAttachment(document)) return { outcome: 'restored', present: before.present };
    if (!overwrites || !document.isWinner || (before.outcome !== 'newer' && before.outcome !== 'conflict'))
      return undefined;
    return { outcome: 'overwritten', present: (after.outcome === 'newer' ? after : before).present };
  }

  /** Counts a leaf. Conflicts and deleted leaves count too. */
  #countOutcome(id: string, predicted: DocumentRestoreOutcome, refusal: RestoreRefusalReason): DocumentRestoreOutcome {
    const outcome = this.#tally.count(id, predicted, refusal);
    if (this.#options.name === '_users') this.#options.rightsReport.recordAccount(id, outcome);
    return outcome;
  }

  /** Leaves damaged and withheld leaves out, and refuses the damaged ones that the database needs. */
  async #writeSound(
    documents: readonly PendingDocument[],
    kind: 'revisions' | 'edits',
    predictions?: readonly PredictedRestoreOutcome[],
  ): Promise<readonly RestoreRefusalReason[]> {
    const sound = documents.filter(({ damage }, at) => damage === undefined && !predictions?.[at]?.isWithheld);
    const refusals = await this.#write(sound, kind);
    let next = 0;
    return documents.map(({ damage }, at) => {
      if (predictions?.[at]?.isWithheld) return undefined;
      if (damage === undefined) return refusals[next++];
      return isNeeded(predictions?.[at]) ? this.#options.guard.refuseDocument(damage) : undefined;
    });
  }

  /** In a dry run, every write counts as taken. */
  async #write(
    ...[documents, kind]: Parameters<RestoreRequestSender['write']>
  ): Promise<readonly RestoreRefusalReason[]> {
    return this.#options.isDryRun ? documents.map(() => undefined) : this.#requests.write(documents, kind);
  }

  async #lacksLocal(id: string): Promise<boolean> {
    const path = `${this.#path}/_local/${encodeURIComponent(id.slice('_local/'.length))}`;
    return this.#isNew || (await ignoreNotFound(requestJsonWithRetry(this.#node, 'GET', path))) === undefined;
  }

  /** Writes a local document unless the database has one with this id. */
  async #writeLocal({ id, text }: { readonly id: string; readonly text: string }): Promise<void> {
    await this.#send();
    if (!(await this.#lacksLocal(id))) return;
    const [refusal] = await this.#write([{ text, attachments: [], contents: Buffer.alloc(0) }], 'revisions');
    if (refusal !== undefined) this.#countOutcome(id, 'refused', refusal);
  }
}

/** Whether the database lacks the leaf, and gets it. @param predicted undefined: the database is new */
function isNeeded(predicted: PredictedRestoreOutcome | undefined): boolean {
  return predicted === undefined || predicted.outcome === 'restored' || predicted.outcome === 'conflict';
}

interface PreparedDatabase {
  readonly isNew: boolean;
  readonly isInUse: boolean;
  readonly notes: string[];
  readonly rights: DatabaseRightsRestorer;
}

/** Says what {@link prepareDatabase} would do, and writes nothing. */
async function previewDatabase(node: RunningNodeClient, options: DatabaseRestoreOptions): Promise<PreparedDatabase> {
  const { ids, name, replaces, rightsReport, settings } = options;
  const path = adminDatabaseUrlPath(name);
  const present = await fetchDatabaseSecurity(node, name);
  const inUse = present && (replaces ? present : await fetchSecurityIfDatabaseUsed(node, name));
  const rights = new DatabaseRightsRestorer(node, options);
  rights.preview(inUse);
  if (ids === undefined || inUse === undefined) rightsReport.databases.push(rights.outcome);
  const notes = present === undefined ? ['It is created.'] : [];
  if (present !== undefined && replaces) {
    const { doc_count } = await requestJsonWithRetry<{ readonly doc_count: number }>(node, 'GET', path);
    notes.push(`It is deleted first, with its ${formatCountWithNoun(doc_count, 'document')}.`);
    const changed = await describeReplicationSettingsDiff(
      node,
      path,
      await raiseReplicationFactorOnRestore(node, settings),
    );
    if (changed !== undefined) notes.push(`It gets the settings of the backup: ${changed}.`);
  }
  return { isNew: present === undefined || replaces, isInUse: inUse !== undefined, notes, rights };
}

/** Creates the database with its settings, unless it exists. */
async function prepareDatabase(node: RunningNodeClient, options: DatabaseRestoreOptions): Promise<PreparedDatabase> {
  const { ids, name, onOtherSettings, progress, replaces, rightsReport, settings } = options;
  const path = adminDatabaseUrlPath(name);
  const { revs_limit, purged_infos_limit } = settings;
  const isOutside = restoredCopyLosesTemplateRules(settings, name);
  const grown = await raiseReplicationFactorOnRestore(node, settings);
  const replication = isOutside ? withNonMergingResolver(grown) : grown;
  const put = (at: string, value: unknown) => requestJsonWithRetry(node, 'PUT', `${path}${at}`, value);
  const notes: string[] = [];
  // The next run could not tell this, once the database is deleted.
  const changed = replaces ? await describeReplicationSettingsDiff(node, path, replication) : undefined;
  if (changed !== undefined)
    progress.print(`${name} gets the settings of the backup: ${changed}. "tercet switch" changes them.`);
  const rights = new DatabaseRightsRestorer(node, options);
  await rights.prepare(replaces);
  const { isNew, lacks } = await createDatabaseForRestore(node, name, replication);
  if (isNew && lacks !== undefined) notes.push(lacks);
  if (isNew && isOutside)
    notes.push(
      `The rule and the quota of the template of ${settings.database} do not apply to it, so it merges no conflicts.`,
    );
  if (isNew && lacks === undefined && Number(replication.n) > Number(settings.replication?.n))
    notes.push(`It has n=${replication.n} in this cluster, and had n=${settings.replication?.n} in the backup.`);
  // An admin's app may have created a replaced database again, before this command did.
  const inUse = isNew || replaces ? undefined : await fetchSecurityIfDatabaseUsed(node, name);
  const otherRules = isNew ? undefined : await restoreFieldRules(node, path, replication, inUse !== undefined);
  if (otherRules !== undefined) notes.push(otherRules);
  if ((!isNew || lacks !== undefined) && onOtherSettings !== undefined) {
    const difference = await describeReplicationSettingsDiff(node, path, replication);
    if (difference !== undefined) onOtherSettings(name, difference);
  }
  if (inUse === undefined) {
    const unusual = [
      { at: '/_revs_limit', value: revs_limit, usual: defaultDatabaseSettings.revisionsLimit },
      { at: '/_purged_infos_limit', value: purged_infos_limit, usual: defaultDatabaseSettings.purgedInfosLimit },
    ].filter(({ usual, value }) => value !== undefined && value !== usual);
    for (const { at, value } of unusual) await put(at, value);
  }
  // The rights come last, so the next restore finishes the work of one that ends in between.
  await rights.applyRights(inUse);
  if (ids === undefined || inUse === undefined) rightsReport.databases.push(rights.outcome);
  // An interrupted restore may have ended before the purges.
  return { isNew, isInUse: inUse !== undefined && !isDbLockedByRestore(inUse), notes, rights };
}

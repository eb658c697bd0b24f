/**
 * Sets one database in use back to a backup, for restore-backup.ts. It writes new revisions (overwrite-plan.ts), so replicas and
 * devices follow as after any edit.
 *
 * A backup has its documents in the order of their ids, apart from design documents. So the documents that were made since are those
 * that the database has between the ids of one batch, and only that batch is in memory.
 */

import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { assert } from '../../../core/errors/errors.ts';
import { documentUrlPath } from '../../../sdk/client/requests/url-paths.ts';
import {
  hasOtherRichTextBlocks,
  hasSharedTypesBesideText,
  type PresentDocument,
  withRestorableText,
} from '../../../storage/database/restored-content.ts';
import { adminDatabaseUrlPath, ignoreNotFound, requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCountWithNoun, formatNameList } from '../../reporting/counts.ts';
import { RestoreAttachmentSpool } from '../format/attachment-spool.ts';
import { type BackupLeafMetadata, readBackupLineContent } from '../format/line-contents.ts';
import type { BackupDatabaseHeader, BackupLine, BackupReplicationSettings } from '../format/lines.ts';
import type { RestoreDamageGuard } from './damage-guard.ts';
import {
  type BackupLeafRevision,
  backupRevisionToNewEditJson,
  type DocumentRestoreOutcome,
  toBackupLeafRevision,
} from './documents.ts';
import { restorableAttachments, toStandInIfLost, withoutLostAttachments } from './lost-attachments.ts';
import { OlderStates } from './older-states.ts';
import type { RestoreOptions } from './options.ts';
import { type DatabaseRestoreResult, RestoreOutcomeTally } from './outcome-tally.ts';
import { type OverwriteEdit, type OverwritePlan, planDocumentOverwrite } from './overwrite-plan.ts';
import { reopenSide } from './reopened-sides.ts';
import {
  type RestorePayloadDocument,
  RestoreRequestSender,
  restoreBatchBytesMax,
  restoreBatchDocumentsMax,
} from './request-sender.ts';

/** A document that somebody else changes between the comparison and the edit is compared again. */
const attemptsMax = 8;
const listedIdsMax = 20;
const designIds = { after: '_design/', through: '_design0' } as const;

interface OverwriterOptions extends Pick<RestoreOptions, 'isDryRun' | 'progress' | 'revives'> {
  readonly name: string;
  readonly settings: BackupDatabaseHeader;
  readonly backupTimeMs: number;
  readonly guard: RestoreDamageGuard;
}

type SpooledLeaf = BackupLeafRevision & { readonly spool: RestoreAttachmentSpool };

interface PendingDocument {
  readonly id: string;
  /** Those of the backup, the winner first. None for a document that was made since. */
  readonly leaves: SpooledLeaf[];
  /** That of the first plan, which is all that a dry run sees. */
  outcome?: DocumentRestoreOutcome | undefined;
  lacksSide?: boolean | undefined;
  refusal?: string | undefined;
}

type Write = readonly [document: PendingDocument, payload: RestorePayloadDocument];

/** Counts the documents of one note in the report, and keeps the first ids. */
class ListedIds {
  count = 0;
  readonly ids: string[] = [];

  add(id: string): void {
    if (this.count++ < listedIdsMax) this.ids.push(id);
  }
}

export class DatabaseOverwriter {
  readonly #node: RunningNodeClient;
  readonly #options: OverwriterOptions;
  readonly #requests: RestoreRequestSender;
  readonly #olderStates: OlderStates;
  readonly #tally: RestoreOutcomeTally;
  readonly #designIds = new Set<string>();
  readonly #closedConflicts = new ListedIds();
  readonly #keptSharedTypes = new ListedIds();
  #metadata: BackupLeafMetadata | undefined;
  #batch: PendingDocument[] = [];
  #batchBytes = 0;
  /** The last id of the backup so far that is not that of a design document. */
  #lastId = '';
  /** The documents that were made since are deleted up to this id. */
  #doneThrough = '';

  constructor(node: RunningNodeClient, options: OverwriterOptions) {
    this.#node = node;
    this.#options = options;
    this.#requests = new RestoreRequestSender(node, adminDatabaseUrlPath(options.name));
    this.#olderStates = new OlderStates(node, adminDatabaseUrlPath(options.name), options.backupTimeMs);
    this.#tally = new RestoreOutcomeTally(options.name, options.progress, options.settings.documents);
  }

  async addLine(line: BackupLine): Promise<void> {
    if (line.kind === 'local') return;
    const content = readBackupLineContent(line);
    const last = this.#batch.at(-1);
    if (content.kind === 'attachments') this.#metadata = content.metadata;
    else if (content.kind === 'data') await last?.leaves.at(-1)?.spool.add(content.bytes);
    else if (content.kind === 'unreadable') this.#options.guard.refuseLine(line);
    else if (content.kind === 'doc') {
      const metadata = this.#metadata ?? { attachments: [] };
      const leaf = toBackupLeafRevision(content.leaf, metadata, last?.id, this.#options.guard.damageOf(line));
      this.#metadata = undefined;
      if (leaf.isWinner) await this.#beginDocument(leaf.id);
      this.#batch.at(-1)!.leaves.push({ ...leaf, spool: new RestoreAttachmentSpool() });
    }
    this.#batchBytes += line.text.length;
  }

  async end(): Promise<DatabaseRestoreResult> {
    await this.#sendBatch(undefined);
    await this.#removeOthers(designIds, (id) => !isDesignId(id) || this.#designIds.has(id));
    const { count, ids } = this.#closedConflicts;
    if (count > 0)
      this.#tally.notes.push(
        `Only the backup has the losing sides of ${formatCountWithNoun(count, 'conflict')}: ${formatNameList(ids, count)}`,
      );
    const kept = this.#keptSharedTypes;
    if (kept.count > 0)
      this.#tally.notes.push(
        `Maps and arrays of Yjs are not set back in ${formatCountWithNoun(kept.count, 'document')}, so use --as or --replace: ${formatNameList(kept.ids, kept.count)}`,
      );
    return this.#tally;
  }

  /** The database keeps its own settings, which may differ from those of the backup. */
  async #hasConflictRule(): Promise<boolean> {
    const path = `${adminDatabaseUrlPath(this.#options.name)}/_replication`;
    const { resolver } = await requestJsonWithRetry<BackupReplicationSettings>(this.#node, 'GET', path);
    return resolver === 'last-write-wins' || resolver === 'merge' || resolver === 'text';
  }

  async #beginDocument(id: string): Promise<void> {
    if (this.#batch.length >= restoreBatchDocumentsMax || this.#batchBytes >= restoreBatchBytesMax)
      await this.#sendBatch(this.#lastId);
    this.#batch.push({ id, leaves: [] });
    if (isDesignId(id)) return void this.#designIds.add(id);
    assert(Buffer.compare(Buffer.from(this.#lastId), Buffer.from(id)) < 0, 'a backup is in the order of its ids');
    this.#lastId = id;
  }

  /** @param through undefined: the backup has no further document */
  async #sendBatch(through: string | undefined): Promise<void> {
    const [batch, after] = [this.#batch, this.#doneThrough];
    [this.#batch, this.#batchBytes, this.#doneThrough] = [[], 0, this.#lastId];
    try {
      await this.#overwrite(batch);
    } finally {
      for (const { leaves } of batch) for (const { spool } of leaves) await spool.discard();
    }
    const ids = new Set(batch.map(({ id }) => id));
    await this.#removeOthers({ after, through }, (id) => ids.has(id) || isDesignId(id));
  }

  async #removeOthers(
    range: { readonly after: string; readonly through: string | undefined },
    stays: (id: string) => boolean,
  ): Promise<void> {
    for (let after: string | undefined = range.after; after !== undefined && after !== range.through;) {
      const { ids }: { readonly ids: readonly string[] } = await this.#requests.compare({ ...range, after });
      await this.#overwrite(ids.filter((id) => !stays(id)).map((id) => ({ id, leaves: [] })));
      after = ids.at(-1);
    }
  }

  async #overwrite(documents: readonly PendingDocument[]): Promise<void> {
    let open = documents;
    for (let attempt = 0; open.length > 0 && attempt < attemptsMax; attempt++)
      open = await this.#attempt(open, attempt === 0);
    for (const { id, lacksSide, outcome, refusal } of documents) {
      if (outcome !== undefined) this.#tally.addExample(id, this.#tally.count(id, outcome, refusal));
      if (lacksSide) this.#closedConflicts.add(id);
    }
  }

  /** @returns the documents that have to be compared again */
  async #attempt(documents: readonly PendingDocument[], isFirst: boolean): Promise<readonly PendingDocument[]> {
    const { guard, isDryRun, revives } = this.#options;
    const [joins, edits, sides]: [Write[], Write[], Write[]] = [[], [], []];
    const joined: BackupLeafRevision[] = [];
    const again = new Set<PendingDocument>();
    const hasConflictRule = documents.some((each) => losersOf(each).length > 0) && (await this.#hasConflictRule());
    for (const [at, present] of (await this.#fetchPresent(documents)).entries()) {
      const document = documents[at]!;
      const leaves = await this.#restorableLeaves(document);
      const plan = planDocumentOverwrite(leaves, present, {
        hasConflictRule,
        mayJoin: isFirst,
        revivesPurged: revives,
      });
      const damage = findNeededDamage(document, plan);
      if (damage !== undefined) {
        document.outcome = 'refused';
        document.refusal = guard.refuseDocument(damage);
        continue;
      }
      document.outcome ??= plan.outcome;
      document.lacksSide = plan.lacksSide;
      document.refusal = undefined;
      if (isFirst && keepsSharedTypes(document, present)) this.#keptSharedTypes.add(document.id);
      if (isDryRun) continue;
      for (const [rank, leaf] of plan.joinsRevisions ? document.leaves.entries() : []) {
        const revision = toStandInIfLost(leaf, leaves[rank]!.attachments);
        joined.push(revision);
        joins.push([document, await payloadOf(revision)]);
      }
      for (const edit of plan.edits)
        edits.push([document, await this.#payloadOfEdit({ ...document, leaves }, edit, present)]);
      const reopened = leaves.filter((leaf) => plan.reopens?.has(leaf));
      // An edit without a base may make a first revision, which would lose against a reopened side.
      const mustWait = reopened.length > 0 && plan.edits.some(({ base }) => base === undefined);
      if (plan.joinsRevisions || mustWait) again.add(document);
      else
        for (const [rank, leaf] of reopened.entries())
          sides.push([document, await payloadOf({ ...leaf, ...reopenSide(leaf, rank) })]);
    }
    await this.#olderStates.record(joined);
    await this.#write(joins, 'revisions');
    await this.#write(edits, 'edits');
    await this.#write(
      sides.filter(([{ refusal }]) => refusal === undefined),
      'sides',
    );
    const refused = documents.filter(({ outcome, refusal }) => refusal !== undefined && outcome !== 'refused');
    return [...new Set([...again, ...refused])];
  }

  /** The plan compares what an edit can bring back, so a repeated overwrite writes nothing. */
  async #restorableLeaves({ leaves: [winner, ...others] }: PendingDocument): Promise<SpooledLeaf[]> {
    if (winner === undefined) return [];
    const attachments = await restorableAttachments(this.#node, adminDatabaseUrlPath(this.#options.name), winner);
    return [{ ...winner, attachments }, ...others.map(withoutLostAttachments)];
  }

  async #payloadOfEdit(
    { id, leaves: [winner] }: PendingDocument,
    { base, deletes, sides }: OverwriteEdit,
    present: PresentDocument,
  ): Promise<RestorePayloadDocument> {
    const origin = { sides };
    if (deletes) {
      const text = JSON.stringify({ _id: id, _rev: base, _deleted: true });
      return { text, origin, attachments: [], contents: Buffer.alloc(0) };
    }
    const path = `${adminDatabaseUrlPath(this.#options.name)}/${documentUrlPath(id)}`;
    const shown = hasOtherRichTextBlocks(winner!.text, present)
      ? await ignoreNotFound(requestJsonWithRetry<JsonObject>(this.#node, 'GET', path))
      : undefined;
    const text = withRestorableText(backupRevisionToNewEditJson(winner!, base), present, shown);
    return { ...(await payloadOf(winner!)), origin, text };
  }

  #fetchPresent(documents: readonly PendingDocument[]): Promise<readonly PresentDocument[]> {
    return this.#requests.sendInHalves(documents, {
      send: async (some) => {
        const [ids, revs] = [some.map(({ id }) => id), some.map(({ leaves }) => leaves[0]?.revision)];
        const request = { ids, revs, losers: some.map(losersOf), since: this.#options.backupTimeMs };
        return (await this.#requests.compare<{ readonly documents: readonly PresentDocument[] }>(request)).documents;
      },
      onRowRefused: (_, error) => Promise.reject(error),
    });
  }

  async #write(writes: readonly Write[], kind: 'revisions' | 'edits' | 'sides'): Promise<void> {
    const isLong = ([, { contents }]: Write) => contents instanceof Blob;
    for (const some of [writes.filter((write) => !isLong(write)), ...writes.filter(isLong).map((write) => [write])]) {
      const payloads = some.map(([, payload]) => payload);
      for (const [at, refusal] of (await this.#requests.write(payloads, kind)).entries())
        some[at]![0].refusal ??= refusal;
    }
  }
}

function losersOf({ leaves }: PendingDocument): readonly string[] {
  return leaves.flatMap(({ deleted, isWinner, revision }) => (deleted || isWinner ? [] : revision));
}

/** A plan compares the bodies of all live leaves, but needs attachments only of the leaves that it writes. */
function findNeededDamage({ leaves }: PendingDocument, { edits, joinsRevisions }: OverwritePlan) {
  const writesWinner = edits.some(({ deletes }) => !deletes);
  return leaves.find(
    ({ damage, deleted, isWinner, lacksBody }) =>
      damage && ((lacksBody && !deleted) || joinsRevisions || (isWinner && writesWinner)),
  )?.damage;
}

/** The node goes on with its own state, which may have changed since the backup. */
function keepsSharedTypes({ leaves: [winner] }: PendingDocument, present: PresentDocument): boolean {
  const hasChanged = winner !== undefined && present.has_text_state && present.sides[0]?.rev !== winner.revision;
  return hasChanged === true && hasSharedTypesBesideText(winner.text);
}

function isDesignId(id: string): boolean {
  return id.startsWith(designIds.after);
}

async function payloadOf(leaf: SpooledLeaf): Promise<RestorePayloadDocument> {
  return { ...leaf, contents: await leaf.spool.toBufferOrBlob() };
}

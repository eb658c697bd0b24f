/** Restores one database of a backup: makes it if it is missing, then fills it in batches of bounded size. */

import { call, pathOf, unlessMissing } from '../../admin/database-calls.ts';
import type { RunningNode } from '../../admin/running-node.ts';
import { defaultSettings } from '../../database/settings.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { BackupLine, DatabaseSettings } from '../format/lines.ts';
import { RestoredContents } from './attachments.ts';
import {
  asEdit,
  type BackedUpDocument,
  type Fate,
  type Fates,
  type Judged,
  judge,
  type LeafDetails,
  readBackedUp,
} from './documents.ts';
import type { RestoreNotes } from './journal.ts';
import type { Wish } from './options.ts';
import { changedSettings, create, grownReplication } from './replication.ts';
import { type Refusal, RestoreRequests, type SentDocument } from './requests.ts';
import { RestoredRights, securityInUse } from './rights.ts';
import { leavesTemplate, withoutMerges } from './templates.ts';

const batchBytesMax = 4_000_000;
const batchDocumentsMax = 1_000;
const refusalsShownMax = 5;

export interface Restored {
  readonly name: string;
  readonly fates: Fates;
  readonly notes: readonly string[];
}

interface RestoringOptions extends Wish {
  readonly name: string;
  readonly settings: DatabaseSettings;
  readonly restoreNotes: RestoreNotes;
}

type Waiting = BackedUpDocument & SentDocument;

const noDetails: LeafDetails = { attachments: [] };

export class RestoringDatabase {
  readonly #node: RunningNode;
  readonly #options: RestoringOptions;
  readonly #path: string;
  readonly #requests: RestoreRequests;
  readonly #fates: Fates = new Map();
  readonly #notes: string[];
  readonly #isNew: boolean;
  readonly #rights: RestoredRights;
  #previousId: string | undefined;
  #details = noDetails;
  /** The last leaf, whose attachment contents may still be coming. */
  #last: { readonly document: BackedUpDocument; readonly contents: RestoredContents } | undefined;
  #batch: Waiting[] = [];
  #batchBytes = 0;
  #documents = 0;

  private constructor(node: RunningNode, options: RestoringOptions, { isNew, notes, rights }: Made) {
    this.#node = node;
    this.#options = options;
    this.#path = pathOf(options.name);
    this.#requests = new RestoreRequests(node, this.#path);
    this.#notes = notes;
    this.#isNew = isNew;
    this.#rights = rights;
  }

  static async begin(node: RunningNode, options: RestoringOptions): Promise<RestoringDatabase> {
    return new RestoringDatabase(node, options, await make(node, options));
  }

  async take({ kind, text }: BackupLine): Promise<void> {
    if (kind === 'data')
      return this.#last?.contents.add(Buffer.from((JSON.parse(text) as { readonly data: string }).data, 'base64'));
    await this.#finishLast();
    if (kind === 'attachments') this.#details = JSON.parse(text) as LeafDetails;
    else if (kind === 'doc') {
      const document = readBackedUp(text.slice('{"doc":'.length, -1), this.#details, this.#previousId);
      this.#details = noDetails;
      this.#previousId = document.id;
      if (this.#options.ids?.has(document.id) === false) return;
      // The leaves of a document stay together, because a rule for conflicts would merge a part of them.
      const isFull = this.#batch.length >= batchDocumentsMax || this.#batchBytes >= batchBytesMax;
      if (isFull && (document.isWinner || this.#batchBytes >= 2 * batchBytesMax)) await this.#send();
      this.#last = { document, contents: new RestoredContents() };
    } else if (kind === 'local' && this.#options.ids === undefined) {
      await this.#writeLocal(text.slice('{"local":'.length, -1));
    }
  }

  async end(): Promise<Restored> {
    await this.#finishLast();
    await this.#send();
    await this.#rights.letUsersIn();
    const { ids, name, restoreNotes } = this.#options;
    if (ids === undefined) await restoreNotes.end(name);
    return { name, fates: this.#fates, notes: this.#notes };
  }

  async #finishLast(): Promise<void> {
    if (this.#last === undefined) return;
    const { contents: kept, document } = this.#last;
    this.#last = undefined;
    try {
      // The backup could not read the rest, and a line of it says so.
      if (kept.length < document.attachments.reduce((sum, { length }) => sum + length, 0)) return;
      const contents = await kept.whole();
      if (contents instanceof Blob) {
        await this.#send();
        await this.#restore([{ ...document, contents }]);
      } else {
        this.#batch.push({ ...document, contents });
        this.#batchBytes += document.text.length + contents.length;
      }
    } finally {
      await kept.discard();
    }
  }

  async #send(): Promise<void> {
    const batch = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    await this.#restore(batch);
  }

  async #restore(batch: readonly Waiting[]): Promise<void> {
    const before = this.#isNew ? undefined : await this.#judge(batch);
    const refusals = await this.#requests.write(batch, 'revisions');
    // A rule for conflicts may have settled a conflict as soon as the revision was joined.
    const isContested = this.#options.revives && before?.some(({ fate }) => fate === 'conflict') === true;
    const after = isContested ? await this.#judge(batch) : before;
    const edits: (Waiting & Judged)[] = [];
    for (const [at, document] of batch.entries()) {
      const first = before?.[at];
      const wanted = first && refusals[at] === undefined ? this.#wantedEdit(document, first, after![at]!) : undefined;
      // The tombstone of a merged branch is no leaf that the operator knows of.
      if (refusals[at] === undefined && hasDerivedForm(document.revision as Revision)) continue;
      if (wanted === undefined) this.#note(document.id, first?.fate ?? 'restored', refusals[at]);
      else edits.push({ ...document, ...wanted, text: asEdit(document, wanted.present), origin: undefined });
    }
    for (const [at, refusal] of (await this.#requests.write(edits, 'edits')).entries())
      this.#note(edits[at]!.id, edits[at]!.fate, refusal);
  }

  #judge(documents: readonly BackedUpDocument[]): Promise<readonly Judged[]> {
    return this.#requests.inHalves(documents, {
      send: (some) => judge(this.#node, this.#path, some),
      alone: (_, error) => Promise.reject(error),
    });
  }

  /** Undefined unless the content is written as a new revision, after the one that the database shows. */
  #wantedEdit({ isWinner }: BackedUpDocument, before: Judged, after: Judged): Judged | undefined {
    const { overwrites, revives } = this.#options;
    if (revives && after.fate === 'deleted') return { ...after, fate: 'revived' };
    if (!overwrites || !isWinner || (before.fate !== 'newer' && before.fate !== 'conflict')) return undefined;
    return { fate: 'overwritten', present: (after.fate === 'newer' ? after : before).present };
  }

  /** Counts a leaf. Conflicts and deleted leaves count too. */
  #note(id: string, judged: Fate, refusal: Refusal): void {
    const fate: Fate = refusal !== undefined ? 'refused' : judged;
    this.#fates.set(fate, (this.#fates.get(fate) ?? 0) + 1);
    if (refusal !== undefined && (this.#fates.get('refused') ?? 0) <= refusalsShownMax)
      this.#notes.push(`${id}: ${refusal}`);
    this.#documents += 1;
    const { name, progress, rightsReport, settings } = this.#options;
    if (name === '_users') rightsReport.noteAccount(id, fate);
    if (this.#documents % batchDocumentsMax === 0)
      progress.show(`${name}: ${formatCount(this.#documents)} of ${formatCount(settings.documents ?? 0)}`);
  }

  /** Writes a local document unless the database has one with this id. */
  async #writeLocal(text: string): Promise<void> {
    await this.#send();
    const { _id } = JSON.parse(text) as { readonly _id: string };
    const path = `${this.#path}/_local/${encodeURIComponent(_id.slice('_local/'.length))}`;
    if (!this.#isNew && (await unlessMissing(call(this.#node, 'GET', path))) !== undefined) return;
    const [refusal] = await this.#requests.write([{ text, attachments: [], contents: Buffer.alloc(0) }], 'revisions');
    if (refusal !== undefined) this.#note(_id, 'refused', refusal);
  }
}

interface Made {
  readonly isNew: boolean;
  /** For the operator. */
  readonly notes: string[];
  readonly rights: RestoredRights;
}

/** Makes the database with its settings, unless it exists. */
async function make(node: RunningNode, options: RestoringOptions): Promise<Made> {
  const { ids, name, progress, replaces, rightsReport, settings } = options;
  const path = pathOf(name);
  const { revs_limit, purged_infos_limit } = settings;
  const isOutside = leavesTemplate(settings, name);
  const grown = await grownReplication(node, settings);
  const replication = isOutside ? withoutMerges(grown) : grown;
  const put = (at: string, value: unknown) => call(node, 'PUT', `${path}${at}`, value);
  const notes: string[] = [];
  // The next run could not tell this, once the database is deleted.
  const changed = replaces ? await changedSettings(node, path, replication) : undefined;
  if (changed !== undefined)
    progress.print(`${name} gets the settings of the backup: ${changed}. "tercet switch" changes them.`);
  const rights = new RestoredRights(node, options);
  await rights.prepare(replaces);
  const { isNew, lacks } = await create(node, name, replication);
  if (isNew && lacks !== undefined) notes.push(lacks);
  if (isNew && isOutside)
    notes.push(
      `The rule and the quota of the template of ${settings.database} do not apply to it, so it merges no conflicts.`,
    );
  if (isNew && lacks === undefined && Number(replication.n) > Number(settings.replication?.n))
    notes.push(`It has n=${replication.n} in this cluster, and had n=${settings.replication?.n} in the backup.`);
  // An admin's app may have created a replaced database again, before this command did.
  const inUse = isNew || replaces ? undefined : await securityInUse(node, name);
  if (inUse === undefined) {
    const unusual = [
      { at: '/_revs_limit', value: revs_limit, usual: defaultSettings.revisionsLimit },
      { at: '/_purged_infos_limit', value: purged_infos_limit, usual: defaultSettings.purgedInfosLimit },
    ].filter(({ usual, value }) => value !== undefined && value !== usual);
    for (const { at, value } of unusual) await put(at, value);
  }
  // The rights come last, so the next restore finishes the work of one that ends in between.
  await rights.settle(inUse);
  if (ids === undefined || inUse === undefined) rightsReport.databases.push(rights.outcome);
  return { isNew, notes, rights };
}

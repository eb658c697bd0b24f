/**
 * Loads a collaboratively edited text from its stored document, and builds the write that stores it again, for
 * `LiveDocument`. The long work is in database/text/live-document-jobs.ts, and runs in a thread.
 *
 * A read adds the stored CRDT state to the text in memory and never replaces it. So editors lose nothing when somebody
 * else writes the document, and a node may read an old replica.
 */

import { decodeSnapshot, encodeSnapshot, encodeStateAsUpdate, type Snapshot, snapshot } from 'yjs';
import { findCommonAncestorRevision } from '../../core/document/graph/ancestors.ts';
import { encodeRevisionGraph } from '../../core/document/graph/graph-codec.ts';
import type { RevisionId } from '../../core/document/graph/revision.ts';
import {
  emptyRevisionGraph,
  findRevisionGraphNode,
  indexOfRevision,
  isInConflict,
} from '../../core/document/graph/revision-graph.ts';
import { documentRuleScope } from '../../core/document/merge/field-rules.ts';
import { decodeFieldVersions } from '../../core/document/merge/field-versions.ts';
import { formatTallies } from '../../core/document/merge/tallied-fields.ts';
import { yjsDocToBodyFields, yjsSnapshotHasAllEditsOf } from '../../core/document/text/shared-text.ts';
import { failure } from '../../core/errors/errors.ts';
import type { Tenant } from '../../core/runtime/time-slices.ts';
import {
  mergeBudgetError,
  scheduleMergeJob,
  textMergeWeightPerByte,
} from '../../storage/database/conflicts/merge-queue.ts';
import { mergeContentBytesMax } from '../../storage/database/conflicts/merge-sides.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentEdit } from '../../storage/database/model.ts';
import type { RevisionBodyRecord } from '../../storage/database/storage/records.ts';
import type {
  LiveDocumentCatchUpInput,
  LiveDocumentCatchUpResult,
} from '../../storage/database/text/live-document-jobs.ts';
import { readRevisionBodyInBatch } from '../../storage/database/writing/edited-revision.ts';
import { purgeNames } from '../../storage/database/writing/purge-fence.ts';
import { type LiveEditingLimits, liveEditingLimitError, tooManyYjsItemsError } from './limits.ts';
import type { TimeSlicedYjsDoc } from './time-sliced-yjs-doc.ts';

/** The origin of Yjs transactions that bring edits from the stored document. */
export const yjsOriginOfStoredEdits = 'stored';

/** Editors fill a text up to its limits. Versions, merges and other nodes add to that, and the text must still open. */
const piecesHeadroom = 1.25;

export interface LiveDocumentStorageContext {
  /** The present replica. A switch or a fetched snapshot replaces it. */
  readonly database: () => Database;
  readonly id: string;
  readonly documentBytesMax: number;
  readonly limits: LiveEditingLimits;
}

/** The stored part of a live document. */
export interface LiveDocumentBaseRevisions {
  /** The leaves, the winner first, with commas between them. */
  readonly revisions: string;
  /** The edits of the live document that stand for these leaves. Undefined while the live document has taken in nothing. */
  readonly state?: Snapshot | undefined;
}

interface LoadHooks {
  /** Throws when the live document may not grow. */
  readonly checkCapacity: () => void;
  /** Called before anybody can edit again. @param isSame false if the text has more than the stored document */
  readonly onLoaded: (isSame: boolean) => void;
  /** Called in place of `onLoaded` when the text is from before an erasure. */
  readonly onErased: () => void;
}

export class LiveDocumentStorage {
  readonly #context: LiveDocumentStorageContext;
  readonly #text: TimeSlicedYjsDoc;
  readonly #tenant: Tenant;
  #loaded: LiveDocumentBaseRevisions | undefined;
  /** The leaves whose text the live document has. Undefined while only another node knows which sides of a conflict these are. */
  #visibleLeaves: readonly RevisionId[] | undefined;
  /** The last revision that the live document has shown alone. Its editors are on that side of a conflict. */
  #own: RevisionId | undefined;
  /** The value of `#purge` at the last load. */
  #loadedPurge: string | undefined;

  constructor(context: LiveDocumentStorageContext, text: TimeSlicedYjsDoc) {
    this.#context = context;
    this.#text = text;
    this.#tenant = `database:${context.database().name}`;
  }

  get loadedRevisions(): LiveDocumentBaseRevisions {
    return this.#loaded ?? { revisions: '' };
  }

  /** Another node has put these leaves into the text, and the live document has that text now. */
  adopt(loaded: LiveDocumentBaseRevisions): void {
    if (this.#loaded !== undefined) return;
    this.#loaded = loaded;
    if (loaded.revisions !== '' && !loaded.revisions.includes(','))
      this.#setVisibleLeaves([loaded.revisions as RevisionId]);
  }

  /** Whether the live document has the text of these revisions, may still get it, or shows another side of their conflict. */
  loadStatusOf(revisions: readonly RevisionId[]): 'shown' | 'awaited' | 'apart' {
    const { database, id } = this.#context;
    const graph = database().preview((batch) => batch.head(id)?.graph) ?? emptyRevisionGraph;
    const missing = revisions.filter(
      (revision) =>
        !this.#visibleLeaves?.some((leaf) => findCommonAncestorRevision(graph, [revision, leaf]) === revision),
    );
    if (missing.length === 0) return 'shown';
    return this.isUpToDate && missing.some((revision) => findRevisionGraphNode(graph, revision)) ? 'apart' : 'awaited';
  }

  /** Whether the live document has everything that is stored now. */
  get isUpToDate(): boolean {
    const { database, id } = this.#context;
    if (this.#purge !== this.#loadedPurge) return false;
    const found = database().read(id, { conflicts: true });
    if (found.kind !== 'found') return this.#loaded?.revisions === '';
    const { conflicts = [], revision } = found.document;
    return this.#visibleLeaves !== undefined && this.#loaded?.revisions === [revision, ...conflicts].join();
  }

  /** Names the latest purge of the document, in the same way on every replica. */
  get #purge(): string | undefined {
    const { database, id } = this.#context;
    return database()
      .purgeFencesOf(id)
      .map(({ revisions, timeMs }) => `${timeMs} ${revisions[0]}`)
      .sort()
      .at(-1);
  }

  /** A purge may take only another branch, or a document that this text has never shown. */
  get #isSparedByPurges(): boolean {
    const { database, id } = this.#context;
    const [fences, shown] = [database().purgeFencesOf(id), this.#visibleLeaves ?? []];
    return shown.length > 0 && !fences.some((fence) => shown.some((leaf) => purgeNames(fence, leaf)));
  }

  get isDeleted(): boolean {
    const { database, id } = this.#context;
    return database().read(id).kind !== 'found';
  }

  /** Whether the stored document has every edit of the live document, which must be up to date. */
  async hasAll(): Promise<boolean> {
    const { database, id } = this.#context;
    const found = database().read(id, { conflicts: true });
    if (found.kind !== 'found' || (found.document.conflicts ?? []).length > 0) return false;
    // A text that was written over HTTP has no stored edits, but the node that loaded it has named those that stand for it.
    const { state } = this.loadedRevisions;
    if (state !== undefined && yjsSnapshotHasAllEditsOf(state, snapshot(this.#text.doc))) return true;
    const input = { body: found.document.body, liveState: encodeStateAsUpdate(this.#text.doc) };
    const weight = (input.body.length + input.liveState.length) * textMergeWeightPerByte;
    return scheduleMergeJob({ tenant: this.#tenant, name: 'bodyIncludesLiveEdits', read: () => ({ input, weight }) });
  }

  /** Adds the stored edits to the text. Adds nothing if the text is closed meanwhile, or has come to other revisions. */
  async load(hooks: LoadHooks): Promise<void> {
    const needed: RevisionId[] = [];
    let loaded = this.#loaded;
    let purge: string | undefined;
    const read = () => {
      [loaded, purge] = [this.#loaded, this.#purge];
      return this.#read(needed, purge);
    };
    for (;;) {
      const result = await scheduleMergeJob({ tenant: this.#tenant, name: 'computeEditsFromStorage', read });
      const isWanted = () => loaded === this.#loaded && !this.#text.doc.isDestroyed;
      if (result.kind === 'edits')
        return this.#text.runExclusive(this.#tenant, () => this.#add({ ...result, purge }, hooks, isWanted));
      if (!isWanted()) return;
      if (result.kind === 'erased') return hooks.onErased();
      needed.push(...this.#withOlder(result.revisions, needed.length));
    }
  }

  async #add(
    stored: LiveDocumentCatchUpResult & Pick<LiveDocumentCatchUpInput, 'purge'>,
    { checkCapacity, onLoaded }: LoadHooks,
    isWanted: () => boolean,
  ): Promise<void> {
    const { documentBytesMax, limits } = this.#context;
    const { edits, visibleLeaves, sides } = stored;
    const text = this.#text;
    if (!isWanted()) return;
    if (edits === undefined)
      throw liveEditingLimitError('jsonDepthMax', 'The state of the text has values that are nested too deeply.');
    checkCapacity();
    const mustFit = (more: number) => {
      if (text.pieces + more > limits.piecesMax * piecesHeadroom) throw tooManyYjsItemsError();
    };
    mustFit(edits.pieces);
    if (text.isLongerThan(limits.stateBytesMax + 2 * documentBytesMax - edits.bytes))
      throw liveEditingLimitError('liveStateBytesMax', 'The text and its history are too long.');
    const state = decodeSnapshot(stored.state);
    const source = { origin: yjsOriginOfStoredEdits, tenant: this.#tenant, known: state.sv };
    await text.apply(edits, { ...source, mustGoOn: () => mustFit(0) });
    // An eviction may have closed this live document, and a write of the live document may have ended meanwhile.
    if (!isWanted()) return;
    text.dropUnwantedHistory();
    this.#setVisibleLeaves(visibleLeaves);
    this.#loaded = { revisions: sides.join(), state };
    this.#loadedPurge = stored.purge;
    onLoaded(sides.length < 2 && yjsSnapshotHasAllEditsOf(state, snapshot(text.doc)));
  }

  /** An edit that stores the present text. Undefined when the text has not taken in all that is stored. */
  async edit(): Promise<DocumentEdit | undefined> {
    const { documentBytesMax, id } = this.#context;
    if (!this.isUpToDate) return undefined;
    const { graph, records } = this.#contents([]);
    const visible = new Set(this.#visibleLeaves);
    const visibleLeaves = graph.leaves
      .filter(({ deleted, revision }) => !deleted && visible.has(revision))
      .map(({ revision }) => revision);
    const input = {
      sides: visibleLeaves.map((revision) => records.get(revision)!),
      text: yjsDocToBodyFields(this.#text.doc),
    };
    const weight = input.sides.reduce((sum, { body }) => sum + body.length, input.text.yjs.length);
    const { areMergeable, body } = await scheduleMergeJob({
      tenant: this.#tenant,
      name: 'buildLiveDocumentBody',
      read: () => ({ input, weight }),
    });
    if (body.length > documentBytesMax)
      throw failure('document_too_large', `The text of ${JSON.stringify(id)} is too long to be stored.`);
    return {
      id,
      base: visibleLeaves[0],
      deleted: false,
      body,
      attachments: (input.sides[0]?.attachments ?? []).map(({ digest, name }) => ({ kind: 'keep', name, digest })),
      ...(areMergeable && this.#haveSameTallies(visibleLeaves) && { sides: visibleLeaves }),
    };
  }

  /** Equal counters may have counted different edits. Only the resolver may join such sides, because it adds them up. */
  #haveSameTallies(leaves: readonly RevisionId[]): boolean {
    const { database, id } = this.#context;
    if (!documentRuleScope(database().fieldRules()).hasTallies) return true;
    const all = leaves.map((revision) => decodeFieldVersions(database().fieldVersionsOf({ id, revision }) ?? ''));
    return all.some((each) => each?.times) && new Set(all.map((each) => (each ? formatTallies(each) : ''))).size === 1;
  }

  wrote(revision: RevisionId, state: Snapshot): void {
    this.#loaded = { revisions: revision, state };
    this.#setVisibleLeaves([revision]);
  }

  #setVisibleLeaves(leaves: readonly RevisionId[]): void {
    this.#visibleLeaves = leaves;
    if (leaves.length === 1) [this.#own] = leaves;
  }

  #read(
    needed: readonly RevisionId[],
    purge: string | undefined,
  ): { readonly input: LiveDocumentCatchUpInput; readonly weight: number } {
    const { database, id } = this.#context;
    const { bytes, graph, records } = this.#contents(needed);
    const versioned = isInConflict(graph) ? [...records.keys()] : [];
    const { revisions, state } = this.loadedRevisions;
    const resolver = database().preview((batch) => batch.leaderless?.resolver) ?? database().resolver();
    const input = {
      liveState: encodeStateAsUpdate(this.#text.doc),
      loadedLeaves: revisions === '' ? [] : (revisions.split(',') as RevisionId[]),
      loadedSnapshot: state && encodeSnapshot(state),
      own: this.#own,
      graph: graph === emptyRevisionGraph ? undefined : encodeRevisionGraph(graph),
      records,
      fieldVersions: new Map(versioned.map((revision) => [revision, database().fieldVersionsOf({ id, revision })])),
      isLastWriteWins: resolver === 'last-write-wins',
      purge,
      isSparedByPurges: this.#isSparedByPurges,
    };
    return {
      input,
      weight: (bytes + input.liveState.length) * textMergeWeightPerByte + graph.nodes.length * graph.leaves.length,
    };
  }

  /** The contents of the live leaves, or else of the tombstones. Ancestors that do not fit beside them count as compacted. */
  #contents(ancestors: readonly RevisionId[]) {
    const { database, id } = this.#context;
    return database().preview((batch) => {
      const head = batch.head(id);
      const graph = head?.graph ?? emptyRevisionGraph;
      const records = new Map<RevisionId, RevisionBodyRecord | undefined>();
      let bytes = 0;
      const add = (revision: RevisionId) => {
        if (records.has(revision)) return;
        const record =
          head && bytes <= mergeContentBytesMax ? readRevisionBodyInBatch(batch, head, revision) : undefined;
        bytes += record?.body.length ?? 0;
        records.set(revision, record && { attachments: record.attachments, body: record.body });
      };
      for (const { deleted, revision } of graph.leaves) if (deleted === head?.deleted) add(revision);
      if (bytes > mergeContentBytesMax) throw mergeBudgetError('mergeHeapMegabytesMax');
      for (const revision of ancestors) add(revision);
      return { bytes, graph, records };
    });
  }

  /** A text without a CRDT state is followed back through many revisions. Each round gives twice as many, so that few rounds are needed. */
  #withOlder(revisions: readonly RevisionId[], count: number): readonly RevisionId[] {
    const { database, id } = this.#context;
    const { nodes } = database().preview((batch) => batch.head(id)?.graph) ?? emptyRevisionGraph;
    const from = indexOfRevision(nodes, revisions[0]!) + 1;
    return [...revisions, ...nodes.slice(from, from + count).map(({ revision }) => revision)];
  }
}

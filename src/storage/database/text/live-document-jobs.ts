/**
 * The CPU-heavy Yjs work of a live document, which is a document that is open for collaborative editing: loading stored
 * revisions into it, repairing it after an editor reconnects, and building the body to save. The code in collaborate/
 * runs these functions through merge-queue.ts. They take and return plain data, so that a worker thread can run them.
 *
 * A live document shows the merge of all sides of a conflict. If no merge is certain, it shows and continues one side,
 * and the conflict stays.
 */

import {
  applyUpdate,
  createSnapshot,
  type Doc,
  decodeSnapshot,
  decodeStateVector,
  encodeSnapshot,
  encodeStateAsUpdate,
  encodeStateVector,
  type Snapshot,
  snapshot,
} from 'yjs';
import { attachmentValuesOf } from '../../../core/document/attachment-values.ts';
import { findCommonAncestorRevision } from '../../../core/document/graph/ancestors.ts';
import { decodeRevisionGraph } from '../../../core/document/graph/graph-codec.ts';
import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  emptyRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraph,
} from '../../../core/document/graph/revision-graph.ts';
import {
  isDerivedTombstone,
  parentOfDerivedTombstone,
  revisionTreeLeavesOf,
} from '../../../core/document/graph/tree-projection.ts';
import { canonicalStoredJson } from '../../../core/document/json/canonical-json.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { normalizeLineEndings, reconcileEditorText } from '../../../core/document/text/editor-text.ts';
import { keepsTextHistory } from '../../../core/document/text/history-setting.ts';
import type { LostWords } from '../../../core/document/text/lost-words.ts';
import { repairTextMergeSeams } from '../../../core/document/text/merge-seams.ts';
import { flagRichText } from '../../../core/document/text/rich-text.ts';
import { repairRichText } from '../../../core/document/text/rich-text-join.ts';
import {
  cloneYjsDoc,
  createEmptyYjsDoc,
  decodeStoredYjsState,
  mergeYjsDocInto,
  type RevisionWithJsonBody,
  textAtYjsSnapshot,
  textFieldOfDocumentBody,
  yjsDocHasAllEditsOf,
  yjsDocOfRevision,
} from '../../../core/document/text/shared-text.ts';
import { fragmentYjsUpdates, type YjsUpdateFragments } from '../../../core/document/text/split-updates.ts';
import { revertStaleInferredTextEdits } from '../../../core/document/text/stale-inferred-edits.ts';
import { findTextMergeAncestry } from '../../../core/document/text/text-ancestry.ts';
import { predatesTextErasure, recordTextErasure } from '../../../core/document/text/text-erasures.ts';
import { omitTextFields, tryMergeSharedTexts } from '../../../core/document/text/text-merge.ts';
import { listYjsTextPieces } from '../../../core/document/text/text-pieces.ts';
import {
  broadcastInferredTextEditsSince,
  dropRevisionsMergedIntoText,
  inferredTextEditKeysOf,
  listRevisionsMergedIntoText,
  recordBroadcastInferredTextEdit,
  recordInferredTextEdit,
  recordRevisionsMergedIntoText,
} from '../../../core/document/text/text-provenance.ts';
import {
  addTextHistoryVersion,
  flagTextAsEditedLive,
  wasTextEditedLive,
} from '../../../core/document/text/text-versions.ts';
import {
  intersectYjsSnapshots,
  subtractYjsSnapshot,
  unionYjsSnapshots,
} from '../../../core/document/text/yjs-snapshots.ts';
import { assert } from '../../../core/errors/errors.ts';
import { sha256Digest128 as digest } from '../../../core/runtime/digest.ts';
import type { MergeNeedsAncestorsResult } from '../conflicts/merge-sides.ts';
import type { RevisionBodyRecord } from '../storage/records.ts';

export interface LiveDocumentCatchUpInput {
  readonly liveState: Uint8Array;
  /** The leaves that the live document has taken in, and the snapshot of the edits that stand for them. */
  readonly loadedLeaves: readonly RevisionId[];
  readonly loadedSnapshot: Uint8Array | undefined;
  /** The last revision that the live document has shown alone. Its editors are on that side of a conflict. */
  readonly own: RevisionId | undefined;
  /** Undefined for a document that was never written. */
  readonly graph: Uint8Array | undefined;
  /** The leaves, and the ancestors that were asked for; undefined for one that is not stored. */
  readonly records: ReadonlyMap<RevisionId, RevisionBodyRecord | undefined>;
  /** Those of the records, if the document is in conflict. */
  readonly fieldVersions: ReadonlyMap<RevisionId, string | undefined>;
  readonly isLastWriteWins: boolean;
  /** Names the latest purge of the document. */
  readonly purge: string | undefined;
  /** Whether the live document shows leaves, and no purge has taken any of them. */
  readonly isSparedByPurges: boolean;
}

/** The live document has edits from before an erasure, and so cannot go on. */
interface LiveDocumentErasedResult {
  readonly kind: 'erased';
}

export interface LiveDocumentCatchUpResult {
  readonly kind: 'edits';
  /** The edits that the live document lacks. Undefined when their values are nested too deeply. */
  readonly edits: YjsUpdateFragments | undefined;
  /** The snapshot of the edits that stand for the document. */
  readonly state: Uint8Array;
  /** The leaves that are not deleted, the winner first. */
  readonly sides: readonly RevisionId[];
  /** The leaves whose text the live document has with these edits. */
  readonly visibleLeaves: readonly RevisionId[];
}

export function computeYjsEditsFromStoredLeaves(
  input: LiveDocumentCatchUpInput,
): LiveDocumentCatchUpResult | LiveDocumentErasedResult | MergeNeedsAncestorsResult {
  try {
    return new StoredEditsReader(input).edits();
  } catch (error) {
    if (error instanceof MissingAncestorError) return { kind: 'needs', revisions: [error.revision] };
    throw error;
  }
}

/** Ends a reading that has come to an ancestor whose content it was not given. */
class MissingAncestorError extends Error {
  readonly revision: RevisionId;

  constructor(revision: RevisionId) {
    super(`the content of ${revision} was not given`);
    this.revision = revision;
  }
}

class StoredEditsReader {
  readonly #input: LiveDocumentCatchUpInput;
  readonly #graph: RevisionGraph;
  readonly #state: Snapshot | undefined;
  #openedLiveDoc: Doc | undefined;

  constructor(input: LiveDocumentCatchUpInput) {
    this.#input = input;
    this.#graph = input.graph === undefined ? emptyRevisionGraph : decodeRevisionGraph(input.graph);
    this.#state = input.loadedSnapshot && decodeSnapshot(input.loadedSnapshot);
  }

  edits(): LiveDocumentCatchUpResult | LiveDocumentErasedResult {
    const sides = this.#stored(this.#graph.leaves.filter(({ deleted }) => !deleted));
    const merged = sides.length > 1 ? this.#merged(sides) : undefined;
    const isApart = sides.length > 1 && merged === undefined;
    const live = isApart ? [this.#ownSide(sides)] : sides;
    // A deletion takes away the text that there was. What others type at the same time stays.
    const leaves = live.length > 0 ? live : this.#stored(revisionTreeLeavesOf(this.#graph, digest));
    const relayed = this.#relayedText(leaves);
    const text = relayed ?? merged ?? this.#united(leaves);
    const erasures = this.#erasuresBefore(leaves, text);
    const { clients } = this.#liveDoc.store;
    const own = this.#input.isSparedByPurges ? new Map([...clients, ...erasures.store.clients]) : clients;
    const isErased = [text, erasures].some(({ store }) => predatesTextErasure(own, store.clients));
    if (isErased || this.#isHistoryDropped(leaves)) return { kind: 'erased' };
    const stored = relayed ?? this.#textOf(leaves, text, { isApart, isMerged: merged !== undefined });
    mergeYjsDocInto(stored, erasures);
    // A text that comes from the editors of this live document has the line ends that they want.
    if (!yjsDocHasAllEditsOf(this.#liveDoc, stored)) normalizeLineEndings(stored);
    return {
      kind: 'edits',
      edits: fragmentYjsUpdates([encodeStateAsUpdate(stored, encodeStateVector(this.#liveDoc))]),
      state: encodeSnapshot(snapshot(stored)),
      sides: sides.map(({ revision }) => revision),
      visibleLeaves: leaves.map(({ revision }) => revision),
    };
  }

  /** The records that follow from the replica, whether or not the stored text has them. */
  #erasuresBefore(leaves: readonly RevisionWithJsonBody[], text: Doc): Doc {
    const erasures = createEmptyYjsDoc();
    const [{ purge }, deletion] = [this.#input, this.#deletionBefore(leaves[0]?.revision)];
    if (purge !== undefined) recordTextErasure(erasures, purge, digest);
    // A text that was open during the deletion names it as a source, and has the edit that deletes the old words.
    if (deletion !== undefined && !listRevisionsMergedIntoText(text).includes(deletion))
      recordTextErasure(erasures, deletion, digest, 'deletion');
    return erasures;
  }

  /**
   * The latest deletion on the way to a leaf. A live document that opens afterwards records it: after a compaction
   * or a new beginning, no stored edit deletes the words that an editor brings back.
   */
  #deletionBefore(leaf: RevisionId | undefined): RevisionId | undefined {
    if (this.#liveDoc.store.clients.size > 0) return undefined;
    let node = leaf && findRevisionGraphNode(this.#graph, leaf);
    while (node?.deleted === false) node = node.parents[0] && findRevisionGraphNode(this.#graph, node.parents[0]);
    return node?.revision;
  }

  /** Whether `"yjs": null` has replaced a state of the live document. Its record is not new if an earlier one left the same text. */
  #isHistoryDropped(leaves: readonly RevisionWithJsonBody[]): boolean {
    if (this.#state === undefined || leaves.length !== 1 || leaves[0]!.body.yjs !== null) return false;
    const former = cloneYjsDoc(this.#liveDoc, this.#state);
    // A text that has only been read since an erasure has one author.
    const authors = new Set(listYjsTextPieces(former).map(({ id }) => id.client));
    return (wasTextEditedLive(former) || authors.size > 1) && this.#isContinuedBy(leaves);
  }

  /** A reading that ends early does not need the live document. */
  get #liveDoc(): Doc {
    this.#openedLiveDoc ??= openYjsDoc(this.#input.liveState);
    return this.#openedLiveDoc;
  }

  /** The text of these leaves as further edits of the live document, with records of the edits that had to be inferred. */
  #textOf(
    leaves: readonly RevisionWithJsonBody[],
    text: Doc,
    { isApart, isMerged }: Readonly<Record<'isApart' | 'isMerged', boolean>>,
  ): Doc {
    const state = this.#state;
    const revisions = leaves.map(({ revision }) => revision);
    const states = leaves.flatMap(({ body }) => decodeStoredYjsState(body) ?? []);
    const former = state !== undefined && this.#isContinuedBy(leaves) ? cloneYjsDoc(this.#liveDoc, state) : undefined;
    const origins = former === undefined ? states : [former, ...states];
    const known = unionYjsSnapshots(origins.map((each) => snapshot(each)));
    const inferredEdits = new Set(origins.flatMap((each) => [...inferredTextEditKeysOf(each)]));
    const stored = former === undefined ? text : reconcileEditorText(former, { text, states }, digest);
    const edits = subtractYjsSnapshot(snapshot(stored), known);
    // A merge has recorded its own inferred edit.
    recordInferredTextEdit(stored, isMerged ? unionYjsSnapshots([known, snapshot(text)]) : known, digest);
    const newKeys = [...inferredTextEditKeysOf(stored)].filter((key) => !inferredEdits.has(key)).sort();
    if (edits !== undefined && newKeys.length > 0)
      recordBroadcastInferredTextEdit(stored, { edits, revisions }, newKeys, digest);
    if (isApart) dropRevisionsMergedIntoText(stored, [...revisions, ...listRevisionsMergedIntoText(text)]);
    recordRevisionsMergedIntoText(stored, listRevisionsMergedIntoText(text), digest);
    return stored;
  }

  /** The stored text as it was, if editors have brought another node's inferred edit for these leaves. A second one would double it. */
  #relayedText(leaves: readonly RevisionWithJsonBody[]): Doc | undefined {
    const state = this.#state;
    if (state === undefined) return undefined;
    const relayed = broadcastInferredTextEditsSince(this.#liveDoc, state).flatMap(({ revisions }) => revisions);
    const newLeaves = leaves.filter(({ revision }) => !this.#input.loadedLeaves.includes(revision));
    const isRelayed = ({ body, revision }: RevisionWithJsonBody) =>
      relayed.includes(revision) &&
      yjsDocHasAllEditsOf(this.#liveDoc, decodeStoredYjsState(body) ?? createEmptyYjsDoc());
    return newLeaves.length > 0 && newLeaves.every(isRelayed) ? cloneYjsDoc(this.#liveDoc, state) : undefined;
  }

  /** The side on which the editors are; the winner for a live document that has just opened. */
  #ownSide(sides: readonly RevisionWithJsonBody[]): RevisionWithJsonBody {
    const { own } = this.#input;
    const text = this.#state && textAtYjsSnapshot(this.#liveDoc, this.#state);
    const isOwn = ({ body, revision }: RevisionWithJsonBody) =>
      own === undefined
        ? textFieldOfDocumentBody(body) === text
        : findCommonAncestorRevision(this.#graph, [own, revision]) === own;
    return sides.find(isOwn) ?? sides[0]!;
  }

  /** The text of a conflict. Undefined where the rule `text` gives up. */
  #merged(sides: readonly RevisionWithJsonBody[]): Doc | undefined {
    const live = sides.map(({ revision }) => revision);
    const bodyOf = (revision: RevisionId) => this.#read(revision)?.body;
    const bodies = sides.map(({ body }) => body);
    const fieldVersionsOf = (revision: RevisionId) => this.#input.fieldVersions.get(revision);
    const ancestry = findTextMergeAncestry({ bodyOf, digest, fieldVersionsOf, graph: this.#graph }, live);
    return tryMergeSharedTexts(bodies, ancestry, live, digest);
  }

  /** The text of one side, or of tombstones. Every revision is an edit of its own, so it enters the live document once. */
  #united(leaves: readonly RevisionWithJsonBody[]): Doc {
    const all = createEmptyYjsDoc();
    const sources = { digest, parentOf: (revision: RevisionId) => this.#parentOf(revision) };
    for (const leaf of leaves) mergeYjsDocInto(all, yjsDocOfRevision(leaf, sources));
    return all;
  }

  /**
   * Whether these leaves were made of the revisions that the live document has taken in. The leaves of an old replica
   * were not. Nor is a merge by last-write-wins, which drops words that nobody has deleted.
   */
  #isContinuedBy(leaves: readonly RevisionWithJsonBody[]): boolean {
    const [graph, { isLastWriteWins, loadedLeaves }] = [this.#graph, this.#input];
    if (loadedLeaves.length === 0) return true;
    if (loadedLeaves.some((revision) => findRevisionGraphNode(graph, revision) === undefined)) return false;
    const isMerged = graph.nodes.some(
      ({ parents, revision }) => parents.length > 1 && generationOf(revision) > generationOf(loadedLeaves[0]!),
    );
    if (isMerged && isLastWriteWins) return false;
    return loadedLeaves.some((former) =>
      leaves.some(({ revision }) => findCommonAncestorRevision(graph, [former, revision]) === former),
    );
  }

  #parentOf(revision: RevisionId): RevisionWithJsonBody | undefined {
    const parent =
      findRevisionGraphNode(this.#graph, revision)?.parents[0] ??
      parentOfDerivedTombstone(this.#graph, revision, digest);
    return parent && this.#read(parent);
  }

  #stored(all: readonly { readonly revision: RevisionId }[]): readonly RevisionWithJsonBody[] {
    return all.flatMap(({ revision }) => this.#read(revision) ?? []);
  }

  #read(revision: RevisionId): RevisionWithJsonBody | undefined {
    const { records } = this.#input;
    const node = findRevisionGraphNode(this.#graph, revision);
    if (node?.stored === true && !records.has(revision)) throw new MissingAncestorError(revision);
    const record = records.get(revision);
    if (record !== undefined) return { revision, body: parseBody(record.body), isDeleted: node?.deleted === true };
    const isDerived = node === undefined && isDerivedTombstone(this.#graph, revision, digest);
    return isDerived ? { revision, body: {}, isDeleted: true } : undefined;
  }
}

interface ReconnectInput {
  /** All edits of the live document, and snapshots of it before and after it took the edits that were made apart. */
  readonly liveState: Uint8Array;
  readonly before: Uint8Array;
  readonly after: Uint8Array;
  /** The state vector that the sender has told, and the snapshot of the edits that it has sent then. */
  readonly known: Uint8Array;
  readonly sentSnapshot: Uint8Array;
  /** Whether the sender has inferred edits for revisions that the live document has, too. */
  readonly isOutdated: boolean;
}

/** The edits that take back an editor's outdated inferred edits, or repair the places where the edits of both sides meet. */
export function computeEditorReconnectRepairs({
  after,
  isOutdated,
  known,
  liveState,
  ...input
}: ReconnectInput): YjsUpdateFragments {
  const [before, sentSnapshot] = [decodeSnapshot(input.before), decodeSnapshot(input.sentSnapshot)];
  const theirs = createSnapshot(sentSnapshot.ds, decodeStateVector(known));
  // The person may have typed since the editor told its state.
  const editor = unionYjsSnapshots([theirs, sentSnapshot]);
  return editsOf(cloneYjsDoc(openYjsDoc(liveState), decodeSnapshot(after)), (doc) => {
    if (!isOutdated || !revertStaleInferredTextEdits(doc, before, editor, digest))
      repairTextMergeSeams(doc, [before, intersectYjsSnapshots(editor, snapshot(doc))], digest);
  });
}

export function computeRichTextRepairEdits({
  liveState,
  lost,
}: Readonly<{ liveState: Uint8Array; lost: readonly LostWords[] }>): YjsUpdateFragments {
  return editsOf(openYjsDoc(liveState), (doc) => repairRichText(doc, lost, digest));
}

interface NewVersion {
  readonly liveState: Uint8Array;
  /** The number under which the live document writes its versions. */
  readonly client: number;
  readonly timeMs: number;
  readonly by: readonly string[];
  readonly names: ReadonlyMap<number, string>;
}

export function computeYjsEditsForHistoryEntry({
  by,
  client,
  names,
  liveState,
  timeMs,
}: NewVersion): YjsUpdateFragments {
  return editsOf(openYjsDoc(liveState), (doc) => {
    doc.clientID = client;
    flagRichText(doc, digest);
    if (keepsTextHistory(doc)) addTextHistoryVersion(doc, { by, timeMs, nameOf: (author) => names.get(author) });
    else flagTextAsEditedLive(doc);
  });
}

function editsOf(doc: Doc, change: (doc: Doc) => void): YjsUpdateFragments {
  const updates: Uint8Array[] = [];
  doc.on('update', (update: Uint8Array) => updates.push(update));
  change(doc);
  const steps = fragmentYjsUpdates(updates);
  assert(steps !== undefined, 'Yjs can read the edits that it has written');
  return steps;
}

export function storedBodyIncludesLiveEdits({
  body,
  liveState,
}: Readonly<Record<'body' | 'liveState', Uint8Array>>): boolean {
  const stored = decodeStoredYjsState(parseBody(body));
  return stored !== undefined && yjsDocHasAllEditsOf(stored, openYjsDoc(liveState));
}

/** The first side with the text of the live document, and whether there are several sides, which differ in their texts alone. */
export function buildBodyWithEditorText({
  sides,
  text,
}: Readonly<{ sides: readonly RevisionBodyRecord[]; text: JsonObject }>) {
  const bodies = sides.map(({ body }) => parseBody(body));
  const besideText = ({ attachments }: RevisionBodyRecord, at: number) =>
    canonicalStoredJson([omitTextFields(bodies[at]!), attachmentValuesOf(attachments)]);
  return {
    body: new TextEncoder().encode(canonicalStoredJson({ ...bodies[0], ...text })),
    areMergeable: sides.length > 1 && new Set(sides.map(besideText)).size === 1,
  };
}

function openYjsDoc(update: Uint8Array): Doc {
  const doc = createEmptyYjsDoc();
  applyUpdate(doc, update);
  return doc;
}

function parseBody(body: Uint8Array): JsonObject {
  return parseLosslessJson(body) as JsonObject;
}

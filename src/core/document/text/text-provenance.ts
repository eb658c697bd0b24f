/**
 * Records inside the Yjs state of a collaborative text where its edits come from. Text merges and live documents read
 * the records to decide whether two states can be joined. The records travel with the text, so compaction and
 * replication do not lose them.
 *
 * An **inferred edit** is what a node makes up for a write of plain text. Two inferred edits of one change may each insert its words,
 * or each keep a letter that the other one deletes. All other edits exist once, so states with the same inferred edits fit together.
 *
 *     before      one edit      other edit    both
 *     tea⏎toast   [tea⏎]toast   t[ea⏎t]oast   oast
 *
 * A **source** is a revision that was merged into the text. Replication tells only the tree parent of an earlier merge.
 */

import {
  ContentBinary,
  ContentDeleted,
  createID,
  type Doc,
  decodeSnapshot,
  encodeSnapshot,
  type Item,
  isDeleted,
  type Snapshot,
  snapshot,
  typeMapGetAllSnapshot,
} from 'yjs';
import { compareRevisions, type DigestFunction, parseRevision, type RevisionId } from '../graph/revision.ts';
import { yjsTextHistoryKey } from './text-authorship.ts';
import { yjsTextKey } from './text-pieces.ts';
import {
  subtractYjsSnapshot,
  unionYjsSnapshots,
  writeAsDeterministicYjsClient,
  type YjsAuthorCategory,
  yjsAuthorCategoryOf,
} from './yjs-snapshots.ts';

const beginningName = 'tercet:begun';
const inferredEditsName = 'tercet:guesses';
const sourcesName = 'tercet:sources';
const broadcastName = 'tercet:shown';
const keyLength = 16;
const latestRevisionsMax = 8;
const encoder = new TextEncoder();

/** Records all edits beyond the known state as one inferred edit. Nodes that infer the same write the same record. */
export function recordInferredTextEdit(doc: Doc, known: Snapshot, digest: DigestFunction): void {
  const inferredEdit = subtractYjsSnapshot(snapshot(doc), known);
  if (inferredEdit !== undefined && (inferredEdit.sv.size > 0 || deletesLetters(doc, inferredEdit)))
    writeYjsTextMetadata(
      doc,
      inferredEditsName,
      [digest(encodeSnapshot(inferredEdit)).slice(0, keyLength)],
      true,
      digest,
    );
}

/** Where two states have written the same record, their join deletes one of the two. That is no inferred edit. */
function deletesLetters({ store }: Doc, { ds }: Snapshot): boolean {
  const isRecord = (piece: object) => 'parentSub' in piece && piece.parentSub !== null;
  return [...ds.clients].some(([author, ranges]) => {
    const overlaps = ({ id, length }: Pick<Item, 'id' | 'length'>) =>
      ranges.some(({ clock, len }) => clock < id.clock + length && id.clock < clock + len);
    return store.clients.get(author)?.some((piece) => !isRecord(piece) && overlaps(piece));
  });
}

export function inferredTextEditKeysOf(doc: Doc): ReadonlySet<string> {
  return new Set(doc.getMap(inferredEditsName).keys());
}

export function hasInferredTextEditSince(doc: Doc, known: Snapshot): boolean {
  return recordsSince(doc, inferredEditsName, known).length > 0;
}

/** An inferred edit that a live document sent to its editors. It is stored only if somebody types. */
export interface BroadcastInferredTextEdit {
  readonly edits: Snapshot;
  /** The revisions whose text the live document showed. */
  readonly revisions: readonly RevisionId[];
}

/** @param inferredEdits the keys under which these edits are recorded */
export function recordBroadcastInferredTextEdit(
  doc: Doc,
  { edits, revisions }: BroadcastInferredTextEdit,
  inferredEdits: readonly string[],
  digest: DigestFunction,
): void {
  writeYjsTextMetadata(doc, broadcastName, [[...inferredEdits, ...revisions].join()], encodeSnapshot(edits), digest);
  recordRevisionsMergedIntoText(doc, revisions, digest);
}

/** @throws Error of any kind when an editor has written other bytes there */
export function broadcastInferredTextEditsSince(doc: Doc, known: Snapshot): readonly BroadcastInferredTextEdit[] {
  return recordsSince(doc, broadcastName, known).map(([key, bytes]) => ({
    edits: decodeSnapshot(bytes as Uint8Array),
    revisions: key.split(',').filter(isRevision),
  }));
}

/** What the records among some edits say of their origin. */
export interface TextEditProvenance {
  readonly hasInferredEdit: boolean;
  /** The latest revisions for which live documents have inferred edits. Undefined when an inferred edit has another origin. */
  readonly inferredFor: readonly RevisionId[] | undefined;
  /** Whether the inferred edits have all their letters. An editor forgets those that its person deletes. */
  readonly isComplete: boolean;
  /** Whether the edits come from a stored state. */
  readonly wasStored: boolean;
  /** Whether the edits have no record and no author but editors, like those of a person who types without a connection. */
  readonly isOnlyTyped: boolean;
  /** Whether some of the edits were written into an empty text. */
  readonly beginsText: boolean;
}

/** @throws Error of any kind when an editor has written other bytes into a record */
export function readTextEditProvenance(pieces: readonly Item[]): TextEditProvenance {
  const recordsIn = (name: string) => pieces.filter(({ parent }) => (parent as unknown) === name);
  const [inferredEdits, broadcast] = [recordsIn(inferredEditsName), recordsIn(broadcastName)];
  const named = new Set(broadcast.flatMap(({ parentSub }) => parentSub?.split(',') ?? []));
  const latest = [...named].filter(isRevision).sort(compareRevisions).slice(-latestRevisionsMax);
  const values = broadcast.flatMap(({ content }) => (content instanceof ContentBinary ? [content.content] : []));
  const { ds, sv } = unionYjsSnapshots(values.map(decodeSnapshot));
  const isForgotten = ({ content, id, length }: Item) =>
    content instanceof ContentDeleted &&
    sv.has(id.client) &&
    ![id, createID(id.client, id.clock + length - 1)].every((end) => isDeleted(ds, end));
  const wasStored = [beginningName, yjsTextHistoryKey].some((name) => recordsIn(name).length > 0);
  const isByEditor = ({ id }: Item) => yjsAuthorCategoryOf(id.client) === 'editor';
  return {
    hasInferredEdit: inferredEdits.length > 0,
    inferredFor: inferredEdits.every(({ parentSub }) => named.has(parentSub ?? '')) ? latest : undefined,
    isComplete: !pieces.some(isForgotten),
    wasStored,
    isOnlyTyped: !wasStored && inferredEdits.length + broadcast.length === 0 && pieces.every(isByEditor),
    beginsText: recordsIn(yjsTextKey).length > 0,
  };
}

/** Tells the first state of a text from one of a release that named no inferred edits. */
export function flagTextAsHavingProvenance(doc: Doc, digest: DigestFunction): void {
  if (doc.store.clients.size > 0) writeYjsTextMetadata(doc, beginningName, [''], true, digest);
}

export function yjsClientIdsOfTextMetadata(doc: Doc): readonly number[] {
  return [beginningName, inferredEditsName, sourcesName].flatMap((name) =>
    [...doc.getMap(name)._map.values()].map(({ id }) => id.client),
  );
}

function recordsSince(doc: Doc, name: string, known: Snapshot): readonly [key: string, value: unknown][] {
  const records = doc.getMap(name);
  const older = typeMapGetAllSnapshot(records, known);
  return [...records].filter(([key]) => !Object.hasOwn(older, key));
}

export function recordRevisionsMergedIntoText(
  doc: Doc,
  revisions: readonly RevisionId[],
  digest: DigestFunction,
): void {
  writeYjsTextMetadata(doc, sourcesName, revisions, true, digest);
}

/** Forgets all other sources, because the text has given up their changes. */
export function dropRevisionsMergedIntoText(doc: Doc, revisions: readonly RevisionId[]): void {
  const kept = new Set(revisions);
  for (const source of listRevisionsMergedIntoText(doc)) if (!kept.has(source)) doc.getMap(sourcesName).delete(source);
}

export function listRevisionsMergedIntoText(doc: Doc): readonly RevisionId[] {
  return [...doc.getMap(sourcesName).keys()].filter(isRevision);
}

function isRevision(text: string): text is RevisionId {
  return parseRevision(text) !== undefined;
}

/** Writes keys into a map of the state, the same on every node. @param value follows from the keys, because these choose the author */
export function writeYjsTextMetadata(
  doc: Doc,
  name: string,
  keys: readonly string[],
  value: unknown,
  digest: DigestFunction,
  kind?: YjsAuthorCategory,
): void {
  const records = doc.getMap(name);
  const newKeys = [...new Set(keys)].filter((key) => !records.has(key)).sort();
  if (newKeys.length === 0) return;
  const write = () => {
    for (const key of newKeys) records.set(key, value);
  };
  writeAsDeterministicYjsClient(doc, digest(encoder.encode(newKeys.join())), write, kind);
}

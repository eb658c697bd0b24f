/**
 * Builds the new revision for a client's edit (its id, parents, body and attachments), and recognises an edit that is
 * retried. apply-writes.ts and transactions call it within a write batch.
 *
 * A client whose answer was lost may send the same edit again with the same `Idempotency-Key`. A revision's id covers
 * the key. So the edit makes the same revision at any time and on any node, and an equal edit with another key makes
 * another one. Therefore no list of keys is needed: the edit was done if the graph has its revision.
 *
 *     PUT {"_rev": 1-a, "n": 2}, key K   →  2-b      the answer is lost
 *     the same again                     →  2-b      it is there: 201, also when 3-c was made from it meanwhile
 *     the same, key L                    →  2-d      1-a is no leaf any more: 409
 *
 * One limit: an edit whose revision was stemmed or purged looks new. If it names its base, it is refused as a conflict. So a
 * conflict says something of earlier attempts only where `wouldRecogniseRepetition` holds.
 */

import { contentTypesKeyOf } from '../../../core/document/attachment-values.ts';
import type { AttachmentStub } from '../../../core/document/document.ts';
import {
  type DigestFunction,
  deriveRevisionId,
  generationOf,
  type RevisionId,
  revisionGenerationMax,
} from '../../../core/document/graph/revision.ts';
import {
  countRevisionsAboveGeneration,
  findRevisionGraphNode,
  type RevisionGraph,
  revisionsInGenerations,
} from '../../../core/document/graph/revision-graph.ts';
import { differsOnlyInFieldRuleFlag, revisionDigestUnderRules } from '../../../core/document/merge/field-rule-flags.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import type { AttachmentEdit, DocumentEdit, EditOutcome, KeepAttachmentEdit } from '../model.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import { editMayNeedCrdtState, tryAddCrdtStateOnMainThread } from '../text/crdt-state-preparer.ts';
import { retryAfterValidationError } from './validation-pending.ts';
import type { WriteBatch } from './write-batch.ts';

/** A creation may have replaced a tombstone. At most this many tombstones with a child are tried as its base. */
const RESURRECTIONS_MAX = 16;
/** So many hex digits of a patch's key begin the digest of its revision. Flags come behind them. */
const patchTagLength = 16;

interface EditWithBase {
  readonly edit: DocumentEdit;
  readonly base: RevisionId | undefined;
}

export interface RevisionCreationSettings {
  readonly digest: DigestFunction;
  readonly mergesText?: boolean | undefined;
  readonly resolver?: string | undefined;
}

export type RevisionFromEditResult =
  | {
      readonly kind: 'made';
      readonly revision: RevisionId;
      readonly parents: readonly RevisionId[];
      readonly stubs: readonly AttachmentStub[];
      /** The body of the edit. The state of a text that people edit together is kept in it. */
      readonly body: Uint8Array;
    }
  | { readonly kind: 'failed'; readonly error: TercetError };

/** @param edit is made over `base`, which is in the graph of `head` */
export function buildRevisionFromEdit(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  based: EditWithBase,
  settings: RevisionCreationSettings,
): RevisionFromEditResult {
  const { edit, base } = based;
  const generation = base === undefined ? 1 : generationOf(base) + 1;
  if (generation > revisionGenerationMax) return { kind: 'failed', error: lastGenerationError() };
  const before = head !== undefined && base !== undefined ? readRevisionBodyInBatch(batch, head, base) : undefined;
  const others = edit.sides?.filter((side) => side !== base) ?? [];
  const find = edit.attachments.length === 0 ? () => undefined : stubFinder(batch, head, before, others, generation);
  const attachments = resolveAttachmentStubs(batch, edit.attachments, generation, find);
  if (attachments.kind === 'missing') return { kind: 'failed', error: missingAttachmentStubError(attachments.stub) };
  const { stubs } = attachments;
  const parents = base === undefined ? [] : [base, ...others];
  const body = edit.deleted ? edit.body : bodyWithTextState(batch, based, before, settings);
  if (body instanceof TercetError) return { kind: 'failed', error: body };
  const stubsOf = (parent: RevisionId) =>
    (parent === base ? before : readRevisionBodyInBatch(batch, head!, parent))?.attachments ?? [];
  const content = {
    // The repetition of a deletion finds no sides any more, and must still find its revision.
    parents: edit.deleted && edit.idempotencyKey !== undefined ? parents.slice(0, 1) : parents,
    deleted: edit.deleted,
    body,
    attachmentDigests: stubs.map((stub) => [stub.name, stub.blob] as const),
    idempotencyKey:
      keyOfEdit(batch, edit, settings) ??
      keyUnderFieldRules(batch, parents) ??
      (stubs.length > 0 ? contentTypesKeyOf(stubs, parents.map(stubsOf)) : undefined),
  };
  const digest = edit.patch === undefined ? settings.digest : digestWithPatchTag(settings.digest, edit.idempotencyKey!);
  const revision = deriveRevisionId(content, revisionDigestUnderRules(digest, batch.fieldRules));
  return { kind: 'made', revision, parents, stubs, body };
}

function digestWithPatchTag(digest: DigestFunction, key: string): DigestFunction {
  return (...bytes) => key.slice(0, patchTagLength) + digest(...bytes).slice(patchTagLength);
}

/** Compares one character of most ids, and neither reads a body nor computes a digest. A key is as long as a digest. */
export function findRevisionOfPatch(graph: RevisionGraph, key: string): RevisionId | undefined {
  const [tag, first] = [key.slice(0, patchTagLength), key.charCodeAt(0)];
  if (graph.chain?.mayHaveDigestPrefix(tag) === false) return undefined;
  for (const { revision } of graph.nodes) {
    const at = revision.length - key.length;
    if (revision.charCodeAt(at) === first && revision.startsWith(tag, at)) return revision;
  }
  return undefined;
}

export function isLastWriteWins(batch: WriteBatch, settings: RevisionCreationSettings): boolean {
  return (batch.leaderless ?? settings).resolver === 'last-write-wins';
}

/** Tells the edit from an equal one. Where the later edit wins, equal edits on two nodes need a time each. No key of a client has a tab. */
function keyOfEdit(batch: WriteBatch, edit: DocumentEdit, settings: RevisionCreationSettings): string | undefined {
  return edit.idempotencyKey ?? (isLastWriteWins(batch, settings) ? `\t${batch.node}` : undefined);
}

/** Equal edits count twice, but equal resolutions of a conflict count once. The time is for a node that has lost its earlier edit. */
function keyUnderFieldRules(batch: WriteBatch, parents: readonly RevisionId[]): string | undefined {
  if (!batch.fieldRules || parents.length > 1) return undefined;
  return `\t${batch.node} ${batch.incarnation} ${batch.latestTimeMs}`;
}

/** The state of a shared text was prepared before the batch, or is cheap enough to make here. Otherwise the edit has to come again. */
function bodyWithTextState(
  batch: WriteBatch,
  { edit, base }: EditWithBase,
  before: RevisionBodyRecord | undefined,
  settings: RevisionCreationSettings,
): Uint8Array | TercetError {
  const { mergesText = false } = settings;
  const isMerged = batch.fieldRules !== undefined || (batch.leaderless ?? settings).resolver === 'merge';
  // An edit with a key makes the same revision on every node.
  const writer = isMerged ? `${base} ${keyOfEdit(batch, edit, settings) ?? batch.node}` : undefined;
  const text = { edited: edit.body, before: before?.body, always: mergesText, writer };
  if (!editMayNeedCrdtState(text)) return edit.body;
  return (
    edit.states?.bodyOf(batch, { id: edit.id, base }, text) ??
    tryAddCrdtStateOnMainThread(batch, text) ??
    retryAfterValidationError
  );
}

/** Whether another node may make the same revision of this edit. */
export function isRepeatableEdit(batch: WriteBatch, { idempotencyKey, sides = [] }: DocumentEdit): boolean {
  return sides.length > 1 || (idempotencyKey !== undefined && !batch.isSingleLeader);
}

/** Finds a kept attachment in the base. A merge may take it from another side, and it is then new on the base's branch. */
function stubFinder(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  before: RevisionBodyRecord | undefined,
  others: readonly RevisionId[],
  generation: number,
): (wanted: KeepAttachmentEdit) => AttachmentStub | undefined {
  const own = new Map(before?.attachments.map((stub) => [stub.name, stub]));
  /** By name. The other sides are read once, and only when a stub needs them. */
  const ofOthers = new Map<string, AttachmentStub[]>();
  const unread = [...others];
  return ({ digest, name, revpos, statedType }) => {
    const named = own.get(name);
    // A stub with another `revpos` belongs to a document that had another attachment under this name.
    const kept = revpos === undefined || named?.revpos === revpos ? named : undefined;
    const hasType = ({ contentType }: AttachmentStub) => contentType === (statedType ?? contentType);
    const isKeptMeant = kept !== undefined && kept.digest === digest;
    if (head === undefined || (isKeptMeant && hasType(kept))) return kept;
    for (const side of unread.splice(0))
      for (const stub of readRevisionBodyInBatch(batch, head, side)?.attachments ?? [])
        if (!ofOthers.get(stub.name)?.push(stub)) ofOthers.set(stub.name, [stub]);
    const meant = ofOthers.get(name)?.filter((stub) => stub.digest === (digest ?? stub.digest)) ?? [];
    const other = meant.find(hasType) ?? (isKeptMeant ? undefined : meant[0]);
    return other === undefined ? kept : { ...other, revpos: generation };
  };
}

/** The outcome of an edit whose revision was made before. Undefined when it was not, or when it has no key. */
export function findIdempotentEditOutcome(
  batch: WriteBatch,
  head: DocumentHead,
  edit: DocumentEdit,
  settings: RevisionCreationSettings,
): EditOutcome | undefined {
  const { graph } = head;
  if (edit.patch === 'repeated' && findRevisionGraphNode(graph, edit.base!) !== undefined)
    return { kind: 'written', id: edit.id, revision: edit.base! };
  if (edit.idempotencyKey === undefined || edit.patch !== undefined) return undefined;
  for (const base of edit.base === undefined ? basesOfCreation(head) : [edit.base]) {
    if (base !== undefined && findRevisionGraphNode(graph, base) === undefined) continue;
    const made = buildRevisionFromEdit(batch, head, { edit, base }, settings);
    if (made.kind === 'failed' && made.error === retryAfterValidationError) return { ...made, id: edit.id };
    if (made.kind === 'failed') continue;
    const revision = findWithOrWithoutRules(graph, made.revision);
    if (revision === undefined) continue;
    // With a client's key, the id does not cover the content types of attachments, so it cannot keep two such edits apart.
    if (hasOtherContentTypes(batch, head, revision, made.stubs))
      return { kind: 'failed', id: edit.id, error: failure('conflict') };
    // A lost leader made the revision, and other writes overtook it before it came back. It is in the history, but the
    // document has never shown it.
    const tombstone = overtakenRevisionTombstoneId(
      revision,
      { body: made.body, attachments: made.stubs },
      settings.digest,
    );
    if (tombstone !== head.winner && findRevisionGraphNode(graph, tombstone) !== undefined)
      return { kind: 'failed', id: edit.id, error: failure('conflict', undefined, { coversEarlierAttempts: true }) };
    return { kind: 'written', id: edit.id, revision };
  }
  return undefined;
}

function hasOtherContentTypes(
  batch: WriteBatch,
  head: DocumentHead,
  revision: RevisionId,
  stubs: readonly AttachmentStub[],
): boolean {
  if (stubs.length === 0) return false;
  const types = new Map(stubs.map(({ contentType, name }) => [name, contentType]));
  const stored = readRevisionBodyInBatch(batch, head, revision)?.attachments ?? [];
  return stored.some(({ contentType, name }) => types.get(name) !== contentType);
}

/** Whether {@link findIdempotentEditOutcome} would find the revision of an earlier attempt, if there had been one. */
export function wouldRecogniseRepetition(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  edit: DocumentEdit,
  settings: RevisionCreationSettings,
): boolean {
  const { attachments, base, body, deleted, id, idempotencyKey } = edit;
  // Under the other strategies, the revision may be at another replica.
  if (idempotencyKey === undefined || !batch.isSingleLeader || batch.purgeFencesOf(id).length > 0) return false;
  if (head === undefined) return base === undefined;
  if (base === undefined) return !hasGapAbove(head.graph, 1) && basesOfCreation(head).length <= RESURRECTIONS_MAX;
  const baseNode = findRevisionGraphNode(head.graph, base);
  if (baseNode === undefined || hasGapAbove(head.graph, generationOf(base) + 1)) return false;
  // A deletion may have been made over a later merge of its base.
  if (deleted) return !batch.keepsFieldVersions && attachments.length === 0;
  // The id covers kept attachments and the state of a text. Both come from the base, whose body may be compacted.
  const text = { edited: body, before: head.body, always: settings.mergesText === true, writer: undefined };
  if (!baseNode.stored && (head.deleted || editMayNeedCrdtState(text))) return false;
  return attachments.length === 0 || buildRevisionFromEdit(batch, head, { edit, base }, settings).kind === 'made';
}

/** Whether the history of a revision above this generation breaks off before it. */
export function hasGapAbove(graph: RevisionGraph, generation: number): boolean {
  const isMissing = (parent: RevisionId) => findRevisionGraphNode(graph, parent) === undefined;
  // A chain can break off only at its end.
  const nodes = graph.chain?.slice(graph.chain.length - 1) ?? graph.nodes;
  return nodes
    .slice(0, countRevisionsAboveGeneration(nodes, generation))
    .some(({ parents }) => parents.length === 0 || parents.some(isMissing));
}

/** The setting `fields` may have come or gone since the first attempt of an edit. */
function findWithOrWithoutRules(graph: RevisionGraph, wanted: RevisionId): RevisionId | undefined {
  const generation = generationOf(wanted);
  return revisionsInGenerations(graph, { low: generation, high: generation }).find(({ revision }) =>
    differsOnlyInFieldRuleFlag(revision, wanted),
  )?.revision;
}

/** The tombstone that keeps the content of an overtaken revision; see late-revision.ts. */
export function overtakenRevisionTombstoneId(
  revision: RevisionId,
  { attachments, body }: RevisionBodyRecord,
  digest: DigestFunction,
): RevisionId {
  const attachmentDigests = attachments.map(({ name, blob }) => [name, blob] as const);
  return deriveRevisionId({ parents: [revision], deleted: true, body, attachmentDigests }, digest);
}

/** The possible bases of a write without `_rev`: none, or a tombstone that has a child. */
function basesOfCreation({ graph }: DocumentHead): readonly (RevisionId | undefined)[] {
  const bases = new Set<RevisionId | undefined>([undefined]);
  for (const { parents } of graph.nodes) {
    const [parent] = parents;
    if (parent !== undefined && findRevisionGraphNode(graph, parent)?.deleted === true) bases.add(parent);
    if (bases.size > RESURRECTIONS_MAX) break;
  }
  return [...bases];
}

/** The attachments and body of a revision; undefined when only its id is known. */
export function readRevisionBodyInBatch(
  batch: WriteBatch,
  head: DocumentHead,
  revision: RevisionId,
): RevisionBodyRecord | undefined {
  if (revision === head.winner) return head;
  return findRevisionGraphNode(head.graph, revision)?.stored === true ? batch.body(head.id, revision) : undefined;
}

export type ResolvedAttachmentStubs =
  | { readonly kind: 'resolved'; readonly stubs: readonly AttachmentStub[] }
  | { readonly kind: 'missing'; readonly stub: Pick<KeepAttachmentEdit, 'name' | 'revpos'> };

/** @param find returns an attachment of an earlier revision */
export function resolveAttachmentStubs(
  batch: WriteBatch,
  edits: readonly AttachmentEdit[],
  generation: number,
  find: (stub: KeepAttachmentEdit) => AttachmentStub | undefined,
): ResolvedAttachmentStubs {
  const stubs: AttachmentStub[] = [];
  for (const edit of edits) {
    const stub = edit.kind === 'keep' ? find(edit) : storedStub(edit, generation);
    if (stub === undefined || !batch.willNameBlob(stub.blob)) return { kind: 'missing', stub: edit };
    stubs.push(stub);
  }
  // The revision's digest covers the attachments, so their order must not depend on the writer.
  stubs.sort((a, b) => (a.name < b.name ? -1 : 1));
  return { kind: 'resolved', stubs };
}

function storedStub(edit: Extract<AttachmentEdit, { kind: 'stored' }>, generation: number): AttachmentStub {
  const { name, contentType, blob } = edit;
  return { name, contentType, ...blob, revpos: edit.revpos ?? generation };
}

export function missingAttachmentStubError({ name, revpos }: Pick<KeepAttachmentEdit, 'name' | 'revpos'>): TercetError {
  const which = revpos === undefined ? '' : ` with revpos ${revpos}`;
  return failure(
    'missing_stub',
    `Invalid attachment stub: no earlier revision here has the attachment "${name}"${which}.`,
  );
}

function lastGenerationError(): TercetError {
  return failure('bad_request', 'The revision has the highest generation there is.');
}

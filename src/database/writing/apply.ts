/**
 * Turns writes into revisions, by the rules of CouchDB's `new_edits` true and false, within one turn.
 *
 * An edit must name the leaf that it replaces, and adds one revision to it. A replicated revision is joined into the
 * graph unchanged. In both cases the graph only grows. Then this code decides which revision wins, and where bodies are
 * stored: the winner's in the head (one read answers a GET), every other stored revision's in a record of its own.
 */

import type { AttachmentStub } from '../../document/document.ts';
import { markUnstored, stem, withoutRevisions } from '../../document/graph/graph-trimming.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { deriveRevision, generationOf, parseRevision } from '../../document/graph/revision.ts';
import type { RevisionGraph } from '../../document/graph/revision-graph.ts';
import { addRevision, emptyGraph, isLeaf, nodeOf } from '../../document/graph/revision-graph.ts';
import { addPath } from '../../document/graph/revision-path.ts';
import { hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { isStamp, mergedStamp, type Stamp, stampOfDeviceEdit } from '../../document/stamp.ts';
import { assert, failure, TercetError } from '../../errors/errors.ts';
import { judgeArrival } from '../../leaderless/core/graves.ts';
import { isLost, unlessLost } from '../../store/changed-on-disk.ts';
import { refusalOfAttachments, refusalOfGraph } from '../admission/growth.ts';
import { settleSiblings, settlingTogether } from '../conflicts/siblings.ts';
import { continuedSide, keepOutlines, marksOfArrival, marksOfEdit, stampOfSide } from '../conflicts/turn-marks.ts';
import { buriedHead, unburiedHead } from '../leaderless/forgetting.ts';
import type { QuarantinedRevision } from '../leaderless/quarantine.ts';
import type { DocumentEdit, EditOutcome, KeptAttachment, ReplicatedRevision } from '../model.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import {
  type EditedRevision,
  type EditSettings,
  editedRevision,
  missingStub,
  recordOf,
  repeatedEdit,
  settleAttachments,
} from './edited-revision.ts';
import { forgetBodies, placeWinner, settle } from './placing.ts';
import type { Turn } from './turn.ts';
import { costOf } from './turn-cost.ts';
import { unjudged } from './unjudged.ts';

export interface ApplySettings extends EditSettings {
  readonly revisionsLimit: number;
  /** What an entry of a log says in place of Turn.forgetsBranches. */
  readonly forgetsBranches?: boolean;
  /** Whether an entry of a log is applied. Its leader has given each revision a sequence, so every replica must. */
  readonly isEntry?: boolean;
}

/** An edit that is in order, and what it makes. */
interface OrderlyEdit {
  readonly kind: 'orderly';
  readonly head: Head | undefined;
  readonly made: Extract<EditedRevision, { readonly kind: 'made' }>;
}

/** What becomes of an edit, as far as that is certain before anything is written. */
export function resolveEdit(turn: Turn, edit: DocumentEdit, settings: ApplySettings): EditOutcome | OrderlyEdit {
  turn.spend(costOf.document + edit.attachments.length * costOf.attachment + edit.body.length * costOf.byte);
  if (isLocal(edit.id)) return failed(edit.id, localIsNoDocument());
  const head = turn.head(edit.id) ?? buriedHead(turn, edit.id);
  const tooMany = refusalOfAttachments(edit, head);
  if (tooMany !== undefined) return failed(edit.id, tooMany);
  // Looking for a repetition, and for the sides of a conflict, takes a pass over the graph even if nothing is written.
  if (edit.idempotencyKey !== undefined || edit.sides !== undefined) spendPass(turn, head);
  const repeated = head && repeatedEdit(turn, head, edit, settings);
  if (repeated !== undefined) return repeated;
  const named = baseOf(head, edit);
  const isOvertaken = named === 'conflict' && edit.deleted && head !== undefined && edit.base !== undefined;
  const base = (isOvertaken && continuedSide(turn, head, edit.base, settings.digest)) || named;
  if (base === 'conflict' || !hasSeenAllSides(head, edit)) return failed(edit.id, failure('conflict'));
  const made = editedRevision(turn, head, { edit, base }, settings);
  return made.kind === 'failed' ? failed(edit.id, made.error) : { kind: 'orderly', head, made };
}

export function applyEdit(turn: Turn, edit: DocumentEdit, settings: ApplySettings): EditOutcome {
  const resolved = resolveEdit(turn, edit, settings);
  if (resolved.kind !== 'orderly') return resolved;
  if (!turn.isJudged(edit)) return unjudged(edit.id);
  const { head, made } = resolved;
  const { body, parents, revision, stubs } = made;
  const grown = addRevision(head?.graph ?? emptyGraph, {
    revision,
    parents,
    deleted: edit.deleted,
    stored: true,
  });
  // Another replica has made the same revision in the meantime, so the base is no longer a leaf.
  if (grown.outcome === 'known') return failed(edit.id, failure('conflict'));
  // The full document can always be deleted. That adds one revision for each live leaf at most.
  const endsLeaf = edit.deleted && head !== undefined && nodeOf(head.graph, parents[0]!)?.deleted === false;
  const tooLong = endsLeaf ? undefined : refusalOfGraph(edit, head, grown.graph, settings);
  if (tooLong !== undefined) {
    spendPass(turn, head, costOf.comparedRevision);
    return failed(edit.id, tooLong);
  }
  const stamp = turn.newStamp(edit.deleted ? deleterOf(turn, edit, grown.graph, settings) : edit);
  const record = { attachments: stubs, body, stamp };
  const marks = marksOfEdit(turn, { head, graph: grown.graph, revision, record }, settings.digest);
  settle(turn, edit.id, head, grown.graph, { revision, record, marks }, settings);
  settleSiblings(turn, edit.id, settings);
  return { kind: 'written', id: edit.id, revision };
}

/** A deletion that is made under another rule says nothing of its meaning. So a later change of the rule deletes no document. */
function deleterOf(turn: Turn, { user }: DocumentEdit, { leaves }: RevisionGraph, settings: ApplySettings) {
  if ((turn.leaderless ?? settings).resolver !== 'last-write-wins') return { user };
  return { user, deletes: leaves[0]!.deleted ? 'document' : 'side' } as const;
}

/** Applies edits one after the other. Each sees the revisions of those before it, and how siblings were settled. */
export function applyEdits(turn: Turn, edits: Iterable<DocumentEdit>, settings: ApplySettings): EditOutcome[] {
  return Array.from(edits, (edit) => applyEdit(turn, edit, settings));
}

/** Joins a revision that was made elsewhere. A known revision changes nothing, but new facts about it are recorded. */
export function applyReplicated(turn: Turn, arrival: ReplicatedRevision, settings: ApplySettings): EditOutcome {
  const { id, revision } = arrival;
  turn.spend(costOfArrival(arrival));
  if (isLocal(id)) return failed(id, localIsNoDocument());
  if (!hasSoundExtras(arrival)) return failed(id, failure('bad_request', 'Malformed parents or stamp.'));
  if (arrival.stamp !== undefined) turn.seeStamp(arrival.stamp);
  const present = joinedHead(turn, id);
  if (present instanceof TercetError) return failed(id, present);
  const head = present ?? (turn.leaderless === undefined ? unburiedHead : buriedHead)(turn, id);
  const written: EditOutcome = { kind: 'written', id, revision };
  const known = head === undefined ? undefined : nodeOf(head.graph, revision);
  if (head !== undefined && known !== undefined && (known.stored || !isLeaf(head.graph, revision))) {
    if (turn.isDamaged(id) && !restoreBody(turn, head, arrival)) {
      return failed(id, failure('missing_stub', 'The content of an attachment is not here.'));
    }
    const tooLong = completeKnown(turn, head, arrival, settings);
    return tooLong === undefined ? written : failed(id, tooLong);
  }
  const tooMany = refusalOfAttachments(arrival, head);
  if (tooMany !== undefined) return failed(id, tooMany);
  const find = ancestorsAttachments(turn, head, arrival);
  const attachments = settleAttachments(turn, arrival.attachments, generationOf(revision), find);
  if (attachments.kind === 'missing') return failed(id, missingStub(attachments.stub));
  // No function can judge a revision that lacks an attachment. As `unjudged`, such a revision would be repeated without end.
  if (!turn.isJudged(arrival)) return unjudged(id);
  const isBuried = head !== undefined && turn.head(id) === undefined;
  // Replicas that have not forgotten the document yet show merged branches with derived tombstones. A grave does not
  // need them.
  if (isBuried && hasDerivedForm(revision)) return written;
  const stamp =
    stampOfSide(turn, head, arrival, settings.digest) ?? madeStamp(turn, head, arrival) ?? arrivalStamp(turn, arrival);
  const record = { attachments: attachments.stubs, body: arrival.body, stamp };
  if (isBuried && judgeArrival(arrival, leavesOf(head)) === 'quarantine') {
    return failed(id, quarantine(turn, { ...arrival, ...record }));
  }
  const tooLong = join(turn, head, arrival, record, settings);
  if (tooLong !== undefined) return failed(id, tooLong);
  if (isBuried) leaveQuarantine(turn, arrival);
  settleSiblings(turn, id, settings);
  return written;
}

function costOfArrival({ attachments, parents = [], path }: ReplicatedRevision): number {
  const revisions = path.ids.length + parents.length;
  return costOf.document + attachments.length * costOf.attachment + revisions * costOf.revision;
}

/** Counts a pass over a graph that may leave it unchanged. */
function spendPass(turn: Turn, head: Head | undefined, each: number = costOf.passedRevision): void {
  turn.spend((head?.graph.nodes.length ?? 0) * each);
}

/** An edit of a device counts as later than its parents. The nearest ancestor that is stored here stands for a parent that is not. */
function madeStamp(turn: Turn, head: Head | undefined, arrival: ReplicatedRevision): Stamp | undefined {
  const { ageMs, deleted, parents = [], path, stamp } = arrival;
  if (stamp === undefined || ageMs === undefined) return stamp;
  const before: Stamp[] = [];
  if (head !== undefined) {
    const [nearest] = storedAncestors(head, path);
    for (const revision of new Set(nearest!.isOfAncestor ? [nearest!.revision, ...parents] : parents)) {
      const earlier = unlessLost(() => recordOf(turn, head, revision))?.stamp;
      if (earlier !== undefined) before.push(earlier);
    }
  }
  return stampOfDeviceEdit(stamp, { ageMs, deleted }, before);
}

/**
 * The stamp of a revision that a client brings without one. In a leaderless database it gets none: replicas receive the
 * revision at different times, but must agree on its stamp.
 */
function arrivalStamp(turn: Turn, { from }: ReplicatedRevision): Stamp | undefined {
  return from === undefined || turn.leaderless !== undefined
    ? undefined
    : turn.newStamp({ user: from.user, isBringer: true });
}

/** Joins revisions that arrived together, in their order. Siblings are settled after all of them are joined. */
export function applyTogether(
  turn: Turn,
  arrivals: Iterable<ReplicatedRevision>,
  settings: ApplySettings,
): EditOutcome[] {
  return settlingTogether(turn, settings, () =>
    Array.from(arrivals, (arrival) => applyReplicated(turn, arrival, settings)),
  );
}

/** Accepts a revision from quarantine: joins it, and merges it with the tombstone of the forgotten document. */
export function applyAccepted(
  turn: Turn,
  { id, revision }: Pick<ReplicatedRevision, 'id' | 'revision'>,
  settings: ApplySettings,
): EditOutcome {
  const kept = turn.leaderless?.quarantine.get(id, revision);
  if (turn.leaderless === undefined || kept === undefined) return failed(id, failure('not_found'));
  if (!kept.attachments.every((stub) => turn.willNameBlob(stub.blob))) {
    return failed(id, failure('missing_stub', 'The content of an attachment is not here any more.'));
  }
  turn.leaderless.quarantine.remove(id, revision);
  const known = turn.head(id);
  const buried = known === undefined ? buriedHead(turn, id) : undefined;
  const head = known ?? buried;
  const { attachments, body, deleted, stamp } = kept;
  if (head === undefined || nodeOf(head.graph, revision) === undefined) {
    join(turn, head, kept, { attachments, body, stamp }, settings);
  }
  if (buried === undefined) return { kind: 'written', id, revision };
  // The tree parent must be one generation before its child, so that paths are consistent.
  const parents = [revision, ...leavesOf(buried)].sort((a, b) => generationOf(b) - generationOf(a));
  const attachmentDigests = attachments.map((stub) => [stub.name, stub.blob] as const);
  const merge = deriveRevision({ parents, deleted, body, attachmentDigests }, settings.digest);
  // The revision was not joined when the tombstone turned out to be made from it.
  const joined = turn.head(id) ?? buried;
  assert(joined !== undefined, 'what was joined is there');
  const { graph } = addRevision(joined.graph, { revision: merge, parents, deleted, stored: true });
  const record = { attachments, body, stamp: turn.leaderless.newStamp() };
  settle(turn, id, joined, graph, { revision: merge, record }, settings);
  return { kind: 'written', id, revision: merge };
}

/** Removes revisions for good. Returns those that were here and are gone. */
export function applyPurge(turn: Turn, id: string, revisions: readonly Revision[]): readonly Revision[] {
  if (turn.replaceLost(id)) {
    turn.setHead(id, undefined);
    return revisions;
  }
  const head = turn.head(id);
  if (head === undefined) return [];
  const purged = revisions.filter((revision) => isLeaf(head.graph, revision));
  if (purged.length === 0) return [];
  const graph = withoutRevisions(head.graph, purged);
  forgetBodies(turn, head, head.graph, graph);
  if (graph.nodes.length === 0) turn.setHead(id, undefined);
  else placeWinner(turn, head, graph, undefined);
  return purged;
}

/**
 * Forgets the bodies of revisions that are no longer leaves, and the ancestors beyond the limit.
 */
export function applyCompaction(turn: Turn, id: string, { digest, revisionsLimit }: ApplySettings): void {
  const head = turn.head(id);
  if (head === undefined) return;
  const graph = stem(
    markUnstored(head.graph, () => false),
    revisionsLimit,
  );
  const old = head.graph.nodes.flatMap(({ revision, stored }) =>
    stored && !isLeaf(head.graph, revision) ? [revision] : [],
  );
  if (turn.keepsMarks) keepOutlines(turn, head, old, digest);
  for (const revision of old) turn.setBody(id, revision, undefined);
  forgetBodies(turn, head, head.graph, graph);
  if (graph !== head.graph) turn.keepSequence(id, { ...head, graph });
}

function baseOf(head: Head | undefined, edit: DocumentEdit): Revision | undefined | 'conflict' {
  if (head === undefined) return edit.base === undefined ? undefined : 'conflict';
  if (edit.base === undefined) return head.deleted && !edit.deleted ? head.winner : 'conflict';
  return isLeaf(head.graph, edit.base) ? edit.base : 'conflict';
}

/** Whether the edit names all present sides of the conflict, so that its author knew what it settles. */
function hasSeenAllSides(head: Head | undefined, { sides }: DocumentEdit): boolean {
  if (sides === undefined) return true;
  const live = head?.graph.leaves.filter((leaf) => !leaf.deleted) ?? [];
  const seen = new Set(sides);
  return live.length === seen.size && live.every((leaf) => seen.has(leaf.revision));
}

/** Returns the refusal when the arrival's author may not make the graph so large. */
function join(
  turn: Turn,
  head: Head | undefined,
  arrival: Pick<ReplicatedRevision, 'id' | 'revision' | 'path' | 'deleted' | 'parents' | 'author' | 'marks'>,
  record: BodyRecord,
  settings: ApplySettings,
): TercetError | undefined {
  const { deleted, id, path, revision } = arrival;
  const before = head?.graph ?? emptyGraph;
  const compare = () => spendPass(turn, head, costOf.comparedRevision);
  const grown = addPath(before, path, { deleted, stored: true }, settings.digest, compare).graph;
  const graph = grown === before ? grown : withParents(grown, arrival);
  // The end of a branch that a merge here has ended already is no change.
  if (graph === before && settings.isEntry !== true) return undefined;
  if (graph !== grown) compare();
  turn.spend((graph.nodes.length - before.nodes.length) * costOf.revision);
  const tooLong = refusalOfGraph(arrival, head, graph, settings);
  if (tooLong !== undefined) {
    compare();
    return tooLong;
  }
  const marks = arrival.marks ?? marksOfArrival(turn, { head, graph, revision, record }, settings.digest);
  settle(turn, id, head, graph, { revision, record, marks }, settings);
  return undefined;
}

/** Adds all parents of a merge, because a path names only the tree parent. */
function withParents(
  graph: RevisionGraph,
  { parents = [], revision }: Pick<ReplicatedRevision, 'parents' | 'revision'>,
): RevisionGraph {
  const node = parents.length > 1 ? nodeOf(graph, revision) : undefined;
  return node === undefined ? graph : addRevision(graph, { ...node, parents }).graph;
}

/** The document's head; an error when the disk lost the document and other replicas have not been asked for it yet. */
export function joinedHead(turn: Turn, id: string): Head | undefined | TercetError {
  try {
    return turn.headToJoin(id);
  } catch (error) {
    // An entry of a log must not fail because of this. It waits until the database is restored.
    if (error instanceof TercetError && isLost(error) && turn.isDamaged(id)) return error;
    throw error;
  }
}

/** Restores the body of a known revision if the disk lost it. False when the contents of its attachments are not here. */
function restoreBody(turn: Turn, head: Head, arrival: ReplicatedRevision): boolean {
  const { attachments, body, id, revision, stamp } = arrival;
  if (unlessLost(() => [recordOf(turn, head, revision)]) !== undefined) return true;
  const settled = settleAttachments(turn, attachments, generationOf(revision), () => undefined);
  if (settled.kind === 'missing') return false;
  turn.setBody(id, revision, { attachments: settled.stubs, body, stamp });
  return true;
}

/** Records new facts about a known revision: unknown parents of a merge, the way back of a merged branch, an earlier stamp, or marks. */
function completeKnown(
  turn: Turn,
  head: Head,
  arrival: ReplicatedRevision,
  { digest }: ApplySettings,
): TercetError | undefined {
  const { path, revision } = arrival;
  // A grave stores neither parents nor stamps.
  if (head.sequence === 0) return undefined;
  const known = nodeOf(head.graph, revision);
  const isEnd = known?.deleted === true && hasDerivedForm(revision);
  const compare = () => spendPass(turn, head, costOf.comparedRevision);
  if (isEnd) spendPass(turn, head);
  const grown = isEnd ? addPath(head.graph, path, known, digest, compare).graph : head.graph;
  const graph = withParents(grown, arrival);
  if (graph !== head.graph) {
    compare();
    // This graph is stored without stemming.
    const tooLong = refusalOfGraph(arrival, head, graph, { revisionsLimit: Number.POSITIVE_INFINITY });
    if (tooLong !== undefined) return tooLong;
    placeWinner(turn, head, graph, undefined);
  }
  takeMissingMarks(turn, graph, arrival);
  keepEarlierStamp(turn, graph === head.graph ? head : turn.head(head.id), arrival);
  return undefined;
}

function takeMissingMarks(turn: Turn, graph: RevisionGraph, { from, id, marks, revision }: ReplicatedRevision): void {
  // No function judges a known revision, so a client cannot add to it.
  if (marks !== undefined && from === undefined && isLeaf(graph, revision) && turn.marks(id, revision) === undefined)
    turn.setMarks(id, revision, marks);
}

function keepEarlierStamp(turn: Turn, head: Head | undefined, { id, revision, stamp }: ReplicatedRevision): void {
  const record = head && recordOf(turn, head, revision);
  if (stamp === undefined || head === undefined || record === undefined) return;
  const merged = mergedStamp(record.stamp, stamp);
  if (merged === record.stamp) return;
  if (revision === head.winner) turn.keepSequence(id, { ...head, stamp: merged });
  else turn.setBody(id, revision, { ...record, stamp: merged });
}

function hasSoundExtras({ parents, path, revision, stamp }: ReplicatedRevision): boolean {
  if (stamp !== undefined && !isStamp(stamp)) return false;
  if (parents === undefined || parents.length < 2) return true;
  const generation = generationOf(revision);
  const treeParent = `${path.start - 1}-${path.ids[1]}`;
  return (
    parents[0] === treeParent &&
    parents.every((parent) => parseRevision(parent) !== undefined && generationOf(parent) < generation)
  );
}

/** Puts a revision that would revive a forgotten document into quarantine. Returns the error for the sender. */
function quarantine(turn: Turn, arrival: Omit<QuarantinedRevision, 'sinceMs'>): TercetError {
  assert(turn.leaderless !== undefined, 'only leaderless databases have graves');
  const { attachments, body, deleted, id, marks, parents, path, revision, stamp } = arrival;
  const sinceMs = turn.leaderless.nowMs();
  const content = { attachments, body, deleted, marks, parents, path, stamp };
  const isKept = turn.leaderless.quarantine.add({ id, revision, sinceMs, ...content });
  const dead = 'The document was deleted and forgotten everywhere, and this revision was not made from the deletion. ';
  return failure('forbidden', dead + (isKept ? keptInQuarantine : quarantineIsFull));
}

const keptInQuarantine = 'It is kept in quarantine, see _quarantine.';
const quarantineIsFull = 'Quarantine is full, so it is not kept.';

/** Removes the ancestors of an accepted revision from quarantine. */
function leaveQuarantine(turn: Turn, { id, parents = [], path }: ReplicatedRevision): void {
  const waiting = turn.leaderless?.quarantine;
  if (waiting === undefined || waiting.isEmpty) return;
  for (const [back, digest] of path.ids.entries()) waiting.remove(id, `${path.start - back}-${digest}`);
  for (const parent of parents) waiting.remove(id, parent);
}

function leavesOf({ graph }: Head): readonly Revision[] {
  return graph.leaves.map((leaf) => leaf.revision);
}

/**
 * Finds the attachments for the stubs of a replicated revision: those that an ancestor stored here already has. For text,
 * CouchDB's digest covers the compressed bytes, so an attachment that was written in the same generation counts as well.
 */
export function ancestorsAttachments(
  turn: Turn,
  head: Head | undefined,
  { path }: ReplicatedRevision,
): (stub: KeptAttachment) => AttachmentStub | undefined {
  if (head === undefined) return () => undefined;
  // Each ancestor is read once for all stubs, and only when a stub needs it.
  const unread = storedAncestors(head, path);
  const read = new Map<string, { readonly stub: AttachmentStub; readonly isOfAncestor: boolean }[]>();
  return ({ digest, name, revpos }) => {
    for (let tried = 0; ; ) {
      const candidates = read.get(name) ?? [];
      for (; tried < candidates.length; tried++) {
        const { isOfAncestor, stub } = candidates[tried]!;
        if (digest === undefined || stub.digest === digest || (stub.revpos === revpos && isOfAncestor)) return stub;
      }
      const next = unread.next();
      if (next.done === true) return undefined;
      const { isOfAncestor, revision } = next.value;
      for (const stub of recordOf(turn, head, revision)?.attachments ?? []) {
        const named = read.get(stub.name) ?? [];
        named.push({ stub, isOfAncestor });
        read.set(stub.name, named);
      }
    }
  };
}

/** The revisions of a path that have their bodies here, newest first, and then the winner. */
function* storedAncestors({ graph, winner }: Head, { ids, start }: ReplicatedRevision['path']) {
  for (const [back, id] of ids.entries()) {
    const revision = `${start - back}-${id}` as Revision;
    if (nodeOf(graph, revision)?.stored === true) yield { revision, isOfAncestor: true };
  }
  yield { revision: winner, isOfAncestor: false };
}

/** Local documents have no revision graph and are never replicated; see local-documents.ts. */
function isLocal(id: string): boolean {
  return id.startsWith('_local/');
}

function localIsNoDocument(): TercetError {
  return failure('illegal_docid', 'A local document cannot be written as an ordinary one.');
}

function failed(id: string, error: TercetError): EditOutcome {
  return { kind: 'failed', id, error };
}

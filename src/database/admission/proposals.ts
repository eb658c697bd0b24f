/**
 * The two documents that functions get when they decide on a write: the document after the write, and the one that it
 * replaces.
 *
 *     PUT {"_rev": 2-b, "n": 3}          {"_id": …, "_rev": 2-b, "_revisions": {"start": 2, "ids": [b]}, "n": 3}  and 2-b
 *     PUT {"n": 1}                       {"_id": …, "n": 1}                                                       and null
 *     3-c with new_edits=false           3-c with the path that came with it                   and its newest ancestor here
 */

import type { RenderableDocument } from '../../document/document.ts';
import { digestOf, generationOf, type Revision } from '../../document/graph/revision.ts';
import { isLeaf, nodeOf } from '../../document/graph/revision-graph.ts';
import { pathOf } from '../../document/graph/revision-path.ts';
import { TercetError } from '../../errors/errors.ts';
import type { DocumentEdit, ReplicatedRevision } from '../model.ts';
import type { Head } from '../storage/records.ts';
import { type ApplySettings, ancestorsAttachments, joinedHead, resolveEdit } from '../writing/apply.ts';
import { recordOf, settleAttachments } from '../writing/edited-revision.ts';
import type { Turn } from '../writing/turn.ts';

export interface Proposal {
  readonly document: RenderableDocument;
  readonly former: RenderableDocument | undefined;
}

/** Undefined when nothing will be written, whatever the functions decide. */
export function proposedByEdit(turn: Turn, edit: DocumentEdit, settings: ApplySettings): Proposal | undefined {
  const resolved = resolveEdit(turn, edit, settings);
  if (resolved.kind !== 'orderly') return undefined;
  const { head, made } = resolved;
  const { base: revision, deleted, id } = edit;
  const path = revision && { start: generationOf(revision), ids: [digestOf(revision)] };
  return {
    document: { id, revision, path, deleted, body: made.body, attachments: made.stubs },
    // When an edit recreates a deleted document, CouchDB's functions do not see the tombstone.
    former: revision && head && stored(turn, head, revision),
  };
}

/** Undefined when nothing will be written, as for {@link proposedByEdit}. */
export function proposedByReplication(turn: Turn, arrival: ReplicatedRevision): Proposal | undefined {
  const { body, deleted, id, path, revision } = arrival;
  const head = joinedHead(turn, id);
  if (head instanceof TercetError) return undefined;
  const known = head && nodeOf(head.graph, revision);
  if (head !== undefined && known !== undefined && (known.stored || !isLeaf(head.graph, revision))) return undefined;
  const find = ancestorsAttachments(turn, head, arrival);
  const settled = settleAttachments(turn, arrival.attachments, generationOf(revision), find);
  if (settled.kind === 'missing') return undefined;
  return {
    document: { id, revision, path, deleted, body, attachments: settled.stubs },
    former: head && newestAncestor(turn, head, arrival),
  };
}

function newestAncestor(turn: Turn, head: Head, { path }: ReplicatedRevision): RenderableDocument | undefined {
  for (let back = 1; back < path.ids.length; back++) {
    const ancestor = stored(turn, head, `${path.start - back}-${path.ids[back]}` as Revision);
    if (ancestor !== undefined) return ancestor;
  }
  return undefined;
}

/** Undefined when only the name of the revision is kept. */
function stored(turn: Turn, head: Head, revision: Revision): RenderableDocument | undefined {
  const node = nodeOf(head.graph, revision);
  const record = node && recordOf(turn, head, revision);
  if (node === undefined || record === undefined) return undefined;
  const { attachments, body } = record;
  const { deleted } = node;
  return { id: head.id, revision, path: pathOf(head.graph, revision), deleted, body, attachments };
}

/**
 * Explains the conflict of one document: the common ancestor of its conflicting revisions (the sides), their authors,
 * and their differences. `Database` calls it for the HTTP endpoint that shows a conflict.
 */

import { findCommonAncestorRevision } from '../../../core/document/graph/ancestors.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import type { HlcStamp } from '../../../core/document/hlc-stamp.ts';
import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';
import { liveLeafRevisionsOf } from '../../../core/sync/synced-document.ts';
import { type DocumentReadContext, readDocumentHead, readRevisionBody } from '../reading/reads.ts';
import type { RevisionBodyRecord } from '../storage/records.ts';
import { type ConflictDifferences, type ConflictSideContents, diffConflictSides } from './conflict-differences.ts';
import { scheduleMergeJob } from './merge-queue.ts';

/** The number of sides that are examined, the winner first. */
const sidesMax = 100;
/** The limit for the bodies of all sides together, because all are in memory at once. */
const comparedBytesMax = 16_000_000;

export interface ConflictSideSummary {
  readonly revision: RevisionId;
  /** The time and the author of the revision, if known. */
  readonly stamp: HlcStamp | undefined;
  /** False when its body is too long to be compared with the others. */
  readonly isCompared: boolean;
}

export interface ConflictSummary {
  readonly winner: RevisionId;
  /** The latest common ancestor of all sides; undefined when there is none, or when it is forgotten. */
  readonly ancestor: { readonly revision: RevisionId; readonly isKept: boolean } | undefined;
  readonly sides: readonly ConflictSideSummary[];
  /** The number of all sides. */
  readonly count: number;
  /** The parents of the winner, if it is a merge. */
  readonly mergedFrom: readonly RevisionId[];
}

export type ConflictExplanation = ConflictSummary & ConflictDifferences;

/** `differences` is the text of `formatConflictDifferences`. */
export type FormattedConflictExplanation = ConflictSummary & { readonly differences: string };

type ExplanationContext = DocumentReadContext & { readonly rules: FieldRules | undefined };

interface FoundSides {
  readonly conflict: ConflictSummary;
  readonly compared: ConflictSideContents;
}

/** Undefined when the document does not exist or is deleted. */
export function explainConflict(context: ExplanationContext, id: string): ConflictExplanation | undefined {
  const found = findSides(context, id);
  return found && { ...found.conflict, ...diffConflictSides(found.compared) };
}

/** As {@link explainConflict}, for a response to a client: large sides are compared in a thread. */
export async function explainConflictForResponse(
  context: ExplanationContext,
  id: string,
  tenant: Tenant,
): Promise<FormattedConflictExplanation | undefined> {
  let conflict: ConflictSummary | undefined;
  const read = () => {
    const found = findSides(context, id);
    conflict = found?.conflict;
    const input = found?.compared ?? { ancestor: undefined, sides: [] };
    return { input, weight: weightOf(input) };
  };
  const differences = await scheduleMergeJob({ tenant, name: 'formatConflictDifferences', read });
  return conflict && { ...conflict, differences };
}

function weightOf({ ancestor, sides }: ConflictSideContents): number {
  const contents = ancestor ? [...sides, ancestor] : sides;
  return contents.reduce((sum, { attachments, body }) => sum + body.length + attachments.length * 100, 0);
}

function findSides(context: ExplanationContext, id: string): FoundSides | undefined {
  const head = readDocumentHead(context, id);
  if (head === undefined || head.deleted) return undefined;
  const live = liveLeafRevisionsOf(head.graph);
  const examined = live.slice(0, sidesMax);
  const sides: ConflictSideSummary[] = [];
  const compared: RevisionBodyRecord[] = [];
  let bytes = 0;
  for (const revision of examined) {
    const kept = readRevisionBody(context, head, revision);
    bytes += kept?.body.length ?? 0;
    const isCompared = kept !== undefined && (bytes <= comparedBytesMax || compared.length === 0);
    if (isCompared) compared.push(contentOf(kept));
    sides.push({ revision, stamp: kept?.stamp, isCompared });
  }
  const common = examined.length > 1 ? findCommonAncestorRevision(head.graph, examined) : 'none';
  const ancestor = common === 'none' || common === 'stemmed' ? undefined : common;
  const base = ancestor && readRevisionBody(context, head, ancestor);
  const parents = findRevisionGraphNode(head.graph, head.winner)?.parents ?? [];
  const conflict = {
    winner: head.winner,
    sides,
    count: live.length,
    ancestor: ancestor && { revision: ancestor, isKept: base !== undefined },
    mergedFrom: parents.length > 1 ? parents : [],
  };
  return { conflict, compared: { ancestor: base && contentOf(base), sides: compared, rules: context.rules } };
}

/** A head also has its graph, which a thread does not need. */
function contentOf({ attachments, body }: RevisionBodyRecord): RevisionBodyRecord {
  return { attachments, body };
}

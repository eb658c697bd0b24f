/** Explains a conflict: the common ancestor of its sides, their authors, and the differences between them. */

import { commonAncestor } from '../../document/graph/ancestors.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { nodeOf } from '../../document/graph/revision-graph.ts';
import type { Stamp } from '../../document/stamp.ts';
import { sidesOf } from '../../document/synced-document.ts';
import type { Tenant } from '../../runtime/time-slices.ts';
import { type DocumentContext, headOf, recordIn } from '../reading/reads.ts';
import type { BodyRecord } from '../storage/records.ts';
import { runJob } from './merge-queue.ts';
import { type ComparedSides, type Differences, firstDifferences } from './shown-differences.ts';

/** The number of sides that are examined, the winner first. */
const sidesMax = 100;
/** The limit for the bodies of all sides together, because all are in memory at once. */
const comparedBytesMax = 16_000_000;

export interface ConflictSide {
  readonly revision: Revision;
  /** The time and the author of the revision, if known. */
  readonly stamp: Stamp | undefined;
  /** False when its body is too long to be compared with the others. */
  readonly isCompared: boolean;
}

export interface ConflictOutline {
  readonly winner: Revision;
  /** The latest common ancestor of all sides; undefined when there is none, or when it is forgotten. */
  readonly ancestor: { readonly revision: Revision; readonly isKept: boolean } | undefined;
  readonly sides: readonly ConflictSide[];
  /** The number of all sides. */
  readonly count: number;
  /** The parents of the winner, if it is a merge. */
  readonly mergedFrom: readonly Revision[];
}

export type ExplainedConflict = ConflictOutline & Differences;

/** `differences` is the text of `showDifferences`. */
export type ShownConflict = ConflictOutline & { readonly differences: string };

interface Found {
  readonly conflict: ConflictOutline;
  readonly compared: ComparedSides;
}

/** Undefined when the document does not exist or is deleted. */
export function explainConflict(context: DocumentContext, id: string): ExplainedConflict | undefined {
  const found = findSides(context, id);
  return found && { ...found.conflict, ...firstDifferences(found.compared) };
}

/** As {@link explainConflict}, for an answer to a client: large sides are compared in a thread. */
export async function showConflict(
  context: DocumentContext,
  id: string,
  tenant: Tenant,
): Promise<ShownConflict | undefined> {
  let conflict: ConflictOutline | undefined;
  const read = () => {
    const found = findSides(context, id);
    conflict = found?.conflict;
    const input = found?.compared ?? { ancestor: undefined, sides: [] };
    return { input, weight: weightOf(input) };
  };
  const differences = await runJob({ tenant, name: 'showDifferences', read });
  return conflict && { ...conflict, differences };
}

function weightOf({ ancestor, sides }: ComparedSides): number {
  return [...sides, ...(ancestor ? [ancestor] : [])].reduce(
    (sum, { attachments, body }) => sum + body.length + attachments.length * 100,
    0,
  );
}

function findSides(context: DocumentContext, id: string): Found | undefined {
  const head = headOf(context, id);
  if (head === undefined || head.deleted) return undefined;
  const live = sidesOf(head.graph);
  const shown = live.slice(0, sidesMax);
  const sides: ConflictSide[] = [];
  const compared: BodyRecord[] = [];
  let bytes = 0;
  for (const revision of shown) {
    const kept = recordIn(context, head, revision);
    bytes += kept?.body.length ?? 0;
    const isCompared = kept !== undefined && (bytes <= comparedBytesMax || compared.length === 0);
    if (isCompared) compared.push(contentOf(kept));
    sides.push({ revision, stamp: kept?.stamp, isCompared });
  }
  const common = shown.length > 1 ? commonAncestor(head.graph, shown) : 'none';
  const ancestor = common === 'none' || common === 'stemmed' ? undefined : common;
  const base = ancestor && recordIn(context, head, ancestor);
  const parents = nodeOf(head.graph, head.winner)?.parents ?? [];
  const conflict = {
    winner: head.winner,
    sides,
    count: live.length,
    ancestor: ancestor && { revision: ancestor, isKept: base !== undefined },
    mergedFrom: parents.length > 1 ? parents : [],
  };
  return { conflict, compared: { ancestor: base && contentOf(base), sides: compared } };
}

/** A head also has its graph, which a thread does not need. */
function contentOf({ attachments, body }: BodyRecord): BodyRecord {
  return { attachments, body };
}

/**
 * The sides of a conflict as plain data, which another thread can merge. Only the merge finds out which ancestors it needs. So it
 * first answers with their names, and is then asked again with their contents.
 */

import { decodeGraph, encodeGraph } from '../../document/graph/graph-codec.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { mergeBase } from '../../document/merge/merge-base.ts';
import {
  type MergeBase,
  type Resolution,
  type ResolvableLeaf,
  resolve,
  type Settlement,
  settleLeaves,
} from '../../document/merge/resolve.ts';
import { ruleNamed, textRule } from '../../document/text/text-rule.ts';
import { digest128 } from '../../runtime/digest.ts';
import type { BodyRecord, Head } from '../storage/records.ts';

/** The sides and their ancestors are in memory together. */
export const contentBytesMax = 64_000_000;

export interface Sides {
  readonly rule: 'merge' | 'text';
  /** Bytes pass to a thread much faster than the objects of a long history. */
  readonly graph: Uint8Array;
  readonly leaves: readonly ResolvableLeaf[];
  /** The ancestors that were asked for; undefined for one that is not stored. */
  readonly ancestors: ReadonlyMap<Revision, BodyRecord | undefined>;
  /** The size of the contents, and of the walks through the history. */
  readonly bytes: number;
  readonly steps: number;
}

export interface Needs {
  readonly kind: 'needs';
  readonly revisions: readonly Revision[];
}

/** Undefined when the contents are too large to be held together. */
export function gatherSides(
  { graph }: Head,
  { leaves, needed, rule }: Pick<Sides, 'leaves' | 'rule'> & { readonly needed: readonly Revision[] },
  recordOf: (revision: Revision) => BodyRecord | undefined,
): Sides | undefined {
  const ancestors = new Map<Revision, BodyRecord | undefined>();
  let bytes = leaves.reduce((sum, leaf) => sum + bytesOf(leaf), 0);
  for (const revision of needed) {
    const record = recordOf(revision);
    bytes += record === undefined ? 0 : bytesOf(record);
    if (bytes > contentBytesMax) return undefined;
    ancestors.set(revision, record && { attachments: record.attachments, body: record.body });
  }
  return {
    rule,
    leaves,
    ancestors,
    bytes,
    graph: encodeGraph(graph),
    steps: graph.nodes.length * leaves.length,
  };
}

export function bytesOf({ attachments, body }: BodyRecord): number {
  return attachments.reduce((sum, { blob, name }) => sum + blob.length + name.length, body.length);
}

export function settleSides(sides: Sides): Settlement | Needs {
  const base = baseOfSides(sides);
  if (base.kind === 'needs') return base;
  return settleLeaves(ruleNamed(sides.rule), { leaves: sides.leaves, base }, digest128);
}

/** The merge of a leaderless database, which also merges sides with equal contents. */
export function mergeSiblings(sides: Sides): Resolution | Needs {
  const base = baseOfSides(sides);
  return base.kind === 'needs' ? base : resolve('merge', { leaves: sides.leaves, base }, digest128);
}

function baseOfSides({ ancestors, graph, leaves, rule }: Sides): MergeBase | Needs {
  const sides = new Map(leaves.map((leaf) => [leaf.revision, leaf]));
  const lacking = new Set<Revision>();
  const recordOf = (revision: Revision) => {
    if (!sides.has(revision) && !ancestors.has(revision)) lacking.add(revision);
    return sides.get(revision) ?? ancestors.get(revision);
  };
  const base = mergeBase(
    decodeGraph(graph),
    [...sides.keys()],
    recordOf,
    rule === 'text' ? textRule : undefined,
  );
  const ancestry = lacking.size === 0 ? base.ancestry?.() : undefined;
  if (lacking.size > 0) return { kind: 'needs', revisions: [...lacking] };
  return ancestry === undefined ? base : { ...base, ancestry: () => ancestry };
}

/**
 * Applies the database's rule on a device, by the function that nodes use. A node that merges the same sides makes the same revision.
 *
 * A device merges only conflicts in which it has an edit. The others are the business of the nodes and of their authors, and a
 * thousand devices need not send the same merge.
 */

import type { Revision } from '../../document/graph/revision.ts';
import { derivedTombstone } from '../../document/graph/tree-projection.ts';
import type { MergeRevision } from '../../document/merge/resolve.ts';
import { readHistory } from '../../document/synced-document.ts';
import { historyOf, leafOf, textOf, withOwn } from './edits.ts';
import { type Entry, sidesIn, versionIn, type Writing } from './entry.ts';

export function merged(entry: Entry, writing: Writing): Entry {
  const { digest, merger, rule } = writing;
  const sides = sidesIn(entry);
  const isConcerned = entry.isParty || sides.some(({ isOwn }) => isOwn);
  if (!rule || !merger || sides.length < 2 || !isConcerned) return entry;
  const history = historyOf(entry, readHistory(entry.history), digest);
  const end = (before: Entry, side: Revision) => {
    const tombstone = { parents: [side], deleted: true, body: '{}' };
    return withOwn(before, derivedTombstone(side, digest), tombstone, writing, {});
  };
  const add = (before: Entry, { body, marks, ...merge }: MergeRevision) => {
    const parents = merge.parents.map((parent) => versionIn(before, parent)!);
    const { ms, node, user } = parents[0]!;
    const more = { marks, ms, node, user, isOwn: parents.some(({ isOwn }) => isOwn) };
    return withOwn(before, merge.revision, { ...merge, body: textOf(body) }, writing, more);
  };
  for (const some of rule === 'merge' ? [sides] : rule.choicesOfSides(sides)) {
    const settlement = merger.mergeLeaves({ rule, history, leaves: some.map(leafOf) });
    let next = settlement.kind === 'ended' ? settlement.revisions.reduce(end, entry) : entry;
    if (settlement.kind === 'merged') next = [settlement.revision, ...(settlement.further ?? [])].reduce(add, entry);
    if (next !== entry) return merged(next, writing);
  }
  return entry;
}

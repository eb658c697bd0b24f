/**
 * Applies the database's rule on a device, by the function that nodes use. A node that merges the same sides makes the same revision.
 *
 * A device merges only conflicts in which it has a side. The others are the business of the nodes and of their authors, and a
 * thousand devices need not send the same merge.
 */

import type { Revision } from '../../document/graph/revision.ts';
import { derivedTombstone } from '../../document/graph/tree-projection.ts';
import { mergeBase } from '../../document/merge/merge-base.ts';
import { type ResolvableLeaf, settleLeaves } from '../../document/merge/resolve.ts';
import { readHistory, type Version } from '../../document/synced-document.ts';
import { bytesOf, textOf, withOwn } from './edits.ts';
import { type Entry, sidesIn, versionIn, type Writing } from './entry.ts';

export function merged(entry: Entry, writing: Writing): Entry {
  const { digest, rule } = writing;
  const sides = sidesIn(entry);
  if (rule === undefined || sides.length < 2 || !sides.some(({ isOwn }) => isOwn)) return entry;
  const text = rule === 'merge' ? undefined : rule;
  const recordOf = (revision: Revision) => {
    const version = versionIn(entry, revision);
    return version && leafOf(version);
  };
  const end = (before: Entry, side: Revision) =>
    withOwn(before, derivedTombstone(side, digest), { parents: [side], deleted: true, body: '{}' }, writing);
  for (const some of text?.choicesOfSides(sides) ?? [sides]) {
    const base = mergeBase(
      readHistory(entry.history),
      some.map(({ rev }) => rev),
      recordOf,
      text,
    );
    const settlement = settleLeaves(rule, { leaves: some.map(leafOf), base }, digest);
    let next = settlement.kind === 'ended' ? settlement.revisions.reduce(end, entry) : entry;
    if (settlement.kind === 'merged') {
      const merge = settlement.revision;
      next = withOwn(entry, merge.revision, { ...merge, body: textOf(merge.body) }, writing);
    }
    if (next !== entry) return merged(next, writing);
  }
  return entry;
}

export function leafOf({ attachments = [], body, rev }: Version): ResolvableLeaf {
  return { revision: rev, deleted: false, body: bytesOf(body), attachments, stamp: undefined };
}

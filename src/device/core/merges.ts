/**
 * Applies the database's rule on a device, by the function that nodes use. A node that merges the same sides makes the same revision.
 *
 * A device merges only conflicts in which it has a side. The others are the business of the nodes and of their authors, and a
 * thousand devices need not send the same merge.
 */

import { commonAncestor, type MergeBase, type ResolvableLeaf, settleLeaves } from '../../document/resolve.ts';
import type { Revision } from '../../document/revision.ts';
import { readStoredJson } from '../../document/stored-json.ts';
import { readHistory, sidesOf, type Version } from '../../document/synced-document.ts';
import { derivedTombstone } from '../../document/tree-projection.ts';
import { bytesOf, textOf, withOwn } from './edits.ts';
import { type Entry, sidesIn, versionIn, type Writing } from './entry.ts';

export function merged(entry: Entry, writing: Writing): Entry {
  const { digest, rule } = writing;
  const sides = sidesIn(entry);
  if (rule === undefined || sides.length < 2 || !sides.some(({ isOwn }) => isOwn)) return entry;
  const settlement = settleLeaves(rule, { leaves: sides.map(leafOf), base: baseIn(entry, writing) }, digest);
  if (settlement.kind === 'ended') {
    const end = (before: Entry, side: Revision) =>
      withOwn(
        before,
        derivedTombstone(side, digest),
        { parents: [side], deleted: true, body: '{}' },
        writing,
      );
    return settlement.revisions.reduce(end, entry);
  }
  if (settlement.kind !== 'merged') return entry;
  const merge = settlement.revision;
  return withOwn(entry, merge.revision, { ...merge, body: textOf(merge.body) }, writing);
}

export function leafOf({ attachments = [], body, rev }: Version): ResolvableLeaf {
  return { revision: rev, deleted: false, body: bytesOf(body), attachments, stamp: undefined };
}

function baseIn(entry: Entry, { rule }: Writing): MergeBase {
  const graph = readHistory(entry.history);
  const ancestor = commonAncestor(graph, sidesOf(graph));
  const base = versionIn(entry, ancestor);
  if (base === undefined) return { kind: ancestor === 'none' ? 'none' : 'lost' };
  const parsed = (revision: Revision) => {
    const version = versionIn(entry, revision);
    return version && readStoredJson(version.body);
  };
  return {
    kind: 'known',
    ...leafOf(base),
    ...(typeof rule === 'object' && { ancestry: () => rule.ancestryOf(graph, sidesOf(graph), parsed) }),
  };
}

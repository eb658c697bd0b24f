/**
 * Joins what a node says of a document with what the device knows. It is a union, so a node that lags behind takes nothing away.
 * A short history that does not reach the device's own would look like a conflict: the entry then becomes stale, and waits for all.
 */

import { lineageOf } from '../../document/graph/ancestors.ts';
import { withoutRevisions } from '../../document/graph/graph-trimming.ts';
import { generationOf, type Revision } from '../../document/graph/revision.ts';
import { isLeaf, nodeOf, type RevisionGraph, union } from '../../document/graph/revision-graph.ts';
import { readHistory, type SyncedDocument, sidesOf } from '../../document/synced-document.ts';
import { type Entry, forgotten, type HeldVersion, isUnsent, versionIn, type Writing, withGraph } from './entry.ts';
import { merged } from './merges.ts';

export function receive(entry: Entry, arrival: SyncedDocument, writing: Writing): Entry {
  const { cut, history } = arrival;
  if (history === '') return isUnsent(entry) ? { ...entry, isStale: true } : forgotten(entry);
  if (entry.sequence === undefined && entry.history === '' && !cut) return arrival;
  const theirs = readHistory(history);
  const joined = union(readHistory(entry.history), theirs);
  const unknownThere = sidesOf(joined).filter((side) => !nodeOf(theirs, side) && !entry.unsent?.includes(side));
  const outOfReach = unknownThere.filter((side) => generationOf(side) <= (cut ?? stemmedThrough(theirs)));
  const hasGap = () => theirs.nodes.some(({ parents }) => parents.some((parent) => !nodeOf(joined, parent)));
  if (cut && (outOfReach.length > 0 || hasGap())) return { ...entry, isStale: true };
  // The log of a single-leader database takes a merge first, and the ends of its sides afterwards.
  const isThere = (revision: Revision) =>
    nodeOf(theirs, revision) && !nodeOf(joined, revision)?.parents.some((parent) => isLeaf(theirs, parent));
  const next = {
    ...entry,
    versions: joinedVersions(entry, arrival, theirs),
    unsent: entry.unsent?.filter((revision) => !isThere(revision)),
    refused: entry.refused?.filter(({ rev }) => !nodeOf(theirs, rev)),
    isStale: cut ? entry.isStale : undefined,
  };
  const known = withGraph(next, withoutRevisions(joined, outOfReach));
  const isOver = known.sides < 2 && arrival.sides < 2 && unknownThere.length === 0 && !isUnsent(known);
  return merged(isOver ? { ...known, isParty: undefined } : known, writing);
}

/** The generations that the node has forgotten. An old leaf that it does not name is among the winner's ancestors. */
export function stemmedThrough(graph: RevisionGraph): number {
  const known = lineageOf(graph, graph.leaves[0]!.revision);
  return generationOf(graph.nodes.findLast(({ revision }) => known.has(revision))!.revision) - 1;
}

function joinedVersions(entry: Entry, { versions }: SyncedDocument, theirs: RevisionGraph): HeldVersion[] {
  // A node knows an attachment by a digest that it computes itself. With this digest the content need not be sent again.
  const stubs = versions.flatMap(({ attachments = [] }) => attachments);
  const held = entry.versions.map((version) => ({
    ...version,
    draft: nodeOf(theirs, version.rev) ? undefined : version.draft,
    attachments: version.attachments?.map(
      (own) => stubs.find(({ blob, name }) => blob === own.blob && name === own.name) ?? own,
    ),
  }));
  return [...held, ...versions.filter(({ rev }) => !versionIn(entry, rev))];
}

/** Joins an entry of another replica on this device. Its unsent revisions stay unsent, unless they are known here. */
export function adopt(entry: Entry, other: Entry): Entry {
  const ours = readHistory(entry.history);
  const isNew = (revision: Revision) => !nodeOf(ours, revision) && !entry.refused?.some(({ rev }) => rev === revision);
  const theirs = readHistory(other.history);
  const next = {
    ...entry,
    versions: [...other.versions, ...entry.versions],
    unsent: [...(entry.unsent ?? []), ...(other.unsent?.filter(isNew) ?? [])],
    refused: [...(entry.refused ?? []), ...(other.refused?.filter(({ rev }) => isNew(rev)) ?? [])],
  };
  return withGraph(next, theirs.leaves.some(({ revision }) => isNew(revision)) ? union(ours, theirs) : ours);
}

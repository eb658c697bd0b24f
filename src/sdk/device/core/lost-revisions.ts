/**
 * Finds the revisions that the browser's offline replica (the device) has and its server node lacks: after a restore,
 * in a database that was created again, in a directory that was put back, or at a replica that lags. pulled-batch.ts
 * calls it during a pull.
 *
 * Each such occasion begins a comparison, and every entry is in doubt until the node has confirmed it. The node sends all its
 * documents again. For those that differ or do not come, the device asks by id, and then decides on each leaf that the node lacks:
 *
 *     purged, outside the selector, or a forgotten deletion   →  it goes
 *     the end of a side that added nothing to another one     →  it goes, and the rule decides anew
 *     made on this device                                     →  it is sent again
 *     another device's default                                →  it goes
 *     made by somebody else                                   →  it is kept in `refused` as `lost`, until a node has it or the app decides
 *
 * Another person's version is not sent unasked. It would get this person's name, this person may not be allowed to write it, and
 * the database may have been emptied on purpose.
 *
 * Invariants:
 * 1. An entry without unsent revisions that is not stale, and not in doubt, has the sides that the node last showed.
 * 2. A live leaf leaves an entry only for a descendant, into `refused`, or because the node has removed it on purpose.
 */

import { revisionWithAncestors } from '../../../core/document/graph/ancestors.ts';
import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  buildRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraph,
} from '../../../core/document/graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { isDefaultRevision } from '../../../core/document/merge/yielding-roots.ts';
import {
  formatRevisionHistory,
  parseRevisionHistory,
  type SyncedDocument,
  type SyncedDocumentRemovalInfo,
} from '../../../core/sync/synced-document.ts';
import {
  type DeviceDocumentEntry,
  encodeLeafHistory,
  findRevisionInDeviceEntry,
  replaceDeviceEntryGraph,
  requeueLostRevisions,
} from './document-entry.ts';
import { droppedWith } from './dropped-edits.ts';
import { lastStemmedGeneration } from './pulled-documents.ts';

/** The entry with only the revisions that the node will get. `applyPulledDocument` then adds those that the node has. */
export function reconcileLostRevisions(
  entry: DeviceDocumentEntry,
  { history, known, purged, removed, sides }: SyncedDocument & SyncedDocumentRemovalInfo,
): DeviceDocumentEntry {
  const ours = parseRevisionHistory(entry.history);
  const theirs = parseRevisionHistory(history || (known ?? ''));
  const stemmed = theirs.nodes.length > 0 ? lastStemmedGeneration(theirs) : 0;
  const lacks = (revision: RevisionId) => !findRevisionGraphNode(theirs, revision) && generationOf(revision) > stemmed;
  const own: RevisionId[] = [];
  const refused = [...(entry.refused ?? [])];
  let { dropped, isParty, keptApart } = entry;
  for (const leaf of ours.leaves) {
    const { deleted, revision: rev } = leaf;
    if (entry.unsent?.includes(rev) || !lacks(rev) || (removed?.includes(rev) ?? purged === 'yes')) continue;
    // A descendant is kept as lost already.
    if (entry.refused?.some(({ history }) => history?.split(' ').includes(rev))) continue;
    // The node may have refused the end of another side only for lack of this one.
    keptApart = undefined;
    const version = findRevisionInDeviceEntry(entry, rev);
    // The side that has its content may be lost too. Alone, this tombstone would delete the document.
    if (looksLikeDerivedTombstone(rev)) isParty ||= version?.isOwn;
    else if (version?.isOwn && !purged) own.push(rev);
    // A deletion matters only while the node shows the document. A default is nobody's loss, and the app seeds it again.
    else if (deleted ? sides > 0 : !isDefaultRevision(rev)) {
      const history = encodeLeafHistory(ours, leaf);
      const base = (history.split(' ').slice(1) as RevisionId[]).find((each) => !lacks(each));
      const lineage = revisionWithAncestors(ours, rev);
      const lost = ours.nodes.filter(({ revision }) => lineage.has(revision) && lacks(revision));
      dropped = droppedWith({ dropped }, lost);
      refused.push({
        rev,
        body: '{}',
        ...version,
        deleted,
        base,
        history,
        error: 'lost',
        reason: 'The node does not have this version.',
      });
    }
  }
  // An edit that is due again may have lost its content to later versions. As a leaf, it would hide the node's version.
  const canBeSent = (rev: RevisionId) =>
    findRevisionInDeviceEntry(entry, rev) || findRevisionGraphNode(ours, rev)?.deleted;
  const graph = pathsOf(ours, new Set([...(entry.unsent?.filter(canBeSent) ?? []), ...own]), stemmed);
  // The person stops seeing these values. If they return, a save that was made without them must not replace them.
  const ownWrites = entry.ownWrites?.filter(([, { rev }]) => !lacks(rev) || findRevisionGraphNode(graph, rev));
  const next = requeueLostRevisions({ ...entry, dropped, isParty, keptApart, ownWrites, refused }, own);
  return history ? { ...next, history: formatRevisionHistory(graph.nodes) } : replaceDeviceEntryGraph(next, graph);
}

/** A path names one parent of each ancestor, so a lost merge does not end its other sides at the node. */
function pathsOf({ nodes }: RevisionGraph, own: ReadonlySet<RevisionId>, stemmed: number): RevisionGraph {
  const needed = new Set<RevisionId | undefined>(own);
  return buildRevisionGraph(
    nodes.flatMap((node) => {
      const { parents, revision } = node;
      if (generationOf(revision) <= stemmed) return node;
      if (!needed.has(revision)) return [];
      needed.add(parents[0]);
      return own.has(revision) ? node : { ...node, parents: parents.slice(0, 1) };
    }),
  );
}

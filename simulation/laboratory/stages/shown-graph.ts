import { generationOf, type RevisionId } from '../../../src/core/document/graph/revision.ts';
import type { RevisionGraph } from '../../../src/core/document/graph/revision-graph.ts';
import type { ShownRevision } from '../happening.ts';

const revisionsMax = 12;

/** Nobody deletes here. Tombstones only tell that a merge has ended a branch, and are left out. */
export function shownGraph(
  { nodes }: RevisionGraph,
  textOf: (revision: RevisionId) => string | undefined,
): readonly ShownRevision[] {
  return nodes
    .filter(({ deleted }) => !deleted)
    .sort((a, b) => generationOf(a.revision) - generationOf(b.revision) || (a.revision < b.revision ? -1 : 1))
    .slice(-revisionsMax)
    .map(({ parents, revision }) => {
      const value = textOf(revision);
      return { revision, parents, ...(value !== undefined && { value }) };
    });
}

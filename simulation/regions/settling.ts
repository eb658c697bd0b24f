/** Settles conflicts by a rule, with the steps of src/database/conflicts/background-resolver.ts: it gives the revisions that end a conflict. */

import type { Revision } from '../../src/document/graph/revision.ts';
import { addRevision, isInConflict, nodeOf } from '../../src/document/graph/revision-graph.ts';
import { derivedTombstone } from '../../src/document/graph/tree-projection.ts';
import { settleByTime } from '../../src/document/merge/last-write-wins.ts';
import { mergeLeaves } from '../../src/document/merge/merge-leaves.ts';
import type { ResolvableLeaf, ResolverRule } from '../../src/document/merge/resolve.ts';
import type { History } from '../../src/document/merge/traced-marks.ts';
import { ruleNamed } from '../../src/document/text/text-rule.ts';
import { digest128 } from '../digest.ts';
import type { RegionsCanary } from './canaries.ts';
import { type Content, type HeldDocument, madeRevision, type ToldRevision } from './content.ts';

export type Resolver = ResolverRule | 'keep';

const emptyBody = new TextEncoder().encode('{}');

/** The ids of documents in conflict. */
export function conflictsIn({ documents }: Content): readonly string[] {
  return [...documents].flatMap(([id, { graph }]) => (isInConflict(graph) ? [id] : []));
}

/**
 * What a region knows of the sides of a conflict and decides by. Only last-write-wins looks at times. They may differ between regions:
 * a revision that a phone brings gets the time of its arrival.
 */
export function knownSides({ documents }: Content, id: string, rule: Resolver): string {
  const { bodies, graph } = documents.get(id)!;
  const sides = graph.leaves
    .filter((leaf) => !leaf.deleted)
    .map(({ revision }) => {
      const { stamp } = bodies.get(revision)!;
      const time = rule === 'last-write-wins' ? JSON.stringify(stamp) : '';
      return `${revision} ${time}`;
    });
  return `${id}: ${sides.join(', ')}`;
}

/** Empty: the rule leaves the conflict to people. */
export function settled(
  content: Content,
  id: string,
  { canary, rule }: { readonly canary: RegionsCanary; readonly rule: Resolver },
): readonly ToldRevision[] {
  const document = content.documents.get(id);
  if (document === undefined || rule === 'keep') return [];
  const live = document.graph.leaves.filter((leaf) => !leaf.deleted).map(({ revision }) => revision);
  if (live.length < 2) return [];
  const leaves = live.map((revision) => leafOf(document, revision));
  const told = canary.settlesByArrival === true ? inOrderOfArrival(document, leaves) : leaves;
  const settlement =
    rule === 'last-write-wins'
      ? settleByTime(told, digest128)
      : mergeLeaves({ rule: ruleNamed(rule), leaves: told, history: historyOf(document) });
  const { graph } = document;
  if (settlement.kind === 'ended')
    return settlement.revisions.map((parent) => {
      const revision = derivedTombstone(parent, digest128);
      return madeRevision(graph, { id, revision, parents: [parent], deleted: true, body: emptyBody });
    });
  if (settlement.kind !== 'merged') return [];
  let grown = graph;
  return [settlement.revision, ...(settlement.further ?? [])].map(({ body, deleted, parents, revision, stamp }) => {
    const made = madeRevision(grown, { id, revision, parents, deleted, body, stamp });
    grown = addRevision(grown, { revision, parents, deleted, stored: true }).graph;
    return made;
  });
}

function leafOf({ bodies, graph }: HeldDocument, revision: Revision): ResolvableLeaf {
  const { body, stamp } = bodies.get(revision)!;
  return { revision, deleted: nodeOf(graph, revision)!.deleted, attachments: [], body, stamp };
}

/** These regions keep no marks, like nodes that hear of each other only through CouchDB. */
function historyOf({ bodies, graph }: HeldDocument): History {
  const contentOf = (revision: Revision) => {
    const held = bodies.get(revision);
    return held && { body: held.body, attachments: [] };
  };
  return { graph, contentOf, marksOf: () => undefined, digest: digest128 };
}

/** A planted bug: the side that arrived first gets the latest time. */
function inOrderOfArrival({ bodies }: HeldDocument, leaves: readonly ResolvableLeaf[]): readonly ResolvableLeaf[] {
  const arrived = [...bodies.keys()];
  return leaves.map((leaf) => {
    const ms = arrived.length - arrived.indexOf(leaf.revision);
    return { ...leaf, stamp: { ms, counter: 0, node: 'any' } };
  });
}

/** Settles conflicts by a rule, with the steps of src/storage/database/conflicts/background-resolver.ts: it gives the revisions that end a conflict. */

import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import { addRevision, findRevisionGraphNode, isInConflict } from '../../src/core/document/graph/revision-graph.ts';
import { derivedTombstoneIdOf } from '../../src/core/document/graph/tree-projection.ts';
import type { ConflictResolverName, ResolvableLeaf } from '../../src/core/document/merge/conflict-resolution.ts';
import type { FieldWriteIdAllocator } from '../../src/core/document/merge/edit-field-versions.ts';
import type { FieldRules } from '../../src/core/document/merge/field-rules.ts';
import { resolveByLastWriteWins } from '../../src/core/document/merge/last-write-wins.ts';
import { mergeConflictingLeaves } from '../../src/core/document/merge/merge-leaves.ts';
import { fieldVersionsForLocalEdit } from '../../src/core/document/merge/recorded-field-versions.ts';
import type { DocumentHistoryReader } from '../../src/core/document/merge/traced-field-versions.ts';
import { mergeRuleOfResolver } from '../../src/core/document/text/text-merge-rule.ts';
import { digest128 } from '../digest.ts';
import type { RegionsCanary } from './canaries.ts';
import { type HeldDocument, join, madeRevision, type SimulatedReplicaContent, type ToldRevision } from './content.ts';

export type ResolverSetting = ConflictResolverName | 'keep';

export interface ResolverOptions {
  readonly rule: ResolverSetting;
  readonly fields?: FieldRules | undefined;
  readonly canary: RegionsCanary;
}

const emptyBody = new TextEncoder().encode('{}');

/** The ids of documents in conflict. */
export function conflictsIn({ documents }: SimulatedReplicaContent): readonly string[] {
  return [...documents].flatMap(([id, { graph }]) => (isInConflict(graph) ? [id] : []));
}

/**
 * What a region knows of the sides of a conflict and decides by. Only last-write-wins looks at times. They may differ between regions:
 * a revision that a phone brings gets the time of its arrival.
 */
export function knownSides({ documents }: SimulatedReplicaContent, id: string, rule: ResolverSetting): string {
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
export function resolvingRevisions(
  content: SimulatedReplicaContent,
  id: string,
  { canary, fields, rule }: ResolverOptions,
): readonly ToldRevision[] {
  const document = content.documents.get(id);
  if (document === undefined || rule === 'keep') return [];
  const live = document.graph.leaves.filter((leaf) => !leaf.deleted).map(({ revision }) => revision);
  if (live.length < 2) return [];
  const leaves = live.map((revision) => leafOf(document, revision));
  const told = canary.resolvesByArrival === true ? inOrderOfArrival(document, leaves) : leaves;
  const resolution =
    rule === 'last-write-wins'
      ? resolveByLastWriteWins(told, digest128, document.graph)
      : mergeConflictingLeaves({ rule: mergeRuleOfResolver(rule), leaves: told, history: historyOf(document, fields) });
  const { graph } = document;
  if (resolution.kind === 'ended')
    return resolution.revisions.map((parent) => {
      const revision = derivedTombstoneIdOf(parent, digest128);
      return madeRevision(graph, { id, revision, parents: [parent], deleted: true, body: emptyBody });
    });
  if (resolution.kind !== 'merged') return [];
  let grown = graph;
  return [resolution.revision, ...(resolution.further ?? [])].map(
    ({ body, deleted, marks, parents, revision, stamp }) => {
      const made = madeRevision(grown, { id, revision, parents, deleted, body, stamp, ...(fields && { marks }) });
      grown = addRevision(grown, { revision, parents, deleted, stored: true }).graph;
      return made;
    },
  );
}

/** Gives a new edit its field versions, which say what it has added to each counter and set. */
export function withFieldVersions(
  content: SimulatedReplicaContent,
  edit: ToldRevision,
  fields: FieldRules,
  runs: FieldWriteIdAllocator,
): ToldRevision {
  const history = historyOf(join(content, edit).documents.get(edit.id)!, fields);
  return { ...edit, marks: fieldVersionsForLocalEdit(history, edit.revision, { digest: digest128, runs }) };
}

function leafOf({ bodies, graph }: HeldDocument, revision: RevisionId): ResolvableLeaf {
  const { body, stamp } = bodies.get(revision)!;
  return { revision, deleted: findRevisionGraphNode(graph, revision)!.deleted, attachments: [], body, stamp };
}

/** Without rules, these regions keep no marks, like nodes that hear of each other only through CouchDB. */
function historyOf({ bodies, graph }: HeldDocument, rules: FieldRules | undefined): DocumentHistoryReader {
  const contentOf = (revision: RevisionId) => {
    const held = bodies.get(revision);
    return held && { body: held.body, attachments: [] };
  };
  return { graph, contentOf, fieldVersionsOf: (revision) => bodies.get(revision)?.marks, digest: digest128, rules };
}

/** A planted bug: the side that arrived first gets the latest time. */
function inOrderOfArrival({ bodies }: HeldDocument, leaves: readonly ResolvableLeaf[]): readonly ResolvableLeaf[] {
  const arrived = [...bodies.keys()];
  return leaves.map((leaf) => {
    const ms = arrived.length - arrived.indexOf(leaf.revision);
    return { ...leaf, stamp: { ms, counter: 0, node: 'any' } };
  });
}

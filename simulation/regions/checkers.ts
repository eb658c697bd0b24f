/** Checks what multi-leader databases promise with regions, from the writes of clients and the contents of all nodes. */

import { findRevisionGraphNode } from '../../src/core/document/graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../../src/core/document/graph/tree-projection.ts';
import type { Violation } from '../history.ts';
import type { SimulatedReplicaContent } from './content.ts';
import type { RegionsRecord } from './history.ts';

export interface FinalNode {
  readonly name: string;
  readonly region: string;
  readonly content: SimulatedReplicaContent;
}

export interface RegionsEvidence {
  readonly records: readonly RegionsRecord[];
  readonly nodes: readonly FinalNode[];
  readonly phones: readonly Pick<FinalNode, 'name' | 'content'>[];
}

const decoder = new TextDecoder();

/** Each acknowledged write is on every node, and has replaced the revision that it was made from. */
export function checkWrites({ nodes, records }: RegionsEvidence): Violation[] {
  return records.flatMap((record) => nodes.flatMap((node) => lossOn(node, record)));
}

function lossOn({ content, name }: FinalNode, record: RegionsRecord): Violation[] {
  const { at, base, deleted, id, place, revision } = record;
  if (revision === undefined) return [];
  const graph = content.documents.get(id)?.graph;
  const node = graph && findRevisionGraphNode(graph, revision);
  const what = `${revision} of ${id}, which ${place} acknowledged`;
  if (graph === undefined || node === undefined)
    return [{ checker: 'durability', message: `${name} lacks ${what}`, at }];
  const isLeaf = (one: string | undefined) => graph.leaves.some((leaf) => leaf.revision === one);
  if (deleted && isLeaf(revision) && !node.deleted)
    return [{ checker: 'deletions', message: `${name} shows the deletion ${what}, as a document`, at }];
  if (!isLeaf(base)) return [];
  return [{ checker: 'durability', message: `${name} still shows ${base} beside ${what}`, at }];
}

/** A region acknowledges a write when the majority of its own nodes has it. */
export function checkMajorities({ nodes, phones, records }: RegionsEvidence): Violation[] {
  return records.flatMap(({ at, durableOn, id, place, revision }) => {
    if (revision === undefined || phones.some(({ name }) => name === place)) return [];
    const own = nodes.filter(({ region }) => region === place).map(({ name }) => name);
    const holders = own.filter((name) => durableOn.includes(name));
    if (2 * holders.length > own.length) return [];
    const message = `${place} acknowledged ${revision} of ${id} when only ${holders.join(', ') || 'no node'} of ${own.join(', ')} had it`;
    return [{ checker: 'majority', message, at }];
  });
}

/** The nodes of a region count changes alike. */
export function checkSequences({ nodes }: RegionsEvidence): Violation[] {
  return nodes.flatMap((node) => {
    const first = nodes.find(({ region }) => region === node.region)!;
    const [here, there] = [node, first].map(({ content }) => renderSequences(content));
    if (here === there) return [];
    return [{ checker: 'sequences', message: `${first.name} has ${there}, ${node.name} has ${here}` }];
  });
}

function renderSequences({ documents, sequence }: SimulatedReplicaContent): string {
  const places = [...documents].map(([id, document]) => `${id} at ${document.sequence}`).sort();
  return `${sequence} changes: ${places.join(', ')}`;
}

/** All nodes have equal leaves, and thereby equal winners. Phones have the live ones. */
export function checkEquality({ nodes, phones }: RegionsEvidence): Violation[] {
  const [first] = nodes;
  if (first === undefined) return [];
  const differences = (other: Pick<FinalNode, 'name' | 'content'>, isPhone: boolean): Violation[] => {
    const [here, there] = [first, other].map(({ content }) => shownLeaves(content, isPhone));
    const only = (some: ReadonlySet<string>, others: ReadonlySet<string>) =>
      [...some].filter((leaf) => !others.has(leaf)).join(', ') || 'nothing';
    const [onlyHere, onlyThere] = [only(here!, there!), only(there!, here!)];
    if (onlyHere === onlyThere) return [];
    const message = `${first.name} alone shows ${onlyHere}; ${other.name} alone shows ${onlyThere}`;
    return [{ checker: 'convergence', message }];
  };
  return [...nodes.flatMap((node) => differences(node, false)), ...phones.flatMap((phone) => differences(phone, true))];
}

/**
 * The winner is marked. Derived tombstones only end the branches of a merge for CouchDB's clients. A replica stores one if it arrives
 * before the merge, and the others derive it, unless the branch went on elsewhere.
 */
function shownLeaves({ documents }: SimulatedReplicaContent, isOnlyLive: boolean): ReadonlySet<string> {
  const shown = [...documents].flatMap(([id, { bodies, graph }]) => {
    const leaves = graph.leaves.filter((leaf) =>
      leaf.deleted ? !isOnlyLive && !looksLikeDerivedTombstone(leaf.revision) : true,
    );
    return leaves.map((leaf) => {
      const label = leaf === graph.leaves[0] ? 'winner' : 'leaf';
      const body = leaf.deleted ? 'deleted' : decoder.decode(bodies.get(leaf.revision)?.body);
      return `${label} ${id} ${leaf.revision} ${body}`;
    });
  });
  return new Set(shown);
}

/** Once nobody edits, settling conflicts comes to an end. `before` is the number of revisions when everything was mended. */
export function checkBounds(
  { nodes, records }: RegionsEvidence,
  { isCalm }: { readonly isCalm: boolean },
): Violation[] {
  if (!isCalm) return [{ checker: 'bounds', message: 'the regions never stop making revisions' }];
  const [first] = nodes;
  const revisions = [...first!.content.documents.values()].reduce((sum, { graph }) => sum + graph.nodes.length, 0);
  const most = revisionsPerEdit * records.length;
  return revisions <= most
    ? []
    : [{ checker: 'bounds', message: `${records.length} edits became ${revisions} revisions` }];
}

const revisionsPerEdit = 2;

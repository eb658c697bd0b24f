/**
 * Chooses the nodes that own a leaderless database, and their fallback nodes. The cluster calls it for a new database,
 * and `LeaderlessReplicaSetRegistry` on each node.
 *
 * Rendezvous hashing (Thaler and Ravishankar, 1998): every node's name is hashed together with the database's, and the hashes
 * give the order of the nodes.
 *
 *     carts:  n3 (07…)  n1 (5c…)  n5 (91…) │ n2 (b0…)  n4 (e8…)
 *             └──────── owners, N = 3 ────┘   └ fallback nodes, first n2
 *
 * All nodes compute the same order, and each database has an order of its own. When a node comes or goes, only its own place
 * changes, so at most one owner changes. Names decide the placement, so a node with a wiped disk still owns the same databases.
 */

import type { DigestFunction } from '../document/graph/revision.ts';

export interface ReplicaPlacement {
  /** Nodes that hold the database. The order says nothing about their speed. */
  readonly owners: readonly string[];
  /** Nodes that may take a write for an owner that does not answer, in this order. */
  readonly fallbackNodes: readonly string[];
}

export interface ReplicaPlacementInput {
  /** Names the database for as long as it exists, equally on all nodes. */
  readonly database: string;
  /** Names of all nodes, in any order. */
  readonly nodes: readonly string[];
  /** Number of owners. */
  readonly n: number;
}

const encoder = new TextEncoder();

export function computeReplicaPlacement(
  { database, nodes, n }: ReplicaPlacementInput,
  digest: DigestFunction,
): ReplicaPlacement {
  const scored = nodes.map((node) => ({ node, score: digest(encoder.encode(JSON.stringify([database, node]))) }));
  scored.sort((a, b) => compareTexts(a.score, b.score) || compareTexts(a.node, b.node));
  const ordered = scored.map(({ node }) => node);
  return { owners: ordered.slice(0, n), fallbackNodes: ordered.slice(n) };
}

function compareTexts(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

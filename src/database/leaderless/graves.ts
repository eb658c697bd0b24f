/**
 * The record of a grave: the facts that a leaderless database keeps about a document that was deleted everywhere and
 * then forgotten. Its key has only a digest of the id. leaderless/core/graves.ts explains its use.
 */

import { decodeGraph } from '../../document/graph/graph-codec.ts';
import type { Revision } from '../../document/graph/revision.ts';
import type { RevisionGraph } from '../../document/graph/revision-graph.ts';
import { tombstonesGraph } from '../../leaderless/core/graves.ts';

/** An encoded graph begins with its version, which is lower than any digit that a revision can begin with. */
const versionMax = 0x2f;

/** Earlier builds wrote only the tombstones, separated by commas. */
export function decodeGrave(bytes: Uint8Array): RevisionGraph {
  if (bytes[0]! <= versionMax) return decodeGraph(bytes);
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
  return tombstonesGraph(text.split(',') as Revision[]);
}

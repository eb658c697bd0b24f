/** The rare questions between replicas, as JSON. */

import { DamagedGraphError } from '../../document/graph/graph-bytes.ts';
import { decodeGraph, encodeGraph } from '../../document/graph/graph-codec.ts';
import { GarbageError } from '../../peers/peer-frames.ts';
import type { ReplicaStanding } from '../../services/leaderless-services.ts';
import { type Grave, graveOf } from '../core/graves.ts';

/** A node without the database tells only `members`. */
export interface ToldStanding extends ReplicaStanding {
  /** Number of live documents on the replica. */
  readonly documents?: number;
  /** Whether it has noted that all copies were lost. Nodes before 0.5.0 never say so. */
  readonly hasLostData?: boolean;
  /** The nodes that it counts as members of the cluster. */
  readonly members: readonly string[];
  /** Whether it counts itself as an owner. */
  readonly isOwner?: boolean;
  /** The nodes that it counts as owners. */
  readonly owners?: readonly string[];
}

export interface ToldGrave {
  readonly idDigest: string;
  /** In base64, as document/graph/graph-codec.ts writes it. */
  readonly graph: string;
}

export type Question =
  /** Asks for attachment contents: their chunks come as frames of their own, before the answer. */
  | { readonly op: 'contents'; readonly identity: string; readonly blobs: readonly string[] }
  /** Tells of documents that are deleted and forgotten; the receiver judges its own copies by these graves. */
  | { readonly op: 'bury'; readonly identity: string; readonly graves: readonly ToldGrave[] }
  /** Asks whether the replica has everything that it once acknowledged. */
  | { readonly op: 'standing'; readonly identity: string }
  /** Asks to remove these revisions as if they had never existed. */
  | {
      readonly op: 'purge';
      readonly identity: string;
      readonly request: readonly (readonly [id: string, revisions: readonly string[]])[];
    };

export type Answer =
  | { readonly kind: 'done' }
  | ({ readonly kind: 'standing' } & ToldStanding)
  | {
      readonly kind: 'purged';
      readonly purged: readonly (readonly [id: string, revisions: readonly string[]])[];
    };

export function toldGrave({ graph, idDigest }: Grave): ToldGrave {
  return { idDigest, graph: Buffer.from(encodeGraph(graph)).toString('base64') };
}

/** @throws GarbageError */
export function heardGrave({ graph, idDigest }: ToldGrave): Grave {
  return graveFromBytes(idDigest, Buffer.from(graph, 'base64'));
}

/** @throws GarbageError */
export function graveFromBytes(idDigest: string, bytes: Uint8Array): Grave {
  try {
    return graveOf(idDigest, decodeGraph(bytes));
  } catch (cause) {
    if (cause instanceof DamagedGraphError) throw new GarbageError('a grave that is none', { cause });
    throw cause;
  }
}

export function encodeQuestion(question: Question): Uint8Array {
  return Buffer.from(JSON.stringify(question));
}

/** The bytes come from a node of the same cluster, so the shape of the JSON is trusted. @throws GarbageError */
export function decodeQuestion(bytes: Uint8Array): Question {
  return decodeJson(bytes) as Question;
}

export function encodeAnswer(answer: Answer): Uint8Array {
  return Buffer.from(JSON.stringify(answer));
}

/** @throws GarbageError */
export function decodeAnswer(bytes: Uint8Array): Answer {
  return decodeJson(bytes) as Answer;
}

function decodeJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString());
  } catch (error) {
    throw new GarbageError('a question that is no JSON', { cause: error });
  }
}

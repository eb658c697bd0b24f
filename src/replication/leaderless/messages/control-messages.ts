/** Declares the rare JSON requests between leaderless replicas, which bootstrap, purge and anti-entropy send. */

import { DamagedRevisionGraphError } from '../../../core/document/graph/graph-bytes.ts';
import { decodeRevisionGraph, encodeRevisionGraph } from '../../../core/document/graph/graph-codec.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { createDocumentGrave, type DeletedDocumentGrave } from '../../../core/leaderless/graves.ts';
import { purgePageFieldShapes, replicatedPurgesShape } from '../../cluster/purge-codec.ts';
import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import { declarePeerRequest } from '../../peers/typed-requests.ts';
import type { ReplicaBootstrapProgress } from '../../services/leaderless-services.ts';

export type ReplicaControlRequest = DecodedValueOf<typeof replicaControlPeerRequest.request>;
export type ReplicaControlResponse = DecodedValueOf<typeof replicaControlPeerRequest.response>;
export type ReplicaCaughtUpStatus = Omit<Extract<ReplicaControlResponse, { kind: 'standing' }>, 'kind'>;
type GraveJson = DecodedValueOf<typeof grave>;

const identity = json.string;
/** `graph` is in base64, as document/graph/graph-codec.ts writes it. */
const grave = json.object({ idDigest: json.string, graph: json.string });

const purgeRequest = json.array(json.tuple(json.string, json.strings));

const bootstrapProgress = json.objectOf<ReplicaBootstrapProgress>({
  startedAtMs: json.number,
  present: json.string.nullable(),
  taken: json.array(json.object({ node: json.string, isWhole: json.boolean })),
  needed: json.number,
  documents: json.number,
  expected: json.number.nullable(),
  error: json.string.nullable(),
});

export const replicaControlPeerRequest = declarePeerRequest('replicaControl', {
  request: json.union('op', {
    /** Asks for attachment contents: their chunks come as frames of their own, before the answer. */
    contents: { identity, blobs: json.strings },
    /** Tells of documents that are deleted and forgotten; the receiver checks its own copies against these graves. */
    bury: { identity, graves: json.array(grave) },
    /** Asks for the replica's readiness. This key, `isWhole` (caught up) and `fill` (bootstrap) are part of the format. */
    standing: { identity },
    /** Asks to remove these revisions as if they had never existed. Nodes before 0.5.0 know only `request`. */
    purge: {
      identity,
      request: purgeRequest,
      /** What the owners have planned for the request. */
      purges: replicatedPurgesShape.optional(),
      /** Asks only what the replica would purge for this request. */
      plan: purgeRequest.optional(),
      /** Asks only for the replica's purges after this cursor. */
      after: json.string.optional(),
    },
  }),
  response: json.union('kind', {
    done: {},
    /** A node without the database tells only `isWhole` and `members`. */
    standing: {
      isWhole: json.boolean,
      fill: bootstrapProgress.optional(),
      /** Number of live documents on the replica. */
      documents: json.number.optional(),
      /** Whether it has recorded that all copies were lost. Nodes before 0.5.0 never say so. */
      hasLostData: json.boolean.optional(),
      /** The nodes that it counts as members of the cluster. */
      members: json.strings,
      /** Whether it counts itself as an owner. */
      isOwner: json.boolean.optional(),
      /** The nodes that it counts as owners. */
      owners: json.strings.optional(),
    },
    purged: {
      purged: json.array(json.tuple(json.string, json.array(json.stringOf<RevisionId>()))),
      planned: replicatedPurgesShape.optional(),
      page: json.object(purgePageFieldShapes).optional(),
    },
  }),
  timeoutMs: 5_000,
});

export function graveToJson({ graph, idDigest }: DeletedDocumentGrave): GraveJson {
  return { idDigest, graph: Buffer.from(encodeRevisionGraph(graph)).toString('base64') };
}

/** @throws MalformedMessageError */
export function graveFromJson({ graph, idDigest }: GraveJson): DeletedDocumentGrave {
  return graveFromBytes(idDigest, Buffer.from(graph, 'base64'));
}

/** @throws MalformedMessageError */
export function graveFromBytes(idDigest: string, bytes: Uint8Array): DeletedDocumentGrave {
  try {
    return createDocumentGrave(idDigest, decodeRevisionGraph(bytes));
  } catch (cause) {
    if (cause instanceof DamagedRevisionGraphError) throw new MalformedMessageError('a grave that is none', { cause });
    throw cause;
  }
}

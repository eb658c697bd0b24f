/** The questions to a replica, of clients and of replications, and its answers. */

import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import {
  changesSince,
  missingOf,
  type NamedRevisions,
  nameOfLink,
  openRevisions,
  type ReplicationEndpointNames,
  type SavedCheckpoint,
  type SimulatedEdit,
  type SimulatedReplicaContent,
  type ToldRevision,
  told,
} from './content.ts';

export type RegionReadRequest =
  | { readonly kind: 'read'; readonly id: string }
  | { readonly kind: 'changes'; readonly since: number; readonly limit: number }
  | { readonly kind: 'missing'; readonly named: NamedRevisions }
  | { readonly kind: 'fetch'; readonly wanted: NamedRevisions }
  | { readonly kind: 'read_checkpoint'; readonly link: ReplicationEndpointNames };

export type RegionWriteRequest =
  | { readonly kind: 'edit'; readonly edit: SimulatedEdit }
  /** Revisions that were made elsewhere. */
  | { readonly kind: 'write'; readonly revisions: readonly ToldRevision[] }
  /** Refused as `changed` unless the replica has the version before this one. */
  | { readonly kind: 'save_checkpoint'; readonly saved: SavedCheckpoint };

/** `commit` is answered once all earlier writes are durable and can be read. */
export type RegionRequest = RegionReadRequest | RegionWriteRequest | { readonly kind: 'commit' };

export type RegionResponse =
  | { readonly kind: 'leaves'; readonly leaves: readonly ToldRevision[] }
  | {
      readonly kind: 'written';
      readonly revision: RevisionId;
      /** The nodes that had the write on their disks by then. */
      readonly durableOn: readonly string[];
    }
  | { readonly kind: 'conflict' }
  | {
      readonly kind: 'changes';
      readonly rows: NamedRevisions;
      readonly through: number;
      readonly pending: number;
    }
  | { readonly kind: 'missing'; readonly named: NamedRevisions }
  | { readonly kind: 'fetched'; readonly revisions: readonly ToldRevision[] }
  | { readonly kind: 'done' }
  | { readonly kind: 'checkpoint'; readonly saved: SavedCheckpoint | undefined }
  | { readonly kind: 'changed' }
  /** Nothing happened. The leader, if the node knows one, can do it. */
  | { readonly kind: 'refused'; readonly leader: string | undefined }
  /** It may have happened. */
  | { readonly kind: 'unknown' };

/** One end of a replication, or the server of a client. It may never answer. */
export type SendRegionRequest = (request: RegionRequest, answer: (answer: RegionResponse) => void) => void;

export function answerFrom(content: SimulatedReplicaContent, request: RegionReadRequest): RegionResponse {
  switch (request.kind) {
    case 'read': {
      const document = content.documents.get(request.id);
      const leaves = document?.graph.leaves ?? [];
      return {
        kind: 'leaves',
        leaves: leaves.flatMap((leaf) => told(request.id, document!, leaf.revision) ?? []),
      };
    }
    case 'changes':
      return { kind: 'changes', ...changesSince(content, request.since, request.limit) };
    case 'missing':
      return { kind: 'missing', named: missingOf(content, request.named) };
    case 'fetch':
      return { kind: 'fetched', revisions: openRevisions(content, request.wanted) };
    case 'read_checkpoint':
      return { kind: 'checkpoint', saved: content.checkpoints.get(nameOfLink(request.link)) };
  }
}

/** The questions to a replica, of clients and of replications, and its answers. */

import type { Revision } from '../../src/document/graph/revision.ts';
import {
  type Content,
  changesSince,
  type Edit,
  type Link,
  missingOf,
  type NamedRevisions,
  nameOfLink,
  openRevisions,
  type SavedCheckpoint,
  type ToldRevision,
  told,
} from './content.ts';

export type Reading =
  | { readonly kind: 'read'; readonly id: string }
  | { readonly kind: 'changes'; readonly since: number; readonly limit: number }
  | { readonly kind: 'missing'; readonly named: NamedRevisions }
  | { readonly kind: 'fetch'; readonly wanted: NamedRevisions }
  | { readonly kind: 'read_checkpoint'; readonly link: Link };

export type Writing =
  | { readonly kind: 'edit'; readonly edit: Edit }
  /** Revisions that were made elsewhere. */
  | { readonly kind: 'write'; readonly revisions: readonly ToldRevision[] }
  /** Refused as `changed` unless the replica has the version before this one. */
  | { readonly kind: 'save_checkpoint'; readonly saved: SavedCheckpoint };

/** `commit` is answered once all earlier writes are durable and can be read. */
export type Question = Reading | Writing | { readonly kind: 'commit' };

export type Answer =
  | { readonly kind: 'leaves'; readonly leaves: readonly ToldRevision[] }
  | {
      readonly kind: 'written';
      readonly revision: Revision;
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
export type Ask = (question: Question, answer: (answer: Answer) => void) => void;

export function answerFrom(content: Content, question: Reading): Answer {
  switch (question.kind) {
    case 'read': {
      const document = content.documents.get(question.id);
      const leaves = document?.graph.leaves ?? [];
      return {
        kind: 'leaves',
        leaves: leaves.flatMap((leaf) => told(question.id, document!, leaf.revision) ?? []),
      };
    }
    case 'changes':
      return { kind: 'changes', ...changesSince(content, question.since, question.limit) };
    case 'missing':
      return { kind: 'missing', named: missingOf(content, question.named) };
    case 'fetch':
      return { kind: 'fetched', revisions: openRevisions(content, question.wanted) };
    case 'read_checkpoint':
      return { kind: 'checkpoint', saved: content.checkpoints.get(nameOfLink(question.link)) };
  }
}

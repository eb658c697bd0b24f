/** The observations of the clients in a leaderless run. Checkers judge them, together with the facts of the oracle. */

import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import type { ReadAnswer, WriteAnswer } from './messages.ts';

export interface LeaderlessWrite {
  readonly kind: 'write';
  readonly client: string;
  readonly id: string;
  readonly settings: LeaderlessSettings;
  readonly deleted: boolean;
  readonly invokedAt: number;
  /** `none`: the client got no answer. */
  readonly answer: WriteAnswer | { readonly kind: 'none' } | { readonly kind: 'down' };
  readonly at: number;
  /** Nodes of the answer that did not have the write on their disks when the client was told. */
  readonly missingOn: readonly string[];
}

export interface LeaderlessRead {
  readonly kind: 'read';
  readonly client: string;
  readonly id: string;
  readonly settings: LeaderlessSettings;
  readonly invokedAt: number;
  readonly answer: ReadAnswer | { readonly kind: 'none' } | { readonly kind: 'down' };
  readonly at: number;
}

export type LeaderlessRecord = LeaderlessWrite | LeaderlessRead;

/** The state of one owner at the end. */
export interface FinalReplica {
  readonly node: string;
  readonly documents: ReadonlyMap<string, readonly { readonly revision: RevisionId; readonly deleted: boolean }[]>;
  readonly graves: readonly RevisionId[];
  readonly quarantined: readonly RevisionId[];
  /** Revisions that are kept as hints for other nodes. */
  readonly hinted: readonly RevisionId[];
}

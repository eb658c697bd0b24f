/**
 * The record of a run, as plain JSON. Traces of real writes have the same shape.
 *
 * Times are whole microseconds since the beginning. A value is the text of a document, which may have several lines.
 */

import type { LabAction } from './setup.ts';

export type LabEvent = {
  /** The index in the list of the run, which is ordered by time. */
  readonly id: number;
  readonly at: number;
  /** The earlier happening that led to this one. Only `acted` and `timer` may have none. */
  readonly cause?: number;
} & LabEventPayload;

export type LabEventPayload =
  /** The action names places, never roles. */
  | { readonly kind: 'acted'; readonly action: LabAction; readonly by: 'script' | 'person' }
  /** A timer of this place ran out. Timers without consequences are left out. */
  | { readonly kind: 'timer'; readonly node: string }
  | {
      readonly kind: 'sent';
      readonly from: string;
      readonly to: string;
      readonly message: LabMessage;
      /** The time of its `arrived` or `lost`, which may be after the end of the run. */
      readonly arrivesAt: number;
    }
  | { readonly kind: 'arrived'; readonly sent: number }
  /** Its cause is the action that cut the line or killed the receiver. */
  | { readonly kind: 'lost'; readonly sent: number; readonly reason: 'cut' | 'down' }
  /** The disk of the node finished a write. */
  | { readonly kind: 'persisted'; readonly node: string }
  | { readonly kind: 'changed'; readonly node: string; readonly state: NodeState }
  | { readonly kind: 'answered'; readonly client: string; readonly answer: LabClientResponse };

export type LabEventOf<Kind extends LabEvent['kind']> = Extract<LabEvent, { readonly kind: Kind }>;

/** The content of a message. */
export interface LabMessage {
  /** The key of its words in `Run.messages`. */
  readonly kind: string;
  /** `routine`: heartbeats and other messages that also flow while nothing happens. */
  readonly topic: 'client' | 'replication' | 'election' | 'repair' | 'routine';
  readonly epoch?: number;
  /** The id of the client's request that it carries or answers. */
  readonly asked?: number;
  /** The values of documents that it carries. */
  readonly values: readonly string[];
  /** The members of the message, with the names that the code gives them. */
  readonly detail?: unknown;
}

/** A node or a phone. A node that is down shows the data that it had last. */
export interface NodeState {
  readonly status: 'up' | 'down' | 'paused';
  /** `replica` and `stand_in` belong to leaderless databases. */
  readonly role: 'leader' | 'follower' | 'candidate' | 'replica' | 'stand_in' | 'phone';
  readonly epoch?: number;
  /** Single-leader only. A new node has no vote until it has caught up. */
  readonly isVoter?: boolean;
  /** The last entries. Only nodes of a single-leader database show a log. */
  readonly log?: readonly LogCell[];
  readonly documents: readonly ShownDocument[];
  /** Values that wait here for another node: hints, or the writes of a deposed leader. */
  readonly kept: readonly string[];
  /** The nodes from which this one copies. Only a multi-leader database with a named topology shows them. */
  readonly sources?: readonly string[];
  /** The first digits of the digests that this node last gave to a check, one for each range of ids. */
  readonly digests?: readonly string[];
  /** The wrong copies that this node's last check has found. Absent: it has no verdict. */
  readonly odd?: readonly { readonly node: string; readonly document: string }[];
}

export interface LogCell {
  readonly index: number;
  readonly epoch: number;
  /** A written value, or the kind of member that a new node becomes. Absent: the entry begins an epoch. */
  readonly value?: string;
  /** The value came back from a deposed leader, and does not become current. */
  readonly isBranch?: boolean;
  readonly isCommitted: boolean;
}

export interface ShownDocument {
  readonly id: string;
  /** The values of the leaves, the winner first. More than one is a conflict. */
  readonly values: readonly string[];
  /** Single-leader only: writes that came back from a deposed leader as closed branches. */
  readonly branches?: readonly string[];
  /** The last revisions, parents first. Multi-leader databases show them, and some leaderless ones. */
  readonly graph?: readonly ShownRevision[];
}

export interface ShownRevision {
  readonly revision: string;
  readonly parents: readonly string[];
  /** Absent: this replica knows only the name of the revision. */
  readonly value?: string;
}

/** The end of a client's request. */
export interface LabClientResponse {
  readonly request: 'write' | 'read';
  /**
   * `refused`, `conflict`: nothing was written. `partial`: fewer than W replicas confirmed the write. `unknown`: the node cannot
   * tell whether the write will last. `silence`: the client stopped waiting, and a write may have happened.
   */
  readonly outcome: 'ok' | 'refused' | 'conflict' | 'partial' | 'unknown' | 'silence';
  /** The id of the happening with which the request began. */
  readonly asked: number;
  /** The node that was asked last. */
  readonly node: string;
  readonly document: string;
  /** The value to write, or the values that were read, the winner first. */
  readonly values: readonly string[];
  /** The nodes that had a write on disk when it was acknowledged, or whose replicas answered a read. */
  readonly copies: readonly string[];
}

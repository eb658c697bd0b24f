/** The requests of clients to a simulated node, and its answers. */

import type { AckPolicyWithTimeout } from '../src/replication/log/group/raft/ack-policy.ts';
import type { AckPromise, ReadLevel, TransactionResult } from './history.ts';

export interface WriteRequest {
  readonly document: string;
  readonly expected: number;
  readonly value: number;
  readonly ack: AckPolicyWithTimeout;
}

export type WriteAnswer =
  | {
      readonly kind: 'acknowledged';
      readonly index: number;
      readonly term: number;
      readonly leader: string;
      readonly ack: AckPromise;
      /** The leader's members that really had the write on their disks at that moment. */
      readonly durableOn: readonly string[];
      readonly lineage: number;
    }
  | { readonly kind: 'conflict'; readonly index: number; readonly lineage: number }
  | { readonly kind: 'refused'; readonly leader: string | undefined }
  | { readonly kind: 'unknown' };

export type TransactionAnswer = TransactionResult | { readonly kind: 'try_again'; readonly leader: string | undefined };

export interface ReadRequest {
  readonly document: string;
  readonly level: ReadLevel;
  /** With `session`: the lowest index from which the read may be answered. */
  readonly after: number;
  /** With `bounded`: the greatest allowed age of the state. */
  readonly staleMsMax: number;
}

export type ReadAnswer =
  | { readonly kind: 'answered'; readonly value: number; readonly index: number; readonly lineage: number }
  | { readonly kind: 'refused' };

export type ResponseCallback<Told> = (told: Told) => void;

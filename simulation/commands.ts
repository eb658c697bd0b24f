/** The commands in the simulated replicas' logs, as bytes, and the messages that replicas exchange besides Raft's. */

import type { RaftLogEntry, RaftSnapshotMetadata } from '../src/replication/log/group/raft/log-entry.ts';
import type { RaftMessage } from '../src/replication/log/group/raft/messages.ts';

export type SimulatedLogCommand =
  | WriteCommand
  | { readonly kind: 'transaction'; readonly writes: readonly string[]; readonly value: number }
  /** A write that left the log of a deposed leader is recovered: as the current value, or as a branch. */
  | (Omit<WriteCommand, 'kind' | 'isToldEarly'> & {
      readonly kind: 'recovered';
      readonly isCurrent: boolean;
    });

export interface WriteCommand {
  readonly kind: 'write';
  readonly document: string;
  /** The document's value when this is applied, which the leader has checked. */
  readonly expected: number;
  readonly value: number;
  /** Whether its client may get an answer before the write is committed. */
  readonly isToldEarly: boolean;
}

/** Simulated documents have no histories. So a transaction also writes this document, by which its repetition is recognised. */
export function traceDocument(value: number): string {
  return `made-${value}`;
}

/** The whole state of a replica. */
export interface AppliedState {
  readonly index: number;
  /** Term of the last epoch entry that was applied. */
  readonly epochTerm: number;
  readonly documents: ReadonlyMap<string, number>;
  /** Values that were recovered. */
  readonly recovered: ReadonlySet<number>;
}

export type NodeMessage =
  | { readonly kind: 'raft'; readonly message: RaftMessage }
  | { readonly kind: 'state_request'; readonly atLeast: number }
  | { readonly kind: 'state'; readonly point: RaftSnapshotMetadata; readonly state: AppliedState }
  /** Entries that left the sender's log: the leader is to propose them again. */
  | { readonly kind: 'recovered'; readonly entries: readonly RaftLogEntry[] }
  | { readonly kind: 'recovered_kept'; readonly entries: readonly RaftLogEntry[] };

/** A message from one member to another. A machine whose disk was replaced is another member, and does not receive it. */
export interface NodeEnvelope {
  readonly from: string;
  readonly to: string;
  readonly message: NodeMessage;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function encodeCommand(command: SimulatedLogCommand): Uint8Array {
  return encoder.encode(JSON.stringify(command));
}

/** Entries are passed by reference here, so all nodes share the same bytes, which never change. */
const decoded = new WeakMap<Uint8Array, SimulatedLogCommand>();

export function decodeCommand(data: Uint8Array): SimulatedLogCommand {
  const known = decoded.get(data);
  if (known !== undefined) return known;
  const command = JSON.parse(decoder.decode(data)) as SimulatedLogCommand;
  decoded.set(data, command);
  return command;
}

/** A received message in the trace. It is rendered only if the trace is printed. */
export class ReceivedMessage {
  readonly from: string;
  readonly message: NodeMessage;

  constructor(from: string, message: NodeMessage) {
    this.from = from;
    this.message = message;
  }

  toJSON(): object {
    return { from: this.from, ...(this.message.kind === 'raft' ? this.message.message : this.message) };
  }
}

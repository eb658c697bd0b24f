/**
 * Collects the effects of one step of the Raft core: one write for the disk, and messages, some of which must wait until that
 * write is durable. Every role sends through it, and `stepRaft` hands the effects to the driver.
 *
 *     step 1: vote for n2      →  persist (ticket 7); the vote itself is held until 7 is durable
 *     step 2: persisted 7      →  send the vote
 *
 * A step's changes become one write with one ticket. A message held in that step waits for that ticket. When a term is over, its
 * held messages are dropped, because this replica does not keep their promises any more.
 *
 * Invariants:
 * 1. Between steps nothing is unsaved.
 * 2. `persisted <= issued`, and every held message waits for a ticket in between.
 */

import { assert } from '../../../../core/errors/errors.ts';
import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { RaftEffect, RaftLogWrite, RaftNotice } from './events.ts';
import { lastLogIndex } from './in-memory-log.ts';
import type { LogIndex, RaftLogEntry, RaftSnapshotMetadata } from './log-entry.ts';
import type { RaftMessage } from './messages.ts';
import type { RaftState } from './state.ts';

interface HeldMessage {
  readonly to: NodeId;
  readonly message: RaftMessage;
  /** Undefined until the step that held it ends. */
  ticket: number | undefined;
}

/** A write on its way to the disk, and the index through which it makes the log durable. */
interface InflightWrite {
  readonly ticket: number;
  through: LogIndex;
}

interface UnsavedChanges {
  hardState: boolean;
  reset: boolean;
  truncateFrom: LogIndex | undefined;
  entries: RaftLogEntry[];
  start: RaftSnapshotMetadata | undefined;
  /** Given before the write, which forgets these entries. */
  recovered: RaftNotice[];
}

export interface RaftOutbox {
  issued: number;
  persisted: number;
  inflight: InflightWrite[];
  held: HeldMessage[];
  unsaved: UnsavedChanges;
}

export function createRaftOutbox(): RaftOutbox {
  return { issued: 0, persisted: 0, inflight: [], held: [], unsaved: nothingUnsaved() };
}

function nothingUnsaved(): UnsavedChanges {
  return { hardState: false, reset: false, truncateFrom: undefined, entries: [], start: undefined, recovered: [] };
}

type WithoutHeader<Message> = Message extends RaftMessage ? Omit<Message, 'term' | 'lineage'> : never;

/** Adds term and lineage to a new message. It changes the object, because a copy would cost many times as much. */
function addHeader({ lineage, term }: RaftState, message: WithoutHeader<RaftMessage>): RaftMessage {
  return Object.assign(message, { term, lineage }) as RaftMessage;
}

/** For messages whose promises do not depend on the disk. */
export function sendRaftMessage(raft: RaftState, to: NodeId, message: WithoutHeader<RaftMessage>): void {
  raft.effects.push({ kind: 'send', to, message: addHeader(raft, message) });
}

/**
 * Makes two replicas compare their terms and lineages, so that the one that is behind learns of it. Any replica may ask any other
 * for a read index; the answer is not used.
 */
export function sendTermProbe(raft: RaftState, to: NodeId): void {
  sendRaftMessage(raft, to, { kind: 'read_index_request', request: raft.nextReadRequest });
  raft.nextReadRequest += 1;
}

/** Sends once everything that was changed through the end of this step is durable. */
export function sendRaftMessageWhenDurable(raft: RaftState, to: NodeId, message: WithoutHeader<RaftMessage>): void {
  raft.outbox.held.push({ to, message: addHeader(raft, message), ticket: undefined });
}

export function emitRaftNotice(raft: RaftState, notice: RaftNotice): void {
  raft.effects.push(notice);
}

export function dropHeldRaftMessages(outbox: RaftOutbox): void {
  outbox.held = [];
}

/** Records that writes on their way no longer make the entries from `from` on durable. */
export function truncateInflightLogWrites(outbox: RaftOutbox, from: LogIndex): void {
  for (const write of outbox.inflight) {
    if (write.through >= from) write.through = (from - 1) as LogIndex;
  }
}

/** Records that the disk holds everything through `ticket`. */
export function recordLogWritePersisted(raft: RaftState, ticket: number): void {
  const { outbox, log } = raft;
  assert(ticket <= outbox.issued, 'only what was written can become durable');
  if (ticket <= outbox.persisted) return;
  outbox.persisted = ticket;
  for (const write of outbox.inflight) {
    if (write.ticket <= ticket && write.through > log.persisted) log.persisted = write.through;
  }
  outbox.inflight = outbox.inflight.filter((write) => write.ticket > ticket);
}

/**
 * Ends a step. Returns its effects in the order that the driver needs: entries are handed over before the write that forgets
 * them, and the write comes before everything that may rely on it.
 */
export function takeRaftStepEffects(raft: RaftState): readonly RaftEffect[] {
  const write = takeWrite(raft);
  releaseHeld(raft);
  const effects = raft.effects;
  raft.effects = [];
  return write.length === 0 ? effects : [...write, ...effects];
}

function takeWrite(raft: RaftState): RaftEffect[] {
  const { outbox, log } = raft;
  const { entries, hardState, recovered, reset, start, truncateFrom } = outbox.unsaved;
  const isEmpty = !hardState && !reset && entries.length === 0;
  if (isEmpty && truncateFrom === undefined && start === undefined) return [];
  outbox.unsaved = nothingUnsaved();
  outbox.issued += 1;
  outbox.inflight.push({ ticket: outbox.issued, through: lastLogIndex(log) });
  const { term, vote, lineage } = raft;
  const state = hardState ? { term, vote, lineage } : undefined;
  const write: RaftLogWrite = { hardState: state, reset, truncateFrom, entries, start };
  return [...recovered, { kind: 'persist', ticket: outbox.issued, write }];
}

function releaseHeld(raft: RaftState): void {
  const { outbox } = raft;
  if (outbox.held.length === 0) return;
  for (const held of outbox.held) held.ticket ??= outbox.issued;
  const ready = outbox.held.filter((held) => (held.ticket as number) <= outbox.persisted);
  outbox.held = outbox.held.filter((held) => (held.ticket as number) > outbox.persisted);
  for (const { to, message } of dropSupersededAccepts(ready)) raft.effects.push({ kind: 'send', to, message });
}

/** If one fsync made several appends durable, one answer is enough: the one that goes furthest. */
function dropSupersededAccepts(ready: readonly HeldMessage[]): readonly HeldMessage[] {
  return ready.filter(({ to, message }, at) => {
    if (message.kind !== 'append_accepted') return true;
    return !ready.some(
      (other, otherAt) =>
        other.to === to &&
        other.message.kind === 'append_accepted' &&
        (other.message.match > message.match || (other.message.match === message.match && otherAt > at)),
    );
  });
}

export function checkRaftOutboxInvariants({ outbox }: RaftState): void {
  const { unsaved, issued, persisted, held } = outbox;
  const isSaved = !unsaved.hardState && !unsaved.reset && unsaved.entries.length === 0;
  assert(isSaved && unsaved.truncateFrom === undefined, 'outbox invariant 1: nothing is unsaved between steps');
  assert(persisted <= issued, 'outbox invariant 2: only issued tickets are durable');
  const isWaiting = held.every(({ ticket }) => ticket !== undefined && ticket > persisted && ticket <= issued);
  assert(isWaiting, 'outbox invariant 2: held messages wait for a ticket on its way');
}

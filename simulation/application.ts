/**
 * The application of a simulated replica: documents that hold one value each, and the values that were recovered.
 *
 * It stands for the database. Entries come in order. The result is made durable together with the index that it reaches, and is
 * visible once it is durable. The leader has checked every write against the writes before it, so a write that does not fit
 * here means that two replicas have different logs.
 *
 *   A d name      → value of a document           A b value → came back          A i → index and epoch term
 */

import { assert } from '../src/core/errors/errors.ts';
import type { DiskWriteCallback } from '../src/replication/log/group/driver.ts';
import type { StoreBatchCommitter } from '../src/replication/log/group/log-storage.ts';
import type { RaftLogEntry } from '../src/replication/log/group/raft/log-entry.ts';
import type { StoreEntry as StoredPair, StoreKeyRange, StoreOperation } from '../src/storage/store/store.ts';
import { type AppliedState, decodeCommand, traceDocument } from './commands.ts';
import { absent } from './history.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export const applicationRange: StoreKeyRange = { from: encoder.encode('A'), to: encoder.encode('B') };

export class SimulatedStateMachine {
  /** The durable state, which is also the visible one. */
  #state: AppliedState;
  /** The state once all writes to the disk are durable. New entries are applied to this one. */
  #planned: AppliedState;
  /** Whether another state, with any index, is being written in place of this one. */
  #isReplaced = false;
  readonly #commit: StoreBatchCommitter;

  constructor(state: AppliedState, commit: StoreBatchCommitter) {
    this.#state = state;
    this.#planned = state;
    this.#commit = commit;
  }

  /** The index up to which the visible state may be relied on: 0 while it is being replaced. */
  index(): number {
    return this.#isReplaced ? 0 : this.#state.index;
  }

  /** The applied state that is durable. */
  state(): AppliedState {
    return this.#state;
  }

  /** The index that the state reaches once all writes to the disk are durable. */
  plannedIndex(): number {
    return this.#planned.index;
  }

  valueOf(document: string): number {
    return this.#state.documents.get(document) ?? absent;
  }

  /** @param mayJump true for a witness, which may skip entries that others fetch as a state */
  apply(entries: readonly RaftLogEntry[], { mayJump }: { readonly mayJump: boolean }, onDone: DiskWriteCallback): void {
    const { state, operations } = applyEntries(this.#planned, entries, mayJump);
    this.#planned = state;
    this.#commit(operations, (error) => {
      if (error === undefined && operations.length > 0) this.#state = state;
      onDone(error);
    });
  }

  /** Makes visible a state that replaced another one and is durable now. */
  show(state: AppliedState): void {
    this.#state = state;
    this.#isReplaced = false;
  }

  /**
   * The operations that replace this state by another one. The caller makes them durable and then shows the state. Later
   * entries are applied to the new state, and entries that it includes are ignored.
   */
  replaceBy(next: AppliedState): StoreOperation[] {
    const operations: StoreOperation[] = [];
    for (const document of this.#planned.documents.keys()) operations.push(removal(`d${document}`));
    for (const value of this.#planned.recovered) operations.push(removal(`b${value}`));
    this.#planned = next;
    this.#isReplaced = true;
    for (const [document, value] of next.documents) operations.push(put(`d${document}`, value));
    for (const value of next.recovered) operations.push(put(`b${value}`, value));
    operations.push(put('i', [next.index, next.epochTerm]));
    return operations;
  }
}

function applyEntries(
  before: AppliedState,
  entries: readonly RaftLogEntry[],
  mayJump: boolean,
): { readonly state: AppliedState; readonly operations: StoreOperation[] } {
  const documents = new Map(before.documents);
  const recovered = new Set(before.recovered);
  const operations: StoreOperation[] = [];
  let { index, epochTerm } = before;
  for (const entry of entries) {
    // A state that was fetched meanwhile may include entries that were on their way here. They are not written: the state may
    // not be on the disk yet, and its index must not get there before it.
    if (entry.index <= index) continue;
    assert(mayJump || entry.index === index + 1, `entry ${entry.index} is applied right after entry ${index}`);
    index = entry.index;
    if (entry.body.kind === 'epoch') epochTerm = entry.term;
    if (entry.body.kind !== 'data') continue;
    const command = decodeCommand(entry.body.data);
    if (command.kind === 'transaction') {
      for (const document of [...command.writes, traceDocument(command.value)]) {
        documents.set(document, command.value);
        operations.push(put(`d${document}`, command.value));
      }
      continue;
    }
    const { document, value } = command;
    if (command.kind === 'recovered') {
      // A value that is recovered twice changes nothing.
      if (recovered.has(value)) continue;
      recovered.add(value);
      operations.push(put(`b${value}`, value));
      if (!command.isCurrent) continue;
    } else {
      const held = documents.get(document) ?? absent;
      assert(
        held === command.expected,
        `the leader checked the write ${value} at index ${index} against ${command.expected}, here is ${held}`,
      );
    }
    documents.set(document, value);
    operations.push(put(`d${document}`, value));
  }
  if (index === before.index) return { state: before, operations: [] };
  operations.push(put('i', [index, epochTerm]));
  return { state: { index, epochTerm, documents, recovered }, operations };
}

/** Reads the pairs in {@link applicationRange} of a disk. */
export function readApplied(pairs: Iterable<StoredPair>): AppliedState {
  const documents = new Map<string, number>();
  const recovered = new Set<number>();
  let [index, epochTerm] = [0, 0];
  for (const { key, value } of pairs) {
    const name = decoder.decode(key).slice(1);
    const held: unknown = JSON.parse(decoder.decode(value));
    if (name.startsWith('d')) documents.set(name.slice(1), held as number);
    else if (name.startsWith('b')) recovered.add(held as number);
    else [index, epochTerm] = held as [number, number];
  }
  return { index, epochTerm, documents, recovered };
}

/** The key of the index up to which the state on a disk is applied. */
export const appliedIndexKey = encoder.encode('Ai');

/** The index in the value under {@link appliedIndexKey}. Undefined: nothing was ever applied. */
export function appliedIndexIn(value: Uint8Array | undefined): number {
  return value === undefined ? 0 : (JSON.parse(decoder.decode(value)) as [number, number])[0];
}

/** Renders equal states as equal texts. */
export function renderDocuments({ documents, recovered }: AppliedState): string {
  const held = [...documents].sort(([left], [right]) => (left < right ? -1 : 1));
  const kept = [...recovered].sort((left, right) => left - right);
  return `${held.map(([document, value]) => `${document}=${value}`).join(' ')} recovered ${kept.join(' ')}`;
}

function put(name: string, value: unknown): StoreOperation {
  return { kind: 'put', key: encoder.encode(`A${name}`), value: encoder.encode(JSON.stringify(value)) };
}

function removal(name: string): StoreOperation {
  return { kind: 'delete', key: encoder.encode(`A${name}`) };
}

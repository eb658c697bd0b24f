/**
 * Checks that the operations on a document have one order in which a plain variable would have given the same answers. Each
 * operation must take effect between its call and its answer.
 *
 *   write 1 |-----|              an order exists: write 1, read 1, write 2
 *   read→1     |------|
 *   write 2        |-----        (never answered: anywhere after its call, or not at all)
 *
 * The search is Wing and Gong's, with Lowe's memory of states that were already tried. It takes any operation that was called
 * before the first answer among the remaining ones, checks that its answer fits, and continues from there; when it is stuck, it
 * goes back. Two paths that placed the same operations and hold the same value have the same future, so the second one is
 * skipped.
 *
 * Answered linearizable reads, acknowledged writes and conflicts must be placed. Writes with unknown outcome may be placed, and
 * so may those acknowledged as `async`, because that policy does not promise that they outlive the leader. Left out: reads of
 * the weaker levels, which session.ts checks, and refused writes. A refused value that a read shows all the same fits no order.
 */

import {
  absent,
  type ClientRecord,
  never,
  type TransactionRecord,
  type Violation,
  type WriteRecord,
} from '../history.ts';

interface Placeable<Value> {
  readonly shown: () => string;
  readonly calledAt: number;
  readonly answeredAt: number;
  /** The value after the operation. Undefined: its answer does not fit the value before. */
  readonly step: (value: Value) => Value | undefined;
}

interface Operations<Value> {
  /** Sorted by time of call. */
  readonly required: readonly Placeable<Value>[];
  readonly optional: readonly Placeable<Value>[];
}

interface Search<Value> {
  readonly operations: Operations<Value>;
  readonly placed: Set<Placeable<Value>>;
  readonly tried: Set<string>;
  steps: number;
  /** The longest order that was found, and its value, for the report. */
  best: { readonly placed: number; readonly value: Value; readonly stuckAt: readonly Placeable<Value>[] };
}

const stepsMax = 3_000_000;

/** One violation for each document without such an order. */
export function checkLinearizability(records: readonly ClientRecord[]): Violation[] {
  const documents = [...new Set(records.map((record) => record.document))].sort();
  return documents.flatMap((document) => {
    const own = records.filter((record) => record.document === document);
    return findOrder(document, operationsOf(own), absent);
  });
}

/** Transactions tie their documents together, so the variable holds the values of all of them. */
export function checkTransactions(records: readonly TransactionRecord[]): Violation[] {
  const documents = [...new Set(records.flatMap(({ reads, writes }) => [...reads.keys(), ...writes]))].sort();
  const required: Placeable<readonly number[]>[] = [];
  const optional: Placeable<readonly number[]>[] = [];
  for (const { client, invokedAt, reads, result, value, writes } of records.toSorted(
    (a, b) => a.invokedAt - b.invokedAt,
  )) {
    const step = (values: readonly number[]) => {
      const fits = [...reads].every(([document, read]) => values[documents.indexOf(document)] === read);
      if (result?.kind === 'conflict') return fits ? undefined : values;
      return fits ? documents.map((document, at) => (writes.includes(document) ? value : values[at]!)) : undefined;
    };
    const shown = () =>
      `${client} reads ${[...reads].map((read) => read.join('='))}, writes ${value} to ${writes}: ${result?.kind ?? 'no answer'}`;
    (result === undefined ? optional : required).push({
      shown,
      step,
      calledAt: invokedAt,
      answeredAt: result?.at ?? never,
    });
  }
  return findOrder<readonly number[]>(
    documents.join(),
    { required, optional },
    documents.map(() => absent),
  );
}

function findOrder<Value>(document: string, operations: Operations<Value>, initial: Value): Violation[] {
  const search: Search<Value> = {
    operations,
    placed: new Set(),
    tried: new Set(),
    steps: 0,
    best: { placed: -1, value: initial, stuckAt: [] },
  };
  const found = place(search, 0, initial);
  if (found) return [];
  const { placed, value, stuckAt } = search.best;
  const why =
    search.steps > stepsMax
      ? `${stepsMax} steps did not suffice to find an order`
      : `no order explains the answers: after ${placed} of ${operations.required.length} operations ` +
        `the value is ${value}, and none of these fits: ${stuckAt.map(({ shown }) => shown()).join('; ')}`;
  return [{ checker: 'linearizability', message: `${document}: ${why}` }];
}

/** Places the remaining operations. All of `required` before `start` are placed already. */
function place<Value>(search: Search<Value>, start: number, value: Value): boolean {
  const { required } = search.operations;
  let first = start;
  while (first < required.length && search.placed.has(required[first]!)) first += 1;
  if (first === required.length) return true;
  search.steps += 1;
  if (search.steps > stepsMax || !isNew(search, first, value)) return false;
  const candidates = candidatesFrom(search, first);
  if (search.placed.size > search.best.placed) {
    search.best = { placed: search.placed.size, value, stuckAt: candidates };
  }
  for (const candidate of candidates) {
    const after = candidate.step(value);
    if (after === undefined) continue;
    search.placed.add(candidate);
    if (place(search, first, after)) return true;
    search.placed.delete(candidate);
  }
  return false;
}

/**
 * Operations that were called before the first answer among the remaining required ones. The earliest answer comes first,
 * because it is most often the right one.
 */
function candidatesFrom<Value>({ operations, placed }: Search<Value>, first: number): Placeable<Value>[] {
  const candidates: Placeable<Value>[] = [];
  let deadline = never;
  for (let index = first; index < operations.required.length; index += 1) {
    const operation = operations.required[index]!;
    if (operation.calledAt > deadline) break;
    if (placed.has(operation)) continue;
    candidates.push(operation);
    deadline = Math.min(deadline, operation.answeredAt);
  }
  const possible = candidates.filter((candidate) => candidate.calledAt <= deadline);
  possible.sort((left, right) => left.answeredAt - right.answeredAt);
  for (const operation of operations.optional) {
    if (operation.calledAt > deadline) break;
    if (!placed.has(operation)) possible.push(operation);
  }
  return possible;
}

function isNew<Value>({ operations, placed, tried }: Search<Value>, first: number, value: Value): boolean {
  const { required, optional } = operations;
  const parts: (number | Value)[] = [first, value];
  let left = placed.size - first;
  for (let index = 0; index < optional.length && left > 0; index += 1) {
    if (!placed.has(optional[index]!)) continue;
    parts.push(-1 - index);
    left -= 1;
  }
  for (let index = first; left > 0; index += 1) {
    if (!placed.has(required[index]!)) continue;
    parts.push(index);
    left -= 1;
  }
  const key = parts.join(' ');
  if (tried.has(key)) return false;
  tried.add(key);
  return true;
}

function operationsOf(records: readonly ClientRecord[]): Operations<number> {
  const required: Placeable<number>[] = [];
  const optional: Placeable<number>[] = [];
  for (const record of records) {
    if (record.kind === 'read') {
      if (record.level !== 'linearizable' || record.result.kind !== 'answered') continue;
      const { value: seen, at } = record.result;
      const step = (value: number) => (value === seen ? value : undefined);
      required.push({ shown: () => render(record), calledAt: record.invokedAt, answeredAt: at, step });
    } else {
      addWrite(record, required, optional);
    }
  }
  const byCall = (left: Placeable<number>, right: Placeable<number>) => left.calledAt - right.calledAt;
  return { required: required.sort(byCall), optional: optional.sort(byCall) };
}

function addWrite(record: WriteRecord, required: Placeable<number>[], optional: Placeable<number>[]): void {
  const { expected, value: written, invokedAt: calledAt, result } = record;
  const replaces = (value: number) => (value === expected ? written : undefined);
  const conflicts = (value: number) => (value === expected ? undefined : value);
  if (result.kind === 'conflict') {
    required.push({ shown: () => render(record), calledAt, answeredAt: result.at, step: conflicts });
  } else if (result.kind === 'acknowledged' && record.ack.kind !== 'async') {
    required.push({ shown: () => render(record), calledAt, answeredAt: result.at, step: replaces });
  } else if (result.kind !== 'refused') {
    optional.push({ shown: () => render(record), calledAt, answeredAt: never, step: replaces });
  }
}

function render(record: ClientRecord): string {
  const seconds = (record.invokedAt / 1_000_000).toFixed(6);
  const call =
    record.kind === 'read' ? `read at ${record.node}` : `write ${record.expected}→${record.value} ${record.ack.kind}`;
  const answer = record.result.kind === 'answered' ? `= ${record.result.value}` : `: ${record.result.kind}`;
  const until = 'at' in record.result ? (record.result.at / 1_000_000).toFixed(6) : 'no answer';
  return `${record.client} ${call} ${answer} (${seconds}–${until} s)`;
}

import { describe, expect, it } from 'vitest';
import {
  ackedWriteRecord,
  answeredReadRecord,
  conflictedWriteRecord,
  unansweredWriteRecord,
} from '../../test/support/history-records.ts';
import { absent, type ClientRecord, type TransactionRecord } from '../history.ts';
import { SeededRandom } from '../random.ts';
import { checkLinearizability, checkTransactions } from './linearizability.ts';

const good: Record<string, readonly ClientRecord[]> = {
  'operations one after the other': [
    ackedWriteRecord(absent, 1, { from: 0 }),
    answeredReadRecord(1, { from: 2 }),
    ackedWriteRecord(1, 2, { from: 4 }),
    answeredReadRecord(2, { from: 6 }),
  ],
  'a read beside a write that sees either state': [
    ackedWriteRecord(absent, 1, { from: 0, to: 10 }),
    answeredReadRecord(absent, { from: 1 }),
    answeredReadRecord(1, { from: 3 }),
  ],
  'an unanswered write that took effect late': [
    unansweredWriteRecord(absent, 1, 0),
    answeredReadRecord(absent, { from: 5 }),
    answeredReadRecord(1, { from: 7 }),
  ],
  'an unanswered write that never took effect': [
    unansweredWriteRecord(absent, 1, 0),
    ackedWriteRecord(absent, 2, { from: 5 }),
    answeredReadRecord(2, { from: 7 }),
  ],
  'a conflict with a write that came between': [
    ackedWriteRecord(absent, 1, { from: 0 }),
    conflictedWriteRecord(absent, 2, { from: 2 }),
  ],
  'a conflict that only an unanswered write explains': [
    unansweredWriteRecord(absent, 1, 0),
    conflictedWriteRecord(absent, 2, { from: 2 }),
  ],
  'an async write that died with its leader': [
    ackedWriteRecord(absent, 1, { from: 0 }, { ack: { kind: 'async', disksMin: 1 } }),
    answeredReadRecord(absent, { from: 2 }),
  ],
  'a weaker read of an old state': [
    ackedWriteRecord(absent, 1, { from: 0 }),
    answeredReadRecord(absent, { from: 2 }, { level: 'eventual' }),
  ],
};

const bad: Record<string, readonly ClientRecord[]> = {
  'a read of an old value after the write was acknowledged': [
    ackedWriteRecord(absent, 1, { from: 0 }),
    ackedWriteRecord(1, 2, { from: 2 }),
    answeredReadRecord(1, { from: 4 }),
  ],
  'two reads that see a write come and go': [
    ackedWriteRecord(absent, 1, { from: 0, to: 10 }),
    answeredReadRecord(1, { from: 1 }),
    answeredReadRecord(absent, { from: 3 }),
  ],
  'two acknowledged writes over the same value': [
    ackedWriteRecord(absent, 1, { from: 0, to: 5 }),
    ackedWriteRecord(absent, 2, { from: 1, to: 6 }),
  ],
  'a conflict where nothing was in the way': [
    conflictedWriteRecord(absent, 1, { from: 0 }),
    answeredReadRecord(absent, { from: 2 }),
  ],
  'a write seen before it was called': [answeredReadRecord(1, { from: 0 }), ackedWriteRecord(absent, 1, { from: 2 })],
  'a refused write that is read': [
    ackedWriteRecord(absent, 1, { from: 0 }, { result: { kind: 'refused', at: 1_000_000 } }),
    answeredReadRecord(1, { from: 2 }),
  ],
  'an acknowledged write that was lost': [
    ackedWriteRecord(absent, 1, { from: 0 }),
    answeredReadRecord(absent, { from: 2 }),
    answeredReadRecord(absent, { from: 4 }),
  ],
};

describe('linearizability', () => {
  it.each(Object.entries(good))('accepts %s', (_name, records) => {
    expect(checkLinearizability(records)).toEqual([]);
  });

  it.each(Object.entries(bad))('flags %s', (_name, records) => {
    expect(checkLinearizability(records)).toMatchObject([{ checker: 'linearizability' }]);
  });

  it('judges each document for itself', () => {
    const other = answeredReadRecord(absent, { from: 5 }, { document: 'd2' });
    expect(checkLinearizability([ackedWriteRecord(absent, 1, { from: 0 }), other])).toEqual([]);
    const lost = answeredReadRecord(absent, { from: 5 });
    const [violation] = checkLinearizability([ackedWriteRecord(absent, 1, { from: 0 }), other, lost]);
    expect(violation?.message).toMatch(/^d1: .*after 1 of 2 operations the value is 1.*c2 read at n2 = 0/);
  });

  it('accepts what a variable answered to many concurrent clients, and flags one wrong answer in it', () => {
    for (let seed = 0; seed < 20; seed += 1) {
      const records = historyOfVariable(new SeededRandom(seed));
      expect(checkLinearizability(records)).toEqual([]);
      const wrong = records.map((record, index) =>
        index === records.length - 1 ? answeredReadRecord(987_654, { from: 1_000 }) : record,
      );
      expect(checkLinearizability(wrong)).toHaveLength(1);
    }
  });
});

/** Calls of clients that last 8 s each, and that read or write the variable at one moment in between. */
function historyOfVariable(random: SeededRandom): ClientRecord[] {
  let value = absent;
  const records: ClientRecord[] = [];
  for (let step = 1; step <= 300; step += 1) {
    const times = { from: step - random.next() * 4, to: step + random.next() * 4 };
    const expected = random.chance(0.8) ? value : -1;
    if (random.chance(0.4)) records.push(answeredReadRecord(value, times));
    else if (expected !== value) records.push(conflictedWriteRecord(expected, step, times));
    else if (random.chance(0.2)) {
      records.push(unansweredWriteRecord(expected, step, times.from));
      if (random.chance(0.5)) value = step;
    } else {
      records.push(ackedWriteRecord(expected, step, times));
      value = step;
    }
  }
  return records;
}

describe('several documents at once', () => {
  function committed(value: number, reads: Record<string, number>, writes: string[]): TransactionRecord {
    const result = { kind: 'committed', at: 10, index: 0, lineage: 0 } as const;
    return { client: 'c', invokedAt: 0, reads: new Map(Object.entries(reads)), writes, value, result };
  }

  it.each([
    ['a whole transaction', 0, [committed(2, { a: 1, b: 1 }, []), committed(1, {}, ['a', 'b'])]],
    ['half a transaction', 1, [committed(2, { a: 1, b: absent }, []), committed(1, {}, ['a', 'b'])]],
    [
      'two that each miss the write of the other',
      1,
      [committed(1, { a: absent }, ['b']), committed(2, { b: absent }, ['a'])],
    ],
  ])('finds in %s so many violations: %i', (_, count, records) => {
    expect(checkTransactions(records)).toHaveLength(count);
  });
});

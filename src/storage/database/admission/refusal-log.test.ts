import { expect, test } from 'vitest';
import { failure } from '../../../core/errors/errors.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { refusalRowsMax, refusalsKeptMs, WriteRefusalLog } from './refusal-log.ts';

const error = failure('forbidden', 'No secret');

function openLog() {
  const time = { ms: 0 };
  const log = new WriteRefusalLog({ ...systemClock, now: () => time.ms, monotonic: () => time.ms });
  return { log, time };
}

test('keeps a bounded part of any number of refusals, and counts all', () => {
  const { log } = openLog();
  log.record('last', 'quota', {}, error);
  for (let at = 0; at < 5_000; at += 1) {
    log.record(`db-${at}`, 'validation', {}, error);
    log.record('last', 'validation', { id: `${at}-`.repeat(1_000) }, error);
  }
  expect(log.counts).toEqual({ quota: 1, validation: 10_000 });
  expect(log.databasesRefusedBy(['validation'], 1)).toHaveLength(1_000);
  expect(log.databasesRefusedBy(['quota'], 1)).toEqual(['last']);
  expect(log.latestOf('last').map(({ id }) => id?.length)).toEqual(Array(refusalRowsMax).fill(129));
});

test('a client in a loop makes one row, and one call a minute, and is forgotten after a day', () => {
  const { log, time } = openLog();
  const told: number[] = [];
  log.onRefusal((_, { count }) => told.push(count));
  for (; time.ms < 90_000; time.ms += 1_000) log.record('diary', 'validation', { id: 'one' }, error);
  expect(told).toEqual([1, 61]);
  expect(log.latestOf('diary')).toEqual([
    { at: '1970-01-01T00:01:29.000Z', by: 'validation', error: 'forbidden', id: 'one', count: 90 },
  ]);
  time.ms += refusalsKeptMs;
  expect([log.latestOf('diary'), log.databasesRefusedBy(['validation'], refusalsKeptMs)]).toEqual([[], []]);
});

/** The rare moments of a recheck. The simulation covers the rest of the reader. */

import { expect, test } from 'vitest';
import { noMissingStreamDocuments, zeroMultiLeaderRevisionCounts } from './database-copy-state.ts';
import { defaultMultiLeaderStreamPacing, type MultiLeaderStreamEvent } from './stream-model.ts';
import { MultiLeaderStreamReader } from './stream-reader.ts';

const endAt = (place: number, incarnation = 'a') => ({ incarnation, place, chapter: undefined });
const reachAt = (place: number) => ({ place, sequence: `${place}`, end: endAt(place) });

/** A reader that has started with a checkpoint at place 5, which counts one skipped document. */
function restartedReader() {
  const checkpointOf = () => ({ reach: reachAt(5), passedOver: 1 });
  const reader = new MultiLeaderStreamReader<null>({ pace: defaultMultiLeaderStreamPacing, checkpointOf }, 0);
  const step = (event: MultiLeaderStreamEvent<null>) => reader.step(event, 0);
  const taskOf = (effects: ReturnType<typeof step>) => effects.flatMap((each) => ('task' in each ? each.task : []))[0]!;
  const tell = (place: number) => {
    const batch = { after: place - 1, reach: reachAt(place), rows: null, rowCount: 1, pending: 0 };
    const [position, databases] = [
      { run: 'r', after: 0, through: place },
      [{ database: 'notes', end: endAt(place), batch }],
    ];
    return taskOf(step({ kind: 'news', news: { position, databases, hasMore: false, hasBodies: true } }));
  };
  tell(5);
  return { reader, step, tell, beginRecheck: () => taskOf(step({ kind: 'woken', timer: 'recheck' })) };
}

test('the pauses between rechecks grow, and end with the last missing document', () => {
  const { beginRecheck, step } = restartedReader();
  const pauses = Array.from({ length: 10 }, () => step({ kind: 'failed', task: beginRecheck(), reason: 'no answer' }));
  const seconds = [4, 8, 16, 32, 64, 128, 256, 512, 600, 600];
  expect(pauses).toEqual(seconds.map((each) => [{ kind: 'wake', timer: 'recheck', delayMs: each * 1_000 }]));
  const last = step({ kind: 'rechecked', task: beginRecheck(), missing: noMissingStreamDocuments, end: endAt(5) });
  expect(last).toMatchObject([{ kind: 'reached' }, { kind: 'wake', timer: 'save' }]);
});

test.each([endAt(4), endAt(9, 'emptied')])('a recheck in a feed that ends at %j clears nothing', (end) => {
  const { beginRecheck, reader, step } = restartedReader();
  step({ kind: 'rechecked', task: beginRecheck(), missing: noMissingStreamDocuments, end });
  expect(reader.countMissing()).toBe(1);
});

test('a document that a batch skips during a recheck stays missing', () => {
  const { beginRecheck, reader, step, tell } = restartedReader();
  const [task, skipped] = [beginRecheck(), [{ id: 'late', reason: 'damaged' }]];
  step({ kind: 'written', task: tell(6), counts: zeroMultiLeaderRevisionCounts, skipped });
  step({ kind: 'rechecked', task, missing: noMissingStreamDocuments, end: endAt(5) });
  expect(reader.missingOf('notes')?.missing).toMatchObject({ documents: skipped, unnamed: 0 });
});

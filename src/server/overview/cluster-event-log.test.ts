import { expect, test } from 'vitest';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { systemRandom } from '../../core/runtime/system-random.ts';
import { ClusterEventLog } from './cluster-event-log.ts';

function logOf(links: readonly boolean[]): ClusterEventLog {
  const log = new ClusterEventLog({ self: 'n1', clock: systemClock, random: systemRandom });
  for (const up of links) log.record({ kind: 'link', peer: 'n2', up });
  return log;
}

test('only a change is an event', () => {
  expect(logOf([false, true, true, false, false]).after(undefined)).toMatchObject([{ up: true }, { up: false }]);
});

test('keeps the last thousand events', () => {
  const events = logOf(Array.from({ length: 1_500 }, (_, at) => at % 2 === 0)).after(undefined);
  expect([events.length, events.at(-1)?.id]).toEqual([1_000, expect.stringMatching(/-1500$/)]);
});

test('an id from before a restart skips nothing', () => {
  const [before] = logOf([true]).after(undefined);
  expect(logOf([true, false]).after(before?.id)).toHaveLength(2);
});

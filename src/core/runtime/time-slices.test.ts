import { getEventListeners } from 'node:events';
import { performance } from 'node:perf_hooks';
import { setImmediate as nextLook } from 'node:timers/promises';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { prioritizeNewConnections, runInTimeSlices, type Tenant, yieldIfTimeSliceOver } from './time-slices.ts';

/** The clock moves only by the steps of the work, so that the tests count work and not time. */
let nowMs = 0;

beforeEach(async () => {
  await idle();
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
});
afterEach(idle);

async function idle(): Promise<void> {
  for (let looks = 0; looks < 4; looks += 1) await nextLook();
}

/** Each tenant has so many jobs at once, each with steps of so many milliseconds. */
const crowds = fc.array(fc.record({ jobs: fc.integer({ min: 1, max: 50 }), stepMs: fc.integer({ min: 1, max: 5 }) }), {
  minLength: 1,
  maxLength: 12,
});

/** Keeps the tenants busy while `watch` runs. Returns the time that each one got. */
async function whileBusy(
  crowd: readonly { readonly jobs: number; readonly stepMs: number }[],
  watch: (usedMs: number[]) => Promise<void>,
): Promise<number[]> {
  const usedMs = crowd.map(() => 0);
  let isOver = false;
  function* steps(place: number, stepMs: number): Generator<void> {
    while (!isOver) {
      nowMs += stepMs;
      usedMs[place]! += stepMs;
      yield;
    }
  }
  const running = crowd.flatMap(({ jobs, stepMs }, place) =>
    Array.from({ length: jobs }, () => runInTimeSlices(`user:${place}`, steps(place, stepMs))),
  );
  await watch(usedMs);
  isOver = true;
  await Promise.all(running);
  await idle();
  return usedMs;
}

describe('time slices', () => {
  it('let work go on at once while the thread has time', () => {
    expect(yieldIfTimeSliceOver('user:anna')).toBeUndefined();
  });

  it('end the wait of cancelled work at once, and only that', async () => {
    const [cancelled, kept] = [new AbortController(), new AbortController()];
    const resumed: string[] = [];
    const wait = (name: string, { signal }: AbortController) =>
      yieldIfTimeSliceOver('user:anna', signal)?.then(() => resumed.push(name));
    await yieldIfTimeSliceOver('user:anna');
    nowMs += 10;
    const [first, second] = [wait('kept', kept), wait('cancelled', cancelled)];
    cancelled.abort();
    await Promise.all([second, wait('cancelled already', cancelled)]);
    expect(resumed).toEqual(['cancelled', 'cancelled already']);
    await first;
    expect(getEventListeners(kept.signal, 'abort')).toEqual([]);
  });

  it('let the event loop look for events after 30 ms at most, however much work waits', async () => {
    await fc.assert(
      fc.property(crowds, async (crowd) => {
        let longestMs = 0;
        await whileBusy(crowd, async () => {
          for (let looks = 0; looks < 30; looks += 1) {
            const before = nowMs;
            await nextLook();
            longestMs = Math.max(longestMs, nowMs - before);
          }
        });
        expect(longestMs).toBeGreaterThan(0);
        expect(longestMs).toBeLessThanOrEqual(30);
      }),
    );
  });

  it('give busy tenants equal time, within a step for each slice, however many jobs each has', async () => {
    await fc.assert(
      fc.property(crowds, async (crowd) => {
        const usedMs = await whileBusy(crowd, async (usedSoFar) => {
          // Counting begins when every tenant has had its first turn as a newcomer.
          for (const _tenant of crowd) await nextLook();
          usedSoFar.fill(0);
          for (let looks = 0; looks < 200; looks += 1) await nextLook();
        });
        // A slice has 5 to 9 ms with these steps. Some tenants have had one turn more.
        expect(Math.max(...usedMs)).toBeLessThanOrEqual((9 / 5) * Math.min(...usedMs) + 9);
      }),
      { numRuns: 30 },
    );
  });

  it('share the thread with connections that the event loop accepts one in each round', async () => {
    const [usedMs] = await whileBusy([{ jobs: 50, stepMs: 1 }], async () => {
      for (let connections = 0; connections < 400; connections += 1) {
        nowMs += 0.25;
        prioritizeNewConnections();
        await nextLook();
      }
    });
    // Accepting took 100 ms.
    expect(usedMs).toBeGreaterThan(50);
    expect(usedMs).toBeLessThan(250);
  });

  it('serve a newcomer before all busy tenants', async () => {
    await fc.assert(
      fc.property(crowds, async (crowd) => {
        let waitedMs = Number.NaN;
        await whileBusy(crowd, async () => {
          for (const _tenant of crowd) await nextLook();
          const before = nowMs;
          await yieldIfTimeSliceOver('user:newcomer');
          waitedMs = nowMs - before;
        });
        expect(waitedMs).toBe(0);
      }),
    );
  });

  it('do not let a stream of newcomers starve a busy tenant', async () => {
    const newcomers: Promise<void>[] = [];
    const visit = async (tenant: Tenant) => {
      await yieldIfTimeSliceOver(tenant);
      nowMs += 5;
    };
    const [usedMs] = await whileBusy([{ jobs: 1, stepMs: 1 }], async () => {
      for (let looks = 0; looks < 50; looks += 1) {
        newcomers.push(visit(`address:${looks}.1`), visit(`address:${looks}.2`));
        await nextLook();
      }
    });
    await Promise.all(newcomers);
    expect(usedMs).toBeGreaterThanOrEqual(100);
  });

  it('pass on the result of the steps, and their error', async () => {
    function* steps(isFailing: boolean): Generator<void, string> {
      nowMs += 10;
      yield;
      if (isFailing) throw new Error('a step failed');
      return 'done';
    }
    expect(await runInTimeSlices('user:anna', steps(false))).toBe('done');
    await expect(runInTimeSlices('user:anna', steps(true))).rejects.toThrow('a step failed');
  });
});

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  defaultHintedHandoffLimits,
  HintDeliveryScheduler,
  type HintedHandoffLimits,
  isHintExpired,
} from './hint-scheduler.ts';

const limits: HintedHandoffLimits = {
  ...defaultHintedHandoffLimits,
  bytesMax: 1_000,
  batch: { itemsMax: 3, bytesMax: 300 },
  backOffMsMin: 100,
  backOffMsMax: 1_000,
};
const start = { nowMs: 0, random: 0 };

function hint(owner = 'n2', bytes = 10) {
  return { owner, bytes };
}

function schedulerWith(...hints: readonly ReturnType<typeof hint>[]): HintDeliveryScheduler {
  const scheduler = new HintDeliveryScheduler(limits);
  for (const one of hints) scheduler.countExisting(one);
  return scheduler;
}

describe('the scheduler of hints', () => {
  it('lets one batch for an owner leave at a time, until nothing is left', () => {
    const scheduler = schedulerWith(hint(), hint(), hint('n3'));
    expect([scheduler.begin('n2', 0), scheduler.begin('n2', 0), scheduler.begin('n3', 0)]).toEqual([true, false, true]);
    scheduler.removed([hint()]);
    scheduler.delivered('n2');
    expect([scheduler.dueAt('n2'), scheduler.begin('n2', 0)]).toEqual([0, true]);
    scheduler.removed([hint()]);
    scheduler.delivered('n2');
    expect([scheduler.dueAt('n2'), scheduler.begin('n2', 0)]).toEqual([undefined, false]);
    expect([...scheduler.backlogs()]).toEqual([['n3', { hints: 1, bytes: 10, failures: 0 }]]);
  });

  it('refuses all of what there is no space for, and has space again once something went', () => {
    const scheduler = schedulerWith(hint('n2', 990));
    expect(scheduler.reserve([hint('n2', 5), hint('n3', 6)], start)).toBe('full');
    expect(scheduler.reserve([hint('n2', 5), hint('n3', 5)], start)).toBe('kept');
    scheduler.removed([hint('n2', 990)]);
    expect(scheduler.reserve([hint('n3', 990)], start)).toBe('kept');
  });

  it('tries at first a little after the owner failed, however many hints come meanwhile', () => {
    const scheduler = new HintDeliveryScheduler(limits);
    scheduler.reserve([hint()], { nowMs: 1_000, random: 0 });
    scheduler.reserve([hint()], { nowMs: 1_040, random: 0.9 });
    expect(scheduler.dueAt('n2')).toBe(1_050);
    expect([scheduler.begin('n2', 1_049), scheduler.begin('n2', 1_050)]).toEqual([false, true]);
  });

  it('waits longer after every failure, up to the maximum, and not at all once the owner is back', () => {
    const scheduler = schedulerWith(hint());
    const waits = Array.from({ length: 6 }, () => {
      scheduler.begin('n2', Number.MAX_SAFE_INTEGER);
      scheduler.failed('n2', start);
      return scheduler.dueAt('n2');
    });
    expect(waits).toEqual([50, 100, 200, 400, 500, 500]);
    expect(scheduler.backlogs().get('n2')?.failures).toBe(6);
    expect(scheduler.begin('n2', 499)).toBe(false);
    scheduler.onOwnerReturned('n2');
    expect(scheduler.begin('n2', 0)).toBe(true);
    scheduler.failed('n2', start);
    expect(scheduler.dueAt('n2')).toBe(50);
  });

  it('tells the old from the young; a clock that went back makes nothing old', () => {
    expect([isHintExpired(0, 100, 101), isHintExpired(0, 100, 100), isHintExpired(0, 100, -5_000)]).toEqual([
      true,
      false,
      false,
    ]);
  });

  it('goes on after everything under way went, and something else came', () => {
    const scheduler = schedulerWith(hint());
    scheduler.begin('n2', 0);
    scheduler.removed([hint()]);
    scheduler.reserve([hint()], start);
    expect([scheduler.begin('n2', 1_000), scheduler.dueAt('n2')]).toEqual([false, undefined]);
    scheduler.failed('n2', start);
    expect(scheduler.begin('n2', 1_000)).toBe(true);
  });

  it('counts what is there, keeps within its bytes, and forgets no owner, whatever happens', async () => {
    const owner = fc.constantFrom('n1', 'n2');
    const happening = fc.oneof(
      fc.record({ kind: fc.constant('keep' as const), owner, bytes: fc.nat(400) }),
      fc.record({ kind: fc.constantFrom('begin', 'deliver', 'fail', 'drop', 'back'), owner }),
    );
    await fc.assert(
      fc.property(fc.array(happening, { maxLength: 60 }), (list) => {
        const scheduler = new HintDeliveryScheduler(limits);
        const kept = new Map<string, number[]>([
          ['n1', []],
          ['n2', []],
        ]);
        const underWay = new Set<string>();
        for (const [nowMs, event] of list.entries()) {
          const its = kept.get(event.owner)!;
          const timing = { nowMs, random: 0.5 };
          if ('bytes' in event) {
            if (scheduler.reserve([event], timing) === 'kept') its.push(event.bytes);
          } else if (event.kind === 'begin') {
            if (scheduler.begin(event.owner, nowMs)) underWay.add(event.owner);
          } else if (event.kind === 'back') scheduler.onOwnerReturned(event.owner);
          else if (event.kind === 'drop') {
            const bytes = its.shift();
            if (bytes !== undefined) scheduler.removed([{ owner: event.owner, bytes }]);
          } else if (underWay.delete(event.owner)) {
            if (event.kind === 'deliver') scheduler.delivered(event.owner);
            else scheduler.failed(event.owner, timing);
          }
          const all = [...kept.values()].flat();
          expect(all.reduce((sum, bytes) => sum + bytes, 0)).toBeLessThanOrEqual(limits.bytesMax);
          for (const [name, sizes] of kept) {
            expect(scheduler.backlogs().get(name)?.hints ?? 0).toBe(sizes.length);
            expect(scheduler.backlogs().get(name)?.bytes ?? 0).toBe(sizes.reduce((sum, bytes) => sum + bytes, 0));
            if (sizes.length > 0) expect(scheduler.dueAt(name) !== undefined || underWay.has(name)).toBe(true);
          }
        }
      }),
    );
  });
});

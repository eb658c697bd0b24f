import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  bootstrapSourcesNeeded,
  canBootstrapFromOwner,
  hasEnoughBootstrapSources,
  ReplicaBootstrapState,
} from './bootstrap.ts';

describe('an empty replica', () => {
  it('has met a holder of every write that more than one replica acknowledged, whichever peers it asked', async () => {
    const cases = fc.integer({ min: 2, max: 7 }).chain((n) =>
      fc.record({
        n: fc.constant(n),
        w: fc.integer({ min: 2, max: n }),
        order: fc.shuffledSubarray(
          Array.from({ length: n - 1 }, (_, index) => index),
          { minLength: n - 1 },
        ),
      }),
    );
    await fc.assert(
      fc.property(cases, ({ n, w, order }) => {
        // The wiped replica had confirmed the write too, so peers 0 to w - 2 hold it.
        const asked = order.slice(0, bootstrapSourcesNeeded({ n, w }));
        expect(asked.some((peer) => peer < w - 1)).toBe(true);
      }),
    );
  });

  it('counts again once enough of those that know their state gave it everything, or all others did', () => {
    const settings = { n: 5, w: 3 };
    expect(hasEnoughBootstrapSources(settings, { caughtUp: 2, all: 3 })).toBe(false);
    expect(hasEnoughBootstrapSources(settings, { caughtUp: 3, all: 3 })).toBe(true);
    expect(hasEnoughBootstrapSources(settings, { caughtUp: 0, all: 3 })).toBe(false);
    expect(hasEnoughBootstrapSources(settings, { caughtUp: 0, all: 4 })).toBe(true);
  });

  it('asks all others where one copy was enough, and nobody where it is alone', () => {
    expect(bootstrapSourcesNeeded({ n: 3, w: 1 })).toBe(2);
    expect(bootstrapSourcesNeeded({ n: 1, w: 1 })).toBe(0);
  });

  it('takes everything again from one that did not know its own state, and once from one that did', () => {
    const bootstrap = new ReplicaBootstrapState({ owners: ['n1', 'n2', 'n3'], since: '' });
    bootstrap.recordCopied({ node: 'n2', isWhole: true });
    bootstrap.recordCopied({ node: 'n3', isWhole: false });
    expect(['n2', 'n3'].map((node) => bootstrap.needsCopyFrom(node))).toEqual([false, true]);
  });

  it('does not count what it took before an owner was replaced, or it became one another time', () => {
    const ownership = { owners: ['n1', 'n2', 'n3'], since: '7' };
    const bootstrap = new ReplicaBootstrapState(ownership);
    for (const node of ['n2', 'n3']) bootstrap.recordCopied({ node, isWhole: true });
    const isEnough = (now: typeof ownership) => bootstrap.isComplete({ n: 3, w: 2 }, now);
    expect(isEnough(ownership)).toBe(true);
    expect(isEnough({ ...ownership, owners: ['n1', 'n2', 'n4'] })).toBe(false);
    expect(isEnough({ ...ownership, since: '12' })).toBe(false);
  });

  it('does not bootstrap from an owner that does not know of it yet', () => {
    expect(canBootstrapFromOwner({ owners: ['n2', 'n3', 'n4'] }, 'n1')).toBe(false);
    expect(canBootstrapFromOwner({ owners: ['n1', 'n2', 'n3'] }, 'n1')).toBe(true);
  });
});

import { describe, expect, it } from 'vitest';
import { applyStrategySwitchCommand, type StrategySwitchState } from '../../../../core/replication/switch-state.ts';
import { type ComparisonOutcome, leadStrategySwitch } from './switch-leader.ts';
import type { StrategySwitchNodeStatus, StrategySwitchStepRequest } from './switch-status.ts';

const nodes = ['n1', 'n2', 'n3'];
const minuteMs = 60_000;

/**
 * Leads a switch whose base is on n1, until it ends or twenty minutes have passed.
 * @param differenceOf how a node differs from one that is ready; `silent`: it does not answer
 */
function lead(
  differenceOf: (node: string, now: number) => Partial<StrategySwitchNodeStatus> | 'silent' | undefined,
  compare: (now: number) => ComparisonOutcome = () => ({ kind: 'equal' }),
) {
  const members = nodes.map((name) => ({ name, hasDocuments: true, canSwitch: true }));
  const base = { incarnation: 'n1', place: 5, counters: '' };
  const requests: StrategySwitchStepRequest[] = [];
  let state: StrategySwitchState = { prepared: 1, to: { strategy: 'single-leader' }, base: 'n1', tries: 0 };
  let now = 0;
  const responseOf = (node: string): [string, StrategySwitchNodeStatus][] => {
    const difference = differenceOf(node, now);
    const ready = { own: { ...base, incarnation: node }, copy: base, bytes: 0 };
    return difference === 'silent' ? [] : [[node, { ...ready, ...difference }]];
  };
  const steps = leadStrategySwitch();
  for (let step = steps.next(); step.done !== true && now < 20 * minuteMs;) {
    const effect = step.value;
    if (effect.kind === 'look') {
      now += effect.afterMs;
      step = steps.next({ from: { strategy: 'multi-leader' }, leader: 'n1', members, now, state });
    } else if (effect.kind === 'ask') {
      requests.push(effect.request);
      step = steps.next(new Map(effect.nodes.flatMap(responseOf)));
    } else if (effect.kind === 'compare') {
      step = steps.next(compare(now));
    } else {
      const applied = applyStrategySwitchCommand(state, effect.command, now);
      if (applied.kind !== 'changed') return { last: effect.command, minutes: Math.round(now / minuteMs), requests };
      state = applied.state;
      step = steps.next(undefined);
    }
  }
  return { last: undefined, requests };
}

describe('the leader of a switch', () => {
  it('has the base gather a region from its leader, which the base has read all along', () => {
    const own = { incarnation: 'west', place: 3, counters: '' };
    const { requests } = lead((node) => (node === 'n1' ? undefined : { own, isFollower: node === 'n2' }));
    expect(requests.find(({ op }) => op === 'gather')).toMatchObject({ ends: [{ node: 'n3', place: 3 }] });
  });

  it('rolls the switch back when the replicas differ, and holds no write back for it', () => {
    const { last, requests } = lead(
      () => undefined,
      () => ({ kind: 'differ', reason: 'The replicas differ.' }),
    );
    expect(last).toMatchObject({ kind: 'cancel', reason: 'The replicas differ.' });
    expect(requests).toEqual([{ op: 'standing' }]);
  });

  it('compares again when a replica was left out, and gives up if that lasts', () => {
    const gap = { kind: 'gap', reason: 'n1: It does not answer.' } as const;
    const withGapUntil = (endMs: number) =>
      lead(
        () => undefined,
        (now) => (now < endMs ? gap : { kind: 'equal' }),
      );
    expect(withGapUntil(2 * minuteMs)).toMatchObject({ last: { kind: 'succeed' }, minutes: 2 });
    expect(withGapUntil(Infinity).last).toMatchObject({ reason: `The replicas cannot be compared. ${gap.reason}` });
  });

  it('rolls the switch back when a node has failed to copy for five minutes', () => {
    const blocker = 'cannot copy from n1 (n1: link_down)';
    expect(lead((node) => (node === 'n2' ? { hindrance: blocker, isStuck: true } : undefined))).toMatchObject({
      last: { kind: 'cancel', reason: `n2 ${blocker}.` },
      minutes: 5,
    });
  });

  it('blames a silent node, and not the base that cannot gather from it', () => {
    const differences = {
      n1: { hindrance: 'cannot gather from n2 (n2: link_down)', isStuck: true },
      n2: 'silent',
    } as const;
    expect(lead((node) => differences[node as 'n1' | 'n2'])).toMatchObject({
      last: { kind: 'cancel', reason: expect.stringMatching(/^n2 does not answer/) },
      minutes: 5,
    });
  });

  it('waits for a long copy, also if that fails again and again for less than five minutes', () => {
    const statusAt = (now: number) =>
      now % (4 * minuteMs) < 3 * minuteMs
        ? { hindrance: 'cannot copy from n1 (n1: link_down)', isStuck: true }
        : { hindrance: 'copies the database from n1, 7 MB so far' };
    expect(lead((node, now) => (node === 'n2' && now < 12 * minuteMs ? statusAt(now) : undefined))).toMatchObject({
      last: { kind: 'succeed' },
      minutes: 12,
    });
  });
});

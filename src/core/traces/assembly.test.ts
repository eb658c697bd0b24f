import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { assembleWriteTrace } from './assembly.ts';
import type { NodeTraceRecord } from './trace.ts';

const write = '1-a';
const common = { database: 'carts', document: 'cart', state: 'ended' } as const;

/** Each message takes 100, and the disk of n2 takes 500. The measured offset of its clock is wrong by `error`. */
function records({ ahead = 0, error = 0 } = {}): readonly NodeTraceRecord[] {
  const [insert, stored] = [{ kind: 'insert' }, { kind: 'stored' }] as const;
  return [
    {
      ...common,
      node: 'n1',
      clocks: [
        ['n1', { ahead: 0, uncertainty: 0 }],
        ['n2', { ahead: ahead + error, uncertainty: Math.abs(error) }],
      ],
      sightings: [
        { at: 0, kind: 'request', write: undefined },
        { at: 10, kind: 'sent', peer: 'n2', message: insert, write },
        { at: 710, kind: 'arrived', peer: 'n2', message: stored, write },
        { at: 715, kind: 'persisted', write: '1-other' },
        { at: 720, kind: 'answered', status: 201, revision: write, write: undefined },
      ],
    },
    {
      ...common,
      node: 'n2',
      clocks: undefined,
      sightings: [
        { at: ahead + 110, kind: 'arrived', peer: 'n1', message: insert, write },
        { at: ahead + 610, kind: 'persisted', write },
        { at: ahead + 610, kind: 'sent', peer: 'n1', message: stored, write },
      ],
    },
  ];
}

test('causes come before their effects whatever the clocks, and times within a node stay', async () => {
  await fc.assert(
    fc.property(fc.record({ ahead: fc.integer(), error: fc.integer({ min: -5_000, max: 5_000 }) }), (clock) => {
      const { events, uncertainty_us: uncertainty } = assembleWriteTrace(records(clock))!;
      expect(events.map(({ cause }) => cause)).toEqual([undefined, 0, 1, 2, 3, 4, 5]);
      expect([events[3]!.at - events[2]!.at, events[6]!.at]).toEqual([500, 720]);
      expect(Math.abs(events[2]!.at - 110)).toBeLessThanOrEqual(uncertainty);
    }),
  );
});

test('nothing is made up for a node without a record', () => {
  expect(assembleWriteTrace(records().slice(0, 1))).toMatchObject({
    nodes: [{ recorded: 'all' }, { recorded: 'nothing' }],
    events: [{ kind: 'request' }, { arrivesAt: undefined }, { sent: undefined }, { kind: 'answered' }],
  });
});

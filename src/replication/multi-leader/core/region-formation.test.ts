import { expect, test } from 'vitest';
import { decideRegionFormation, type RegionStatus, shouldMoveToBetterRegionGroup } from './region-formation.ts';

const alone = (region: string | undefined): RegionStatus => ({
  region,
  group: undefined,
  members: [],
  leader: undefined,
});
const inGroup = (region: string, group: string, ...members: string[]): RegionStatus => ({
  region,
  group,
  members,
  leader: members[0],
});
const decide = (self: string, others: Record<string, RegionStatus | undefined>, hasWaitTimedOut = false) =>
  decideRegionFormation({ self, region: 'seoul', others: new Map(Object.entries(others)), hasWaitTimedOut });

test('the first node of a region by name founds its group, and the others join it', () => {
  expect(decide('n1', { n2: alone('seoul'), n3: alone('oregon') })).toEqual({ kind: 'found' });
  expect(decide('n2', { n1: alone('seoul'), n3: alone('oregon') })).toMatchObject({ kind: 'wait' });
  expect(decide('n2', { n1: inGroup('seoul', 'n1#a', 'n1') })).toEqual({
    kind: 'join',
    group: 'n1#a',
    members: ['n1'],
  });
});

test('a node of another region, or of none, has no say', () => {
  expect(decide('n2', { n1: alone('oregon'), n3: alone('seoul') })).toEqual({ kind: 'found' });
  expect(decide('n2', { n1: inGroup('oregon', 'n1#a', 'n1'), n0: alone(undefined) })).toMatchObject({
    kind: 'wait',
    reason: 'no other node is in seoul',
  });
});

test('a silent node may know a group, so the others wait for it, but not for ever', () => {
  const others = { n1: undefined, n3: alone('seoul') };
  expect(decide('n2', others)).toMatchObject({ kind: 'wait', reason: 'n1 does not answer' });
  expect(decide('n2', others, true)).toEqual({ kind: 'found' });
});

test('of two groups of one region, the smaller one gives way, whoever looks', () => {
  const n1 = inGroup('seoul', 'n1#a', 'n1');
  const others = inGroup('seoul', 'n2#b', 'n2', 'n3');
  expect(
    shouldMoveToBetterRegionGroup({ region: 'seoul', group: 'n1#a', members: ['n1'] }, new Map([['n2', others]])),
  ).toBe(true);
  expect(
    shouldMoveToBetterRegionGroup({ region: 'seoul', group: 'n2#b', members: ['n2', 'n3'] }, new Map([['n1', n1]])),
  ).toBe(false);
  // Two nodes were cut off from two others when they first started.
  const otherPair = inGroup('seoul', 'n3#b', 'n3', 'n4');
  const pair = inGroup('seoul', 'n1#a', 'n1', 'n2');
  expect(
    shouldMoveToBetterRegionGroup({ region: 'seoul', group: 'n3#b', members: ['n3', 'n4'] }, new Map([['n1', pair]])),
  ).toBe(true);
  expect(
    shouldMoveToBetterRegionGroup(
      { region: 'seoul', group: 'n1#a', members: ['n1', 'n2'] },
      new Map([['n3', otherPair]]),
    ),
  ).toBe(false);
  const single = inGroup('seoul', 'n2#b', 'n2');
  expect(
    shouldMoveToBetterRegionGroup({ region: 'seoul', group: 'n1#a', members: ['n1'] }, new Map([['n2', single]])),
  ).toBe(false);
  expect(
    shouldMoveToBetterRegionGroup({ region: 'seoul', group: 'n2#b', members: ['n2'] }, new Map([['n1', n1]])),
  ).toBe(true);
});

test('a node that is being filled founds a group only if all others are empty, too', () => {
  const decide = (isEmpty: boolean) => {
    const others = new Map([['n2', { region: 'seoul', group: undefined, members: [], leader: undefined, isEmpty }]]);
    return decideRegionFormation({ self: 'n1', region: 'seoul', others, hasWaitTimedOut: true, isBootstrapping: true })
      .kind;
  };
  expect([decide(true), decide(false)]).toEqual(['found', 'wait']);
});

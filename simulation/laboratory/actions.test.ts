import { describe, expect, it } from 'vitest';
import {
  clientResponsesOf,
  eventsOfKind,
  formatClientOutcomes,
  lastActionOfKind,
  nodeStatesOfRun,
  playScenario,
  sentMessagesOfKind,
  valuesOnRunningNodes,
} from '../../test/support/laboratory-runs.ts';
import type { LabRun } from './run.ts';
import type { LabAction } from './setup.ts';

const write = (node: string, value: string): LabAction => ({ kind: 'write', client: 'minsu', node, value });
const read = (node: string): LabAction => ({ kind: 'read', client: 'minsu', node });

/** The chain of causes, the first one first. */
function why(run: LabRun, { id }: { readonly id: number }): string {
  return run
    .causes(id)
    .toReversed()
    .filter(({ kind }) => kind !== 'arrived')
    .map((one) => (one.kind === 'sent' ? one.message.kind : one.kind === 'acted' ? `${one.action.kind}!` : one.kind))
    .join(' ');
}

describe.each([
  ['single-leader', 0],
  ['multi-leader', 1],
  ['leaderless', 2],
])('%s', (_, story) => {
  it('loses requests to a dead node, keeps its disk, and delays requests to a paused node', async () => {
    const run = await playScenario(
      'free-play',
      story,
      [1_500, write('n1', 'a')],
      [2_000, { kind: 'kill', node: 'n1' }],
      [2_000, write('n1', 'b')],
      [2_100, { kind: 'restart', node: 'n1' }],
      [3_000, { kind: 'pause', node: 'n1' }],
      [3_000, read('n1')],
      [3_200, { kind: 'resume', node: 'n1' }],
    );
    expect(formatClientOutcomes(run)).toBe('ok a, silence b, ok a');
    expect(clientResponsesOf(run)[2]!.at).toBeGreaterThan(3_200_000);
    expect(why(run, eventsOfKind(run, 'answered')[1]!)).toMatch(/^read! read /);
  });

  it('takes a write that arrives right after a restart', async () => {
    const run = await playScenario(
      'free-play',
      story,
      [1_500, { kind: 'restart', node: 'n1' }],
      [1_500, write('n1', 'a')],
    );
    expect(formatClientOutcomes(run)).toBe('ok a');
  });

  it('cuts one direction alone, and slows a node', async () => {
    const run = await playScenario(
      'free-play',
      story,
      [1_500, { kind: 'cut', from: 'n1', to: 'minsu', isOneWay: true }],
      [1_500, write('n1', 'a')],
      [3_000, { kind: 'slow', node: 'n2', ms: 100 }],
      [3_000, read('n2')],
    );
    expect(formatClientOutcomes(run)).toBe('silence a, ok a');
    expect(clientResponsesOf(run)[1]!.took).toBeGreaterThan(200_000);
    expect(why(run, eventsOfKind(run, 'lost')[0]!)).toBe('cut! lost');
  });
});

it('keeps a node silent that is paused while its disk writes', async () => {
  const { arrivesAt, to } = sentMessagesOfKind(await playScenario('no-order'), 'join')[0]!;
  const run = await playScenario(
    'no-order',
    0,
    [Math.ceil(arrivesAt / 1_000), { kind: 'pause', node: to }],
    [500, { kind: 'resume', node: to }],
  );
  expect(sentMessagesOfKind(run, 'durable').find(({ from }) => from === to)!.at).toBe(500_000);
});

it('has one fingerprint for any order of the members of an action', async () => {
  const one = await playScenario('no-order', 0, [900, { kind: 'kill', node: 'n1' }]);
  const other = await playScenario('no-order', 0, [900, { node: 'n1', kind: 'kill' }]);
  expect(other.fingerprint()).toBe(one.fingerprint());
});

it('lets a fast clock send more heartbeats', async () => {
  const run = await playScenario('free-play', 2, [0, { kind: 'skew', node: 'n1', ms: 0, percent: 200 }]);
  const count = (node: string) => sentMessagesOfKind(run, 'heartbeat').filter(({ from }) => from === node).length;
  expect(count('n1') / count('n2')).toBeCloseTo(2, 0);
});

it('changes R and W from a moment on, and N for the whole run', async () => {
  const run = await playScenario(
    'free-play',
    2,
    [100, write('n5', 'a')],
    [500, { kind: 'quorum', n: 4, r: 3, w: 4 }],
    [500, write('n1', 'b')],
    [700, read('n2')],
  );
  expect(clientResponsesOf(run).map(({ copies }) => copies.length)).toEqual([2, 4, 3]);
  expect(valuesOnRunningNodes(run)).toEqual(['b', 'b', 'b', 'b', '']);
});

it('records a quorum with the N that the run really has', async () => {
  const run = await playScenario('n-r-w', 0, [2_000, { kind: 'quorum', n: 3, r: 1, w: 1 }]);
  expect(eventsOfKind(run, 'acted').flatMap(({ action }) => (action.kind === 'quorum' ? action : []))).toEqual([
    { kind: 'quorum', n: 3, r: 3, w: 2 },
    { kind: 'quorum', n: 3, r: 1, w: 1 },
  ]);
});

it('explains no message by a read when nobody reads', async () => {
  const run = await playScenario('appointed-leader');
  expect(sentMessagesOfKind(run, 'read_index_request')).toEqual([]);
  expect(why(run, sentMessagesOfKind(run, 'greeting')[0]!)).toBe('kill! timer greeting');
});

it.each([0, 1])('hands the lead to the promoted node %i', async (index) => {
  const run = await playScenario('free-play', 0, [2_000, { kind: 'promote', node: `n${index + 1}` }]);
  expect(nodeStatesOfRun(run)[index]!.role).toBe('leader');
});

it('settles a conflict by a write only after a read of both sides', async () => {
  const blind = await playScenario('two-datacenters', 0, [8_000, write('n1', 'Ulsan')]);
  const informed = await playScenario('two-datacenters', 0, [7_900, read('n1')], [8_000, write('n1', 'Ulsan')]);
  expect(valuesOnRunningNodes(blind)[1]).toMatch(/\+Ulsan$/);
  expect(valuesOnRunningNodes(informed)).toEqual(['Ulsan', 'Ulsan']);
});

it('ends the chapters at the first action, and the script only on request', async () => {
  const [disturbed, left] = [
    await playScenario('no-order', 0, [1, { kind: 'heal' }]),
    await playScenario('no-order', 0, [1, { kind: 'leave' }]),
  ];
  expect(disturbed.chapters).toHaveLength(1);
  expect(clientResponsesOf(disturbed)).toHaveLength(6);
  expect(clientResponsesOf(left)).toEqual([]);
});

describe('causes', () => {
  it('lead from an answer over the disk of a follower to its request, also if the disk was busy', async () => {
    const run = await playScenario(
      'appointed-leader',
      0,
      [100, { kind: 'leave' }],
      [1_000, write('n1', 'a')],
      [1_001, write('n1', 'b')],
    );
    for (const answer of eventsOfKind(run, 'answered')) {
      expect(why(run, answer)).toBe('write! write append_request persisted append_accepted write_ok answered');
      expect(run.causes(answer.id).at(-1)!.id).toBe(answer.answer.asked);
    }
    expect(formatClientOutcomes(run)).toBe('ok a, ok b');
  });

  it('lead from an election to the fault that silenced the leader', async () => {
    const run = await playScenario('leader-cut-off');
    expect(why(run, sentMessagesOfKind(run, 'vote_granted').at(-1)!)).toMatch(/^isolate! timer pre_vote_request /);
    expect(why(run, sentMessagesOfKind(run, 'recovered')[0]!)).toMatch(/append_request changed recovered$/);
  });

  it('lead from a leader that steps down on waking to its pause', async () => {
    const run = await playScenario('sleeping-leader', 1);
    const { at, node } = lastActionOfKind(run, 'resume');
    const change = eventsOfKind(run, 'changed').find((one) => one.at >= at && one.state.role === 'follower')!;
    expect(change.node).toBe(node);
    expect(why(run, change)).toBe('pause! timer changed');
  });

  it('lead from a merge, a hint and a repair to a request', async () => {
    for (const [id, chain] of [
      ['wiki-for-two', /^write! .* changes fetch revisions /],
      ['no-failover', /^write! write timer persisted changed hint /],
      ['versions-6-and-7', /^read! read ask_digest digest ask_document document repair /],
    ] as const) {
      const run = await playScenario(id);
      expect(why(run, eventsOfKind(run, 'changed').at(-1)!)).toMatch(chain);
    }
  });
});

describe('a check', () => {
  const check: LabAction = { kind: 'check', node: 'n1' };
  const afterStory = (...actions: readonly [number, LabAction][]) => playScenario('silent-damage', 1, ...actions);
  const oddAtEnd = (run: LabRun) => run.state(run.endsAt).nodes.n1!.odd;

  it('names two nodes that agree on wrong bytes, and not the one that is right', async () => {
    const damage = (node: string): [number, LabAction] => [4_000, { kind: 'damage', node, value: 'Jeju' }];
    const run = await afterStory(damage('n1'), damage('n2'), [4_000, check]);
    expect(oddAtEnd(run)).toEqual(['n1', 'n2'].map((node) => ({ node, document: 'trip' })));
  });

  it('finds nothing among writes and a slow node', async () => {
    const writes = [0, 1, 2, 3, 4, 5].map((n): [number, LabAction] => [4_000 + 70 * n, write('n2', `${n}`)]);
    const slow: LabAction = { kind: 'slow', node: 'n3', ms: 50 };
    const runs = await Promise.all(
      [0, 20, 40, 60].map((ms) => afterStory([3_900, slow], ...writes, [4_100 + ms, check])),
    );
    const hadSuspects = (run: LabRun) => sentMessagesOfKind(run, 'reading').some(({ at }) => at > 4_100_000);
    expect(runs.some(hadSuspects)).toBe(true);
    expect(runs.map(oddAtEnd)).toEqual([[], [], [], []]);
  });

  it('has no verdict while a node is down', async () => {
    expect(oddAtEnd(await afterStory([4_000, { kind: 'kill', node: 'n3' }], [4_000, check]))).toBeUndefined();
  });
});

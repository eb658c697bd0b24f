import { expect, it } from 'vitest';
import type { LabAction } from '../../../simulation/laboratory/setup.ts';
import { playScenario, sentMessagesOfKind } from '../../../test/support/laboratory-runs.ts';
import { repeatsOf } from './repeats.ts';

it('folds the pre-votes that nobody answers, and keeps the first one on each line', async () => {
  const dead = ['n2', 'n3', 'n4', 'n5'];
  const run = await playScenario(
    'free-play',
    0,
    ...dead.map((node): [number, LabAction] => [0, { kind: 'kill', node }]),
  );
  const repeats = repeatsOf(run.events);
  const preVotes = sentMessagesOfKind(run, 'pre_vote_request');
  expect(preVotes.length).toBeGreaterThan(16);
  expect(preVotes.filter(({ id }) => !repeats.has(id)).map(({ to }) => to)).toEqual(dead);
});

it('keeps the messages of a second read that equals the first', async () => {
  const read = { kind: 'read', client: 'minsu', node: 'n1' } as const;
  const run = await playScenario('free-play', 2, [500, read], [1_000, read]);
  expect(sentMessagesOfKind(run, 'ask_digest')).toHaveLength(2);
  expect(repeatsOf(run.events)).toEqual(new Set());
});

/** The law of the rule `text`, in random stories. A long run tries more of them, and `TERCET_SEED` others. */

import { randomInt } from 'node:crypto';
import { beforeEach, expect, it, vi } from 'vitest';
import { sizeOfRun } from '../runner/cases.ts';
import { type StoryOptions, TextStory, type Writer } from './text-story.ts';

const seeds = sizeOfRun(6, 200);
const { TERCET_SEED = '0' } = process.env;
const firstSeed = TERCET_SEED === 'new' ? randomInt(2 ** 30) : Number(TERCET_SEED);
const timeout = 30_000 + seeds * 2_000;

// An editor signs its edits with the time, which would give each run of a seed other revision ids.
beforeEach(() => void vi.spyOn(Date, 'now').mockReturnValue(1_700_000_000_000));

function* stories(writers: readonly Writer[], kind: Omit<StoryOptions, 'writers'> = {}) {
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    const story = new TextStory(seed, { writers, ...kind });
    const end = story.play();
    expect(story.wrong, `seed ${seed}`).toEqual([]);
    expect(end, `seed ${seed}`).not.toBe('endless');
    yield { end, seed, story };
  }
}

it('what people type is always merged, to the words and the order that their edits alone give', {
  timeout,
}, () => {
  for (const { end, seed, story } of stories(['typist', 'typist', 'typist']))
    expect([end, story.words], `seed ${seed}`).toEqual(['merged', story.wordsOfEdits]);
});

it.each([{ isRich: true }, { isRich: true, history: false }, { history: false }])(
  'what people type into a text with %j is always merged, to the words of their edits',
  { timeout },
  (kind) => {
    for (const { end, seed, story } of stories(['typist', 'typist', 'typist'], kind))
      expect([end, story.words.join('')], `seed ${seed}`).toEqual(['merged', story.wordsOfEdits.join('')]);
  },
);

it.each<Writer>(['stale', 'stateless'])(
  'no merge drops the words that a %s client writes over a rich text',
  { timeout },
  (writer) => {
    const ends = [...stories(['typist', writer], { isRich: true })].map(({ end }) => end);
    expect(ends).toContain('conflict');
  },
);

it.each<[readonly Writer[]]>([
  [['http', 'http']],
  [['http', 'letters']],
  [['http', 'stale', 'stale']],
  [['typist', 'http', 'stale']],
  [['http', 'older', 'stateless']],
  [['typist', 'stale', 'stateless']],
])(
  'every merge for the writers %j is right or leaves the conflict, and the nodes come to an end',
  { timeout },
  (writers) => {
    const merges = [...stories(writers)].reduce((sum, { story }) => sum + story.merges, 0);
    expect(merges).toBeGreaterThan(2 * seeds);
  },
);

it.each<[string, number, readonly Writer[]]>([
  ['one side replaces a line whose start the other one has deleted', 166, ['http', 'http']],
  ['two sides delete the line ends before and behind one line', 170, ['http', 'http']],
  ['two sides delete one line, and one also the word before it', 968151821, ['http', 'http']],
  ['one side adds a word, and the other one a line at the same place', 437, ['http', 'http']],
  ['both sides add a line at the same place', 491, ['http', 'http']],
  ['release 0.3.0 writes a word anew that the other side has deleted', 24, ['http', 'letters']],
  ['a client has pulled a merge with a side that has gone on since', 13, ['stateless', 'stateless']],
  ['a client drops a state that began after the common ancestor', 153, ['http', 'older', 'stateless']],
  ['a client has dropped the state of the common ancestor', 74, ['typist', 'stale', 'stateless']],
  ['a client has pulled a merge with a side that is older than the common ancestor', 554, ['stateless', 'stateless']],
])('no merge is wrong when %s', (_, seed, writers) => {
  const story = new TextStory(seed, { writers });
  expect(story.play()).not.toBe('endless');
  expect(story.wrong).toEqual([]);
});

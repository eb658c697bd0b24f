import { expect, it } from 'vitest';
import { loadScenario } from '../../../simulation/laboratory/catalog.ts';
import { laboratorySeeds, sentMessagesOfKind } from '../../../test/support/laboratory-runs.ts';
import { comparisonAt } from './comparison.ts';

it.each(laboratorySeeds)('follows anti-entropy level by level to the stale document, with seed %i', async (seed) => {
  const run = (await loadScenario('what-nobody-reads')).stories[1]!.play({ seed, actions: [] });
  const requests = sentMessagesOfKind(run, 'narrow');
  expect(comparisonAt(run, requests[0]!.at - 1)).toBeUndefined();
  const shown = requests.map(({ at }) => comparisonAt(run, at)!);
  expect(new Set(shown.map(({ rows }) => rows.length))).toEqual(new Set([1, 2, 3, 4]));
  const { documents, rows } = shown.findLast(({ rows }) => rows.length === 4)!;
  expect(rows.map((row) => row.filter((part) => part === 'differs').length)).toEqual([1, 1, 1, 1]);
  expect(documents).toEqual(['photo']);
});

import { expect, it } from 'vitest';
import { formatProgress } from './counts.ts';

it('names no total that the progress has passed', () => {
  expect([formatProgress(1_000, 2_000), formatProgress(1_000, 7)]).toEqual(['1,000 of 2,000', '1,000 revisions']);
});

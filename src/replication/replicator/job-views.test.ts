import { expect, test } from 'vitest';
import { sortLinksByBacklog } from './job-views.ts';

const linkTo = (peer: string, pending: number | undefined) => ({
  database: 'notes',
  peer,
  pending,
  lagMs: 0,
  error: undefined,
});

test('links whose peer cannot be asked come first, then those with most to copy', () => {
  const links = [linkTo('n2', 0), linkTo('n3', undefined), linkTo('n4', 7), linkTo('n5', undefined)];
  expect(sortLinksByBacklog(links).map(({ peer }) => peer)).toEqual(['n3', 'n5', 'n4', 'n2']);
});

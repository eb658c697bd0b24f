import { expect, test } from 'vitest';
import { countDisksOfLoggedWrite } from './acknowledging-disks.ts';

test.each([
  ['voter', 'majority', 1],
  ['voter voter voter learner learner', 'majority', 2],
  ['voter voter voter voter voter', 1, 3],
  ['voter voter voter', 2, 3],
  ['voter voter witness', 'majority', 1],
  ['voter voter witness', 1, 2],
  ['voter voter witness', 'all', 2],
] as const)('among %s, a write that waits for %s is on %d disks', (kinds, followers, disks) => {
  const members = kinds.split(' ').map((kind) => ({ kind }));
  expect(countDisksOfLoggedWrite(members, followers)).toBe(disks);
});

import { expect, it } from 'vitest';
import { isEarlierRelease } from '../../core/runtime/version.ts';
import { doAllPeersLogContents } from './release-gates.ts';

it.each([
  ['0.4.0', false],
  ['0.5.0', true],
  [undefined, true],
])('a peer that has just come back with the release %s lets attachments be swept: %s', async (release, maySweep) => {
  const known: Record<string, string | undefined> = { n2: '0.6.0', n3: '0.6.0' };
  const releases = {
    refresh: async () => void Object.assign(known, { n3: release }),
    runsAtLeast: (node: string, wanted: string) =>
      known[node] === undefined ? undefined : !isEarlierRelease(known[node], wanted),
  };
  expect(await doAllPeersLogContents(releases, ['n2', 'n3'])).toBe(maySweep);
});

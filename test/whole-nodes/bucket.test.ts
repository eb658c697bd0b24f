/** Every acknowledged attachment stays readable while the bucket fails, and nodes crash, are cut off, lose disks and switch. */

import { it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { expectToHold } from './expect-to-hold.ts';

const kinds =
  'attach attach attach attach write write fail-bucket fail-bucket cut restart switch lose-disk compact sweep pouchdb'.split(
    ' ',
  );
const seeds = Array.from({ length: sizeOfRun(2, 24) }, (_, at) => at + 1);

it.each(seeds)('keeps large attachments with the seed %i', (seed) => {
  const random = new SeededRandom(seed).fork('bucket');
  const draw = (kind: string) => ({ kind, seed: random.between(0, 9_999), delayMs: random.between(0, 1_500) });
  const drawn = Array.from({ length: 24 }, () => random.pick(kinds));
  return expectToHold({ seed, steps: ['write', 'write', 'write', 'fail-bucket', ...drawn].map(draw) });
});

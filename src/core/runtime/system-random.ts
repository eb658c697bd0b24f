/** The real randomness behind the `RandomSource` interface. A node gets it in production (wiring/host-machine.ts). */

import { randomBytes } from 'node:crypto';
import type { RandomSource } from './ports.ts';

export const systemRandom: RandomSource = {
  next: () => Math.random(),
  hex: (bytes) => randomBytes(bytes).toString('hex'),
};

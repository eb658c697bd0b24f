/**
 * Gives every property test the same random cases in each run, so that a change fails only for what it changed. A long run draws new
 * cases; so does `TERCET_SEED=new`. A failure prints its seed, and `TERCET_SEED=THAT` repeats it.
 */

import * as fc from 'fast-check';

const seed = process.env.TERCET_SEED ?? '1';
if (!/^(new|-?\d+)$/.test(seed)) throw new Error(`TERCET_SEED must be "new" or a whole number, not "${seed}".`);
fc.configureGlobal(seed === 'new' ? {} : { seed: Number(seed) });

/** The benchmark in the tree of an earlier build. The first message from `earlier-build.ts` is its job, and each later one gives it a turn. */

import { once } from 'node:events';
import { type PartsJob, type PartsResult, runParts } from './run-parts.ts';

export type EarlierBuildAnswer = 'resting' | PartsResult;

function answer(result: EarlierBuildAnswer): Promise<unknown> {
  process.send?.({ result });
  return once(process, 'message');
}

process.once('disconnect', () => process.exit());
process.once('message', async (job: PartsJob) => {
  const progress = (text: string) => process.stderr.write(`[before] ${text}\n`);
  await answer(await runParts(job, progress, () => answer('resting')));
});

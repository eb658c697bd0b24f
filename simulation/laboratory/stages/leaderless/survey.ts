/** Counts the reads that miss a write which was acknowledged just before them, on lines whose delays have a long tail. */

import { longTails, readAfterWrite } from '../../../leaderless/stale-reads.ts';
import { SeededRandom } from '../../../random.ts';
import { checkQuorum } from '../../engine/check-choices.ts';
import { clientRoundTripMs } from '../../engine/lines.ts';
import type { StaleReadSurvey } from '../../run.ts';
import type { LabQuorum, LabSetup } from '../../setup.ts';

const readsMax = 2_000;
const readsInStep = 50;

export function* surveyOf(setup: LabSetup, quorum: LabQuorum, seed: number): Iterable<StaleReadSurvey> {
  checkQuorum(setup, quorum);
  const random = new SeededRandom(seed);
  let [stale, readMs, writeMs] = [0, 0, 0];
  for (let reads = 1; reads <= readsMax; reads += 1) {
    const trial = readAfterWrite(quorum, longTails, random);
    if (trial.isStale) stale += 1;
    readMs += clientRoundTripMs + trial.readMs;
    writeMs += clientRoundTripMs + trial.writeMs;
    if (reads % readsInStep === 0) yield { reads, readsMax, stale, readMs: readMs / reads, writeMs: writeMs / reads };
  }
}

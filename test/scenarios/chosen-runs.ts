/** One run of the simulated log, chosen as on the command line. */

import { noCanary, type PlantedBug } from '../../simulation/canaries.ts';
import { profileNamed } from '../../simulation/profiles.ts';
import { type FailureReport, renderFailure } from '../../simulation/report.ts';
import { type RunResult, run } from '../../simulation/run.ts';

export interface Chosen {
  readonly seed: number;
  readonly nodes: number;
  readonly seconds: number;
  readonly profile: string;
}

export function runChosen({ seed, nodes, seconds, profile }: Chosen, bug?: PlantedBug): RunResult {
  const found = profileNamed(profile);
  if (found === undefined) throw new Error(`no profile ${profile}`);
  return run({ seed, nodes, seconds, profile: found, canary: bug?.canary ?? noCanary });
}

/** What to read when a seed fails: the report that the command line prints. */
export function failureOf(chosen: Chosen): string | undefined {
  const result = runChosen(chosen);
  const report: FailureReport = {
    result,
    command: { ...chosen, canary: undefined },
    commit: 'this',
    traceLines: 30,
  };
  return renderFailure(report);
}

/** Runs one seed, and describes the result in text and numbers that can be sent between processes. */

import { execFileSync } from 'node:child_process';
import { bootstrapBugs, productionDecisions } from './bootstrap/canaries.ts';
import { bootstrapProfile, runBootstrap } from './bootstrap/run.ts';
import { noCanary, plantedBugs } from './canaries.ts';
import { deviceProfile, runDevices } from './device/run.ts';
import { lawProfiles, runLaws } from './laws/run.ts';
import { leaderlessBugs, noLeaderlessCanary } from './leaderless/canaries.ts';
import { leaderlessProfileNamed } from './leaderless/profiles.ts';
import { runLeaderless } from './leaderless/run.ts';
import { type SimulateOptions, UsageError } from './options.ts';
import { profileNamed } from './profiles.ts';
import { noRegionsCanary, regionsBugs } from './regions/canaries.ts';
import { regionsProfileNamed } from './regions/profiles.ts';
import { runRegions } from './regions/run.ts';
import { removalBugNamed } from './removal/canaries.ts';
import { removalProfile, runRemoval } from './removal/run.ts';
import { exitCodes, renderFailure } from './report.ts';
import { nodesOfSeed, type RunSummary, run } from './run.ts';
import { streamBugNamed } from './stream/canaries.ts';
import { runStream, streamProfiles } from './stream/run.ts';
import { switchingBugNamed } from './switching/canaries.ts';
import { runSwitching, switchingProfiles } from './switching/run.ts';

export interface SeedReport {
  readonly seed: number;
  readonly operations: number;
  readonly events: number;
  readonly simulatedSeconds: number;
  /** Undefined: no failure. */
  readonly failure: { readonly text: string; readonly exitCode: number } | undefined;
}

/** @throws UsageError for an unknown profile */
export function reportOfSeed(options: SimulateOptions, seed: number): SeedReport {
  const result = runSeed(options, seed);
  const { failure, records, simulatedSeconds, world } = result;
  return {
    seed,
    simulatedSeconds,
    operations: records.length,
    events: world.trace.count(),
    failure: failure && { text: failureText(options, result), exitCode: exitCodes[failure.kind] },
  };
}

function runSeed(options: SimulateOptions, seed: number): RunSummary {
  const { canary: bug = '', profile: name, nodes = nodesOfSeed(seed), seconds } = options;
  const leaderless = leaderlessProfileNamed(name);
  if (leaderless !== undefined) {
    const canary = leaderlessBugs[bug]?.canary ?? noLeaderlessCanary;
    return runLeaderless({ seed, nodes, seconds, profile: leaderless, canary });
  }
  const regions = regionsProfileNamed(name);
  if (regions !== undefined) {
    const canary = regionsBugs[bug]?.canary ?? noRegionsCanary;
    return runRegions({ seed, nodes, seconds, profile: regions, canary });
  }
  const topology = streamProfiles.get(name);
  if (topology !== undefined) return runStream({ seed, nodes, seconds, topology, bug: streamBugNamed(bug) });
  const switching = switchingProfiles.get(name);
  if (switching !== undefined)
    return runSwitching({ seed, nodes, seconds, profile: switching, bug: switchingBugNamed(bug) });
  const strategy = lawProfiles.get(name);
  if (strategy !== undefined) return runLaws({ seed, seconds, strategy, bug });
  if (name === deviceProfile) return runDevices({ seed, nodes, seconds, bug });
  if (name === removalProfile) return runRemoval({ seed, nodes, seconds, bug: removalBugNamed(bug) });
  if (name === bootstrapProfile) {
    const decisions = { ...productionDecisions, ...bootstrapBugs[bug]?.canary };
    return runBootstrap({ seed, nodes, seconds, decisions });
  }
  const profile = profileNamed(name);
  if (profile === undefined) throw new UsageError(`There is no profile "${name}".`);
  return run({ seed, nodes, seconds, profile, canary: plantedBugs[bug]?.canary ?? noCanary });
}

function failureText({ nodes, profile, canary, seconds, traceLines }: SimulateOptions, result: RunSummary): string {
  const { seed } = result;
  const command = { seed, seconds, profile, nodes: nodes ?? nodesOfSeed(seed), canary };
  return renderFailure({ result, command, commit: currentCommit(), traceLines }) ?? '';
}

function currentCommit(): string {
  try {
    return execFileSync('git', ['describe', '--always', '--dirty'], {
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();
  } catch {
    return 'unknown (not a git checkout)';
  }
}

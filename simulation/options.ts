/** The options of `npm run simulate`. */

import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { bootstrapBugs } from './bootstrap/canaries.ts';
import { bootstrapProfile } from './bootstrap/run.ts';
import { plantedBugs } from './canaries.ts';
import { deviceBugs } from './device/canaries.ts';
import { deviceProfile } from './device/run.ts';
import { lawBugs } from './laws/canaries.ts';
import { lawProfiles } from './laws/run.ts';
import { leaderlessBugs } from './leaderless/canaries.ts';
import { leaderlessProfileNames } from './leaderless/profiles.ts';
import { profileNames } from './profiles.ts';
import { regionsBugs } from './regions/canaries.ts';
import { regionsProfileNames } from './regions/profiles.ts';
import { removalBugs } from './removal/canaries.ts';
import { removalProfile } from './removal/run.ts';
import { streamBugs } from './stream/canaries.ts';
import { streamProfiles } from './stream/run.ts';
import { switchingBugs } from './switching/canaries.ts';
import { switchingProfiles } from './switching/run.ts';

export interface SimulateOptions {
  /** Undefined: a random one. */
  readonly seed: number | undefined;
  readonly seeds: number;
  /** Number of seeds that run at once, each in its own process. */
  readonly jobs: number;
  /** Simulated seconds of the safety phase. */
  readonly seconds: number;
  readonly profile: string;
  /** Undefined: three for even seeds, five for odd ones. */
  readonly nodes: number | undefined;
  readonly canary: string | undefined;
  readonly traceLines: number;
  /** A run of the laboratory to replay, in place of seeds. */
  readonly link?: string;
  readonly help: boolean;
}

/** The profiles of each strategy, with its planted bugs. */
const strategies = [
  { profiles: profileNames, bugs: plantedBugs },
  { profiles: leaderlessProfileNames, bugs: leaderlessBugs },
  { profiles: [bootstrapProfile] as readonly string[], bugs: bootstrapBugs },
  { profiles: [removalProfile] as readonly string[], bugs: removalBugs },
  { profiles: regionsProfileNames, bugs: regionsBugs },
  { profiles: [...streamProfiles.keys()], bugs: streamBugs },
  { profiles: [...switchingProfiles.keys()], bugs: switchingBugs },
  { profiles: [deviceProfile] as readonly string[], bugs: deviceBugs },
  { profiles: [...lawProfiles.keys()], bugs: lawBugs },
] as const;

/** An invalid command line. The message says how to correct it. */
export class UsageError extends Error {}

export const secondsDefault = 10;
const traceLinesDefault = 60;

export const usage = `Runs production replication code in a simulated world, breaks that world, and checks what it promised.

  npm run simulate                               one seed that nobody chose
  npm run simulate -- --seeds 200                200 seeds
  npm run simulate -- --seed 42                  seed 42 again, the same events in the same order
  npm run simulate -- --canary stale-read --seeds 20
                                                 with a planted bug: must fail

  --seed N        first seed; the default is drawn
  --seeds COUNT   how many seeds (1)
  --jobs COUNT    how many seeds at once; the default is one for each core
  --time SECONDS  simulated seconds in which everything may break (${secondsDefault}); healing comes after them
  --profile NAME  ${profileNames.join(', ')} (all);
                  without a leader: ${leaderlessProfileNames.join(', ')};
                  with nodes that are emptied, join and move: ${bootstrapProfile};
                  with nodes that are removed: ${removalProfile};
                  with a leader in each region: ${regionsProfileNames.join(', ')};
                  many databases between regions: ${[...streamProfiles.keys()].join(', ')};
                  a database that changes its strategy: ${[...switchingProfiles.keys()].join(', ')};
                  phones with replicas: ${deviceProfile};
                  the laws of the rules for conflicts: ${[...lawProfiles.keys()].join(', ')}
  --nodes 3|5     the default takes turns: three for even seeds, five for odd ones;
                  with regions, 3 stands for two of them and 5 for three
  --canary NAME   ${Object.keys(plantedBugs).join(', ')};
                  of leaderless profiles ${Object.keys(leaderlessBugs).join(', ')};
                  of ${bootstrapProfile} ${Object.keys(bootstrapBugs).join(', ')};
                  of ${removalProfile} ${Object.keys(removalBugs).join(', ')};
                  of regions ${Object.keys(regionsBugs).join(', ')};
                  of streams ${Object.keys(streamBugs).join(', ')};
                  of switching ${Object.keys(switchingBugs).join(', ')};
                  of ${deviceProfile} ${Object.keys(deviceBugs).join(', ')};
                  of laws ${Object.keys(lawBugs).join(', ')}
  --trace LINES   how much of the trace to print on failure (${traceLinesDefault})
  --link 'URL'    replay a run of the laboratory instead, and compare its fingerprint
  --help

Exit codes: 0 nothing found · 2 not understood · 10 the code crashed or broke an invariant of its own ·
11 it came to a standstill · 12 it broke a promise to a client · 13 a link ran differently here.
`;

/** @throws UsageError */
export function parseOptions(argv: readonly string[]): SimulateOptions {
  const values = parsedValues(argv);
  if (values.link !== undefined && values.help !== true && Object.keys(values).length > 1)
    throw new UsageError('--link takes no other option: the link holds the whole run.');
  const profile = values.profile ?? 'all';
  const strategy = strategies.find(({ profiles }) => profiles.includes(profile));
  if (strategy === undefined) {
    const names = strategies.flatMap(({ profiles }) => profiles);
    throw new UsageError(`There is no profile "${profile}": choose ${names.join(', ')}.`);
  }
  const canary = values.canary;
  const canaries = Object.keys(strategy.bugs);
  if (canary !== undefined && !canaries.includes(canary)) {
    throw new UsageError(`There is no canary "${canary}" under ${profile}: choose ${canaries.join(', ')}.`);
  }
  const nodes = values.nodes === undefined ? undefined : wholeNumber('--nodes', values.nodes);
  if (nodes !== undefined && nodes !== 3 && nodes !== 5) throw new UsageError('--nodes is 3 or 5.');
  const jobs = values.jobs === undefined ? availableParallelism() : wholeNumber('--jobs', values.jobs);
  if (jobs === 0) throw new UsageError('--jobs is at least 1.');
  return {
    jobs,
    seed: values.seed === undefined ? undefined : wholeNumber('--seed', values.seed),
    seeds: wholeNumber('--seeds', values.seeds ?? '1'),
    seconds: wholeNumber('--time', values.time ?? String(secondsDefault)),
    profile,
    nodes,
    canary,
    traceLines: wholeNumber('--trace', values.trace ?? String(traceLinesDefault)),
    ...(values.link !== undefined && { link: values.link }),
    help: values.help === true,
  };
}

function parsedValues(argv: readonly string[]) {
  const text = { type: 'string' } as const;
  const options = {
    seed: text,
    seeds: text,
    jobs: text,
    time: text,
    profile: text,
    nodes: text,
    canary: text,
    trace: text,
    link: text,
    help: { type: 'boolean' },
  } as const;
  try {
    return parseArgs({ args: [...argv], options, allowPositionals: false }).values;
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}

function wholeNumber(flag: string, text: string): number {
  const number = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(number)) {
    throw new UsageError(`${flag} must be a whole number, not "${text}".`);
  }
  return number;
}

/**
 * The folder of a test file decides its job. Each job is a project of Vitest. `npm test` runs `quick`, and `.ci/run JOB` runs the
 * others: `quick` goes with `core`, and `measurements` with `processes`.
 */

import { readSources } from './source-files.ts';

export const foldersByJob = {
  quick: ['src', 'test/engines', 'test/http', 'test/repository', 'test/runner', 'test/strategies', 'test/tidy'],
  core: ['bench', 'console', 'examples', 'simulation', 'test/scenarios', 'test/whole-nodes'],
  cluster: ['test/client', 'test/conformance', 'test/device', 'test/files', 'test/socket', 'test/tanstack'],
  processes: ['test/end-to-end'],
  /** These files measure the processor time of a node, and run alone. Work on the other cores can make it five times as long. */
  measurements: ['test/measurements'],
  platforms: [
    ...['test/apps', 'test/browsers', 'test/console', 'test/native', 'test/package', 'test/provider-libraries'],
    ...['test/react', 'test/runtimes', 'test/servers'],
  ],
};

export type Job = keyof typeof foldersByJob;

export const jobs = Object.keys(foldersByJob) as Job[];

export const jobsWithOnlyNodeAndGit: readonly Job[] = ['quick', 'core', 'cluster'];

export function jobOf(path: string): Job {
  const [folder] = /^(test\/[^/]+(?=\/)|[^/]+)/.exec(path)!;
  const job = jobs.find((each) => foldersByJob[each].includes(folder));
  if (job === undefined) throw new Error(`No job runs ${path}. Add the folder ${folder} to test/runner/jobs.ts.`);
  return job;
}

/** The files that do more in a long run: they ask for its switch, or they draw random cases, which it draws anew. */
export function withLongVariants(paths: readonly string[]): readonly string[] {
  const { loadedBy } = readSources();
  return paths.filter((path) => {
    const loaded = loadedBy([path]);
    return loaded.has('test/runner/cases.ts') || loaded.has('fast-check');
  });
}

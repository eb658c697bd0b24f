/** `npm run bench:publish`: puts the figures of some runs into the manual, in place of all earlier ones. */

import { readFileSync, writeFileSync } from 'node:fs';
import { Figures } from './figures.ts';
import { inRepository, publishedFigures, publishedFiles, resultsPath } from './published.ts';

const usage = `npm run bench:publish -- [RUN.json ...]
Writes ${resultsPath}, the tables of the manual, their picture and the READMEs' ratios from runs of one commit, which are in dist/bench-runs/.
Without a run, it writes them again from ${resultsPath}.`;

function publish(paths: readonly string[]): void {
  const runs = paths.map((path) => JSON.parse(readFileSync(path, 'utf8')));
  for (const [path, text] of publishedFiles(runs.length > 0 ? new Figures(runs) : publishedFigures())) {
    writeFileSync(inRepository(path), text);
    console.log(`Wrote ${path}`);
  }
}

try {
  if (process.argv.includes('--help')) console.log(usage);
  else publish(process.argv.slice(2));
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exitCode = 1;
}

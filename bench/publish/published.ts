/** The files of the repository that show figures. All are made from bench/results.json. */

import { readFileSync } from 'node:fs';
import { Figures } from './figures.ts';
import { describeRuns, listCommands } from './method.ts';
import { drawPicture } from './picture.ts';
import { fillReadme } from './readme.ts';
import { tablesOf } from './tables.ts';

export const resultsPath = 'bench/results.json';
const pagePath = 'docs/reference/benchmarks.md';
const picturePath = 'docs/images/benchmarks.svg';

/** In the page, a block stands between a comment with its name and the comment `end`. */
const block = /(?<=^<!-- figures: (\S+) -->\n)[\s\S]*?(?=^<!-- end -->)/gm;

export const inRepository = (path: string) => new URL(`../../${path}`, import.meta.url);

const read = (path: string) => readFileSync(inRepository(path), 'utf8');

export function publishedFigures(): Figures {
  return new Figures(JSON.parse(read(resultsPath)));
}

function fillPage(page: string, figures: Figures): string {
  const blocks: Record<string, string> = {
    machine: describeRuns(figures.runs),
    commands: listCommands(figures.runs),
    ...tablesOf(figures),
  };
  return page.replace(block, (_, name: string) => {
    if (blocks[name] === undefined) throw new Error(`${pagePath} asks for the figures "${name}", which do not exist.`);
    return `\n${blocks[name]}\n\n`;
  });
}

/** The text that each file must have, by its path. */
export function publishedFiles(figures: Figures): ReadonlyMap<string, string> {
  return new Map([
    [pagePath, fillPage(read(pagePath), figures)],
    ...['README.md', 'README.ko.md'].map((path) => [path, fillReadme(read(path), figures)] as const),
    [picturePath, drawPicture(figures)],
    [resultsPath, `${JSON.stringify(figures.runs, undefined, 1)}\n`],
  ]);
}

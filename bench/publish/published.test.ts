import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { BenchReport } from '../report.ts';
import { Figures } from './figures.ts';
import { headlines } from './picture.ts';
import { inRepository, publishedFigures, publishedFiles } from './published.ts';

const read = (path: string) => readFileSync(inRepository(path), 'utf8');
const figures = publishedFigures();

describe('the published figures', () => {
  it.each([...publishedFiles(figures)])('are those of the results in %s', (path, text) => {
    expect(read(path)).toBe(text);
  });

  it.each(['README.md', 'README.ko.md'])('give %s its four ratios, and no others', (path) => {
    expect(read(path).match(/[\d.]+×/g)).toEqual(headlines.map(({ peers }) => figures.ratio(peers[0]![1])));
  });

  it('have a headline in which Tercet is behind', () => {
    expect(Math.min(...headlines.map(({ peers }) => Number.parseFloat(figures.ratio(peers[0]![1]))))).toBeLessThan(1);
  });
});

describe('runs that cannot be published together', () => {
  const [first, second] = figures.runs as [BenchReport, BenchReport];

  it.each<[Partial<BenchReport>, string]>([
    [{ commit: { id: 'abc1234', modified: false } }, 'must measure one commit'],
    [{ commit: { ...first.commit, modified: true } }, 'uncommitted changes'],
    [{ machine: { ...first.machine, cores: 96 } }, 'one machine'],
    [{ settings: { ...second.settings, fullSize: false } }, '--quick'],
    [{ settings: { ...second.settings, against: 'HEAD~1' } }, '--against'],
    [{ rows: first.rows }, 'Two runs have measured'],
  ])('are refused with the cause: %#', (change, cause) => {
    expect(() => new Figures([first, { ...second, ...change }])).toThrow(cause);
  });
});

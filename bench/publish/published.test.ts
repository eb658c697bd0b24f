import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { BenchReport } from '../report.ts';
import { Figures } from './figures.ts';
import { inRepository, publishedFigures, publishedFiles } from './published.ts';
import { fillReadme, readmeRows } from './readme.ts';

const read = (path: string) => readFileSync(inRepository(path), 'utf8');
const figures = publishedFigures();

describe('the published figures', () => {
  it.each([...publishedFiles(figures)])('are those of the results in %s', (path, text) => {
    expect(read(path)).toBe(text);
  });

  it.each(['mongodb', 'postgres', 'etcd'])('show in the README a row in which Tercet is behind %s', (peer) => {
    const ratios = readmeRows.filter((row) => row.includes(peer)).map((row) => Number.parseFloat(figures.ratio(row)));
    expect(Math.min(...ratios)).toBeLessThan(1);
  });

  it('refuse a README with a further ratio', () => {
    expect(() => fillReadme(`${read('README.md')} 2×`, figures)).toThrow(`has ${readmeRows.length + 1} ratios`);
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

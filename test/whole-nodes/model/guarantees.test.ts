/**
 * The pages of guarantees and of known defects say the same as the model. Each item of their lists, and each row of the tables of losses, ends with its checks:
 *
 *     - An index gives the same result as a scan (`indexes equal a scan`, `test/scenarios/indexes.test.ts`).
 */

import { existsSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { sourceFiles } from '../../runner/source-files.ts';
import { excuses, laws } from './broken-promise.ts';

const urlOf = (path: string) => new URL(`../../../${path}`, import.meta.url);
const read = (path: string) => readFileSync(urlOf(path), 'utf8');
const isPath = (check: string) => check.includes('/');

function checksOf(item: string): readonly string[] {
  const list = /(?:\(|\| )(`[^`]+`(?:, `[^`]+`)*)(?:\)\.| \|)$/.exec(item.replace(/\s+/g, ' '))?.[1];
  return list?.slice(1, -1).split('`, `') ?? [];
}

describe('the manual', () => {
  const pages = ['guarantees', 'known-defects'].map((name) => read(`docs/concepts/${name}.md`));
  const text = pages.join('\n');
  const losses = text.match(/(?<=\| Checks \|\n.*\n(\|.*\n)*)\|.*/g) ?? [];
  const items = [...(text.match(/^- .*(\n {2}.*)*/gm) ?? []), ...losses];
  const checks = items.flatMap(checksOf);
  const ofModel: readonly string[] = [...laws, ...excuses];

  it('names a check for each guarantee and each loss', () => {
    expect(items.filter((item) => checksOf(item).length === 0)).toEqual([]);
  });

  it('has every law and every excuse of the model', () => {
    expect(ofModel.filter((words) => !checks.includes(words))).toEqual([]);
  });

  it('names no law or excuse that the model lacks', () => {
    expect(checks.filter((check) => !isPath(check) && !ofModel.includes(check))).toEqual([]);
  });

  it('names only tests and files of the simulator that exist', () => {
    const isCheck = (path: string) => /^simulation\/|\.test\.ts$/.test(path) && existsSync(urlOf(path));
    expect(checks.filter((check) => isPath(check) && !isCheck(check))).toEqual([]);
  });

  it('relies on no law or excuse that a run never uses', () => {
    const ofRuns = sourceFiles('test/whole-nodes/').filter((path) => !/(\.test|\/broken-promise)\.ts$/.test(path));
    const source = ofRuns.map(read).join('\n');
    expect(ofModel.filter((words) => !source.includes(`'${words}'`))).toEqual([]);
  });
});

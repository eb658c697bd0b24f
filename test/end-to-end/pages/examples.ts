/**
 * Finds the examples of a page that say what they print.
 *
 * - A `ts` block with a comment `// → output` is a whole program. It prints exactly the lines of these comments.
 * - An `sh` block with a comment `# → output` holds commands. Such lines occur in the output of the commands above them, in their order.
 *   There `…` stands for any text, and white space does not count. A command may fail only if such a comment follows it.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../build.ts';

export interface Example {
  readonly kind: 'program' | 'commands';
  readonly code: string;
  readonly promised: readonly string[];
}

/** The code blocks of a file, also those within a list. */
export function blocksOf(path: string, language: RegExp): readonly { language: string; code: string }[] {
  const blocks = readFileSync(join(root, path), 'utf8').matchAll(/^( *)```(\w*)\n([\s\S]*?)^\1```/gm);
  return [...blocks]
    .map(([, indent = '', found = '', code = '']) => ({
      language: found,
      code: code.replace(new RegExp(`^${indent}`, 'gm'), ''),
    }))
    .filter((block) => language.test(block.language));
}

/** A block of commands gives one example for each group of promised lines, and one for the commands after the last group. */
export function examplesOf(path: string): readonly Example[] {
  return blocksOf(path, /^(ts|sh)$/).flatMap(({ language, code }): readonly Example[] => {
    const promisedIn = (text: string) => [...text.matchAll(/(?:\/\/|#) → (.*)$/gm)].map(([, line = '']) => line);
    if (promisedIn(code).length === 0) return [];
    if (language === 'ts') return [{ kind: 'program', code, promised: promisedIn(code) }];
    const groups = code.match(/[\s\S]*?# → .*\n(?: *# → .*\n)*|[\s\S]+/g) ?? [];
    return groups.map((group) => ({ kind: 'commands', code: group, promised: promisedIn(group) }));
  });
}

/** Follows the output of a command that has failed. */
export const failureMark = '\u0001';

export function keepsPromise({ kind, promised }: Example, output: string): boolean {
  if (kind === 'program') return output.trimEnd() === promised.join('\n');
  const mayFailAt = promised.length > 0 ? output.length - 1 : -1;
  if (![-1, mayFailAt].includes(output.indexOf(failureMark))) return false;
  const compact = (text: string) => text.replace(/\s/g, '');
  const printed = compact(output);
  let position = 0;
  return promised
    .flatMap((line) => compact(line).split('…'))
    .every((part) => {
      const found = printed.indexOf(part, position);
      position = found + part.length;
      return found >= 0;
    });
}

/** Reads the recipes of docs/operating/growing.md and deploy/, so that their tests run what a reader copies. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './build.ts';

export function recipeFile(name: string): string {
  return readFileSync(join(root, 'deploy', name), 'utf8');
}

/** The first code block below a heading of the page. */
export function recipeBlock(heading: string): string {
  const page = readFileSync(join(root, 'docs/operating/growing.md'), 'utf8');
  return new RegExp(`^## ${heading}\n[^]*?^\`\`\`\\w+\n([^]*?)^\`\`\``, 'm').exec(page)![1]!;
}

/**
 * Puts the test's addresses and paths in place of the reader's.
 * @throws Error when the recipe lacks one of them, because the test would then use whatever stands there now
 */
export function withLocalValues(recipe: string, values: Readonly<Record<string, string>>): string {
  return Object.entries(values).reduce((text, [shown, local]) => {
    if (!text.includes(shown)) throw new Error(`The recipe has no "${shown}":\n${text}`);
    return text.replaceAll(shown, local);
  }, recipe);
}

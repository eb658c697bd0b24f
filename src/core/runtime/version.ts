/** Reads the package's version and path for the CLI, HTTP and the store. Checks Node's version for `openNode`. */

import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { OptionsError } from '../config/config.ts';

const manifest = createRequire(import.meta.url)('tercet/package.json') as {
  readonly version: string;
  readonly engines: { readonly node: string };
};

export const packageDirectory = dirname(createRequire(import.meta.url).resolve('tercet/package.json'));

export const packageVersion = manifest.version;

/**
 * For programs that embed a node. For users of the command, scripts/tercet.mjs checks this before it loads any newer code.
 * @throws OptionsError for a version of Node on which a node might start, and then fail at its work
 */
export function checkNodeJsVersion(running: string): void {
  const needed = manifest.engines.node.replace('>=', '');
  if (!isEarlierRelease(running, needed)) return;
  throw new OptionsError(`This is Node ${running}, and Tercet needs Node ${needed} or newer.`);
}

/** Compares two versions such as `0.5.0` by their numbers. */
export function isEarlierRelease(release: string, other: string): boolean {
  const [own, others] = [numbersOf(release), numbersOf(other)];
  const differences = others.map((number, at) => (own[at] ?? 0) - number);
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}

function numbersOf(versionText: string): readonly number[] {
  return versionText.split('.').map(Number);
}

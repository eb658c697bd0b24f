/** Finds the files that come with the program, in a checkout and in the installed package, for `tercet dev`. */

import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

export function packageFilePath(...names: readonly string[]): string {
  return join(dirname(resolveModulePath('tercet/package.json') ?? ''), ...names);
}

export function resolveModulePath(specifier: string): string | undefined {
  try {
    return createRequire(import.meta.url).resolve(specifier);
  } catch {
    // The package is optional, so it is normal that it is not installed.
    return undefined;
  }
}

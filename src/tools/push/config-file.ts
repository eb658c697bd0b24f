/** Runs an app's `tercet.config.ts`, for `tercet push`, `tercet dev` and the cluster for tests. Each call reads the file and its imports anew. */

import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { createJiti } from 'jiti';
import { OptionsError } from '../../core/config/config.ts';
import { TercetError } from '../../core/errors/errors.ts';
import * as configEntry from '../../sdk/config/config.ts';
import { type AppSpec, parseAppSpec } from './app-spec.ts';

export const defaultConfigFile = 'tercet.config.ts';

/** @throws OptionsError */
export function requireConfigFile(path: string): void {
  if (!existsSync(path))
    throw new OptionsError(`There is no file ${path}: name one with --config, or begin an app with "tercet init".`);
}

/**
 * @param onFile is told the path of the file, and of each TypeScript file that it imports, also if they fail
 * @throws OptionsError for every mistake in the file
 */
export async function loadAppSpec(path: string, onFile?: (path: string) => void): Promise<AppSpec> {
  const filename = resolve(path);
  onFile?.(filename);
  requireConfigFile(path);
  const uncached = { fsCache: false, moduleCache: false, interopDefault: false };
  const compiler = createJiti(filename, uncached);
  const modules: string[] = [];
  const jiti = createJiti(filename, {
    ...uncached,
    tsconfigPaths: true,
    // A deployment may run the command without the app's packages.
    virtualModules: { 'tercet/config': configEntry },
    transform(options) {
      if (options.filename !== undefined) onFile?.(options.filename);
      modules.push(compiler.transform(options));
      return { code: modules.at(-1)! };
    },
  });
  let exported: { readonly default?: unknown };
  try {
    const source = readFileSync(filename, 'utf8');
    exported = (await jiti.evalModule(source, { filename, async: true, forceTranspile: true })) as typeof exported;
  } catch (error) {
    throw new OptionsError(`${path} cannot be loaded: ${error instanceof Error ? error.message : String(error)}`);
  }
  try {
    return parseAppSpec(exported.default, modules);
  } catch (error) {
    if (!(error instanceof OptionsError || error instanceof TercetError)) throw error;
    throw new OptionsError(`${path}: ${error.message}`);
  }
}

/** Creates a directory with its missing parents, for the data directories of a node and of `tercet dev`. */

import { existsSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';

/**
 * Takes an absolute path, and returns the directories that it made, outermost first. Node's recursive `mkdir` loops for
 * ever when a parent exists but takes no directories, as /proc.
 * @throws Error of the file system
 */
export function makeDirectory(path: string, mode?: number): readonly string[] {
  if (existsSync(path)) return [];
  const parents = dirname(path) === path ? [] : makeDirectory(dirname(path));
  try {
    mkdirSync(path, { mode });
  } catch (error) {
    // Another process made the directory in the meantime.
    if (existsSync(path)) return parents;
    throw error;
  }
  return [...parents, path];
}

/** Searches the bytes of all files of a directory, for tests of erasure. */

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** A text that Snappy leaves as it is: it repeats nothing, and shares no letter with the hex digits around it. */
export function incompressibleText(seed: string): string {
  return Array.from(createHash('sha256').update(seed).digest(), (byte) => String.fromCharCode(103 + (byte % 20))).join(
    '',
  );
}

/** The paths are relative to the directory. */
export function filesHaving(directory: string, wanted: string | Buffer): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => {
    const path = join(directory, name);
    return statSync(path).isFile() && readFileSync(path).includes(wanted);
  });
}

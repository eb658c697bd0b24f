/**
 * Loads the table of Unicode's root collation, by which the index worker thread sorts the keys of views.
 * scripts/make-collation.mjs generates the table at build time.
 */

import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { UnicodeCollationTable } from '../../../core/query/text-collation.ts';

const manifest = createRequire(import.meta.url).resolve('tercet/package.json');

export function loadCollationTable(): UnicodeCollationTable {
  const file = join(dirname(manifest), 'dist', 'collation', 'root.json.gz');
  if (!existsSync(file)) throw new Error(`The table of the sort order ${file} is missing: run "npm run build".`);
  return JSON.parse(gunzipSync(readFileSync(file)).toString()) as UnicodeCollationTable;
}

// The entries of the package that have types, for the snapshots in api/ and for the site's reference.
import { readFileSync } from 'node:fs';

export const manifest = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));

/** `file` is the path of the entry's declarations below dist/. `tercet/yjs` has only those of Yjs. */
export const entries = Object.entries(manifest.exports)
  .filter(([path, { types }]) => types !== undefined && path !== './yjs')
  .map(([path, { types }]) => ({
    specifier: manifest.name + path.slice(1),
    name: path.slice(2) || manifest.name,
    file: types.replace('./dist/', ''),
  }));

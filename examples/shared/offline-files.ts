/**
 * Makes apps installable, and lets them start without a network. Each app gets its manifest, its icon and a service worker
 * with the list of the files that the app needs. The worker keeps these files in the browser.
 */

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Plugin, Rolldown } from 'vite';

const root = join(import.meta.dirname, '..');
const template = join(import.meta.dirname, 'service-worker.js');
/** The browser finds these by their names beside the page. */
const named = ['icon.svg', 'icon.png', 'manifest.webmanifest'];

export function offlineFiles(apps: readonly string[]): Plugin {
  return {
    name: 'offline-files',
    apply: 'build',
    enforce: 'post',
    generateBundle(_options, bundle) {
      for (const app of apps) {
        for (const name of named) {
          this.emitFile({
            type: 'asset',
            fileName: `${app}/${name}`,
            source: readFileSync(join(root, app, name)),
          });
        }
        const files = [...filesOf(app, bundle)].sort();
        const contents = files.map((file) => contentOf(bundle[file]));
        const version = createHash('sha256').update(contents.join('\0')).digest('hex').slice(0, 16);
        const paths = files.map((file) => (file === `${app}/index.html` ? './' : `../${file}`));
        const head = `const app = '${app}';\nconst version = '${version}';\nconst files = ${JSON.stringify(paths)};\n`;
        const source = head + readFileSync(template, 'utf8');
        this.emitFile({ type: 'asset', fileName: `${app}/service-worker.js`, source });
      }
    },
  };
}

/** The page, its scripts with everything that they import, and their styles. */
function filesOf(app: string, bundle: Rolldown.OutputBundle): ReadonlySet<string> {
  const files = new Set([`${app}/index.html`, ...named.map((name) => `${app}/${name}`)]);
  const visit = (name: string) => {
    const chunk = bundle[name];
    if (files.has(name) || chunk === undefined) return;
    files.add(name);
    if (chunk.type !== 'chunk') return;
    for (const style of chunk.viteMetadata?.importedCss ?? []) files.add(style);
    for (const other of [...chunk.imports, ...chunk.dynamicImports]) visit(other);
  };
  for (const chunk of Object.values(bundle)) {
    if (chunk.type === 'chunk' && chunk.isEntry && chunk.name === app) visit(chunk.fileName);
  }
  return files;
}

function contentOf(file: Rolldown.OutputBundle[string] | undefined): string {
  if (file === undefined) return '';
  return file.type === 'chunk' ? file.code : String(file.source);
}

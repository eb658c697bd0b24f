/** Every folder with an `index.html` is an app: a copied folder is built and served with the others. */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig } from 'vite';
import { offlineFiles } from './shared/offline-files.ts';

const root = import.meta.dirname;
const apps = readdirSync(root).filter((folder) => existsSync(join(root, folder, 'index.html')));

export default defineConfig({
  root,
  // Relative addresses work at any place of any web server.
  base: './',
  // The hooks of `tercet/react` run on Preact.
  resolve: { tsconfigPaths: true, alias: { react: 'preact/compat' } },
  build: {
    target: 'es2022',
    // The wiki loads its editor, which is that large, after the page.
    chunkSizeWarningLimit: 600,
    rolldownOptions: {
      input: Object.fromEntries(['', ...apps].map((app) => [app || 'start', join(root, app, 'index.html')])),
    },
  },
  plugins: [offlineFiles(apps)],
});

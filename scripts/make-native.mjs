// Builds the entries for React Native into dist/native, or into the folder that an argument names. Metro finds them by the condition
// "react-native" in package.json. They have the same code as the others, with src/sdk/native in place of what a browser supplies.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const root = fileURLToPath(new URL('..', import.meta.url));
const outdir = process.argv[2] ?? join(root, 'dist', 'native');
const { exports, peerDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

const ownEntries = { client: 'src/sdk/native/native-client.ts', device: 'src/sdk/native/native-device.ts' };
const replacedFiles = {
  'ports/browser.ts': 'src/sdk/native/app-events.ts',
  './secrets.ts': 'src/sdk/native/random-bytes.ts',
};

const entryPoints = Object.values(exports)
  .filter((entry) => entry['react-native'])
  .map((entry) => {
    const out = basename(entry['react-native'], '.js');
    return { out, in: ownEntries[out] ?? entry.default.replace(/^\.\/dist\/(.*)js$/, '$1ts') };
  });

const replaceFiles = {
  name: 'replace-files',
  setup({ onResolve }) {
    for (const [ending, path] of Object.entries(replacedFiles))
      onResolve({ filter: new RegExp(`${ending.replaceAll('.', '\\.')}$`) }, () => ({ path: join(root, path) }));
  },
};

const common = { absWorkingDir: root, outdir, bundle: true, format: 'esm', target: 'es2022', logLevel: 'warning' };
rmSync(outdir, { recursive: true, force: true });
await build({ ...common, entryPoints: ['src/sdk/native/missing-methods.ts'] });
const { metafile } = await build({
  ...common,
  entryPoints,
  splitting: true,
  metafile: true,
  // Yjs is bundled in its form for browsers. For React Native, its lib0 asks for a package that it does not depend on.
  platform: 'browser',
  external: Object.keys(peerDependencies),
  // Where lib0 sees no document, it takes Node's Buffer for base64.
  define: { document: 'globalThis' },
  inject: ['src/sdk/native/globals.ts'],
  plugins: [replaceFiles],
  banner: { js: "import './missing-methods.js';" },
});

const folders = Object.keys(metafile.inputs).flatMap(
  (path) => /.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
);
const licenses = [...new Set(folders)].map(
  (folder) => `${basename(folder)}\n\n${readFileSync(join(root, folder, 'LICENSE'), 'utf8')}`,
);
writeFileSync(join(outdir, 'licenses.txt'), licenses.join('\n\n'));

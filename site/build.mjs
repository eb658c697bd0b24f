// Builds the site into dist/site/. The declarations in dist/src/ and the console must have been built. A dead link fails it.
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'vitepress';
import { deadLinks } from './dead-links.mjs';
import { collectPages, pagesFolder, root } from './pages.mjs';
import { referencePages } from './reference.mjs';

const outDir = join(root, 'dist/site');

rmSync(pagesFolder, { recursive: true, force: true });
collectPages(await referencePages());
await build(join(root, 'site'), { outDir });
// Without a node behind it, the console opens the laboratory.
cpSync(join(root, 'dist/console'), join(outDir, 'laboratory'), {
  recursive: true,
  filter: (path) => !path.endsWith('.gz'),
});
const dead = deadLinks(outDir);
if (dead.length > 0) throw new Error(dead.join('\n'));
process.stdout.write('The site is in dist/site/. To read it: npx vite preview --outDir dist/site\n');

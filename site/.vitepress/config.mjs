import { posix } from 'node:path';
import { defineConfig } from 'vitepress';
import { pageOf, pagesFolder, read } from '../pages.mjs';

/** The parts of the manual, with the first link of each item of their lists. */
const sidebar = read('docs/README.md')
  .split(/^## /m)
  .slice(1)
  .map((part) => ({
    text: part.split('\n', 1)[0],
    collapsed: false,
    items: [...part.matchAll(/^- \[(.+?)\]\(([^)#]+)(.*?)\)/gm)].map(([, text, file, anchor]) => ({
      text,
      link: `/${pageOf(posix.join('docs', file))}${anchor}`,
    })),
  }));

/** GitHub's rule, so that a link to a heading works in both places. */
const slugify = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-');

export default defineConfig({
  title: 'Tercet',
  description: 'A replicated JSON database for TypeScript teams',
  srcDir: pagesFolder,
  ignoreDeadLinks: 'localhostLinks',
  markdown: { anchor: { slugify }, attrs: { allowedAttributes: ['id', 'target'] } },
  // The index of the search is large, and loads when somebody searches.
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  themeConfig: {
    nav: [
      { text: 'Tutorial', link: '/docs/start/tutorial' },
      { text: 'Manual', link: '/docs/' },
      { text: 'Laboratory', link: '/laboratory/#lab', target: '_blank' },
      { text: '한국어', link: '/README.ko' },
    ],
    sidebar,
    search: { provider: 'local', options: { detailedView: true } },
  },
});

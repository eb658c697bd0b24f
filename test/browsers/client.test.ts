/** The cases of cases.ts in Chromium, in a page of another origin than the node's. */

import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { openNode } from '../../src/node.ts';
import { cases } from '../client/cases.ts';
import { FaultyLine, serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { admin, Scene } from '../client/scene.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';

const opened: { close(): unknown }[] = [];
let url: string;
let page: Page;

function closedAtEnd<Part extends { close(): unknown }>(part: Part): Part {
  opened.push(part);
  return part;
}

beforeAll(async () => {
  const node = closedAtEnd(
    await openNode({
      passwordIterations: 10,
      admins: { [admin.name]: admin.password },
      corsOrigins: ['loopback'],
      logLevel: 'error',
      memory: true,
      listen: false,
    }),
  );
  url = closedAtEnd(await serve(new FaultyLine().to(node.fetch))).url;
  const site = closedAtEnd(
    await serve(async () => new Response('<main></main>', { headers: { 'content-type': 'text/html' } })),
  );
  page = await closedAtEnd(await launchHeadlessShell()).newPage();
  await page.goto(site.url);
  const program = "export * from './test/client/cases.ts'; export * from './test/client/scene.ts';";
  await page.addScriptTag({ content: pageBundle(program, { globalName: 'suite' }) });
});
afterAll(async () => {
  for (const each of opened.reverse()) await each.close();
});

it.each(Object.keys(cases))('%s', (name) =>
  page.evaluate(`suite.cases[${JSON.stringify(name)}](new suite.Scene(${JSON.stringify([url])}))`),
);

it('keeps the query of a component that connects in each render, and begins it again after an error', async () => {
  const { items, name } = await new Scene([url]).database();
  await items.add({ n: 1 });
  const program = `
    import { createRoot } from 'react-dom/client';
    import { connect } from './src/sdk/client/client.ts';
    import { useLive } from './src/sdk/react/react.ts';
    globalThis.renders = 0;
    function Count() {
      const live = (globalThis.live = useLive(connect('${url}').database('${name}'), {}));
      return (renders++, live.error?.status ?? live.documents?.length);
    }
    createRoot(document.body.appendChild(document.createElement('aside'))).render(<Count />);`;
  const alias = { react: 'preact/compat', 'react-dom': 'preact/compat' };
  await page.addScriptTag({ content: pageBundle(program, { alias, jsx: 'automatic' }) });
  await expect.poll(() => page.textContent('aside')).toBe('401');
  await items.setAccess({ members: 'everybody' });
  await page.evaluate('live.retry()');
  await expect.poll(() => page.textContent('aside')).toBe('1');
  expect(await page.evaluate('renders')).toBe(4);
});

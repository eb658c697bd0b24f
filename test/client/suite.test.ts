/** The cases of cases.ts: in the process, over HTTP, with three nodes, and in a page of another origin. */

import { readFileSync } from 'node:fs';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Address } from '../../src/client/client.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { openTestCluster } from '../../src/testing.ts';
import { launchChromium } from '../end-to-end/chromium.ts';
import { cases } from './cases.ts';
import { FaultyLine, serve } from './faulty-line.ts';
import { pageBundle } from './page-bundle.ts';
import { admin, Scene } from './scene.ts';

const names = Object.keys(cases);
const opened: { close(): unknown }[] = [];
let ways: Readonly<Record<'in the process' | 'over HTTP' | 'with three nodes', readonly Address[]>>;

async function served(answer: typeof fetch): Promise<string> {
  const server = await serve(answer);
  opened.push(server);
  return server.url;
}

beforeAll(async () => {
  const options = {
    admins: { [admin.name]: admin.password },
    corsOrigins: ['loopback'],
    logLevel: 'error',
  } as const;
  const alone = await openNode({ ...options, memory: true, listen: false });
  const cluster = await openTestCluster(options);
  opened.push(alone, cluster);
  const line = new FaultyLine();
  const behindLine = (node: TercetNode) => served(line.to(node.fetch));
  ways = {
    'in the process': [{ fetch: line.to(alone.fetch) }],
    'over HTTP': [await behindLine(alone)],
    'with three nodes': await Promise.all(cluster.nodes.map(behindLine)),
  };
});
afterAll(async () => {
  for (const each of opened.reverse()) await each.close();
});

describe.each(['in the process', 'over HTTP', 'with three nodes'] as const)('the client %s', (way) => {
  it.each(names)('%s', async (name) => {
    await cases[name]!(new Scene(ways[way]));
  });
});

describe('the client in Chromium', () => {
  let browser: Browser;
  let page: Page;

  beforeAll(async () => {
    browser = await launchChromium();
    page = await browser.newPage();
    await page.goto(
      await served(async () => new Response('<main></main>', { headers: { 'content-type': 'text/html' } })),
    );
    const program = "export * from './test/client/cases.ts'; export * from './test/client/scene.ts';";
    await page.addScriptTag({ content: pageBundle(program, { globalName: 'suite' }) });
  });
  afterAll(() => browser?.close());

  it.each(names)('%s', (name) =>
    page.evaluate(
      `suite.cases[${JSON.stringify(name)}](new suite.Scene(${JSON.stringify(ways['over HTTP'])}))`,
    ),
  );

  it('renders the component of docs/client.md', async () => {
    const { tercet } = new Scene(ways['over HTTP']);
    await tercet.createDatabase('tasks');
    const tasks = tercet.database('tasks');
    await tasks.setAccess({ members: {} });
    await tasks.add({ title: 'sow', done: true });
    const manual = readFileSync(new URL('../../docs/client.md', import.meta.url), 'utf8');
    const component = /^```tsx\n(.*?)^```/ms
      .exec(manual)![1]!
      .replace(/'tercet\/(\w+)'/g, "'./src/client/$1.ts'")
      .replace('http://127.0.0.1:5984', String(ways['over HTTP'][0]));
    const program = `${component}
      import { createRoot } from 'react-dom/client';
      const root = createRoot(document.querySelector('main'));
      globalThis.show = (done) => root.render(<Tasks done={done} />);`;
    // Preact has React's hooks, and the examples bring it along.
    const alias = { react: 'preact/compat', 'react-dom': 'preact/compat' };
    await page.addScriptTag({ content: pageBundle(program, { alias, jsx: 'automatic' }) });
    const shown = () => expect.poll(() => page.textContent('main'));
    await page.evaluate('show(true)');
    await shown().toBe('sow');
    await page.evaluate('show(false)');
    await shown().toBe('');
    await tasks.add({ title: 'reap', done: false });
    await shown().toBe('reap');
    await tercet.deleteDatabase('tasks');
    await shown().toContain('404');
  });
});

/** Nodes with an identity provider, and pages of another origin in Chromium. An error or a warning of React fails the test. */

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import type { Settings } from '../../src/sdk/client/client.ts';
import { serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { PeopleWorld, tokenFor } from '../device/people-world.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';

export const shown = (page: Page, expression: string) => expect.poll(() => page.evaluate(expression));

export class ReactWorld extends PeopleWorld {
  #browser!: Browser;
  #site!: Awaited<ReturnType<typeof serve>>;
  #databases = 0;

  constructor(nodes: number) {
    super(Array.from({ length: nodes }));
    beforeAll(async () => {
      const program = `import * as page from './test/react/page.tsx'; import * as story from './test/react/story-page.tsx';
        Object.assign(globalThis, { page, story });`;
      const script = pageBundle(program, { jsx: 'automatic' });
      this.#site = await serve(async (url) =>
        String(url).endsWith('.js')
          ? new Response(script, { headers: { 'content-type': 'text/javascript; charset=utf-8' } })
          : new Response('<main></main><script src="page.js"></script>', { headers: { 'content-type': 'text/html' } }),
      );
      this.#browser = await launchHeadlessShell();
    });
    afterAll(async () => {
      await this.#browser?.close();
      this.#site?.close();
    });
  }

  /** A database of these people. */
  async database(
    people: readonly string[],
    settings: Settings = { strategy: 'multi-leader', fields: { '*': 'latest' } },
  ) {
    const name = `rows${++this.#databases}`;
    await this.root.createDatabase(name, settings);
    const rows = this.root.database<Record<string, unknown>>(name);
    await rows.setAccess({ members: { names: people.map((person) => `test:${person}`) } });
    return rows;
  }

  /** The browser of a person who has signed in. Its global `name` is that of the database, and `db` opens that. */
  async page(person: string, name: string, urls = this.urls) {
    const context = await this.#browser.newContext();
    const errors: string[] = [];
    const requests: string[] = [];
    onTestFinished(async () => {
      await context.close();
      expect(errors).toEqual([]);
    });
    context.on('weberror', (thrown) => errors.push(thrown.error().message));
    context.on('console', (message) => {
      const isOfNetwork = /^(Failed to load resource|WebSocket connection)/.test(message.text());
      if (/error|warning/.test(message.type()) && !isOfNetwork) errors.push(message.text());
    });
    await context.exposeFunction('tokenFor', (subject: string) => tokenFor(subject));
    const page = await context.newPage();
    page.on('request', (request) => requests.push(request.url()));
    page.on('websocket', (socket) => requests.push(socket.url()));
    await page.goto(this.#site.url);
    await page.evaluate(`name = '${name}'; urls = ${JSON.stringify(urls)}; db = () => page.database(name);
      page.open(urls); page.signIn('${person}')`);
    return Object.assign(page, { errors, asked: requests });
  }
}

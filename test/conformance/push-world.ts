/** A cluster, and pushes of config files to it whose requests a test can watch or interrupt. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { openTestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { loadAppSpec } from '../../src/tools/push/config-file.ts';
import { pushApp } from '../../src/tools/push/push-app.ts';
import { ask } from './node-requests.ts';
import { databaseName } from './sharing-world.ts';

interface PushOptions {
  readonly isDryRun?: boolean;
  readonly maySwitch?: boolean;
  readonly isForced?: boolean;
  /** Sends each request that may change something, in place of `send`. */
  readonly aroundWrite?: (line: string, send: () => Promise<Response>) => Promise<Response>;
}

/** The admin is `root`, and each password is `word`. */
export async function openPushWorld(options: TestClusterOptions = {}) {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-push-'));
  const cluster = await openTestCluster({ admins: { root: 'word' }, ...options });
  onTestFinished(async () => {
    await cluster.close();
    await rm(directory, { recursive: true });
  });
  let turn = 0;

  /** Each request goes to the next node. @param who undefined: anonymous */
  const as = (who: string | undefined, line: string, body?: unknown) =>
    ask(
      cluster.nodes[turn++ % cluster.nodes.length]!,
      line,
      body,
      who ? { authorization: `Basic ${btoa(`${who}:word`)}` } : {},
    );

  async function must(...request: Parameters<typeof as>) {
    const { json, status } = await as(...request);
    expect(status, `${request[1]}: ${JSON.stringify(json)}`).toBeLessThan(300);
    return json;
  }

  /** @param app the fields of `defineApp` beside the name */
  async function write(app: string): Promise<string> {
    const file = join(directory, 'tercet.config.ts');
    await writeFile(
      file,
      `import { define, defineApp } from 'tercet/config';\nexport default defineApp({ ...{ name: 'shop' }, ${app} });`,
    );
    return file;
  }

  async function push(app: string, { aroundWrite, ...manner }: PushOptions = {}) {
    const [printed, writes]: [string[], string[]] = [[], []];
    const send: typeof fetch = (url, init) => {
      const line = `${init?.method} ${new URL(String(url)).pathname}`;
      if (line.startsWith('GET ') || line === 'POST /_dbs_info') return fetch(url, init);
      writes.push(line);
      return aroundWrite ? aroundWrite(line, () => fetch(url, init)) : fetch(url, init);
    };
    const url = cluster.urls[turn++ % cluster.urls.length]!;
    const node = createRunningNodeClient(url, { credentials: { name: 'root', password: 'word' }, fetch: send });
    const progress = { print: (text: string) => void printed.push(text), show: () => undefined };
    const outcome = await pushApp(await loadAppSpec(await write(app)), { ...manner, node, progress });
    return { ...outcome, printed: printed.join('\n'), writes };
  }

  const addAccount = (name: string, by: string | undefined) =>
    as(by, `PUT /_users/org.couchdb.user:${name}`, { name, password: 'word', roles: [], type: 'user' });

  async function create(who: string, template: string): Promise<string> {
    const name = databaseName(template, who);
    await must(who, `PUT /${name}`);
    return name;
  }

  return { cluster, as, must, write, push, addAccount, create };
}

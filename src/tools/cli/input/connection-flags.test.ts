import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { serve } from '../../../../test/client/faulty-line.ts';
import { closedUrl } from '../../../../test/network/ports.ts';
import { OptionsError } from '../../../core/config/config.ts';
import { openTestCluster, type TestCluster } from '../../../testing.ts';
import { createNodeClientFromFlags } from './connection-flags.ts';

type Texts = Readonly<Record<string, string>>;

async function urlOf(flags: Texts, environment: Texts = {}, warnings: string[] = []): Promise<string> {
  const values = new Map(Object.entries(flags).map(([name, value]) => [name, [value]] as const));
  return (await createNodeClientFromFlags(values, environment, (text) => warnings.push(text))).url;
}

test('a flag wins over the environment, and that over the usual address', async () => {
  expect(await urlOf({})).toBe('http://127.0.0.1:5984');
  expect(await urlOf({}, { TERCET_URL: 'http://10.0.0.1:5984/' })).toBe('http://10.0.0.1:5984');
  expect(await urlOf({ url: 'https://n2.example' }, { TERCET_URL: 'http://10.0.0.1' })).toBe('https://n2.example');
  expect(await urlOf({}, { TERCET_URL: '', TERCET_ADMIN: '' })).toBe('http://127.0.0.1:5984');
});

test('credentials in the address are not sent as part of it', async () => {
  expect(await urlOf({ url: 'http://anna:p%3Aw@10.0.0.1:5984/' })).toBe('http://10.0.0.1:5984');
});

test.each([
  [{ url: 'n1' }, /is no URL of a node/],
  [{ url: 'ftp://n1' }, /is no URL of a node/],
  [{ user: 'root' }, /--user NAME:PASSWORD/],
  [{ user: ':secret' }, /--user NAME:PASSWORD/],
])('%j is a mistake of the operator', async (flags, message) => {
  await expect(urlOf(flags as Texts)).rejects.toThrow(message);
  await expect(urlOf(flags as Texts)).rejects.toThrow(OptionsError);
});

describe('the path of an address', () => {
  let cluster: TestCluster;
  let proxy: Awaited<ReturnType<typeof serve>>;

  beforeAll(async () => {
    cluster = await openTestCluster({ nodes: 1, admins: { anna: 'secret' } });
    const [node] = cluster.nodes;
    await node!.fetch('/orders', { method: 'PUT', headers: { authorization: `Basic ${btoa('anna:secret')}` } });
    // The node is served at the root too, where a command that loses its path would arrive.
    proxy = await serve(async (url, init) => {
      const { pathname } = new URL(String(url));
      if (pathname.startsWith('/down/')) return new Response('Bad Gateway', { status: 502 });
      return node!.fetch(pathname.replace(/^\/cells\/eu1\//, '/'), { headers: init?.headers ?? {} });
    });
  });
  afterAll(() => Promise.all([proxy.close(), cluster.close()]));

  test.each([
    ['/cells/eu1', '/cells/eu1', 0],
    ['/cells/eu1/?x=1', '/cells/eu1', 0],
    ['/cells/eu1/_console/#databases', '/cells/eu1', 0],
    ['/cells/eu1/orders', '/cells/eu1', 1],
    ['/down/', '/down', 0],
    ['/_utils/', '', 0],
    ['/_cluster', '', 1],
    ['/_node/_local/_config', '', 1],
    ['/orders', '', 1],
    ['/orders/_design/a/_view/b', '', 1],
    ['/missing//x', '', 1],
  ])('%s leads to "%s" with %i warnings, even with a wrong password', async (path, root, count) => {
    const warnings: string[] = [];
    expect(await urlOf({ url: proxy.url + path, user: 'anna:wrong' }, {}, warnings)).toBe(proxy.url + root);
    expect(warnings).toHaveLength(count);
  });

  test.each([
    ['/orders', 'secret', ''],
    ['/cells/eu1/orders', 'secret', '/cells/eu1'],
    ['/cells/eu1', 'wrong', '/cells/eu1'],
  ])('behind a proxy that demands a login, %s with the password "%s" leads to "%s"', async (path, password, root) => {
    const guard = await serve(async (url, init) => {
      const headers = new Headers(init?.headers);
      if (headers.has('authorization')) return fetch(proxy.url + new URL(String(url)).pathname, { headers });
      return new Response('<html>Log in</html>', { status: 401, headers: { 'content-type': 'text/html' } });
    });
    onTestFinished(() => guard.close());
    expect(await urlOf({ url: guard.url + path, user: `anna:${password}` })).toBe(guard.url + root);
  });

  test('stays while nothing answers', async () => {
    const url = `${await closedUrl()}/eu1`;
    expect(await urlOf({ url })).toBe(url);
  });
});

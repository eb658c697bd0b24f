import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  isLoopbackHost,
  limits,
  OptionsError,
  parseListenAddress,
  resolveNodeOptions,
  unencryptedRemotePeers,
} from './config.ts';

const secret = '0123456789abcdef';
const minimal = { dataDirectory: 'data' };

describe('defaults', () => {
  test('a data directory alone makes a single node on loopback', () => {
    const settings = resolveNodeOptions(minimal);
    expect(settings.listen).toEqual({ host: '127.0.0.1', port: 5984 });
    expect(settings).toMatchObject({ name: 'n1', peers: [], logLevel: 'warn', corsOrigins: [], secret: undefined });
    expect(settings.limits.connectionsMax).toBe(limits.connectionsMax);
  });

  test('a limit may be set, and only to a whole number above 0', () => {
    expect(resolveNodeOptions({ ...minimal, limits: { jsonDepthMax: 10 } }).limits.jsonDepthMax).toBe(10);
    expect(resolveNodeOptions({ ...minimal, limits: { jsonDepthMax: 1e9 } }).limits.jsonDepthMax).toBe(1_000);
    for (const jsonDepthMax of [0, -1, 1.5, Number.NaN]) {
      expect(() => resolveNodeOptions({ ...minimal, limits: { jsonDepthMax } })).toThrow(
        /jsonDepthMax.*default is 256/,
      );
    }
  });
});

test.each([0, 4, 7.5, 86_401, Number.NaN, '620' as never])(
  '%j is refused as the seconds of an idle connection',
  (keepAliveSeconds) => {
    expect(() => resolveNodeOptions({ dataDirectory: 'd', keepAliveSeconds })).toThrow(
      '--keep-alive-seconds must be a whole number from 5',
    );
  },
);

test.each(['mesh', 'star', 'star:', ''])('%j is no topology', (text) => {
  const topology = text as 'ring';
  expect(() => resolveNodeOptions({ ...minimal, topology })).toThrow('use all, ring, or star:REGION (--topology)');
  expect(resolveNodeOptions({ ...minimal, topology: 'star:seoul' }).topology).toBe('star:seoul');
});

describe('safety', () => {
  test.each(['0.0.0.0:5984', '[::]:5984', '10.0.0.1:5984', 'db.example.com:5984', '127.0.0.1.example.com:80'])(
    'without an admin %s is refused, and the flag to add is named',
    (listen) => {
      expect(() => resolveNodeOptions({ ...minimal, listen })).toThrow(/--admin USER:PASSWORD/);
      expect(resolveNodeOptions({ ...minimal, listen, admins: { anna: 'secret' } }).listen.port).toBeGreaterThan(0);
    },
  );

  test.each(['127.0.0.1:0', 'localhost:5984', '[::1]:5984', '127.8.8.8:1', '5984'])(
    'without an admin %s is fine',
    (listen) => {
      expect(isLoopbackHost(resolveNodeOptions({ ...minimal, listen }).listen.host)).toBe(true);
    },
  );

  test('localhost is this machine, whatever a hosts file says', () => {
    const { listen } = resolveNodeOptions({ ...minimal, listen: 'LocalHost:5984' });
    expect(listen).toEqual({ host: '127.0.0.1', port: 5984 });
  });

  test('a peer that is not on loopback needs a shared secret', () => {
    const peers = { n1: 'http://127.0.0.1:5984', n2: 'http://10.0.0.2:5984' };
    expect(() => resolveNodeOptions({ ...minimal, peers })).toThrow(/--secret-file/);
    expect(resolveNodeOptions({ ...minimal, peers, secret }).peers).toEqual([{ name: 'n2', url: peers.n2 }]);
  });

  test('a peer is in the open where HTTP without TLS leaves the machine', () => {
    const peers = [
      { name: 'here', url: 'http://127.0.0.1:5985' },
      { name: 'open', url: 'http://10.0.0.2:5984' },
      { name: 'encrypted', url: 'https://10.0.0.3:5984' },
    ];
    expect(unencryptedRemotePeers(peers).map(({ name }) => name)).toEqual(['open']);
  });

  test('with an admin even peers on loopback need one, or they could not sign in to each other', () => {
    const peers = { n1: 'http://127.0.0.1:5984', n2: 'http://127.0.0.1:5985' };
    const admins = { anna: 'password' };
    expect(() => resolveNodeOptions({ ...minimal, peers, admins })).toThrow(/--secret-file/);
    expect(resolveNodeOptions({ ...minimal, peers, admins, secret }).secret).toBe(secret);
    expect(resolveNodeOptions({ ...minimal, peers }).secret).toBeUndefined();
  });

  test.each([
    [{ oldSecret: secret }, /needs a new one/],
    [{ oldSecret: secret, secret }, /needs a new one/],
    [{ oldSecret: 'short', secret }, /no node has had it/],
    [{ endLogins: true, secret }, /add --old-secret-file/],
  ])('%j is no rotation of the secret', (options, advice) => {
    expect(() => resolveNodeOptions({ ...minimal, ...options })).toThrow(advice);
  });

  test('a short secret is refused', () => {
    expect(() => resolveNodeOptions({ ...minimal, secret: 'short' })).toThrow(/openssl rand/);
  });
});

describe('peers', () => {
  test('the list must name this node, so that it is the same list everywhere', () => {
    const peers = { n2: 'http://127.0.0.1:2', n3: 'http://127.0.0.1:3' };
    expect(() => resolveNodeOptions({ ...minimal, name: 'n1', peers })).toThrow(/n2, n3.*add n1=http/);
    expect(resolveNodeOptions({ ...minimal, name: 'n3', peers }).peers.map(({ name }) => name)).toEqual(['n2']);
  });

  test.each(['ftp://a:1', 'http://a:1/path', 'http://a:1?x', 'http://user:pw@a:1', 'a:1', '', 'http://'])(
    'the URL "%s" is refused',
    (url) => {
      expect(() => resolveNodeOptions({ ...minimal, peers: { n1: url }, secret })).toThrow(OptionsError);
    },
  );

  test('a trailing slash and the case of the host do not matter', () => {
    const peers = { n1: 'http://127.0.0.1:1', n2: 'http://DB.example.com:2/' };
    const { peers: resolved } = resolveNodeOptions({ ...minimal, peers, secret });
    expect(resolved).toEqual([{ name: 'n2', url: 'http://db.example.com:2' }]);
  });

  test('a peer on localhost is on this machine, whatever a hosts file says; with TLS its name is checked', () => {
    const peers = { n1: 'http://127.0.0.1:1', n2: 'http://LocalHost:2', n3: 'https://localhost:3' };
    expect(resolveNodeOptions({ ...minimal, peers }).peers.map(({ url }) => url)).toEqual([
      'http://127.0.0.1:2',
      'https://localhost:3',
    ]);
  });

  test('two peers at one URL are refused', () => {
    const peers = { n1: 'http://127.0.0.1:1', n2: 'http://127.0.0.1:1/' };
    expect(() => resolveNodeOptions({ ...minimal, peers })).toThrow(/same URL/);
  });
});

test.each(['', 'a b', '../x', '-n1', 'n/1', 'x'.repeat(64)])('"%s" is refused as a name of a node', (name) => {
  expect(() => resolveNodeOptions({ ...minimal, name })).toThrow(/cannot be a node's name/);
});

test.each([
  'app.example.com',
  'https://app.example.com/path',
  'null',
  'javascript:alert(1)',
  'https://a,https://b',
  'https://*.example.com',
  'app://*',
])('"%s" is refused as an origin', (origin) => {
  expect(() => resolveNodeOptions({ ...minimal, corsOrigins: [origin] })).toThrow(/is no origin/);
});

test.each([
  ['https://App.example.com/', 'https://app.example.com'],
  ['http://localhost:80', 'http://localhost'],
  ['app://obsidian.md', 'app://obsidian.md'],
  ['capacitor://localhost', 'capacitor://localhost'],
  ['chrome-extension://abcdefghijklmnop', 'chrome-extension://abcdefghijklmnop'],
  ['*', '*'],
  ['loopback', 'loopback'],
])('the origin "%s" is what browsers send as "%s"', (written, sent) => {
  expect(resolveNodeOptions({ ...minimal, corsOrigins: [written] }).corsOrigins).toEqual([sent]);
});

test('pages from files have no origin, and the message says what lets them in', () => {
  expect(() => resolveNodeOptions({ ...minimal, corsOrigins: ['file://'] })).toThrow(/only "\*" lets them in/);
});

test('an address is either understood or refused with an example, whatever is written', async () => {
  expect(parseListenAddress('[::1]:80')).toEqual({ host: '::1', port: 80 });
  await fc.assert(
    fc.property(fc.string(), (text) => {
      try {
        const { host, port } = parseListenAddress(text);
        return host !== '' && port >= 0 && port <= 65_535;
      } catch (error) {
        return error instanceof OptionsError && error.message.includes('--listen 127.0.0.1:5984');
      }
    }),
  );
  for (const text of ['::1:80', 'a:b', '127.0.0.1', '127.0.0.1:65536', 'http://a:80']) {
    expect(() => parseListenAddress(text)).toThrow(OptionsError);
  }
});

import {
  cp,
  type FileHandle,
  mkdtemp,
  open as openFile,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { touchStoreDirectory } from '../../../test/support/data-directories.ts';
import { openNodeIdentity, saveDataDirectoryLocation, saveNewClusterIdentity } from './node-identity.ts';

const directories: string[] = [];
afterEach(async () => {
  await Promise.all(directories.splice(0).map((directory) => rm(directory, { recursive: true })));
});

const urls = { n1: 'http://127.0.0.1:1', n2: 'http://127.0.0.1:2', n3: 'http://127.0.0.1:3', n4: 'http://127.0.0.1:4' };

interface Options {
  readonly nodes?: readonly (keyof typeof urls)[];
  readonly dataDirectory?: string;
  readonly cluster?: string;
  readonly secret?: string;
  readonly join?: string;
  readonly copy?: 'new-cluster' | 'moved';
  readonly fetchClusterUuid?: (url: string) => Promise<string | undefined>;
}

async function open(name: keyof typeof urls, options: Options = {}) {
  const dataDirectory = options.dataDirectory ?? (await mkdtemp(join(tmpdir(), 'tercet-identity-')));
  if (options.dataDirectory === undefined) directories.push(dataDirectory);
  const others = (options.nodes ?? []).filter((node) => node !== name);
  const identity = await openNodeIdentity({
    settings: {
      copy: options.copy,
      dataDirectory,
      name,
      cluster: options.cluster,
      secret: options.secret,
      join: options.join,
      peers: others.map((node) => ({ name: node, url: urls[node] })),
    },
    directoryUuid: '01234567-89ab-cdef-0123-456789abcdef',
    fetchClusterUuid: options.fetchClusterUuid ?? (async () => undefined),
  });
  return { ...identity, dataDirectory };
}

const three = ['n1', 'n2', 'n3'] as const;

describe('the uuid of a cluster', () => {
  test('is that of the data directory on a single node', async () => {
    expect((await open('n1')).clusterUuid).toBe('0123456789abcdef0123456789abcdef');
  });

  test('is equal on nodes that start together, whatever the order of their lists', async () => {
    const uuids = [
      (await open('n1', { nodes: three })).clusterUuid,
      (await open('n2', { nodes: ['n3', 'n1', 'n2'] })).clusterUuid,
      (await open('n3', { nodes: three })).clusterUuid,
    ];
    expect(new Set(uuids).size).toBe(1);
    expect(uuids[0]).toMatch(/^[0-9a-f]{32}$/);
  });

  test('differs between clusters of the same names with different secrets', async () => {
    const [one, other] = [
      await open('n1', { nodes: three, secret: 'a' }),
      await open('n1', { nodes: three, secret: 'b' }),
    ];
    expect(one.clusterUuid).not.toBe(other.clusterUuid);
  });

  test('stays when nodes join or leave, and the joining one takes it', async () => {
    const before = await open('n1', { nodes: three });
    const after = await open('n1', { nodes: [...three, 'n4'], dataDirectory: before.dataDirectory });
    expect(after.clusterUuid).toBe(before.clusterUuid);
    const fetchClusterUuid = async (url: string) => (url === urls.n2 ? before.clusterUuid : undefined);
    expect((await open('n4', { nodes: [...three, 'n4'], fetchClusterUuid })).clusterUuid).toBe(before.clusterUuid);
  });

  test('is not taken from a peer that shows something else', async () => {
    const derived = (await open('n1', { nodes: three })).clusterUuid;
    const fetchClusterUuid = async () => '<html>';
    expect((await open('n1', { nodes: three, fetchClusterUuid })).clusterUuid).toBe(derived);
  });

  test('is fixed by the name of the cluster, or by the uuid itself', async () => {
    const named = await open('n1', { cluster: 'shop' });
    expect((await open('n2', { cluster: 'shop', nodes: three, secret: 'x' })).clusterUuid).toBe(named.clusterUuid);
    expect((await open('n3', { cluster: named.clusterUuid })).clusterUuid).toBe(named.clusterUuid);
    const changed = await open('n1', { cluster: 'other', dataDirectory: named.dataDirectory });
    expect(changed.clusterUuid).not.toBe(named.clusterUuid);
    expect(changed.cookieSecret).toBe(named.cookieSecret);
  });
});

describe('node.json', () => {
  test('keeps the cookie secret over a restart, for its owner only', async () => {
    const first = await open('n1');
    expect((await open('n1', { dataDirectory: first.dataDirectory })).cookieSecret).toBe(first.cookieSecret);
    expect((await open('n1')).cookieSecret).not.toBe(first.cookieSecret);
    expect((await stat(join(first.dataDirectory, 'node.json'))).mode & 0o777).toBe(0o600);
  });

  test('has a name that survives a loss of power once it is needed', async ({ skip }) => {
    skip(process.platform === 'win32', 'Windows cannot sync a directory');
    // No test can take a disk's power away, so this one records what is synced.
    const handle = await openFile(import.meta.filename);
    await handle.close();
    const { sync } = handle;
    const synced: number[] = [];
    vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'sync').mockImplementation(async function (this: FileHandle) {
      synced.push((await this.stat()).ino);
      return sync.call(this);
    });
    const { dataDirectory } = await open('n1');
    const wanted = await Promise.all([stat(join(dataDirectory, 'node.json')), stat(dataDirectory)]);
    expect(synced.slice(-2)).toEqual(wanted.map(({ ino }) => ino));
  });

  test('keeps another node from taking the directory', async () => {
    const { dataDirectory } = await open('n1');
    await expect(open('n2', { dataDirectory })).rejects.toThrow(
      /belongs to the node n1, not to n2: start it with --node n1/,
    );
  });

  test.each(['', '{', 'null', '{"node":"n1"}', '{"node":"n1","clusterUuid":"x","cookieSecret":"y"}'])(
    'is not replaced when it is damaged (%j)',
    async (text) => {
      const { dataDirectory } = await open('n1');
      const path = join(dataDirectory, 'node.json');
      await writeFile(path, text);
      await expect(open('n1', { dataDirectory })).rejects.toThrow('node.json is damaged');
      expect(await readFile(path, 'utf8')).toBe(text);
    },
  );
});

test('a node that is busy is asked again by one that was told to join it', async () => {
  const answers = [undefined, undefined, 'a'.repeat(32)];
  const { clusterUuid } = await open('n4', { join: urls.n1, fetchClusterUuid: async () => answers.shift() });
  expect(clusterUuid).toBe('a'.repeat(32));
});

test('a copy is made a cluster of its own once, also where its machine gets another name with every start', async () => {
  const { dataDirectory } = await open('n1', { nodes: three });
  const copy = 'new-cluster';
  const own = await open('n1', { dataDirectory, copy });
  expect(own.mustSeparate).toBe(true);
  await saveNewClusterIdentity({ dataDirectory, name: 'n1' }, own);
  const path = join(dataDirectory, 'node.json');
  const remembered = JSON.parse(await readFile(path, 'utf8'));
  const separatedAt = { ...remembered.separatedAt, host: 'another-container' };
  await writeFile(path, JSON.stringify({ ...remembered, separatedAt }));
  const again = await open('n1', { dataDirectory, copy });
  expect([again.mustSeparate, again.clusterUuid]).toEqual([undefined, own.clusterUuid]);
});

/** `cp` writes into the files that are there. */
const intoFiles = (copy: string, directory: string) => cp(copy, directory, { recursive: true });
/** `rsync` and `tar` put new files in the places of the old ones. */
async function overFiles(copy: string, directory: string): Promise<void> {
  for (const name of await readdir(copy)) {
    if (name === 'level') continue;
    await cp(join(copy, name), join(directory, 'arriving'));
    await rename(join(directory, 'arriving'), join(directory, name));
  }
}

test.each([
  ['into its files', intoFiles],
  ['over its files', overFiles],
])('an older copy that was laid %s is no data directory of a cluster', async (_way, lay) => {
  const { dataDirectory } = await open('n1', { nodes: three });
  await touchStoreDirectory(dataDirectory);
  const restart = async (copy?: 'moved') => {
    await open('n1', { nodes: three, dataDirectory, ...(copy && { copy }) });
    await saveDataDirectoryLocation(dataDirectory);
  };
  await restart();
  const backup = await mkdtemp(join(tmpdir(), 'tercet-identity-'));
  directories.push(backup);
  await cp(dataDirectory, backup, { recursive: true });
  await restart();
  await restart();
  await lay(backup, dataDirectory);
  await expect(restart()).rejects.toThrow(/was put back from a copy.*--moved/);
  await restart('moved');
  await restart();
});

test('an identity file with the time of birth of the file that it replaced, as on NTFS, is no copy', async () => {
  const { dataDirectory } = await open('n1', { nodes: three });
  await touchStoreDirectory(dataDirectory);
  await saveDataDirectoryLocation(dataDirectory);
  const path = join(dataDirectory, 'node.json');
  const stored = JSON.parse(await readFile(path, 'utf8'));
  await writeFile(path, JSON.stringify({ ...stored, bornAt: String(BigInt(stored.bornAt) + 60_000_000_000n) }));
  await expect(open('n1', { nodes: three, dataDirectory })).resolves.toBeDefined();
});

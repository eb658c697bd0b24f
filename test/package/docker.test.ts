/** The Dockerfile and the compose file, as far as they can be tried without an engine. */

import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { chmod, cp, mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import { resolveNodeOptions } from '../../src/core/config/config.ts';
import { openTestCluster } from '../../src/testing.ts';
import { readServeCommandOptions } from '../../src/tools/cli/input/serve-options.ts';
import { root } from '../end-to-end/build.ts';
import { closedUrl, freePorts } from '../network/ports.ts';
import { isLong, onlyInLongRuns } from '../runner/cases.ts';

const execute = promisify(execFile);
const textOf = (name: string) => readFileSync(join(root, name), 'utf8').replace(/^\s*#.*\n/gm, '');

const steps = [
  ...textOf('Dockerfile')
    .replaceAll('\\\n', '')
    .matchAll(/^([A-Z]+) (.*)$/gm),
].map(([, word, rest]) => [word!, rest!] as const);
const last = (word: string) => steps.findLast(([own]) => own === word)![1];
const copied = [...textOf('.dockerignore').matchAll(/^!(.*)$/gm)].map(([, path]) => path!);

const compose = textOf('compose.yaml');
const listIn = (text: string, name: string) =>
  JSON.parse(new RegExp(`${name}:? (\\[.*\\])`).exec(text)![1]!) as string[];
const dotEnv: Readonly<Record<string, string>> = {
  TERCET_ADMIN: 'anna:secret',
  TERCET_SECRET: 's'.repeat(32),
};
const environment: Readonly<Record<string, string>> = Object.fromEntries([
  ...last('ENV')
    .split(' ')
    .map((pair) => pair.split('=')),
  ...[...compose.matchAll(/^ {4}(TERCET_\w+): (.*)$/gm)].map(([, name, value]) => [
    name,
    value!.replace(/\$\{(\w+):\?.*\}/, (_, variable: string) => dotEnv[variable]!),
  ]),
]);
const services = [...compose.matchAll(/^ {2}(\w+):\n {4}<<: \*node\n((?: {4}.*\n)+)/gm)].map(([, name, text]) => ({
  name: name!,
  text: text!,
}));
const probes = [listIn(last('HEALTHCHECK'), 'CMD'), listIn(compose, 'test').slice(1)];

function probe([, ...words]: readonly string[], url: string): Promise<unknown> {
  const own = `http://127.0.0.1:${last('EXPOSE')}`;
  expect(words.join(' ')).toContain(own);
  return execute(
    process.execPath,
    words.map((word) => word.replace(own, url)),
  );
}

it('gives three nodes options that they take, each with its own volume and port', () => {
  expect(services.map(({ name }) => name)).toEqual(['n1', 'n2', 'n3']);
  for (const [at, { name, text }] of services.entries()) {
    const [command, ...argv] = listIn(text, 'command');
    const read = readServeCommandOptions({ argv, environment, readFile: readFileSync });
    expect([command, read]).toMatchObject([
      'serve',
      { options: { name, region: 'main', dataDirectory: last('VOLUME'), listen: `0.0.0.0:${last('EXPOSE')}` } },
    ]);
    if (read.kind === 'options') expect(resolveNodeOptions(read.options).peers).toHaveLength(2);
    expect(environment.TERCET_PEERS).toContain(`${name}=http://${name}:${last('EXPOSE')}`);
    expect(listIn(text, 'volumes')).toEqual([`${name}:${last('VOLUME')}`]);
    expect(compose.split('\nvolumes:\n')[1]).toContain(`  ${name}:\n`);
    expect(listIn(text, 'ports')).toEqual([`127.0.0.1:${5984 + at}:${last('EXPOSE')}`]);
  }
  expect(last('USER')).toMatch(/^[1-9]\d*:/);
  expect(copied.filter((path) => !existsSync(join(root, path)))).toEqual([]);
});

it('has probes that need no password, and fail without a node', async () => {
  const cluster = await openTestCluster({ nodes: 1, admins: { anna: 'secret' } });
  onTestFinished(() => cluster.close());
  for (const words of probes) {
    await probe(words, cluster.urls[0]!);
    await expect(probe(words, await closedUrl())).rejects.toThrow();
  }
});

/** Each stage gets a folder as its root, so a command must not name an absolute path. @returns the root of the last one */
async function build(folder: string): Promise<string> {
  let stage = folder;
  let cwd = folder;
  for (const [word, rest] of steps) {
    const parts = rest.split(' ');
    if (word === 'FROM') stage = join(folder, parts[2] ?? 'image');
    if (word === 'WORKDIR') {
      cwd = join(stage, rest);
      await mkdir(cwd, { recursive: true });
    } else if (word === 'COPY' && rest === '. .') {
      const filter = (path: string) => basename(path) !== 'node_modules';
      for (const path of copied) await cp(join(root, path), join(cwd, path), { recursive: true, filter });
    } else if (word === 'COPY') {
      const from = join(folder, parts[0]!.replace('--from=', ''), parts[1]!);
      await cp(from, join(stage, parts[2]!), { recursive: true, verbatimSymlinks: true });
    } else if (word === 'RUN' && (isRoot || parts[0] !== 'chown')) {
      expect(rest).not.toMatch(/(?:^|\s)\//);
      await execute('sh', ['-c', rest], {
        cwd,
        env: { ...process.env, NODE_ENV: '', npm_config_prefer_offline: 'true' },
      });
    }
  }
  await rm(join(folder, 'build'), { recursive: true });
  return stage;
}

const isRoot = process.getuid?.() === 0;

// skip: it installs all packages, and builds the project.
it.skipIf(!isLong)(
  `builds a program whose three nodes keep their data over a restart (${onlyInLongRuns})`,
  async () => {
    const folder = await mkdtemp(join(tmpdir(), 'tercet-image-'));
    await chmod(folder, 0o755);
    const nodes: ChildProcess[] = [];
    const stop = () => Promise.all(nodes.splice(0).map((node) => (node.kill() ? once(node, 'exit') : [node.exitCode])));
    onTestFinished(async () => {
      await stop();
      await rm(folder, { recursive: true });
    });
    const image = await build(folder);
    const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
    const [uid, gid] = last('USER').split(':').map(Number);
    const [program] = JSON.parse(last('ENTRYPOINT')) as [string];
    const inContainer = (at: number) => ({
      ...(isRoot && { uid: uid!, gid: gid! }),
      cwd: join(image, last('WORKDIR')),
      env: {
        ...environment,
        PATH: image + environment.PATH!.replace('$PATH', dirname(process.execPath)),
        TERCET_DATA: join(image, environment.TERCET_DATA!, services[at]!.name),
        TERCET_LISTEN: new URL(urls[at]!).host,
        TERCET_LOG_LEVEL: 'error',
        TERCET_PEERS: services.map(({ name }, place) => `${name}=${urls[place]}`).join(),
      },
    });
    const start = async () => {
      for (const [at, { text }] of services.entries())
        nodes.push(
          spawn(program, listIn(text, 'command'), {
            ...inContainer(at),
            stdio: ['ignore', 'ignore', 'inherit'],
          }),
        );
      for (const url of urls)
        for (const words of probes) await vi.waitFor(() => probe(words, url), { timeout: 60_000, interval: 200 });
    };

    await start();
    const importing = execute(program, ['import', 'orders', '-', '--url', urls[0]!], inContainer(0));
    importing.child.stdin!.end('_id,name\na,Anna\n');
    await importing;
    expect((await fetch(`${urls[1]}/_console/`)).headers.get('content-type')).toContain('text/html');
    expect((await stop()).map(([code]) => code)).toEqual([0, 0, 0]);
    await start();
    const exporting = [
      'export',
      'orders',
      '-',
      '--fields',
      'name',
      '--selector',
      '{"name":{"$gt":"a"}}',
      '--url',
      urls[0]!,
    ];
    expect((await execute(program, exporting, inContainer(0))).stdout).toBe('{"name":"Anna"}\n');
  },
  900_000,
);

/**
 * Pastes the blocks of docs/operating/deploying.md into bash, twice. npm, the package and the three nodes are real. Each machine is a
 * temporary folder with a port of 127.0.0.1, and small scripts stand in for the programs that need root or another machine.
 */

import { readFileSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { builtDirectory, builtMain, root } from '../end-to-end/build.ts';
import { freePorts } from '../network/ports.ts';
import { blocksIn, openTerminal } from '../support/terminal.ts';

const blocks = blocksIn(readFileSync(join(root, 'docs/operating/deploying.md'), 'utf8'), 'sh');

/** `$MACHINE` is the folder of the machine at which the reader types. */
const standIns: Readonly<Record<string, string>> = {
  sudo: 'exec "$@"',
  useradd: 'mkdir "$MACHINE/user" || exit 9',
  getent: 'test -d "$MACHINE/user" || exit 2',
  chown: 'test -d "$MACHINE/user"',
  scp: 'cp "$1" "$2" "$MACHINE/../$(echo "$3" | tr -d :)/home"',
  docker: 'test -s .env',
  // A node inherits the lock, so the next one starts only after its exit.
  systemctl: `
    cd "$MACHINE"
    case $1 in
      daemon-reload) sed -n 's/^ExecStart=//p' etc/systemd/system/tercet.service > command ;;
      enable) test -s command ;;
      restart)
        if test -e pid; then kill $(cat pid); fi
        exec 9> lock
        flock 9
        $(cat command) >> journal 2>&1 &
        echo $! > pid ;;
      *) exit 1 ;;
    esac`,
};

/** Opens a terminal at a new machine. The machines share `/opt`, because each installation takes seconds. */
async function openMachine(folder: string, name: string, ports: readonly number[]) {
  const path = (...parts: string[]) => join(folder, name, ...parts);
  for (const part of ['home', 'etc/systemd/system']) await mkdir(path(part), { recursive: true });
  const terminal = openTerminal(path('home'));
  onTestFinished(terminal.close);
  await terminal.run(`export MACHINE='${path()}' PATH='${folder}/bin':$PATH; umask 022`);
  const here = (block: string) =>
    block
      .replace(/(?<![\w/])\/(etc|var|opt)\//g, (top) => (top === '/opt/' ? folder + top : path(top)))
      .replaceAll('~/', path('home/'))
      .replace(/10\.0\.0\.(\d):5984/g, (_, number) => `127.0.0.1:${ports[number - 1]}`)
      .replace(/10\.0\.0\.(\d)/g, 'n$1');
  const type = (block: string) => terminal.type(here(block));
  return {
    path,
    type,
    run: (block: string) => terminal.run(here(block)),
    async expectDone(block: string): Promise<void> {
      expect(await type(block)).toMatch(/^Done$/m);
    },
  };
}

/** A checkout with the program that other tests have compiled. test/package/package.test.ts has the whole build, which takes long. */
async function makeCheckout(checkout: string): Promise<void> {
  for (const part of ['package.json', 'scripts', 'dist/collation'])
    await cp(join(root, part), join(checkout, part), { recursive: true });
  await cp(builtDirectory(), join(checkout, 'dist/src'), { recursive: true });
  await writeFile(join(checkout, 'dist/src/main.js'), `import './${basename(builtMain())}';`);
}

async function openSetup() {
  const folder = await mkdtemp(join(tmpdir(), 'tercet-deploying-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true, maxRetries: 3 }));
  await mkdir(join(folder, 'bin'));
  for (const [name, script] of Object.entries(standIns))
    await writeFile(join(folder, 'bin', name), `#!/bin/sh -e\n${script}\n`, { mode: 0o755 });
  const ports = await freePorts(3);
  return { folder, ports, computer: await openMachine(folder, 'computer', ports) };
}

/** Reads a file, and checks that it and its folder are closed to other users. */
async function readSecret(file: string): Promise<string> {
  for (const path of [file, dirname(file)]) expect((await stat(path)).mode & 0o007, path).toBe(0);
  return (await readFile(file, 'utf8')).trim();
}

const isLinux = process.platform === 'linux';

// skip: the page is for Linux.
it.skipIf(!isLinux)(
  'sets up a cluster, and a second paste installs a newer package and keeps all else',
  async () => {
    expect(blocks).toHaveLength(8);
    const [pack = '', install = '', variables = '', configure = '', service = '', status = '', create = ''] = blocks;
    const { folder, ports, computer } = await openSetup();
    const checkout = computer.path('home');
    await makeCheckout(checkout);
    const machines = await Promise.all(['n1', 'n2', 'n3'].map((name) => openMachine(folder, name, ports)));
    const [n1, n2, n3] = machines as [typeof computer, typeof computer, typeof computer];

    async function startNode(machine: typeof computer, at: number): Promise<void> {
      await machine.run(variables.replace('n1', `n${at + 1}`).replace('10.0.0.1', `10.0.0.${at + 1}`));
      await machine.expectDone(configure);
      await machine.expectDone(service);
    }
    async function pasteAll(build: string): Promise<void> {
      await writeFile(join(checkout, 'dist/src/build.txt'), build);
      await computer.expectDone(pack.replace('npm install', ': the checkout is built'));
      await n1.expectDone(install);
      expect(await readFile(join(folder, 'opt/tercet/node_modules/tercet/dist/src/build.txt'), 'utf8')).toBe(build);
      await Promise.all(machines.map(startNode));
      await expect
        .poll(() => n2.type(status), { interval: 300, timeout: 60_000 })
        .toMatch(/3 of 3 voters.*^Region main: n\d leads \(n\d, n\d, n\d\)$/ms);
      await n2.expectDone(create);
    }
    const secretFiles = [
      ...['shop.password', 'anna.password', 'secret'].map((name) => computer.path('home/tercet-setup', name)),
      ...machines.flatMap(({ path }) => ['etc/tercet/secret', 'etc/tercet/node.json'].map((file) => path(file))),
      n3.path('home/tercet-setup/secret'),
    ];
    const readSecrets = () => Promise.all(secretFiles.map(readSecret));
    async function ask(login: string, path: string, body?: object) {
      const headers = { Authorization: `Basic ${btoa(login)}`, 'Content-Type': 'application/json' };
      const write = body && { method: 'PUT', body: JSON.stringify(body) };
      const answer = await fetch(`http://127.0.0.1:${ports[0]}/${path}`, { headers, ...write });
      return { status: answer.status, body: await answer.json() };
    }

    for (const machine of [n2, n3]) await machine.run('useradd tercet');
    await pasteAll('first');
    await n3.run(`sed -i 's/"data"/"console": "off", &/' /etc/tercet/node.json`);
    const secrets = await readSecrets();
    const [shop, anna] = [`shop:${secrets[0]}`, `anna:${secrets[1]}`];
    expect(await ask(shop, 'orders/tea', {})).toMatchObject({ status: 201 });
    expect(await ask(shop, 'orders/_design/own', {})).toMatchObject({ status: 403 });
    const rights = { members: { names: ['shop', 'billing'] } };
    expect(await ask(anna, 'orders/_security', rights)).toMatchObject({ status: 200 });

    await pasteAll('second');
    expect(await readSecrets()).toEqual(secrets);
    expect(await ask(shop, 'orders/tea')).toMatchObject({ status: 200 });
    expect(await ask(anna, 'orders/_security')).toMatchObject({ body: rights });

    const refused = await n2.type(`TERCET_ADMIN=anna:wrong\n${create}`);
    expect(refused).toContain('unauthorized');
    expect(refused).not.toMatch(/^Done$/m);
  },
  300_000,
);

// skip: the page is for Linux.
it.skipIf(!isLinux)('keeps the secrets of the containers at a second paste', async () => {
  const { computer } = await openSetup();
  const file = computer.path('home/.env');
  await computer.run(blocks.at(-1)!);
  const secrets = await readFile(file, 'utf8');
  expect(secrets).toMatch(/^TERCET_ADMIN=anna:\w{24}\nTERCET_SECRET=\w{64}\n$/);
  await computer.run(blocks.at(-1)!);
  expect(await readFile(file, 'utf8')).toBe(secrets);
  expect((await stat(file)).mode & 0o077).toBe(0);
});

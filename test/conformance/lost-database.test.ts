/** A leaderless database whose copies were all lost goes on empty. Status and backups say so until it is replaced. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { findFreePorts } from '../../src/core/runtime/free-ports.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { runSwitchStrategyCommand } from '../../src/tools/cli/switch.ts';
import { call, eventually, ok, openWorld } from './replication-world.ts';

async function run(command: typeof runStatusCommand, url: string, ...operands: string[]) {
  const writes = [process.stdout, process.stderr].map((out) => vi.spyOn(out, 'write').mockReturnValue(true));
  try {
    const code = await command([...operands, '--url', url]);
    return { code, text: writes.flatMap(({ mock }) => mock.calls.map(([text]) => text)).join('') };
  } finally {
    for (const write of writes) write.mockRestore();
  }
}

const said = (code: number, words: string) => ({ code, text: expect.stringContaining(words) });

test('the loss of the only copy is told until the database is replaced', async () => {
  const world = openWorld();
  onTestFinished(() => world.close());
  const { ports } = await findFreePorts(0, 3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  const start = async (name: string, dataDirectory?: string) =>
    world.openNode(name, {
      peers,
      listen: new URL(peers[name]!).host,
      ...(dataDirectory && { dataDirectory }),
    });
  const nodes = [await start('n1'), await start('n2'), await start('n3')];
  for (const path of ['/solo?strategy=leaderless&n=1', '/carts?strategy=leaderless'])
    await eventually(async () => [201, 412].includes((await call(peers.n1!, 'PUT', path)).status), path);
  const [owner] = (await ok(peers.n1!, 'GET', '/solo/_replication')).owners;
  const { url } = nodes.find(({ name }) => name !== owner)!;
  await ok(peers.n1!, 'PUT', '/solo/anna?pw=1', {});
  const file = join(await world.directory(), 'backup');
  await expect.poll(() => run(runBackupCommand, url, file)).toEqual(said(0, '1 document of'));
  const good = await readFile(file);

  await nodes.find(({ name }) => name === owner)!.close();
  const empty = await world.directory();
  const emptied = await start(owner, empty);
  const lost = said(1, 'All copies of solo were lost');
  await expect.poll(() => run(runStatusCommand, url)).toEqual(lost);
  await emptied.close();
  await start(owner, empty);
  await expect.poll(() => run(runStatusCommand, url)).toEqual(lost);
  await expect
    .poll(async () => (await (await fetch(`${url}/metrics`)).text()).match(/database="\w+",risk="lost"/g))
    .toEqual(['database="solo",risk="lost"']);
  const lacking = said(3, 'lacks the earlier documents of solo');
  await expect.poll(() => run(runBackupCommand, url, file)).toEqual(lacking);
  expect(await readFile(file)).toEqual(good);

  const areAllVoters = async () =>
    (await ok(url, 'GET', '/_cluster')).nodes.filter(({ kind }: { kind: string }) => kind === 'voter').length === 3;
  await eventually(areAllVoters, 'the emptied node votes');
  expect(await run(runSwitchStrategyCommand, url, 'solo', 'leaderless', '--set', 'n=3')).toMatchObject({ code: 0 });
  await expect.poll(() => run(runStatusCommand, url)).toEqual(lost);
  for (const node of Object.values(peers)) await expect.poll(() => run(runBackupCommand, node, file)).toEqual(lacking);

  expect(await run(runRestoreCommand, url, file, '--database', 'solo', '--replace')).toMatchObject({ code: 0 });
  await expect.poll(() => run(runStatusCommand, url)).toEqual(said(0, 'All is well'));
  await expect.poll(async () => (await call(url, 'GET', '/solo/anna')).status).toBe(200);
});

import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { forEachConcurrently } from '../../src/core/runtime/bounded-concurrency.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { databaseName } from '../conformance/sharing-world.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestProcess } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

/** Saves as many editors do: a new file takes the place of the old one. */
async function save(path: string, text: string): Promise<void> {
  await writeFile(`${path}~`, text);
  await rename(`${path}~`, path);
}

const configWith = (definition: string, above = '') => `import { define, defineApp } from 'tercet/config';
${above}
export default defineApp({ name: 'shop', origins: ['https://app.example'], templates: { list: define({ ${definition} }) } });`;

const untilPrinted = (process: TestProcess, text: string, times = 1) =>
  waitUntil(`"${text}" is printed`, () => process.output().split(text).length > times, 60_000).catch((error) => {
    throw new Error(process.output(), { cause: error });
  });

test('a push that is killed goes on when it is repeated, and tells by its exit code that a switch is left', async () => {
  const [{ url }, cwd] = await Promise.all([
    harness.startCluster(1).then(([node]) => node!),
    harness.temporaryDirectory(),
  ]);
  const start = async (definition: string, ...flags: string[]) => {
    await save(join(cwd, 'tercet.config.ts'), configWith(definition));
    return harness.run(['push', '--url', url, ...flags], { cwd });
  };
  const push = async (...parameters: Parameters<typeof start>) => {
    const running = await start(...parameters);
    return [await running.exited, running.stdout().trim().split('\n').at(-1)];
  };
  expect(await push('')).toEqual([0, `Made 2 changes at ${url}.`]);
  const admin = connect(url);
  const names = Array.from({ length: 1_200 }, (_, at) => databaseName('list', 'anna', `${at}`));
  await forEachConcurrently(names, 32, (name) => admin.createDatabase(name));

  const counting = "fields: { count: 'counter' }";
  const killed = await start(counting);
  const first = `${url}/${names.toSorted()[0]}/_replication`;
  await waitUntil('the first database has the rule', async () =>
    (await (await fetch(first)).text()).includes('counter'),
  );
  killed.child.kill('SIGKILL');
  expect(killed.stdout()).toContain('- change 1,200 databases of list\n');
  expect([await killed.exited, await push(counting, '--dry-run')]).toEqual([
    null,
    [0, `A push would make 1 change at ${url}.`],
  ]);
  expect(await push(counting)).toEqual([0, `Made 1 change at ${url}.`]);
  expect(await push(counting)).toEqual([0, `Nothing to change at ${url}.`]);
  expect((await (await fetch(`${url}/_dbs_info`)).text()).match(/"count":"counter"/g)).toHaveLength(names.length);
  expect(await push(`${counting}, strategy: 'multi-leader'`)).toEqual([3, `Made 1 change at ${url}.`]);
  expect(await push('validat() {}')).toEqual([2, '']);
}, 120_000);

test('tercet dev applies each save, also of an imported file and after a mistake or the death of a node', async () => {
  const cwd = await harness.temporaryDirectory();
  const [config, rules] = [join(cwd, 'tercet.config.ts'), join(cwd, 'rules.ts')];
  const importing = configWith('bytesMax', "import { bytesMax } from './rules';");
  await save(rules, 'export const bytesMax = 1000;');
  await save(config, importing);
  // The program also ends when a failed test has killed its parent.
  const app = `console.log('app at', process.env['TERCET_URLS'], process.pid);
    setInterval((parent) => process.kill(parent, 0), 1000, process.ppid)`;
  const dev = harness.run(['dev', '--port', '0', '--', process.execPath, '-e', app], { cwd });
  await untilPrinted(dev, 'app at');
  const [, urls = '', appPid] = /app at (\S+) (\d+)/.exec(dev.output())!;
  const url = urls.split(',')[2];
  const admin = connect(url!, {
    credentials: { name: 'admin', password: /the password (\w+)/.exec(dev.output())![1]! },
  });
  const quota = async () => (await admin.database('_templates').get('_design/list'))?.bytes_max;
  expect([await quota(), await admin.databaseNames()]).toEqual([1000, expect.not.arrayContaining(['calendar'])]);
  expect((await fetch(`${url}/_all_dbs`)).status).toBe(401);

  await save(config, configWith('bytesMax: ('));
  await untilPrinted(dev, 'Save the file to try again.');
  await save(config, importing);
  await untilPrinted(dev, 'The nodes match tercet.config.ts.');
  process.kill(Number(/^n1 +\S+ +(\d+)/m.exec(dev.output())![1]), 'SIGKILL');
  await save(rules, 'export const bytesMax = 2000;');
  await untilPrinted(dev, 'Applied tercet.config.ts.', 2);
  expect(await quota()).toBe(2000);

  const push = harness.run(['push'], { cwd, environment: { TERCET_ADMIN: 'of:production' } });
  expect([await push.exited, push.output()]).toEqual([0, expect.stringContaining('Nothing to change')]);

  const byHand = harness.run(/ (serve .*) &$/m.exec(dev.output())![1]!.split(' '));
  await waitUntil('n1 runs again', () =>
    fetch(urls.split(',')[0]!).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
  dev.child.kill('SIGTERM');
  expect([await dev.exited, await byHand.exited]).toEqual([0, 0]);
  expect(() => process.kill(Number(appPid), 0)).toThrow('ESRCH');
}, 120_000);

test.each([
  [[process.execPath, '-e', 'process.exit(7)'], 7, 'All nodes have stopped'],
  [['no-such-program'], 2, 'Cannot run "no-such-program"'],
])('tercet dev ends with its command %j', async (command, code, text) => {
  const cwd = await harness.temporaryDirectory();
  await save(join(cwd, 'tercet.config.ts'), configWith(''));
  const dev = harness.run(['dev', '--port', '0', '--nodes', '1', '--', ...command], { cwd });
  expect([await dev.exited, dev.output()]).toEqual([code, expect.stringContaining(text)]);
});

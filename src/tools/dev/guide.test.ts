import { spawnSync } from 'node:child_process';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { buildTutorialSteps, type DevClusterGuide, formatDevClusterGuide, quoteShellArgument } from './guide.ts';

const node = (index: number) => ({
  name: `n${index}`,
  url: `http://127.0.0.1:${5983 + index}`,
  region: ['seoul', 'oregon', 'paris'][index - 1]!,
  pid: 1000 + index,
  data: `/home/anna's files/.tercet/n${index}`,
  command: ['node', '/opt/tercet main.js', 'serve', '--node', `n${index}`],
});
const guide: DevClusterGuide = {
  nodes: [node(1), node(2), node(3)],
  leader: 'n2',
  databases: ['calendar (10 events)', 'notes (empty)'],
  apps: [
    { name: 'memo', url: 'http://127.0.0.1:5993/memo/' },
    { name: 'calendar', url: 'http://127.0.0.1:5993/calendar/' },
  ],
  pouchdb: undefined,
  pouchdbData: '/tmp/copy',
  executable: 'node',
  program: '/opt/tercet main.js',
};

test('the table has a row for each node, its columns aligned', () => {
  expect(formatDevClusterGuide(guide).split('\n').slice(0, 3)).toEqual([
    'node  URL                    region  pid   ledger   data',
    "n1    http://127.0.0.1:5984  seoul   1001  follows  /home/anna's files/.tercet/n1",
    "n2    http://127.0.0.1:5985  oregon  1002  leads    /home/anna's files/.tercet/n2",
  ]);
});

test('the apps are named with their addresses, where there are any', () => {
  expect(formatDevClusterGuide(guide)).toContain('   memo      http://127.0.0.1:5993/memo/\n');
  expect(formatDevClusterGuide({ ...guide, apps: [] })).not.toContain('Apps');
});

test('the start page and the link for phones are among the last lines', () => {
  const invitation = 'http://phone.test:5994/join/0a';
  expect(
    formatDevClusterGuide({ ...guide, invitation })
      .split('\n')
      .slice(-6, -3),
  ).toEqual([
    'Start here:  http://127.0.0.1:5993/',
    `On a phone:  ${invitation}`,
    'Console:     http://127.0.0.1:5984/_console/',
  ]);
});

test('there are nine things to try, and none breaks a shell', () => {
  const things = buildTutorialSteps(guide);
  expect(things).toHaveLength(9);
  for (const { lines } of things) {
    const { status, stderr } = spawnSync('sh', ['-n', '-c', lines.join('\n')], { encoding: 'utf8' });
    expect([status, stderr]).toEqual([0, '']);
  }
});

test('the leader, which nothing starts again, is killed after everything that needs all nodes', () => {
  const titles = buildTutorialSteps(guide).map(({ title }) => title);
  expect(titles.slice(-3)).toEqual([
    expect.stringContaining('Kill a replica of the carts'),
    expect.stringContaining('Kill the leader of the ledger'),
    expect.stringContaining('See who leads now'),
  ]);
});

test('where PouchDB is not installed the line installs it first', () => {
  const sync = (pouchdb: string | undefined) => buildTutorialSteps({ ...guide, pouchdb })[2]!.lines[0]!;
  expect(sync(undefined)).toMatch(/^npm install pouchdb && node -e/);
  expect(sync('/opt/pouchdb.js')).toMatch(/^node -e .*require\("\/opt\/pouchdb\.js"\)/);
});

test('separate regions come with their price, and one region without the step that needs two', () => {
  expect(formatDevClusterGuide(guide)).toMatch(/with one disk.*"--region main"/);
  const text = formatDevClusterGuide({ ...guide, nodes: guide.nodes.map((each) => ({ ...each, region: 'main' })) });
  expect(text).toContain('Eight things to try');
  expect(text).not.toMatch(/one disk|Cut main off/);
});

test('one node alone can be tried too', () => {
  expect(formatDevClusterGuide({ ...guide, nodes: [node(1)] })).toContain('kill -9 1001');
});

test('no leader is killed where nobody leads, or where no majority would be left', () => {
  const text = formatDevClusterGuide({ ...guide, leader: undefined });
  expect(text).toContain('1001  nobody leads');
  expect(text).toContain('Five things to try');
  expect(buildTutorialSteps({ ...guide, nodes: [node(1), node(2)] })).toHaveLength(5);
});

test('on Windows the guide prints no command that would fail there, and says where they work', () => {
  const text = formatDevClusterGuide({ ...guide, isOnWindows: true });
  expect(text).not.toMatch(/kill|curl/);
  expect(text).toMatch(/WSL.*Console:/s);
});

test('a word reaches the program as it was, whatever is in it', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'grapheme' }), (word) => {
      fc.pre(!word.includes('\0'));
      const { stdout } = spawnSync('sh', ['-c', `printf %s ${quoteShellArgument(word)}`], { encoding: 'utf8' });
      expect(stdout).toBe(word);
    }),
    { numRuns: 50, examples: [['']], seed: 1 },
  );
});

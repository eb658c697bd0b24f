/**
 * The law of the setting `fields`: every node has the rules that were last accepted, through other changes, switches, restores and
 * restarts. A refused request changes nothing. While there are rules, no stored setting tells an older node to merge.
 */

import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { failure } from '../../src/core/errors/errors.ts';
import { Database } from '../../src/storage/database/database.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runOn } from './backup-commands.ts';
import { openWorld } from './replication-world.ts';
import { openSharingWorld, type SharingWorld } from './sharing-world.ts';

const files = openWorld();
const fields = { votes: 'counter', 'poll.*': 'counter', 'a\\.b': 'set', '*': 'latest' };
const other = { labels: 'set' };
const waitOptions = { timeout: 20_000 };

let world: SharingWorld;
let file: string;

beforeAll(async () => {
  world = await openSharingWorld(['east', 'east', 'west'], {}, await files.directory());
  file = join(await files.directory(), 'backup');
}, 60_000);
afterAll(async () => {
  await world.close();
  await files.close();
});

const create = (name: string, replication: object) => world.must('root', `PUT /${name}`, { replication });
const change = (name: string, body: object) => world.as('root', `PUT /${name}/_replication`, body);
const refusal = (words: string, status = 400) => ({ status, json: { reason: expect.stringContaining(words) } });

async function expectEverywhere(name: string, resolver: string, rules?: object): Promise<void> {
  for (const node of world.nodes) {
    const shown = async () => {
      const { json } = await world.as('root', `GET /${name}/_replication`, undefined, node);
      return { resolver: json.resolver ?? 'keep', fields: json.fields };
    };
    await expect.poll(shown, waitOptions).toEqual({ resolver, fields: rules });
    // The leader may have answered for this node.
    const stored = () => node.databases.get(name).applySettings();
    await expect.poll(() => stored().fields ?? undefined, waitOptions).toEqual(rules);
    if (rules === undefined) continue;
    expect(stored().resolver).toBe('keep');
    expect(node.databases.replication(name).settings?.resolver ?? 'siblings').toBe('siblings');
  }
}

async function switchTo(name: string, body: object): Promise<void> {
  const { id } = await world.must('root', `PUT /${name}/_replication`, body);
  for (const { databases } of world.nodes)
    await expect.poll(() => databases.replication(name).lastSwitch?.identity, waitOptions).toBe(id);
  expect((await world.must('root', `GET /${name}/_replication`)).last_switch.outcome).toBe('succeeded');
}

async function restore(...words: readonly string[]): Promise<string> {
  const { code, text } = await runOn(file, runRestoreCommand, world.nodes[1]!, ...words);
  expect(code, text).toBe(0);
  return text;
}

test.each<[object, string]>([
  [{ fields: { votes: 'countr' } }, '"votes" in `fields` is wrong. There is no rule countr: did you mean counter?'],
  [{ fields: { poll: { yes: 'counter' } } }, 'a path such as "a.b"'],
  [{ fields: ['votes'] }, 'must be a JSON object'],
  [{ fields: 'counter' }, 'must be a JSON object'],
  [{ fields: { 'a..b': 'set' } }, '"a..b"'],
  [{ fields: { '': 'set' } }, 'empty name'],
  [{ fields: { _attachments: 'latest' } }, '"_attachments"'],
  [{ fields: { _deleted: 'conflict' } }, '"_deleted" in `fields` is wrong. Its only rule is latest.'],
  [{ fields: { '_deleted.a': 'latest' } }, '"_deleted.a"'],
  [{ fields: { 'vote*': 'counter' } }, '"vote*"'],
  [{ fields: { $a: 'set', '\\$a': 'counter' } }, 'the same field'],
  [{ fields: { ['a'.repeat(5_000)]: 'set' } }, 'fieldRulesBytesMax'],
  [{ fields, resolver: 'last-write-wins' }, 'last-write-wins cannot have `fields`'],
  [{ fields, resolver: 'text', strategy: 'leaderless' }, 'must be one of siblings'],
  [{ fields, resolver: 'siblings', strategy: 'leaderless' }, 'siblings cannot have `fields`'],
  [{ fields: { 'yjs.state': 'latest' }, resolver: 'text', strategy: 'multi-leader' }, '"yjs.state"'],
  [{ resolver: 'words' }, 'must be one of'],
])('wrong settings are refused by name in a creation, a change and a template: %#', async (replication, words) => {
  await world.as('root', 'PUT /plain');
  const before = await world.must('root', 'GET /plain/_replication');
  expect(await world.as('root', 'PUT /wrong', { replication })).toMatchObject(refusal(words));
  expect(await world.as('root', 'PUT /_templates/_design/wrong', { replication })).toMatchObject(refusal(words));
  const ack = 'strategy' in replication ? {} : { ack: 'async' };
  expect(await change('plain', { ...ack, ...replication })).toMatchObject(refusal(words));
  expect(await world.status('root', 'GET /wrong')).toBe(404);
  expect(await world.must('root', 'GET /plain/_replication')).toEqual(before);
});

test('rules outside `replication` are refused', async () => {
  expect(await world.as('root', 'PUT /outside', { fields })).toMatchObject(refusal('inside `replication`'));
});

test('rules in a body beside a strategy in the query are refused, and any other such body is ignored', async () => {
  const create = (body: object) => world.as('root', 'PUT /mixed?strategy=multi-leader', body);
  expect(await create({ replication: { fields } })).toMatchObject(refusal('`fields` in its body'));
  expect(await create({ anything: 1 })).toMatchObject({ status: 201 });
});

test.each([
  ['single-leader', { ack_timeout_ms: 9_000 }, 'merge'],
  ['multi-leader', {}, 'merge'],
  ['leaderless', { preset: 'cassandra' }, 'merge'],
])('a %s database gets, changes and loses its rules only when it is asked to', async (strategy, unrelated, left) => {
  await create(strategy, { strategy, resolver: 'last-write-wins' });
  const steps: readonly (readonly [body: object, status: number, resolver: string, rules?: object])[] = [
    [{ fields: null }, 200, 'last-write-wins'],
    [{ fields }, 200, 'merge', fields],
    [unrelated, 200, 'merge', fields],
    [{ resolver: 'merge' }, 200, 'merge', fields],
    [{ resolver: 'last-write-wins' }, 400, 'merge', fields],
    [{ fields: other }, 200, 'merge', other],
    [{ fields: {} }, 200, left],
    [{ fields }, 200, 'merge', fields],
    [{ fields: null, resolver: 'last-write-wins' }, 200, 'last-write-wins'],
    [{ fields }, 200, 'merge', fields],
  ];
  for (const [body, status, resolver, rules] of steps) {
    expect(await change(strategy, body), JSON.stringify(body)).toMatchObject({ status });
    await expectEverywhere(strategy, resolver, rules);
  }
  const embedded = world.nodes[0]!.databases.get(strategy);
  await expect(embedded.setResolver('keep')).rejects.toThrow('cannot have `fields`');
});

test.each(replicationStrategyNames)(
  'a %s database has its rules even if its creation ends half way',
  async (strategy) => {
    const failing = vi.spyOn(Database.prototype, 'setResolver').mockRejectedValue(failure('not_leader'));
    onTestFinished(() => failing.mockRestore());
    const answer = await world.as('root', `PUT /${strategy}-half`, { replication: { strategy, fields } });
    expect(answer.json.error).toBe('write_outcome_unknown');
    await expectEverywhere(`${strategy}-half`, 'merge', fields);
  },
);

test('rules stand beside the resolver text, but not on its fields', async () => {
  await create('notes', { strategy: 'multi-leader', resolver: 'text' });
  await change('notes', { fields });
  await expectEverywhere('notes', 'text', fields);
  await change('notes', { fields: { text: 'latest' }, resolver: 'merge' });
  expect(await change('notes', { resolver: 'text' })).toMatchObject(refusal('"text"'));
  await change('notes', { fields: other, resolver: 'text' });
  await change('notes', { fields: null });
  await expectEverywhere('notes', 'text');
});

test.each(['merge', 'text'])(
  'a single-leader database has the resolver %s without rules',
  { timeout: 60_000 },
  async (resolver) => {
    const name = `single-${resolver}`;
    await create(name, { resolver });
    await expectEverywhere(name, resolver);
    await world.setTemplate(resolver, { replication: { resolver } });
    await expectEverywhere(await world.create(world.person(), resolver), resolver);
    for (const strategy of ['multi-leader', 'single-leader']) await switchTo(name, { strategy });
    await expectEverywhere(name, resolver);

    const { rev } = await world.must('root', `PUT /${name}/plan`, { a: 0, b: 0 });
    const docs = [
      { a: 1, b: 0 },
      { a: 0, b: 1 },
    ].map((side, at) => ({
      ...side,
      _id: 'plan',
      _revisions: { start: 2, ids: [`${at}`.repeat(32), rev.slice(2)] },
    }));
    await world.must('root', `POST /${name}/_bulk_docs`, { new_edits: false, docs });
    const shown = () => world.must('root', `GET /${name}/plan?conflicts=true`);
    await expect.poll(shown, waitOptions).toEqual({ _id: 'plan', _rev: expect.any(String), a: 1, b: 1 });

    const backup = join(await files.directory(), name);
    await runOn(backup, runBackupCommand, world.nodes[0]!, '--database', name);
    await runOn(backup, runRestoreCommand, world.nodes[0]!, '--database', name, '--as', `${name}-copy`);
    await expectEverywhere(`${name}-copy`, resolver);
  },
);

test('two changes at the same time both hold', async () => {
  await create('raced', { strategy: 'multi-leader', fields });
  for (const [resolver, rules] of [
    ['text', other],
    ['merge', fields],
  ] as const) {
    const answers = await Promise.all([change('raced', { fields: rules }), change('raced', { resolver })]);
    expect(answers).toMatchObject([{ status: 200 }, { status: 200 }]);
    await expectEverywhere('raced', resolver, rules);
  }
});

test('rules hold through a switch in every direction, and end only on request', { timeout: 120_000 }, async () => {
  await create('moving', { strategy: 'multi-leader', resolver: 'text', fields });
  const dryRun = async (body: object) => (await change('moving', { ...body, dry_run: true })).json;
  expect(await dryRun({ strategy: 'leaderless' })).toMatchObject({
    from: { resolver: 'text', fields },
    to: { resolver: 'merge', fields },
  });
  const ending = { strategy: 'single-leader', resolver: 'keep' };
  expect(await change('moving', ending)).toMatchObject(refusal('keep cannot have `fields`'));
  const { promises } = await dryRun({ ...ending, fields: null });
  expect(promises).toContainEqual({ code: 'fields_change', text: 'The rules for fields end.' });
  for (const strategy of ['leaderless', 'single-leader', 'multi-leader', 'single-leader', 'leaderless']) {
    await switchTo('moving', { strategy });
    await expectEverywhere('moving', 'merge', fields);
  }
  await switchTo('moving', { strategy: 'multi-leader', fields: other });
  await expectEverywhere('moving', 'merge', other);
  await switchTo('moving', { ...ending, fields: null });
  await expectEverywhere('moving', 'keep');
});

test('a template gives its rules to new databases, and a restore brings them back', { timeout: 60_000 }, async () => {
  const anna = world.person();
  await world.setTemplate('board', { replication: { strategy: 'leaderless', fields } });
  const board = await world.create(anna, 'board');
  await world.setTemplate('board', { replication: { fields: other } });
  await expectEverywhere(await world.create(anna, 'board'), 'merge', other);
  await expectEverywhere(board, 'merge', fields);

  await runOn(file, runBackupCommand, world.nodes[0]!);
  for (const strategy of replicationStrategyNames) {
    await restore('--database', strategy, '--as', `${strategy}-copy`);
    await expectEverywhere(`${strategy}-copy`, 'merge', fields);
  }
  await restore('--database', board, '--as', 'outside');
  await expectEverywhere('outside', 'siblings');

  await create('unused', { strategy: 'multi-leader' });
  await restore('--database', 'multi-leader', '--as', 'unused');
  await expectEverywhere('unused', 'merge', fields);

  await change(board, { fields: other });
  expect(await restore('--database', board)).toContain('not the fields of the backup');
  await expectEverywhere(board, 'merge', other);
  expect(await restore('--database', board, '--replace')).toContain('in place of {"labels":"set"}');
  await expectEverywhere(board, 'merge', fields);
});

test.each(replicationStrategyNames)('a restored %s database counts each vote once', async (strategy) => {
  const [original, copy] = [`${strategy}-votes`, `${strategy}-restored`];
  const expectVotes = async (name: string, votes: number) => {
    for (const node of world.nodes) {
      const read = async () => (await world.as('root', `GET /${name}/card?conflicts=true`, undefined, node)).json;
      await expect.poll(read, waitOptions).toEqual({ _id: 'card', _rev: expect.any(String), votes });
    }
  };
  const vote = async (name: string) => {
    const { _rev, votes = 0 } = (await world.as('root', `GET /${name}/card`)).json;
    await world.must('root', `PUT /${name}/card`, { _rev, votes: votes + 1 });
    await expectVotes(name, votes + 1);
  };
  await create(original, { strategy, fields });
  await expectEverywhere(original, 'merge', fields);
  // In each round the original and the copy get an equal vote, and a restore brings the two together.
  for (const total of [1, 3, 5]) {
    if (total > 1) await vote(copy);
    await vote(original);
    await runOn(file, runBackupCommand, world.nodes[0]!, '--database', original);
    await restore('--database', original, '--as', copy);
    await expectVotes(copy, total);
  }
});

test('rules outlive a restart, and a node that is down stops no further database', { timeout: 60_000 }, async () => {
  await world.restart(async () => {});
  for (const strategy of replicationStrategyNames) await expectEverywhere(strategy, 'merge', fields);
  const { leader } = await world.must('root', 'GET /_cluster');
  await world.stop(world.nodes.find(({ name }) => name !== leader)!);
  await create('further', { fields });
});

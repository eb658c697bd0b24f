import { expect, it, onTestFinished } from 'vitest';
import { openNode } from '../../node.ts';
import { openTestCluster } from '../../testing.ts';

const edit = { id: 'a', base: undefined, deleted: false, body: Buffer.from('{"n":1}'), attachments: [] };

async function openAlone() {
  const node = await openNode({ memory: true, listen: false, logLevel: 'silent' });
  onTestFinished(() => node.close());
  return node;
}

it('a program makes, writes, reads, follows and deletes a database of its own', async () => {
  const { databases, fetch } = await openAlone();
  const updates: string[] = [];
  databases.onUpdate(({ kind, name }) => name === 'notes' && updates.push(kind));
  const notes = await databases.create('notes');
  await expect(databases.create('notes')).rejects.toMatchObject({ code: 'file_exists' });
  expect([databases.has('notes'), databases.names().includes(notes.name)]).toEqual([true, true]);

  expect(await notes.edit([edit])).toMatchObject([{ kind: 'written', id: 'a' }]);
  expect(await notes.edit([edit])).toMatchObject([{ kind: 'failed', error: { code: 'conflict' } }]);
  expect(await (await fetch('/notes/a')).json()).toMatchObject({ n: 1 });
  expect(databases.get('notes').read('a')).toMatchObject({ kind: 'found', document: { id: 'a' } });
  expect(await notes.info()).toMatchObject({ documentCount: 1 });
  const rows = [];
  for await (const chunk of notes.allDocuments({})) rows.push(...chunk);
  for await (const batch of notes.changes({ since: '0' })) rows.push(...batch.rows);
  expect(rows).toMatchObject([{ id: 'a' }, { id: 'a' }]);

  await databases.delete('notes');
  expect(() => databases.get('notes')).toThrow(expect.objectContaining({ code: 'not_found' }));
  expect(updates).toEqual(['created', 'updated', 'deleted']);
});

it.each([
  ['{}\n', ''],
  ['{"_id":"b","n":1,"_rev":"9-a"}', ',"n":1'],
  ['\uFEFF{\r\n  "n": 12345678901234567890\r\n}', ',"n":12345678901234567890'],
])('stores the body %j like a clean one', async (body, fields) => {
  const { databases, fetch } = await openAlone();
  await (await databases.create('notes')).edit([{ ...edit, body: Buffer.from(body) }]);
  const response = await fetch('/notes/a');
  expect((await response.text()).trim()).toBe(`{"_id":"a","_rev":${response.headers.get('etag')}${fields}}`);
});

it.each(['[]', '{"n":', '{"_deleted":true}', `{"n":${'['.repeat(5_000)}${']'.repeat(5_000)}}`, '{"n":"\xff"}'])(
  'refuses the bad body %#, and stores no edit beside it',
  async (body) => {
    const { databases } = await openAlone();
    const notes = await databases.create('notes');
    expect(databases.get('notes')).toBe(notes);
    const edits = [edit, { ...edit, id: 'b', body: Buffer.from(body, 'latin1') }];
    await expect(notes.edit(edits)).rejects.toMatchObject({
      code: 'bad_request',
      reason: expect.stringContaining('"b"'),
    });
    expect(notes.read('a')).toEqual({ kind: 'missing' });
  },
);

it('a closed node refuses reads and edits, and does not say that the database is gone', async () => {
  const { close, databases } = await openAlone();
  const notes = await databases.create('notes');
  await close();
  const refusal = { code: 'service_unavailable' };
  expect(() => notes.read('a')).toThrow(expect.objectContaining(refusal));
  await expect(async () => notes.edit([edit])).rejects.toMatchObject(refusal);
  await expect(databases.create('more')).rejects.toMatchObject(refusal);
});

it('the deprecated members work', async () => {
  const { databases } = await openAlone();
  const notes = await databases.create('notes');
  await notes.edit([{ ...edit, user: 'anna' }], {});
  expect(await notes.submit((batch) => batch.lastSequence)).toBe(notes.place);
  await databases.setAside('notes', 'old');
  expect(databases.get('old').documentCount()).toBe(1);
  expect(databases.count).toBe(databases.names().length);
});

it('a follower refuses an edit, and no node deletes a database of the cluster alone', async () => {
  const { close, nodes } = await openTestCluster();
  onTestFinished(close);
  const [leader, follower] = [nodes[0]!, nodes[1]!];
  await leader.fetch('/ledger?strategy=single-leader', { method: 'PUT' });
  await expect.poll(() => follower.databases.has('ledger')).toBe(true);
  await expect(follower.databases.get('ledger').edit([edit])).rejects.toMatchObject({ code: 'not_leader' });
  await expect(leader.databases.delete('ledger')).rejects.toMatchObject({ code: 'not_found' });
});

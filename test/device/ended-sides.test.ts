/** A sender ends or deletes a side in favour of another revision. The law: a node takes that tombstone only with that revision. */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { type RevisionId, revisionDigestOf } from '../../src/core/document/graph/revision.ts';
import { derivedTombstoneIdOf } from '../../src/core/document/graph/tree-projection.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { collect } from '../client/scene.ts';
import { LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

const validate_doc_update = 'function (doc) { if (doc.text) throw { forbidden: "No texts." }; }';
const strategies = ['single-leader', 'multi-leader', 'leaderless'] as const;

it.each(strategies)(
  'a %s database keeps a document that was saved unchanged beside a refused edit',
  async (strategy) => {
    const world = await LoneNode.withNotes({ strategy, fields: { n: 'counter' } });
    await world.post('/notes', { _id: '_design/v', validate_doc_update });
    const remote = world.client.database<Note>('notes');
    await remote.put({ _id: 'a', title: 'tea' });
    const { line, notes } = world.phone('notes');
    await notes.synced();
    // The edits wait, while the device pulls the other side.
    line.fetch = async (url, init) =>
      url.endsWith('_bulk_docs')
        ? Response.json([{ id: 'a', error: 'quota_exceeded', reason: 'No.' }])
        : world.fetch(url, init);
    await notes.update('a', patch({ text: 'warm' }));
    await notes.update('a', patch({ text: 'hot' }));
    await remote.put((await remote.get('a'))!);
    await remote.put({ _id: 'later' });
    await expect.poll(() => notes.get('later')).toBeDefined();
    line.fetch = world.fetch;
    await notes.synced();
    expect(await world.sidesOf('a')).toMatchObject([{ title: 'tea' }]);
    expect(notes.sync.refused).toMatchObject([{ error: 'forbidden', document: { text: 'hot' } }]);
  },
);

it.each([
  ['a validation function', { text: 'hot' }, 'forbidden'],
  ['a missing attachment', { _attachments: { photo: { stub: true } } }, 'missing_stub'],
  ['its size', { title: 'x'.repeat(limits.documentBytesMax) }, 'document_too_large'],
])(
  'a request ends no side beside a revision that fails by %s, but ends those of other documents',
  async (_, fields, error) => {
    const world = await LoneNode.withNotes({});
    if (error === 'forbidden') await world.post('/notes', { _id: '_design/v', validate_doc_update });
    const push = (docs: object[]) => world.post('/notes/_bulk_docs', { new_edits: false, docs });
    await push(['bad', 'good'].map((_id) => ({ _id, _rev: '1-a' })));
    const ids = [revisionDigestOf(derivedTombstoneIdOf('1-a' as RevisionId, sha256Digest128)), 'a'];
    const ends = ['bad', 'good'].map((_id) => ({ _id, _deleted: true, _revisions: { start: 2, ids } }));
    const rows = await push([...ends, { _id: 'bad', _rev: '3-b', ...fields }, { _id: 'good', _rev: '3-b' }]);
    expect(rows).toContainEqual(expect.objectContaining({ id: 'bad', error }));
    expect([await world.sidesOf('bad'), await world.sidesOf('good')]).toMatchObject([
      [{ _rev: '1-a' }],
      [{ _rev: '3-b' }],
    ]);
  },
);

it.each([
  ['in one node', false, 1],
  ['over HTTP', true, 1],
  ['over HTTP, where a large file has a request of its own', true, 300_000],
])('a replication keeps the side that a refused merge would end, %s', async (_, isRemote, length) => {
  const world = await LoneNode.withNotes({});
  await world.client.createDatabase('source', { strategy: 'multi-leader', resolver: 'merge' });
  const [source, notes] = [world.client.database<Note>('source'), world.client.database<Note>('notes')];
  const replicate = () =>
    world.post('/_replicate', { source: 'source', target: isRemote ? `${world.node.url}/notes` : 'notes' });
  await world.post('/notes', { _id: '_design/v', validate_doc_update });
  await source.attach(await source.put({ _id: 'a', text: 'hot' }), 'photo', new Blob([new Uint8Array(length)]));
  await notes.put({ _id: 'a', title: 'tea' });
  await world.post('/_replicate', { source: 'notes', target: 'source', doc_ids: ['a'] });
  await expect.poll(() => source.get('a')).toMatchObject({ text: 'hot', title: 'tea' });

  const refusal = await replicate();
  expect(await world.sidesOf('a')).toMatchObject([{ title: 'tea' }]);
  expect(refusal).toMatchObject({ history: [{ docs_written: 0, doc_write_failures: 2 }] });
  await notes.remove((await notes.get('_design/v'))!);
  await replicate();
  expect(await world.sidesOf('a')).toMatchObject([{ text: 'hot', title: 'tea' }]);
});

const revisionOf = (_id: string, ids: readonly string[], fields = {}) => ({
  _id,
  _rev: `${ids.length}-${ids[0]}`,
  _revisions: { start: ids.length, ids },
  ...fields,
});
const endOf = (side: string) => revisionDigestOf(derivedTombstoneIdOf(side as RevisionId, sha256Digest128));

it.each(strategies)(
  'a %s database stores or refuses each leaf, and deletes only what its sender has deleted',
  async (strategy) => {
    const world = await LoneNode.withNotes({ strategy });
    const push = (docs: object[]) =>
      world.post('/notes/_bulk_docs', { new_edits: false, docs }) as Promise<{ rev: string }[]>;
    const leaves = fc.array(fc.constantFrom('live', 'refused', 'deleted', 'ended'), { minLength: 1, maxLength: 4 });
    let count = 0;
    for (const fault of [{ _attachments: { photo: { stub: true } } }, { text: 'hot' }]) {
      if ('text' in fault) await world.post('/notes', { _id: '_design/v', validate_doc_update });
      const property = fc.property(leaves, async (kinds) => {
        const id = `doc${count++}`;
        await push([revisionOf(id, ['root'])]);
        const docs = kinds.map((kind, at) => {
          const fields = { live: {}, refused: fault, deleted: { _deleted: true }, ended: { _deleted: true } }[kind];
          return revisionOf(id, [kind === 'ended' ? endOf(`2-s${at}`) : `t${at}`, `s${at}`, 'root'], fields);
        });
        const refused = (await push(docs)).map(({ rev }) => rev);
        const isHeld = kinds.includes('refused') || !kinds.some((kind) => kind !== 'ended');
        const passes = (kind: string) => !isHeld || kind === 'live' || (kind === 'deleted' && kinds.includes('live'));
        const expected = docs.filter((_, at) => !passes(kinds[at]!)).map(({ _rev }) => _rev);
        expect(refused.sort()).toEqual(expected.sort());
        expect((await world.sidesOf(id)).length > 0).toBe(isHeld || kinds.includes('live'));
      });
      await fc.assert(property, { numRuns: 60 });
    }
  },
);

it('a request keeps the order of a deletion and a new beginning, and ends a side beside a stemmed revision', async () => {
  const world = await LoneNode.withNotes({});
  const push = (...docs: object[]) => world.post('/notes/_bulk_docs', { new_edits: false, docs });
  await push(revisionOf('a', ['b', 'a'], { _deleted: true }), revisionOf('a', [...'cba']));
  expect(await (await world.fetch('/notes/a?rev=2-b')).json()).toMatchObject({ _deleted: true });

  await world.fetch('/notes/_revs_limit', { method: 'PUT', body: '2' });
  await push(revisionOf('b', ['x']));
  const end = revisionOf('b', [endOf('1-x'), 'x'], { _deleted: true });
  const history = Array.from({ length: 200 }, (_, at) => `r${at}`);
  expect(await push(end, revisionOf('b', history.slice(-2)), revisionOf('b', history))).toEqual([]);
  expect(await world.sidesOf('b')).toMatchObject([{ _rev: '200-r0' }]);
});

it.each([{ text: 'hot' }, { _unknown: 1 }])('a request deletes a document whose edit %j is refused', async (fields) => {
  const world = await LoneNode.withNotes({});
  await world.post('/notes', { _id: '_design/v', validate_doc_update });
  const docs = [
    revisionOf('a', ['a']),
    revisionOf('a', ['b', 'a'], fields),
    revisionOf('a', ['c', 'b', 'a'], { _deleted: true }),
  ];
  await world.post('/notes/_bulk_docs', { new_edits: false, docs });
  expect(await world.sidesOf('a')).toEqual([]);
});

it.each([
  ['in one node', false, 1],
  ['over HTTP', true, 1],
  ['over HTTP, where a tombstone with a large file has a request of its own', true, 300_000],
])('a replication keeps the side that a person has deleted for a refused one, %s', async (_, isRemote, length) => {
  const world = await LoneNode.withNotes({});
  await world.client.createDatabase('source');
  await world.post('/notes', { _id: '_design/v', validate_doc_update });
  const replicate = async (...docs: object[]) => {
    await world.post('/source/_bulk_docs', { new_edits: false, docs });
    await world.post('/_replicate', { source: 'source', target: isRemote ? `${world.node.url}/notes` : 'notes' });
    return world.sidesOf('a');
  };
  await replicate(revisionOf('a', ['c', 'b', 'a'], { title: 'tea' }));
  const _attachments = { photo: { data: btoa('x'.repeat(length)) } };
  const deletion = revisionOf('a', ['d', 'c', 'b', 'a'], { _deleted: true, _attachments });
  expect(await replicate(deletion, revisionOf('a', ['x'], { text: 'hot' }))).toMatchObject([{ title: 'tea' }]);
  expect(await replicate(revisionOf('a', ['y', 'x'], { _deleted: true }))).toEqual([]);
});

it.each(
  strategies.flatMap(
    (strategy) =>
      [
        [strategy, 'pulls'],
        [strategy, 'pushes'],
      ] as const,
  ),
)(
  'an unsent end of a side deletes no document of a restored %s database, if the device %s first',
  async (strategy, first) => {
    const settings = strategy === 'single-leader' ? {} : ({ strategy, resolver: 'merge' } as const);
    const world = await LoneNode.withNotes(settings);
    // The node alone cannot tell that the ended side has not gone into this deletion.
    const docs = [revisionOf('a', ['a'], { title: 'tea' }), revisionOf('a', [...'vwxyz'], { _deleted: true })];
    await world.post('/notes/_bulk_docs', { new_edits: false, docs });
    const remote = world.client.database<Note>('notes');
    const { line, notes } = world.phone('notes', { resolver: 'merge' });
    await notes.synced();
    let held: Parameters<typeof line.fetch> | undefined;
    line.fetch = async (url, init) => {
      if (!url.endsWith('_bulk_docs')) return world.fetch(url, init);
      held = [url, init];
      return Response.json([{ id: 'a', error: 'quota_exceeded', reason: 'No.' }]);
    };
    await notes.put((await notes.get('a'))!);
    await world.post('/notes/_bulk_docs', {
      new_edits: false,
      docs: [revisionOf('a', [...'cba'], { title: 'coffee' })],
    });
    await expect.poll(() => new Response(held?.[1].body).text()).toContain('"_deleted":true');
    const withEnd = held!;

    await world.client.deleteDatabase('notes');
    await world.client.createDatabase('notes', settings);
    await world.post('/notes/_bulk_docs', { new_edits: false, docs });
    if (first === 'pushes')
      expect(await (await world.fetch(...withEnd)).json()).toMatchObject([{ error: 'forbidden' }]);
    await expect.poll(() => notes.sync.refused, { timeout: 10_000 }).toMatchObject([{ error: 'lost' }]);
    line.fetch = world.fetch;
    await notes.synced();
    expect([await remote.get('a'), await notes.get('a')]).toMatchObject([{ title: 'tea' }, { title: 'tea' }]);
    await notes.retry(notes.sync.refused[0]!);
    await notes.synced();
    expect(await remote.get('a')).toMatchObject({ title: 'coffee' });
  },
);

it.each(['sent', 'unsent'])(
  "a device's %s deletion of one side waits for the side that a restore has lost",
  async (state) => {
    const world = await LoneNode.withNotes({});
    const push = (title: string) =>
      world.post('/notes/_bulk_docs', { new_edits: false, docs: [revisionOf('a', [title], { title })] });
    for (const title of ['coffee', 'tea']) await push(title);
    const { notes, offline } = world.phone('notes');
    await notes.synced();
    const removeLoser = async () => notes.remove((await collect(notes.conflicts()))[0]!.sides[1]!.document);
    if (state === 'sent') await removeLoser().then(() => notes.synced());
    await offline(async () => {
      if (state === 'unsent') await removeLoser();
      await world.client.deleteDatabase('notes');
      await world.client.createDatabase('notes');
      await push('coffee');
    });
    // A device without unsent edits is synced until it hears of the restore.
    await expect.poll(() => notes.sync.refused, { timeout: 10_000 }).toHaveLength(2);
    for (const [error, ...titles] of [
      ['forbidden', 'coffee'],
      ['lost', 'tea', 'coffee'],
      ['forbidden', 'tea'],
    ]) {
      await notes.retry(notes.sync.refused.find((each) => each.error === error)!);
      await notes.synced();
      expect(await world.sidesOf('a')).toMatchObject(titles.map((title) => ({ title })));
    }
  },
);

it('a filter that passes only the end of a side deletes nothing, and leaves nothing missing', async () => {
  const world = await LoneNode.withNotes({});
  await world.client.createDatabase('source');
  await world.post('/source', { _id: '_design/f', filters: { f: 'function (doc) { return !doc.text; }' } });
  const end = revisionOf('a', [endOf('1-a'), 'a'], { _deleted: true });
  for (const docs of [[revisionOf('a', ['a'])], [revisionOf('a', ['b'], { text: 'hot' }), end]]) {
    await world.post('/source/_bulk_docs', { new_edits: false, docs });
    const answer = await world.post('/_replicate', { source: 'source', target: 'notes', filter: 'f/f' });
    expect(answer).not.toHaveProperty('missing');
    expect(await world.sidesOf('a')).toMatchObject([{ _rev: '1-a' }]);
  }
});

it.each([{}, { device: {} }])(
  'a malformed side without `_rev` holds the deletion of another one: %j',
  async (sender) => {
    const world = await LoneNode.withNotes({});
    const docs = [
      revisionOf('a', ['a']),
      revisionOf('a', ['b', 'a'], { _deleted: true }),
      revisionOf('a', ['c', 'a'], { _rev: undefined, _unknown: 1 }),
    ];
    await world.post('/notes/_bulk_docs', { new_edits: false, docs, ...sender });
    expect(await world.sidesOf('a')).toMatchObject([{ _rev: '1-a' }]);
  },
);

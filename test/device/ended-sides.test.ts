/** A sender ends a side whose changes are all in another revision. The law: a node takes that end only together with that revision. */

import { expect, it } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { type RevisionId, revisionDigestOf } from '../../src/core/document/graph/revision.ts';
import { derivedTombstoneIdOf } from '../../src/core/document/graph/tree-projection.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

const validate_doc_update = 'function (doc) { if (doc.text) throw { forbidden: "No texts." }; }';

it.each(['single-leader', 'multi-leader', 'leaderless'] as const)(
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

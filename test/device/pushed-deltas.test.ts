/** A push with deltas leaves a node as the whole push would, or changes nothing. */

import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import { withoutDeletedCounts } from '../../src/core/document/merge/deleted-counts.ts';
import { FieldWriteIdAllocator } from '../../src/core/document/merge/edit-field-versions.ts';
import { sha256Digest128 as digest } from '../../src/core/runtime/digest.ts';
import { encodeRevisionDelta } from '../../src/core/sync/revision-delta.ts';
import { parseRevisionHistory, removedSyncedDocument } from '../../src/core/sync/synced-document.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import type { DeviceDocumentEntry, DeviceWriteContext } from '../../src/sdk/device/core/document-entry.ts';
import { canonicalDocumentBodyOf } from '../../src/sdk/device/core/edits.ts';
import { applyOwnEdit } from '../../src/sdk/device/core/own-edits.ts';
import { applyPulledDocument } from '../../src/sdk/device/core/pulled-documents.ts';
import { PushDeltaEncoder } from '../../src/sdk/device/core/push-deltas.ts';
import {
  applyPushAcknowledgement,
  buildDocumentPushOffer,
  type DocumentPushOffer,
} from '../../src/sdk/device/core/push-offers.ts';
import { buildPushRequestBody } from '../../src/sdk/device/sync/push-body.ts';
import type { DeviceSyncContext } from '../../src/sdk/device/sync/sync-link.ts';
import type { Database } from '../../src/storage/database/database.ts';

let node: TercetNode;
let databases = 0;
const limits = { documentBytesMax: 600_000, requestBodyBytesMax: 2_000_000 };
beforeAll(async () => {
  node = await openNode({
    memory: true,
    listen: false,
    logLevel: 'silent',
    passwordIterations: 10,
    admins: { root: 'word' },
    limits,
  });
  await ask('PUT /_users/org.couchdb.user:ann', { name: 'ann', password: 'word', roles: [], type: 'user' });
});
afterAll(() => node.close());

async function ask(line: string, value?: unknown, user = 'root') {
  const [method, path] = line.split(' ') as [string, string];
  const headers = { authorization: `Basic ${btoa(`${user}:word`)}`, 'content-type': 'application/json' };
  const body = typeof value === 'string' ? value : JSON.stringify(value);
  const answer = await node.fetch(path, { method, headers, body });
  const text = await answer.text();
  return { status: answer.status, text, json: JSON.parse(text) };
}

async function newDatabase(query = ''): Promise<string> {
  const name = `d${++databases}`;
  expect((await ask(`PUT /${name}${query}`)).status).toBe(201);
  return name;
}

const replicaOf = (name: string) => node.databases.get(name) as unknown as Database;
const filler = 'Tea is made of leaves. '.repeat(20);

describe('two people who edit, delete, push and pull at random', () => {
  const step = fc.record({
    kind: fc.constantFrom('edit', 'edit', 'edit', 'delete', 'push', 'push', 'pull', 'pull', 'compact'),
    who: fc.nat(1),
    field: fc.constantFrom('a', 'b', 'filler'),
    value: fc.oneof(fc.nat(3), fc.constantFrom('😀', '"\\', filler)),
  });

  it.each([
    ['?strategy=multi-leader&resolver=merge', 'merge'],
    ['?strategy=single-leader', 'merge'],
    ['?strategy=leaderless&resolver=merge', 'merge'],
  ] as const)('give %s the same documents by deltas as by whole revisions', async (query, rule) => {
    const [whole, short] = [await newDatabase(query), await newDatabase(query)];
    const seen = { documents: 0, differences: 0, refusals: 0 };
    const shown = (name: string, id: string) => {
      const { versions, ...rest } = replicaOf(name).readSynced(id);
      return { ...rest, versions: versions.map(({ ms, ...version }) => version) };
    };
    const story = fc.property(fc.array(step, { minLength: 25, maxLength: 30 }), async (steps) => {
      const id = `${++seen.documents}`;
      const entries: DeviceDocumentEntry[] = [removedSyncedDocument(id), removedSyncedDocument(id)];
      const allocators = [new FieldWriteIdAllocator('a'.repeat(32)), new FieldWriteIdAllocator('b'.repeat(32))];
      for (const { field, kind, value, who } of steps) {
        const context: DeviceWriteContext = { digest, rule, user: 'root', ms: 0, writer: '', runs: allocators[who]! };
        const entry = entries[who]!;
        const replica = { options: {}, pages: { facts: {}, entry: () => entry }, writeContext: () => context };
        const push = async (name: string, offers: readonly DocumentPushOffer[]) => {
          const body = await buildPushRequestBody({ replica } as unknown as DeviceSyncContext, offers, false);
          const { json } = await ask(`POST /${name}/_bulk_docs`, await new Response(body).text());
          await replicaOf(name).readable(id);
          return json;
        };
        if (kind === 'compact') for (const name of [whole, short]) await replicaOf(name).compactor.request();
        else if (kind === 'pull') entries[who] = applyPulledDocument(entry, replicaOf(whole).readSynced(id), context);
        else if (kind !== 'push') {
          const parents = parseRevisionHistory(entry.history).leaves.slice(0, 1);
          const fields = { filler, ...JSON.parse(entry.sides ? entry.versions[0]!.body : '{}'), [field]: value };
          const deleted = kind === 'delete' && entry.sides > 0;
          const body = deleted ? '{}' : canonicalDocumentBodyOf(fields);
          const edit = { parents: parents.map(({ revision }) => revision), body, deleted };
          entries[who] = applyOwnEdit(entry, edit, context).entry;
        } else if (entry.unsent) {
          const offer = buildDocumentPushOffer(entry);
          const [deltas = offer] = new PushDeltaEncoder().encode([offer], replica) ?? [];
          const before = shown(short, id);
          const rows = await push(short, [deltas]);
          if (rows.length > 0) {
            expect([rows, shown(short, id)]).toMatchObject([[{ id, error: 'missing_base' }], before]);
            seen.refusals += 1;
            await push(short, [offer]);
          } else {
            seen.differences += Number(deltas.revisions.some(({ delta }) => delta && 'checksum' in delta));
          }
          expect(await push(whole, [offer])).toEqual([]);
          for (const name of [whole, short]) await replicaOf(name).whenConflictsResolved();
          expect(shown(short, id)).toEqual(shown(whole, id));
          entries[who] = applyPushAcknowledgement(entry, offer);
        }
      }
    });
    await fc.assert(story, { numRuns: 10 });
    expect(seen.differences).toBeGreaterThan(seen.refusals);
  });
});

describe('a delta', () => {
  /** A database with the document `a`, and deltas from its revision. */
  async function scene(base = `{"filler":"${filler}","long":12345678901234567890,"n":1}`) {
    const name = await newDatabase();
    await ask(`PUT /${name}/_security`, { members: { names: ['ann'] } });
    const rev: RevisionId = (await ask(`PUT /${name}/a`, base)).json.rev;
    const rowOf = (_rev: string, body: string, from = { rev, body: base }) => ({
      _id: 'a',
      _rev,
      _delta: encodeRevisionDelta(from, { body }, digest)!,
    });
    const push = (docs: readonly unknown[], user = 'ann', to = name) =>
      ask(`POST /${to}/_bulk_docs`, { new_edits: false, device: {}, docs }, user);
    return { name, rev, base, next: base.replace('"n":1', '"n":2'), rowOf, push };
  }

  it('keeps long numbers, and a validation function sees the document with its path', async () => {
    const { name, next, push, rowOf } = await scene();
    const validate_doc_update = `function (doc, old) {
      if (doc.n !== old.n + 1 || doc._revisions.ids.length !== doc.n || doc._delta) throw { forbidden: 'No.' };
    }`;
    await ask(`PUT /${name}/_design/v`, { validate_doc_update });
    expect((await push([rowOf('2-b', next.replace('"n":2', '"n":7'))])).json).toMatchObject([{ reason: 'No.' }]);
    expect((await push([rowOf('2-b', next)])).json).toEqual([]);
    const third = rowOf('3-c', next.replace('"n":2', '"n":3'), { rev: '2-b' as RevisionId, body: next });
    expect((await push([third])).json).toEqual([]);
    expect((await ask(`GET /${name}/a`)).text).toContain('"long":12345678901234567890,"n":3}');
  });

  it('from another body, or from a purged one, holds back all revisions of its document and no other', async () => {
    const { base, name, next, push, rev, rowOf } = await scene();
    const other = rowOf('2-c', next.replace('Tea', 'Sea'), { rev, body: base.replace('Tea', 'Sea') });
    const rows = [rowOf('2-b', next), other, { _id: 'a', _rev: '1-d' }, { _id: 'b', _rev: '1-b' }];
    expect((await push(rows)).json).toMatchObject([{ id: 'a', error: 'missing_base' }]);
    await replicaOf(name).readable('a');
    expect([(await ask(`GET /${name}/b`)).status, replicaOf(name).readSynced('a').history]).toEqual([200, rev]);
    await ask(`POST /${name}/_purge`, { a: [rev] });
    expect((await push([rowOf('2-b', next)])).json).toMatchObject([{ id: 'a', error: 'missing_base' }]);
  });

  it('reads no other document, and gives no right', async () => {
    const { name, next, push, rowOf } = await scene();
    const row = rowOf('2-b', next);
    expect((await push([{ ...row, _id: 'b' }])).json).toMatchObject([{ id: 'b', error: 'missing_base' }]);
    expect((await push([rowOf('2-b', next.replace('{', '{"_id":"b",'))])).json).toEqual([]);
    expect((await ask(`GET /${name}/b`)).status).toBe(404);
    expect((await push([{ ...row, _id: 'org.couchdb.user:ann' }], 'ann', '_users')).status).toBeOneOf([401, 403]);
    await ask(`PUT /${name}/_security`, { members: { names: ['ben'] }, tercet_readers: { names: ['ann'] } });
    expect((await push([{ ...row, _rev: '2-c' }])).json).toMatchObject([{ error: 'forbidden' }]);
    await ask(`PUT /${name}/_security`, { members: { names: ['ben'] } });
    expect((await push([row])).status).toBe(403);
    const unnamed = await ask(`POST /${name}/_bulk_docs`, { new_edits: false, docs: [row] });
    expect(unnamed.json).toMatchObject([{ error: 'doc_validation' }]);
  });

  it('counts as its document and as its base against the limits', async () => {
    const { base, name, next, push, rev, rowOf } = await scene(`{"filler":"${filler.repeat(1_000)}","n":1}`);
    const many = (row: object) => Array.from({ length: 1_000 }, (_, at) => ({ ...row, _rev: `2-${at}` }));
    for (const row of [rowOf('', next), { _id: 'a', _delta: { base: rev, body: '{}' } }])
      expect(await push(many(row))).toMatchObject({
        status: 413,
        text: expect.stringContaining('requestBodyBytesMax'),
      });
    const grown = rowOf('2-b', base.replace('"n":1', `"n":"${'x'.repeat(200_000)}"`));
    expect((await push([grown])).json).toMatchObject([{ error: 'document_too_large' }]);
    expect((await push([rowOf('2-b', next)])).json).toEqual([]);
    expect((await ask(`GET /${name}/a`)).json).toEqual({ _id: 'a', _rev: '2-b', ...JSON.parse(next) });
  });

  it('that is malformed gets 400', async () => {
    const { name, next, push, rev, rowOf } = await scene();
    const row = rowOf('2-b', next);
    const inside = [
      ...[{ base: 'x' }, { base: 1 }, { age: '1' }, { checksum: undefined }, { marks: {} }, { yjs: 'a' }],
      { _deleted: true },
      ...[[0.5], [null], [[1]], Array(100_001).fill(1), undefined, '', '[]', '{', '{"a":1},{"b":1}'].map((body) => ({
        body,
      })),
    ];
    const beside = [
      ...[{ _delta: null }, { _id: 1 }, { n: 1 }, { _rev: '3-b' }, { _rev: undefined }, { _revisions: [] }],
      { _revisions: { start: 2, ids: ['b', rev.slice(2)] } },
    ];
    for (const wrong of [...inside.map((each) => ({ _delta: { ...row._delta, ...each } })), ...beside])
      expect((await push([{ ...row, ...wrong }])).status, JSON.stringify(wrong).slice(0, 200)).toBe(400);
    expect(replicaOf(name).readSynced('a').history).toBe(rev);
  });
});

it('takes a delta against a tombstone as readers see it, so that no checksum tells of its counts', async () => {
  const name = await newDatabase();
  await ask(`PUT /${name}/_replication`, { fields: { labels: 'set' } });
  const { rev: first } = (await ask(`PUT /${name}/tea`, { labels: ['secret'] })).json;
  const { rev } = (await ask(`DELETE /${name}/tea?rev=${first}`)).json;
  const { marks } = (await ask(`POST /${name}/_bulk_get?origins=true`, { docs: [{ id: 'tea' }] })).json.results[0]
    .docs[0].origin;
  expect(marks).toContain('secret');
  const base = { rev, body: '{}', marks: withoutDeletedCounts(marks) };
  const _delta = encodeRevisionDelta(base, { body: '{}', marks: base.marks }, digest);
  const docs = [{ _id: 'tea', _rev: `3-${'c'.repeat(32)}`, _delta }];
  expect((await ask(`POST /${name}/_bulk_docs`, { new_edits: false, docs, device: { user: 'root' } })).json).toEqual(
    [],
  );
});

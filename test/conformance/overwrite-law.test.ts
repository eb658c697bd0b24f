/**
 * The law of `tercet restore --overwrite`, for any history before and after a backup:
 *
 * 1. Every replica, a device and a PouchDB show each document as the backup does.
 * 2. A document has exactly the losing sides that it had in the backup.
 * 3. A dry run writes nothing, and reports what the real run reports.
 * 4. A second run writes nothing. After further changes, it goes back again.
 */

import { join } from 'node:path';
import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { TercetNode } from '../../src/node.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { collect } from '../client/scene.ts';
import { remotePouchDB } from '../end-to-end/remote-pouchdb.ts';
import { casesOfRun, sizeOfRun } from '../runner/cases.ts';
import { runOn } from './backup-commands.ts';
import { openWorld } from './replication-world.ts';
import { openSharingWorld, type SharingWorld } from './sharing-world.ts';

PouchDB.plugin(memoryAdapter);

const files = openWorld();
const soon = { timeout: 20_000, interval: 20 };
const ids = ['0', 'A', '_design/app', 'tea', '\u{ff5e}', '😀'];
const fields = { votes: 'counter', labels: 'set', '*': 'latest' };

let world: SharingWorld;
let file: string;

beforeAll(async () => {
  world = await openSharingWorld(['east', 'east', 'west']);
  file = join(await files.directory(), 'backup');
}, 60_000);
afterAll(() => Promise.all([world.close(), files.close()]));

type Json = Record<string, unknown>;

/** Each change is made at any node, which may not have the change before it yet. */
async function change(db: string, random: SeededRandom): Promise<void> {
  const [node, id] = [random.pick(world.nodes), random.pick(ids)];
  const ask = (line: string, body?: object) => world.as('root', line, body, node);
  const { json, status } = await ask(`GET /${db}/${encodeURIComponent(id)}?revs=true&conflicts=true`);
  const { _conflicts, _revisions, ...present } = status === 200 ? json : { _id: id };
  if (_conflicts !== undefined && random.chance(0.3))
    return void (await ask(`DELETE /${db}/${encodeURIComponent(id)}?rev=${random.pick(_conflicts)}`));
  const word = random.hex(2);
  const doc = {
    ...present,
    ...random.pick([
      { title: word },
      { title: undefined, place: { [word]: 1 } },
      { votes: (present.votes ?? 0) + random.pick([1, 5, -2]) },
      { labels: [...(present.labels ?? []).slice(random.pick([0, 1])), word] },
      { text: `${(present.text ?? '').slice(random.pick([0, 5]))}${word} ` },
      { _attachments: { [random.pick(['a', 'b'])]: { content_type: `text/${word}`, data: btoa(word) } } },
      { _deleted: true },
    ]),
  };
  if (_revisions === undefined || random.chance(0.7))
    return void (await ask(`POST /${db}/_bulk_docs`, { docs: [doc] }));
  // A PouchDB has made another child of the winner's parent.
  const { _attachments, _rev, ...content } = doc;
  const docs = [{ ...content, _revisions: { ..._revisions, ids: _revisions.ids.with(0, random.hex(16)) } }];
  await ask(`POST /${db}/_bulk_docs`, { new_edits: false, docs });
}

function contentOf({ _attachments = {}, _conflicts, _rev, yjs, ...body }: Json) {
  const attachments = Object.entries(_attachments as Record<string, Json>);
  return { ...body, files: attachments.map(([name, { content_type, digest }]) => [name, content_type, digest]).sort() };
}

const byId = (documents: readonly Json[]) => Object.fromEntries(documents.map((doc) => [doc._id, contentOf(doc)]));

async function documentsAt(node: TercetNode, db: string): Promise<Json[]> {
  const { rows } = await world.must('root', `GET /${db}/_all_docs?include_docs=true&conflicts=true`, undefined, node);
  return rows.map(({ doc }: Json) => doc);
}

function losingSidesOf(db: string, documents: readonly Json[]): Promise<string[]> {
  const paths = documents.flatMap(({ _conflicts = [], _id }) =>
    (_conflicts as string[]).map((rev) => `/${db}/${encodeURIComponent(_id as string)}?rev=${rev}`),
  );
  const read = async (path: string) => JSON.stringify(contentOf(await world.must('root', `GET ${path}`)));
  return Promise.all(paths.map(read)).then((sides) => sides.sort());
}

/** The documents with their revisions, once all replicas agree, and nothing has changed during the work. */
function atRest(db: string, work: () => Promise<unknown> = () => world.caughtUp()): Promise<Json[]> {
  const everywhere = () => Promise.all(world.nodes.map((node) => documentsAt(node, db)));
  const revisionsOf = (all: Json[][]) => all.map((each) => each.map(({ _conflicts, _rev }) => [_rev, _conflicts]));
  return vi.waitFor(async () => {
    const seen = await everywhere();
    await work();
    await Promise.all(
      world.nodes.map((node) => (node.databases.get(db) as unknown as Database).whenConflictsResolved()),
    );
    expect(revisionsOf([...seen, ...(await everywhere())])).toEqual(revisionsOf(Array(6).fill(seen[0])));
    return seen[0]!;
  }, soon);
}

test.each(
  casesOfRun<object>(
    [
      { strategy: 'single-leader' },
      { strategy: 'multi-leader', fields },
      { strategy: 'multi-leader', resolver: 'text' },
      { strategy: 'leaderless', resolver: 'last-write-wins' },
    ],
    [
      { strategy: 'single-leader', fields },
      { strategy: 'single-leader', resolver: 'last-write-wins' },
      { strategy: 'multi-leader' },
      { strategy: 'multi-leader', resolver: 'merge' },
      { strategy: 'multi-leader', resolver: 'last-write-wins' },
      { strategy: 'leaderless' },
      { strategy: 'leaderless', resolver: 'merge' },
      { strategy: 'leaderless', fields },
    ],
  ).flatMap((replication, at) =>
    Array.from({ length: sizeOfRun(1, 12) }, (_, n) => [replication, at * 100 + n] as const),
  ),
)(
  'an overwrite goes back to the backup: %j, seed %i',
  async (replication, seed) => {
    const [db, random] = [`law-${seed}`, new SeededRandom(seed)];
    const run = async (command: typeof runRestoreCommand, ...words: readonly string[]) => {
      const { code, text } = await runOn(file, command, random.pick(world.nodes), '--database', db, ...words);
      expect(code, text).toBe(0);
      return text;
    };
    await world.must('root', `PUT /${db}`, { replication });
    await world.caughtUp();
    for (let left = 14; left > 0; left--) await change(db, random);
    const before = await atRest(db, () => run(runBackupCommand));
    const losers = await losingSidesOf(db, before);
    for (let left = 14; left > 0; left--) await change(db, random);

    const { url } = random.pick(world.nodes);
    const device = openDevice(url, { storage: memoryStorage(), credentials: { name: 'root', password: 'word' } });
    const pouch = new PouchDB(db, { adapter: 'memory' });
    onTestFinished(async () => void (await Promise.all([device.close(), pouch.destroy()])));
    const pull = () => pouch.replicate.from(remotePouchDB(`${url.replace('//', '//root:word@')}/${db}`));
    const broken = await atRest(db, () => Promise.all([device.database(db).synced(), pull()]));
    expect(byId(broken)).not.toEqual(byId(before));

    const foreseen = await run(runRestoreCommand, '--overwrite', '--dry-run');
    expect(await atRest(db)).toEqual(broken);
    expect(await run(runRestoreCommand, '--overwrite')).toBe(foreseen.slice(foreseen.indexOf('\n') + 1));
    const after = await atRest(db, pull);
    expect(byId(after)).toEqual(byId(before));
    expect(await losingSidesOf(db, after)).toEqual(losers);
    const { rows } = await pouch.allDocs({ keys: ids, include_docs: true, conflicts: true });
    expect(rows.flatMap(({ doc }) => (doc ? [[doc._rev, doc._conflicts?.toSorted()]] : []))).toEqual(
      after.map(({ _conflicts, _rev }) => [_rev, (_conflicts as string[] | undefined)?.toSorted()]),
    );
    const onDevice = async () =>
      (await collect(device.database(db).all())).map(({ _id, _rev }) => `${_id} ${_rev}`).sort();
    const ordinary = after.filter(({ _id }) => _id !== '_design/app').map(({ _id, _rev }) => `${_id} ${_rev}`);
    await expect.poll(onDevice, soon).toEqual(ordinary.sort());

    expect(await run(runRestoreCommand, '--overwrite')).not.toMatch(/set back|brought back|deleted|restored/);
    expect(await atRest(db)).toEqual(after);

    for (let left = 8; left > 0; left--) await change(db, random);
    await atRest(db);
    await run(runRestoreCommand, '--overwrite');
    const last = await atRest(db);
    expect([byId(last), await losingSidesOf(db, last)]).toEqual([byId(before), losers]);
  },
  60_000,
);

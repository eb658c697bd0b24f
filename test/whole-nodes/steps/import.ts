/**
 * The operator imports a file of new documents, and runs the command again if it fails. Then the operator exports one field of these and of the
 * busy documents, edits the table, and imports it with `--update` while people have gone on writing.
 *
 * An edited row gets the token of a write as a new column, so the model of documents notices a field or a newer change that is lost.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { SeededRandom } from '../../../simulation/random.ts';
import { runExportCommand } from '../../../src/tools/cli/export.ts';
import { runImportCommand } from '../../../src/tools/cli/import.ts';
import { ids, readAndWrite } from '../edits.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import type { Revision, Write } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import { agreedLeaves } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { type Database, isOk, type World } from '../world.ts';

const law = 'an import changes only the edited cells';
const editedValue = 7;
/** A table has a column for each of these, all under one name. */
const labels = ['red', 'blue'];

interface EditedRow {
  readonly exported: Revision;
  readonly write: Write;
}

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const database = random.pick(world.databases);
    const { documents, name } = database;
    const whole = documents.begin('change', { _id: 'import' });
    const isIntact = () => whole.excuse === undefined;
    const batch = random.hex(3);
    // The operator edits the first two rows, and people change the documents of the last two.
    const own = [`row-${batch}-1`, `row-${batch}-2`, `row-${batch}-3`] as const;
    const [edited, contested, changed] = own;
    const faultsSinceStart = operator.faultsSince();
    await importNewDocuments(world, random, database, own);
    // A node that has failed may have stored the rows too. Its revisions come later, and change the documents after the export.
    const mayHaveTwins = faultsSinceStart();

    const file = join(world.directory, `${batch}.csv`);
    const selector = JSON.stringify({ _id: { $in: [...own, ...ids] } });
    const flags = ['--selector', selector, '--fields', '_id,_rev,n', '--plain'];
    const { shownUntilMs } = documents;
    await operator.insist(runExportCommand, random, name, file, ...flags);
    const rows = await editTable(world, database, file, [edited, contested, ...ids], shownUntilMs);
    const rival = await changeDocument(world, random, database, contested, { n: 5 });
    await changeDocument(world, random, database, changed, {});
    await operator.untilCalm();

    const hadFaults = operator.faultsSince();
    const reported = await importUpdate(world, random, name, file);
    documents.end(whole, 'acknowledged');
    // The import may report a row that it has written, if a node failed meanwhile.
    for (const [id, { write }] of rows) if (!reported.includes(id)) documents.end(write, 'acknowledged');
    if (mayHaveTwins || hadFaults() || !isIntact()) return;
    if (rows.has(contested) && rival?.outcome === 'acknowledged') {
      if (!reported.includes(contested)) throw new BrokenPromise(law, `${name}/${contested} is not reported`);
      documents.end(rows.get(contested)!.write, 'refused');
    }
    // A full quota is a reason to report any edited row.
    if (reported.includes(changed) || (reported.includes(edited) && database.quotaBytes === 0))
      throw new BrokenPromise(law, `The import into ${name} reports ${reported}`);
    const row = rows.get(edited);
    if (row?.write.outcome === 'acknowledged')
      world.endings.check.push(() => isIntact() && expectEdited(world, database, row));
  },
};

async function importNewDocuments(
  world: World,
  random: SeededRandom,
  { documents, name }: Database,
  newIds: readonly string[],
): Promise<void> {
  const writes = newIds.map((_id) => documents.begin('edit', { _id }));
  const isTable = random.fork('format').chance(0.5);
  const file = join(world.directory, `${newIds[0]}.${isTable ? 'csv' : 'jsonl'}`);
  const header = ['_id', 'imported', 'n', ...labels.map(() => 'labels'), ...writes.map(({ token }) => token)];
  const table = [
    header,
    ...writes.map(({ id }) => [id, true, 3, ...labels, ...writes.map((each) => each.id === id || '')]),
  ];
  const lines = writes.map(({ id, token }) => JSON.stringify({ _id: id, imported: true, labels, n: 3, [token]: true }));
  writeFileSync(file, (isTable ? table : lines).join('\n'));
  await Operator.of(world).insist(runImportCommand, random, name, file);
  for (const write of writes) documents.end(write, 'acknowledged');
}

/** Edits the chosen rows, as far as the table has them. @returns these by their ids */
async function editTable(
  world: World,
  database: Database,
  file: string,
  chosen: readonly string[],
  knownUntilMs: number,
) {
  const [, ...lines] = readFileSync(file, 'utf8').trim().split(/\r?\n/);
  const table = lines.map((line) => line.split(',') as [id: string, rev: string, n: string]);
  const rows = new Map<string, EditedRow>();
  for (const [id, rev] of table.filter(([id]) => chosen.includes(id))) {
    // The table lacks the tokens, by which the model knows what the edit has seen.
    const read = await world.insist('admin', `GET /${database.name}/${id}?rev=${rev}`, undefined, 404);
    if (isOk(read))
      rows.set(id, { exported: read.json, write: database.documents.begin('edit', read.json, knownUntilMs) });
  }
  const writes = [...rows.values()].map(({ write }) => write);
  const header = ['_id', '_rev', 'n', ...writes.map(({ token }) => token)];
  const cells = table.map(([id, rev, n]) => [
    id,
    rev,
    rows.has(id) ? editedValue : n,
    ...writes.map((write) => (write.id === id ? 'true' : '')),
  ]);
  writeFileSync(file, [header, ...cells].join('\n'));
  return rows;
}

/** Undefined: Ben has not found the document. */
async function changeDocument(world: World, random: SeededRandom, database: Database, id: string, change: object) {
  let made: Write | undefined;
  await readAndWrite(world, random, { database, id, kind: 'edit', person: 'ben' }, (calls, read, write) => {
    if (read._rev === undefined) return undefined;
    made = write;
    return calls.put({ ...read, ...change, [write.token]: true });
  });
  return made;
}

/** Runs the command until it gets to the end of the file. @returns the ids of the rows that it has left out */
async function importUpdate(world: World, random: SeededRandom, name: string, file: string): Promise<string[]> {
  let reported: string[] = [];
  await world.despiteFaults(async () => {
    const host = random.pick(world.cluster.members);
    const { code, said } = await Operator.of(world).run(runImportCommand, host, name, file, '--update');
    if (!new RegExp(`^${name}: \\d+ documents? created`, 'm').test(said)) return said;
    reported = Array.from(said.matchAll(/^Line \d+: [^"]*"(.+?)"/gm), ([, id]) => id!);
    if (code !== Math.sign(reported.length)) throw new BrokenPromise(law, `The import exits with ${code}: ${said}`);
    return undefined;
  });
  return reported;
}

async function expectEdited(world: World, database: Database, { exported, write }: EditedRow): Promise<void> {
  const leaves = (await agreedLeaves(world, database)).filter(({ _id }) => _id === write.id);
  const wanted = { ...exported, _rev: leaves[0]?._rev, labels, n: editedValue, [write.token]: true };
  if (!isDeepStrictEqual(leaves, [wanted]))
    throw new BrokenPromise(law, `${database.name} has ${JSON.stringify(leaves)}, not ${JSON.stringify(wanted)}`);
}

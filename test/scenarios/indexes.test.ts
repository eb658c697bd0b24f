/**
 * An index always equals a plain scan of the documents, whatever happened to its database in between.
 *
 *     seed ─► write, branch, merge, purge, forget, crash, older disk, forced promotion, … ─► is the index a scan?
 *
 * One thread keeps the indexes of all seeds, as it does for all databases of a node. Each database has two indexes. The second is
 * read rarely, so it is far behind when its turn comes.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { afterAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { renderDocument } from '../../src/core/document/document.ts';
import { compareCollatedWithTieBreak } from '../../src/core/query/collation.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import type { IndexDefinition } from '../../src/replication/services/indexes.ts';
import { IndexManager } from '../../src/server/indexes/index-manager.ts';
import type { Database } from '../../src/storage/database/database.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import type { IndexerFeedPosition } from '../../src/storage/database/feed/index-feed.ts';
import { casesOfRun } from '../runner/cases.ts';
import { databaseName, type IndexWorld, openFollowingWorld, openWritingWorld } from './index-worlds.ts';

const stepsInOne = 60;
const all = { inclusiveEnd: true, descending: false };

interface Row {
  readonly id: string;
  readonly key: unknown;
  readonly value: unknown;
}

interface Film {
  readonly _id: string;
  readonly _rev: string;
  readonly _conflicts?: readonly string[];
  readonly year?: number;
  readonly tags?: readonly string[];
}

/** The same rows as the map function below. */
function rowsOfFilm({ _conflicts = [], _id: id, _rev, tags = [], year }: Film): readonly Row[] {
  const byTag = tags.map((tag) => ({ id, key: [tag, year ?? null], value: _rev }));
  return [...byTag, { id, key: 'conflicts', value: _conflicts.length }];
}

const indexes: readonly {
  readonly definition: IndexDefinition;
  readonly rowsOf: (film: Film) => readonly Row[];
}[] = [
  {
    definition: {
      kind: 'map',
      source: `function (doc) {
        for (const tag of doc.tags || []) emit([tag, doc.year === undefined ? null : doc.year], doc._rev);
        emit('conflicts', (doc._conflicts || []).length);
      }`,
      library: {},
    },
    rowsOf: rowsOfFilm,
  },
  {
    definition: { kind: 'fields', fields: ['year'], filter: undefined },
    rowsOf: ({ _id: id, year }) => (year === undefined ? [] : [{ id, key: [year], value: null }]),
  },
];

const directory = mkdtempSync(join(tmpdir(), 'tercet-indexes-'));
let world: IndexWorld;
const nodeIndexes = new IndexManager({
  directory,
  clock: systemClock,
  databases: {
    names: (): readonly string[] => [],
    onUpdate: (_listener) => () => {},
    numberOf: (name: string) => world.databases().numberOf(name),
  } as Databases,
});
afterAll(async () => {
  await nodeIndexes.close();
  rmSync(directory, { recursive: true });
});

async function scanned(database: Database, rowsOf: (film: Film) => readonly Row[]): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for await (const part of database.allDocuments({ includeDocuments: true, conflicts: true }))
    for (const { document } of part)
      if (document !== undefined)
        rows.push(...rowsOf(JSON.parse(Buffer.from(renderDocument(document)).toString()) as Film));
  return rows.sort((a, b) => compareCollatedWithTieBreak([a.key, a.id], [b.key, b.id]));
}

async function indexed(database: Database, definition: IndexDefinition): Promise<readonly Row[]> {
  const index = await nodeIndexes.open(database, definition, 'true');
  const rows: Row[] = [];
  for await (const texts of index.rows(all)) rows.push(...texts.map((text) => JSON.parse(text) as Row));
  expect(index.rowCount).toBe(rows.length);
  return rows;
}

type Bug = (database: Database) => Database;

/** Runs a seed. Returns the steps up to the first difference between an index and a scan; undefined: there was none. */
async function differenceIn(seed: number, open: Open, bug: Bug = (database) => database) {
  const random = new SeededRandom(seed);
  world = await open(random.fork('world'));
  const steps: string[] = [];
  for (let step = 0; step < stepsInOne; step += 1) {
    steps.push(await world.act());
    for (const [at, { definition, rowsOf }] of indexes.entries()) {
      if (!random.chance(at === 0 ? 0.4 : 0.1)) continue;
      const database = world.databases().get(databaseName);
      const { place } = database;
      const found = await indexed(bug(database), definition);
      const wanted = await scanned(database, rowsOf);
      steps.push(`read ${at}`);
      // A write can be read a moment before it has its place.
      await nextTick();
      // The node has settled conflicts meanwhile, so the scan may be of a later state.
      if (database.place !== place) continue;
      if (JSON.stringify(found) !== JSON.stringify(wanted)) return { seed, steps, found, wanted };
    }
  }
  return undefined;
}

type Open = (random: SeededRandom) => Promise<IndexWorld>;

const worlds: Readonly<Record<string, Open>> = {
  'a multi-leader database': (random) => openWritingWorld(random, 'multi-leader'),
  'a leaderless database': (random) => openWritingWorld(random, 'leaderless'),
  'a follower of a single-leader database': openFollowingWorld,
};

describe.each(Object.entries(worlds))('the indexes of %s', (_, open) => {
  it.each(casesOfRun([1], [6, 11, 16]))(
    'equal a plain scan in five seeds from %i on',
    async (first) => {
      for (let seed = first; seed < first + 5; seed += 1) expect(await differenceIn(seed, open)).toBeUndefined();
    },
    60_000,
  );
});

/** Changes how far an index is said to have come when it asks for the changes since. */
function saying(change: (seen: IndexerFeedPosition, database: Database) => IndexerFeedPosition): Bug {
  return (database) => {
    const { feed } = database;
    const indexFeed = (seen: IndexerFeedPosition | undefined) => feed.indexFeed(seen && change(seen, database));
    return replacing(database, 'feed', replacing(feed, 'indexFeed', indexFeed));
  };
}

function replacing<Part extends object, Name extends keyof Part>(part: Part, replaced: Name, by: Part[Name]): Part {
  return new Proxy(part, {
    get(target, name) {
      if (name === replaced) return by;
      const value: unknown = Reflect.get(target, name, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

const bugs: readonly { readonly name: string; readonly open: Open; readonly bug: Bug }[] = [
  {
    name: 'purges are kept from the index',
    open: worlds['a follower of a single-leader database']!,
    bug: saying((seen, database) => ({ ...seen, purged: database.feed.indexedNow().purged })),
  },
  {
    name: 'places of lost changes count as places of the new ones',
    open: worlds['a leaderless database']!,
    bug: saying((seen, database) => ({ ...seen, chapter: database.feed.indexedNow().chapter })),
  },
];

describe('a planted bug is caught within ten seeds', () => {
  it.each(bugs)(
    '$name',
    async ({ bug, open }) => {
      for (let seed = 1; seed <= 10; seed += 1) if ((await differenceIn(seed, open, bug)) !== undefined) return;
      expect.unreachable('no seed found a difference');
    },
    60_000,
  );
});

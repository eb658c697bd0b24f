/**
 * The memory in which a device's queries search (query-search.ts): a row for each document that a query has looked at, and the
 * indexes, which are sorted arrays of rows. Nothing of it is stored.
 *
 * A query scans until its index is built, which happens in the background.
 * An index takes in the changes when a query asks for it, so a write or a pull only notes ids. Invariants:
 * 1. The program never gets the fields of a row. It gets documents that are parsed for it.
 * 2. A row stands for one revision. It may gain fields, but none changes.
 * 3. The rows have at most one parsed copy of the fields that queries have named. An index adds a pointer for each row.
 */

import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import type { DeviceDocumentEntry } from '../core/document-entry.ts';
import type { DeviceReplicaPageIndex } from '../core/pages.ts';
import {
  compareByDeviceSortFields,
  type DeviceSortField,
  deviceIndexFieldsOf,
  deviceSortFieldsOf,
  hasDeviceSortFields,
} from '../core/query-plan.ts';
import { type InterruptibleWork, rowsPerStep, updateSortedRows } from '../core/sorted-rows.ts';
import { rethrowAsRequestError } from './input-checks.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';
import { runInBackgroundSlices, runInPageTimeSlices } from './page-time-slices.ts';

export interface DeviceQueryRow {
  readonly id: string;
  /** Counts the rows as they are made, which is about their order in the memory. */
  readonly serial: number;
  /** The latest entry in which the row's revision is the winner. */
  entry: DeviceDocumentEntry;
  /** Top-level fields of the document. `DeviceQueryTable.fieldsOf` completes them. */
  readonly fields: Record<string, unknown>;
  /** So many names the table had when the document was last parsed. */
  namesKnown: number;
}

/** Stands for all fields among the names. No field has an empty name. */
export const allFieldNames = '';
/** Beside those of `createIndex`, and the one for scans. */
const indexesMax = 16;
/** An index gives way after so many queries without it. A build costs dozens of scans, so queries must not take turns to build. */
const idleQueriesMin = 100;
/** An index goes when it lags by so many changes and an eighth of the rows, because its backlog holds on to old revisions. */
const backlogMin = 1_000;

const tables = new WeakMap<DeviceReplicaPageIndex, DeviceQueryTable>();
/** The fields of each call of `createIndex`. They outlast the tables. */
const keptIndexes = new WeakMap<object, (readonly DeviceSortField[])[]>();

/** A table ends with the entries that it shows, as at a sign-in or when the replica is emptied, or when `upgrade` is given later. */
export function deviceQueryTableOf<Body>(
  database: OpenedDeviceDatabase<Body>,
  pages: DeviceReplicaPageIndex,
): DeviceQueryTable {
  const known = tables.get(pages);
  if (known && known.upgrade === database.link.upgrade) return known;
  const table = new DeviceQueryTable(database as OpenedDeviceDatabase<unknown>, pages);
  tables.set(pages, table);
  return table;
}

/** Builds the index, and builds it again in the background after a first sync or another large change. */
export async function createDeviceIndex<Body>(
  database: OpenedDeviceDatabase<Body>,
  names: readonly string[],
): Promise<void> {
  const fields = deviceIndexFieldsOf(rethrowAsRequestError(() => deviceSortFieldsOf(names)));
  const kept = keptIndexes.get(database) ?? [];
  const build = async () =>
    deviceQueryTableOf(database, (await database.loaded()).pages)
      .index([], fields)
      .rows();
  if (!kept.some((each) => textOf(each) === textOf(fields))) {
    keptIndexes.set(database, [...kept, fields]);
    database.subscribe(() => {
      const { options, pages } = database.link.replica;
      if (database.isClosed || deviceQueryTableOf(database, pages).isNearlyCurrent(fields)) return;
      // The pull goes first.
      if (database.status().state !== 'syncing') build().catch(options.onFault);
    });
  }
  await build();
}

export class DeviceQueryTable {
  readonly upgrade: unknown;
  readonly #database: OpenedDeviceDatabase<unknown>;
  readonly #pages: DeviceReplicaPageIndex;
  readonly #names = new Set(['_id']);
  readonly #rows = new Map<string, DeviceQueryRow>();
  readonly #indexes = new Set<DeviceQueryIndex>();
  #rowsMade = 0;
  #queries = 0;

  constructor(database: OpenedDeviceDatabase<unknown>, pages: DeviceReplicaPageIndex) {
    this.#database = database;
    this.#pages = pages;
    this.upgrade = database.link.upgrade;
    // The replica tells its listeners only after a whole step, when `get` has shown the change for a while.
    pages.onChanged = (id) => this.#noteChange(id);
  }

  /** From now on, `fieldsOf` gives these top-level fields too. */
  addNames(names: readonly string[]): void {
    for (const name of names) this.#names.add(name);
  }

  /** Undefined for a document that is deleted or unknown. */
  row(id: string): DeviceQueryRow | undefined {
    let row = this.#rows.get(id);
    const entry = row ? undefined : this.#pages.entries.get(id);
    if (entry?.sides) {
      row = { id, serial: this.#rowsMade++, entry, fields: {}, namesKnown: 1 };
      row.fields._id = id;
      this.#rows.set(id, row);
    }
    return row;
  }

  /** The stored text, if `fieldsOf` would have to parse it, and no `upgrade` changes it. */
  unparsedBodyOf({ entry, namesKnown }: DeviceQueryRow): string | undefined {
    return namesKnown === this.#names.size || this.upgrade ? undefined : entry.versions[0]!.body;
  }

  fieldsOf(row: DeviceQueryRow): JsonObject {
    const { fields } = row;
    const names = this.#names;
    if (row.namesKnown === names.size) return fields;
    const document: unknown = this.#database.parseDocument(row.id, row.entry.versions[0]!);
    if (isJsonObject(document))
      for (const name of names.has(allFieldNames) ? Object.keys(document) : names)
        if (Object.hasOwn(document, name) && !Object.hasOwn(fields, name)) fields[name] = document[name];
    row.namesKnown = names.size;
    return fields;
  }

  /** Whether the index exists, and a query would have to take in few changes. */
  isNearlyCurrent(fields: readonly DeviceSortField[]): boolean {
    const index = this.#find([], fields);
    return index !== undefined && index.backlogSize <= backlogMin / 10;
  }

  /** Finds or makes an index that has the fields `equal` in any order, and then `others`. One without fields has all rows by `serial`. */
  index(equal: readonly DeviceSortField[], others: readonly DeviceSortField[]): DeviceQueryIndex {
    const index = this.#find(equal, others) ?? this.#add([...equal, ...others]);
    index.lastQuery = this.#queries;
    return index;
  }

  /** As {@link index}. Undefined if the table has no capacity for a new one. */
  indexForQuery(equal: readonly DeviceSortField[], others: readonly DeviceSortField[]): DeviceQueryIndex | undefined {
    this.#queries += 1;
    return this.#find(equal, others) || this.#freeCapacity() ? this.index(equal, others) : undefined;
  }

  /** A query calls this when it has its result, so that it does not share the thread with the build. */
  buildInBackground(index: DeviceQueryIndex): void {
    const database = this.#database;
    const isWanted = () =>
      !database.isClosed && this.#indexes.has(index) && tables.get(database.link.replica.pages) === this;
    index.buildInBackground(isWanted).catch((error) => {
      this.#indexes.delete(index);
      database.link.replica.options.onFault(error);
    });
  }

  #freeCapacity(): boolean {
    const kept = keptIndexes.get(this.#database)?.map(textOf);
    const evictable = [...this.#indexes].filter(({ fields }) => fields.length > 0 && !kept?.includes(textOf(fields)));
    if (evictable.length < indexesMax) return true;
    const oldest = evictable.reduce((a, b) => (b.lastQuery < a.lastQuery ? b : a));
    return this.#queries - oldest.lastQuery > idleQueriesMin && this.#indexes.delete(oldest);
  }

  #add(fields: readonly DeviceSortField[]): DeviceQueryIndex {
    const index: DeviceQueryIndex = new DeviceQueryIndex(this, fields, this.#pages.entries.keys(), () =>
      this.#indexes.delete(index),
    );
    this.#indexes.add(index);
    this.addNames(fields.map(({ path }) => path[0]!));
    return index;
  }

  #find(equal: readonly DeviceSortField[], others: readonly DeviceSortField[]): DeviceQueryIndex | undefined {
    const wanted = textOf(others);
    return [...this.#indexes].find(
      ({ fields }) =>
        textOf(fields.slice(equal.length)) === wanted &&
        equal.every(({ name }) => fields.slice(0, equal.length).some((field) => field.name === name)),
    );
  }

  #noteChange(id: string): void {
    const former = this.#rows.get(id);
    const entry = this.#pages.entries.get(id);
    // Most changes of an entry leave the document alone, such as a node's answer to a push.
    if (former && entry?.sides && contentOf(former.entry) === contentOf(entry)) {
      former.entry = entry;
      return;
    }
    this.#rows.delete(id);
    for (const index of this.#indexes) {
      index.noteChange(id, former);
      if (index.backlogSize > backlogMin + this.#rows.size / 8) this.#indexes.delete(index);
    }
  }
}

/** An index that the table has dropped still serves the queries that wait for it: it knows of all changes from before they began. */
export class DeviceQueryIndex {
  readonly fields: readonly DeviceSortField[];
  /** The table's count of queries when one last asked for this index. */
  lastQuery = 0;
  isBuilt = false;
  readonly #table: DeviceQueryTable;
  readonly #drop: () => void;
  /** The ids that have changed, each with the row that the index may have for it. */
  readonly #backlog = new Map<string, DeviceQueryRow | undefined>();
  /** The background runs it, until a caller of `rows` needs the result and takes over. */
  readonly #build: InterruptibleWork<readonly DeviceQueryRow[]>;
  #hasBegun = false;
  #rows: Promise<readonly DeviceQueryRow[]> | undefined;

  constructor(table: DeviceQueryTable, fields: readonly DeviceSortField[], ids: Iterable<string>, drop: () => void) {
    this.fields = fields;
    this.#table = table;
    this.#drop = drop;
    this.#build = this.#buildFrom(ids);
  }

  get backlogSize(): number {
    return this.#backlog.size;
  }

  noteChange(id: string, former: DeviceQueryRow | undefined): void {
    if (!this.#backlog.has(id)) this.#backlog.set(id, former);
  }

  async buildInBackground(isWanted: () => boolean): Promise<void> {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    await runInBackgroundSlices(this.#build, () => !this.#rows && isWanted());
  }

  /** In order, with all changes up to this call. An `upgrade` that throws fails the callers that wait, and the next one begins anew. */
  rows(): Promise<readonly DeviceQueryRow[]> {
    // The queries that a page begins together name their fields first, so that each document is parsed once.
    this.#rows ??= Promise.resolve().then(() => runInPageTimeSlices(this.#build));
    this.#rows = this.#rows.then((rows) => runInPageTimeSlices(this.#update(rows, [])));
    this.#rows.catch(this.#drop);
    return this.#rows;
  }

  *#buildFrom(ids: Iterable<string>): InterruptibleWork<readonly DeviceQueryRow[]> {
    const rows = yield* this.#update([], ids);
    this.#rows ??= Promise.resolve(rows);
    this.isBuilt = true;
    return rows;
  }

  *#update(rows: readonly DeviceQueryRow[], ids: Iterable<string>): InterruptibleWork<readonly DeviceQueryRow[]> {
    const { fields } = this;
    const table = this.#table;
    const added = new Map<string, DeviceQueryRow>();
    const removed = new Set<DeviceQueryRow>();
    let count = 0;
    const read = (id: string) => {
      const row = table.row(id);
      // An index without a field beside the id parses no document.
      if (row && (fields.length <= 1 || hasDeviceSortFields(fields, table.fieldsOf(row)))) added.set(id, row);
      else added.delete(id);
      return ++count % rowsPerStep === 0;
    };
    for (const id of ids) if (read(id)) yield;
    // An id that changes during a pause comes again in this loop. So the rows are those of one point in time.
    for (const [id, former] of this.#backlog) {
      this.#backlog.delete(id);
      if (former) removed.add(former);
      if (read(id)) yield;
    }
    return yield* updateSortedRows(
      rows,
      { added: [...added.values()], removed },
      (a, b) => compareByDeviceSortFields(fields, a.fields, b.fields) || a.serial - b.serial,
    );
  }
}

function textOf(fields: readonly DeviceSortField[]): string {
  return JSON.stringify(fields.map(({ name, sign }) => [name, sign]));
}

/** The stub of an attachment gets the node's digest when the revision is synced. */
function contentOf({ versions }: DeviceDocumentEntry): string {
  const { attachments, rev } = versions[0]!;
  return attachments?.length ? rev + JSON.stringify(attachments) : rev;
}

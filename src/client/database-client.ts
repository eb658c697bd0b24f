/** The calls that concern one database. */

import { type Asking, type Calls, strategyFor } from './calls.ts';
import { ConflictError, refusal, unlessMissing } from './client-errors.ts';
import { listConflicts } from './conflicts.ts';
import { followChanges, followQuery } from './feeds.ts';
import { allDocuments, findDocuments, type Target } from './lists.ts';
import type { News } from './news.ts';
import { attachmentPath, documentPath } from './paths.ts';
import { QuorumError } from './quorum-error.ts';
import { ascendingId } from './random-names.ts';
import type {
  Access,
  BulkOutcome,
  Call,
  Change,
  ChangesOptions,
  Conflict,
  Deletion,
  Doc,
  Field,
  Found,
  Id,
  ListOptions,
  New,
  Query,
  ReadOptions,
  Rev,
  Stored,
  Transaction,
  Transfer,
  WriteOptions,
  Written,
} from './shapes.ts';
import type { Together } from './together.ts';
import { runTransaction } from './transaction.ts';
import { download, uploadOf } from './transfers.ts';
import type { Turns } from './turns.ts';
import { afterConflict, within } from './waiting.ts';

/** The parts that all databases of one client share. */
export interface Shared {
  /** Tells this client from others. */
  readonly key: string;
  readonly calls: Calls;
  readonly news: News;
  readonly turns: Turns;
  readonly together: Together;
}

type Named = { readonly _id?: Id; readonly _rev?: unknown };

export class DatabaseClient<Body extends object> {
  /** Equal for the same database of the same client, for caches and lists of dependencies. */
  readonly key: string;
  readonly #target: Shared & Target;
  #strategy: string | undefined;
  #readsLinearizably = false;

  /** Use `connect(…).database(name)`. */
  constructor(shared: Shared, database: string) {
    this.key = `${shared.key} ${database}`;
    this.#target = { ...shared, database };
  }

  /**
   * The document, or undefined when there is none or it is deleted.
   * @example const note = await notes.get('hello');
   */
  async get(id: Id, options: ReadOptions = {}): Promise<Doc<Body> | undefined> {
    const { deadlineMs, signal, ...query } = options;
    const path = `/${documentPath(id)}`;
    if (this.#readsLinearizably && this.#mayShare(options)) {
      const { left, response, row } = await this.#target.together.read<Doc<Body>>(this.#target.database, id);
      if (row?.doc && isLinearizable(response!)) return row.doc;
      if (left) return this.get(id, left);
    }
    const call = await this.#require(
      { r: query.r, linearizable: query.consistency === 'linearizable' },
      options,
    );
    const reading = this.#json<Doc<Body>>(
      {
        ...call,
        path,
        query,
        mayBeOld: query.consistency === 'eventual',
      },
      (_, response) => {
        this.#readsLinearizably = isLinearizable(response);
      },
    );
    return unlessMissing(reading, this.#target.calls.options.strict);
  }

  /**
   * Writes a new document, or a new revision of the one that `_rev` names.
   * @throws ConflictError when another write came first
   * @example const { rev } = await notes.put({ _id: 'hello', text: 'first' });
   */
  async put(document: New<Body> & { readonly _id: Id }, options: WriteOptions = {}): Promise<Written> {
    return this.#writeOne({ method: 'PUT', path: `/${documentPath(document._id)}` }, document, options);
  }

  /**
   * Writes a new document under a new id.
   * @example const { id } = await orders.add({ item: 'bread' });
   */
  async add(document: Body, options: WriteOptions = {}): Promise<Written> {
    return this.#writeOne({}, named(document, options), options);
  }

  /**
   * Deletes a document.
   * @throws ConflictError when it has a newer revision
   * @example await notes.remove(note);
   */
  async remove({ _id, _rev }: Stored, options: WriteOptions = {}): Promise<Written> {
    return this.#write({ method: 'DELETE', path: `/${documentPath(_id)}`, query: { rev: _rev } }, options);
  }

  /**
   * Many writes in one request. Each succeeds or fails alone; the outcomes are in the order of the documents.
   * @example const outcomes = await notes.bulk([{ text: 'new' }, { _id, _rev, _deleted: true }]);
   */
  async bulk(
    documents: readonly (New<Body> | Deletion)[],
    options: WriteOptions = {},
  ): Promise<readonly BulkOutcome[]> {
    const docs = documents.map((document) => named(document, options));
    return this.#write({ path: '/_bulk_docs', body: { docs } }, options);
  }

  /**
   * Reads a document, changes it and writes it, and gives the result. After a conflict it begins again, so `change` may run
   * several times. When `change` returns undefined, nothing is written. Attachments stay.
   * @example await counters.update('visits', (now) => ({ count: (now?.count ?? 0) + 1 }));
   */
  async update(
    id: Id,
    change: (now: Doc<Body> | undefined) => Body | undefined | Promise<Body | undefined>,
    options: Call = {},
  ): Promise<Doc<Body> | undefined> {
    const { calls, turns } = this.#target;
    const left = calls.begin(options);
    return turns.take(`${this.key} ${id}`, left(), async () => {
      for (let conflicts = 1; ; conflicts++) {
        const now = await this.get(id, left());
        const next = await within(Promise.resolve(change(now)), left());
        if (next === undefined) return now;
        const document = {
          ...(now?._attachments && { _attachments: now._attachments }),
          ...next,
          _id: id,
          _rev: now?._rev,
        };
        try {
          return { ...document, _rev: (await this.put(document, left())).rev };
        } catch (error) {
          if (!(error instanceof ConflictError)) throw error;
        }
        await afterConflict(conflicts, left());
      }
    });
  }

  /**
   * Stores all writes of `work` or none, in a single-leader database. When a document that `work` read has changed, `work` runs
   * again.
   * @example
   * await shop.transact(async (tx) => {
   *   const lamp = await tx.get('lamp');
   *   if (!lamp?.left) throw new Error('sold out');
   *   tx.put({ ...lamp, left: lamp.left - 1 });
   *   tx.add({ item: 'lamp' });
   * });
   */
  async transact<Result>(
    work: (tx: Transaction<Body>) => Promise<Result> | Result,
    options: Call = {},
  ): Promise<Result> {
    const left = this.#target.calls.begin(await this.#require({ transact: true }, options));
    return runTransaction({ ...this.#target, work, get: (id) => this.get(id, left()), left });
  }

  /**
   * The documents in the order of their ids, as they arrive.
   * @example for await (const note of notes.all({ startKey: 'a', limit: 10 })) console.log(note.text);
   */
  all(options: ListOptions = {}): AsyncIterable<Doc<Body>> {
    return allDocuments(this.#target, options);
  }

  /**
   * The documents that match a query: all of them in a loop, or some by `page()`.
   * @example for await (const book of books.find({ selector: { year: { $gt: 1800 } } })) console.log(book.title);
   */
  find(query: Query<Body>, options: Call = {}): Found<Body> {
    return findDocuments(this.#target, query, options);
  }

  /**
   * The whole result of a query, now and after changes that touch it. A slow loop gets the newest result only.
   * @throws RequestError for a result of more than 1,000 documents
   * @example for await (const open of tasks.live({ selector: { done: false } })) render(open);
   */
  live(query: Query<Body>, options: Call = {}): AsyncIterable<readonly Doc<Body>[]> {
    return followQuery(this.#target, this.#target.news, query, options);
  }

  /**
   * The latest change of each document. A change may come twice, and none is skipped. A live feed outlasts its node: it fails
   * only when the database or the access to it is gone.
   * @example for await (const { document } of orders.changes({ live: true, checkpoint: 'mailer' })) await mail(document);
   */
  changes(options: ChangesOptions = {}): AsyncIterable<Change<Body>> {
    return followChanges(this.#target, this.#target.news, options);
  }

  /**
   * Creates an index for queries that select or sort by these fields, unless it exists.
   * @example await books.createIndex(['author', 'year']);
   */
  async createIndex(fields: readonly (Field<Body> | (string & {}))[], options: Call = {}): Promise<void> {
    await this.#json({ ...options, path: '/_index', body: { index: { fields } }, write: 'idempotent' });
  }

  /**
   * The documents that were changed in several places at once.
   * @example for await (const { id, sides } of notes.conflicts()) console.log(id, sides.length);
   */
  conflicts(options: Call = {}): AsyncIterable<Conflict<Body>> {
    return listConflicts(this.#target, options);
  }

  /**
   * Replaces all sides of a conflict by one of them, or by a merged document.
   * @throws ConflictError when the document has a side that `conflict` does not show
   * @example await notes.settle(conflict, { keep: conflict.sides[1].rev });
   */
  async settle(
    { id, sides }: Conflict<Body>,
    choice: { readonly keep: Rev } | { readonly merged: Body },
    options: WriteOptions = {},
  ): Promise<Written> {
    const body = { ...choice, sides: sides.map(({ rev }) => rev) };
    return this.#write({ path: `/_conflicts/${documentPath(id)}`, body }, options);
  }

  /**
   * Adds a file to a document, or replaces it. `type` is its media type; the default is that of the blob.
   * @example await notes.attach({ id, rev }, 'photo.jpg', file, { onProgress });
   */
  async attach(
    { id, rev }: Written,
    name: string,
    content: Blob | Uint8Array,
    options: Transfer & WriteOptions & { readonly type?: string } = {},
  ): Promise<Written> {
    const blob = content instanceof Blob ? content : new Blob([content as Uint8Array<ArrayBuffer>]);
    const headers = { 'content-type': options.type ?? (blob.type || 'application/octet-stream') };
    const path = `/${attachmentPath(id, name)}`;
    const written = await this.#write(
      { method: 'PUT', path, query: { rev }, headers, upload: uploadOf(blob, options) },
      options,
    );
    options.onProgress?.(blob.size, blob.size);
    return written;
  }

  /**
   * A file of a document, or undefined when there is none. `range` chooses the bytes from `start` up to, but without, `end`.
   * @example const photo = await notes.attachment('hello', 'photo.jpg');
   */
  async attachment(
    id: Id,
    name: string,
    options: Transfer & { readonly range?: { readonly start: number; readonly end?: number } } = {},
  ): Promise<Blob | undefined> {
    const { calls, database } = this.#target;
    const { range } = options;
    const headers = range && {
      range: `bytes=${range.start}-${range.end === undefined ? '' : range.end - 1}`,
    };
    const asking = { ...options, database, path: `/${attachmentPath(id, name)}`, headers, isLong: true };
    const reading = calls.whole(asking, async (chunks, response) => {
      const blob = await download(chunks, response, options);
      // HTTP allows a whole answer to a request for a part.
      return range && response.status !== 206 ? blob.slice(range.start, range.end, blob.type) : blob;
    });
    return unlessMissing(reading, true);
  }

  /**
   * Says who may use the database, in place of all earlier rights.
   * @example await notes.setAccess({ members: { names: ['anna'], roles: ['staff'] } });
   */
  async setAccess(rights: Access, options: Call = {}): Promise<void> {
    let members = rights.members === 'everybody' ? {} : rights.members;
    // A misspelt word would open the database to everybody.
    if (!members || Object.keys(members).some((name) => name !== 'names' && name !== 'roles'))
      throw refusal('Access needs members: { names, roles }.');
    // Empty lists would open it, too. Only server admins have this role.
    if (Object.keys(members).length && !members.names?.length && !members.roles?.length)
      members = { roles: ['_admin'] };
    const body = { ...rights, members };
    await this.#json({ ...options, method: 'PUT', path: '/_security', body, write: 'idempotent' });
  }

  #json<Answer>(asking: Asking, onAnswer?: (answer: Answer, response: Response) => void): Promise<Answer> {
    const { calls, database } = this.#target;
    return calls.json({ ...asking, database }, onAnswer);
  }

  /** A call with options has wishes of its own. */
  #mayShare(options: object): boolean {
    return this.#target.calls.mayShare && Object.keys(options).length === 0;
  }

  async #writeOne(asking: Asking, document: Named, options: WriteOptions): Promise<Written> {
    // A multi-leader node fails the whole request while it cannot find the `_rev` of one row.
    if (!this.#mayShare(options) || !isPlain(document) || document._rev !== undefined)
      return this.#write({ ...asking, body: document }, options);
    const { calls, database, together } = this.#target;
    const body = calls.stringify(document);
    const { left, mayHaveArrived, response, row } = await together.write(database, document._id, body);
    if (!row?.rev) return this.#write({ ...asking, body, mayHaveArrived }, left ?? options);
    if (calls.options.strict) requireQuorum(row, response!);
    return row as Written;
  }

  async #write<Answer = Written>(asking: Asking, options: WriteOptions): Promise<Answer> {
    const { ack, idempotencyKey, w } = options;
    const call = await this.#require({ ack, w }, options);
    const query = { ...asking.query, ack, w };
    return this.#json<Answer>(
      { ...asking, ...call, query, idempotencyKey, write: 'keyed' },
      w || this.#target.calls.options.strict ? requireQuorum : undefined,
    );
  }

  /** Gives the time that is left for the call. @throws RequestError 400 for a wish of another strategy */
  async #require(
    wishes: { readonly [Wish in keyof typeof strategyFor]?: unknown },
    { deadlineMs, signal }: Call,
  ): Promise<Call> {
    let call: Call = { deadlineMs, signal };
    for (const [wish, needed] of Object.entries(strategyFor)) {
      if (!wishes[wish as keyof typeof wishes] || needed === this.#strategy) continue;
      const left = this.#target.calls.begin(call);
      this.#strategy = await this.#target.calls.strategyOf(this.#target.database, call);
      if (needed !== this.#strategy)
        throw refusal(`"${wish}" needs a ${needed} database, not a ${this.#strategy} one.`);
      call = left();
    }
    return call;
  }
}

/** @throws QuorumError when fewer replicas have the write than were asked for */
function requireQuorum(answer: unknown, { headers }: Response): void {
  const [, needed, names = ''] = /asked=(\d+); ?(.*)/.exec(headers.get('tercet-quorum') ?? '') ?? [];
  if (needed === undefined) return;
  const reached = names.replaceAll(' stands in', '').split(',');
  const { rev } = answer as Partial<Written>;
  throw new QuorumError({ outcome: 'partial', reached, needed: Number(needed), rev, errors: new Map() });
}

function isLinearizable({ headers }: Response): boolean {
  return /^linearizable/.test(headers.get('tercet-consistency') ?? '');
}

/** Whether the JSON of a document has its `_id`. A getter of a class, or `toJSON`, may leave it out. */
function isPlain(document: object): boolean {
  return document?.constructor === Object && !('toJSON' in document);
}

/** With a key of the program the node chooses the id, so that a repeated call gets the same one. */
function named(document: object, { idempotencyKey }: WriteOptions): object {
  if (!isPlain(document) || idempotencyKey !== undefined || (document as Partial<Stored>)._id !== undefined)
    return document;
  return { ...document, _id: ascendingId() };
}

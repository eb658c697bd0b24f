/** The calls that concern one database. */

import { type Asking, type Calls, strategyFor } from './calls.ts';
import { ConflictError, failedRow, refusal, unlessMissing } from './client-errors.ts';
import { listConflicts } from './conflicts.ts';
import { followChanges, followQuery } from './feeds.ts';
import { allDocuments, findDocuments, type Target } from './lists.ts';
import { callTakes, writeOptions } from './options.ts';
import { attachmentPath, documentPath } from './paths.ts';
import { QuorumError } from './quorum-error.ts';
import { ascendingId } from './random-names.ts';
import { revisionOf } from './revisions.ts';
import { checkBySchema } from './schema.ts';
import type { Checked, Learning, Matching } from './selectors.ts';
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
  Schema,
  Stored,
  Transaction,
  Transfer,
  WriteOptions,
  Written,
} from './shapes.ts';
import { askBy } from './shared-feed.ts';
import { invite, ownName, people, setRight, withdraw } from './sharing.ts';
import type { InviteOptions, NewInvitation, People, Right } from './sharing-shapes.ts';
import type { Together } from './together.ts';
import { runTransaction } from './transaction.ts';
import { download, uploadOf } from './transfers.ts';
import type { Turns } from './turns.ts';
import { afterConflict, within } from './waiting.ts';
import type { Watches } from './watching.ts';

/** The parts that all databases of one client share. */
export interface Shared {
  /** Equal for clients that ask the same addresses in the same way. */
  readonly key: string;
  readonly calls: Calls;
  readonly watches: Watches;
  readonly turns: Turns;
  readonly together: Together;
}

type Named = { readonly _id?: Id; readonly _rev?: unknown };

/** CouchDB's parameters, which go to the node as they are. The types leave them out, because they change the form of the answer. */
const couchReadOptions =
  'attachments att_encoding_info atts_since deleted_conflicts latest local_seq meta open_revs revs revs_info';

/** The calls of one database, made by `connect(…).database(name)`. A call refuses an option that the database's strategy does not have. */
export class DatabaseClient<Body extends object> {
  /** Equal for the same database of the same client or of one that was connected alike, for caches and lists of dependencies. */
  readonly key: string;
  readonly name: string;
  readonly #target: Shared & Target;
  readonly #schema: Schema<unknown> | undefined;
  #strategy: string | undefined;
  #readsLinearizably = false;

  /** Use `connect(…).database(name)`. */
  constructor(shared: Shared, database: string, schema?: Schema<unknown>) {
    this.#schema = schema;
    this.name = database;
    this.key = `${shared.key} ${database}`;
    this.#target = { ...shared, database };
  }

  /**
   * The document, or undefined when there is none or it is deleted.
   * @example const note = await notes.get('hello');
   */
  async get(id: Id, options: ReadOptions = {}): Promise<Doc<Body> | undefined> {
    callTakes(options, `rev conflicts consistency r ${couchReadOptions}`);
    const { deadlineMs, signal, ...query } = options;
    const path = `/${documentPath(id)}`;
    const { calls, database, together } = this.#target;
    const { left, login, response, row } =
      this.#readsLinearizably && calls.mayShare ? await together.read<Doc<Body>>(database, id, options) : {};
    if (row?.doc && isLinearizable(response!)) return row.doc;
    const wishes = { r: query.r, linearizable: query.consistency === 'linearizable' || undefined };
    const { if_strategy, ...call } = await this.#require(wishes, left ?? options);
    const reading = this.#json<Doc<Body>>(
      {
        ...call,
        login,
        path,
        query: { ...query, if_strategy },
        mayBeOld: query.consistency === 'eventual',
      },
      (_, response) => {
        this.#readsLinearizably = isLinearizable(response);
      },
    );
    return unlessMissing(reading, calls.options.strict);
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
  async remove(document: Stored | Written, options: WriteOptions = {}): Promise<Written> {
    callTakes(options, writeOptions);
    const { _id, _rev } = revisionOf(document);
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
    callTakes(options, writeOptions);
    const rows = await Promise.all(
      documents.map((document) => this.#checked(named(document, options)).catch((error) => failedRow(document, error))),
    );
    // A key counts with the place of each row. A bad row keeps its place, so that a repeat may bring it mended.
    const isSent = (row: unknown) => typeof row === 'string' || options.idempotencyKey !== undefined;
    const body = `{"docs":[${rows.filter(isSent).map((row) => (typeof row === 'string' ? row : 'null'))}]}`;
    const asking = { path: '/_bulk_docs', query: { bad_rows_alone: true }, body };
    const answers = (await this.#write<BulkOutcome[]>(asking, options)).values();
    return rows.map((row) => {
      const answer = isSent(row) && answers.next().value;
      return typeof row === 'string' ? (answer as BulkOutcome) : row;
    });
  }

  /**
   * Reads a document, changes it and writes it, and gives the result. After a conflict it begins again, so `change` may run
   * several times. When `change` returns undefined, nothing is written. Attachments stay. An `idempotencyKey` makes the call
   * a transaction, whose repeat gives the present document.
   * @example await counters.update('visits', (now) => ({ count: (now?.count ?? 0) + 1 }));
   */
  async update(
    id: Id,
    change: (now: Doc<Body> | undefined) => Body | undefined | Promise<Body | undefined>,
    options: WriteOptions = {},
  ): Promise<Doc<Body> | undefined> {
    callTakes(options, writeOptions);
    const { ack, idempotencyKey, w } = options;
    const { calls, turns } = this.#target;
    const left = calls.begin(await this.#require({ ack, w, 'update with a key': idempotencyKey }, options));
    type Edited = Body & Pick<Doc<object>, '_id' | '_attachments'> & { readonly _rev: Rev | undefined };
    const changed = async (now: Doc<Body> | undefined): Promise<Edited | undefined> => {
      const next = await within(Promise.resolve(change(now)), left());
      const kept = now?._attachments && { _attachments: now._attachments };
      return next === undefined ? undefined : { ...kept, ...next, _id: id, _rev: now?._rev };
    };
    if (idempotencyKey !== undefined) {
      let document: Edited | undefined;
      const { written } = await this.#transact({ ...options, ...left() }, async (tx) => {
        document = await changed(await tx.get(id));
        if (document) tx.put(document);
      });
      return document && written[0] ? { ...document, _rev: written[0].rev } : this.get(id, left());
    }
    return turns.take(`${this.key} ${id}`, left(), async () => {
      for (let conflicts = 1; ; conflicts++) {
        const now = await this.get(id, left());
        const document = await changed(now);
        if (document === undefined) return now;
        try {
          return { ...document, _rev: (await this.put(document, { ...options, ...left() })).rev };
        } catch (error) {
          if (!(error instanceof ConflictError)) throw error;
        }
        await afterConflict(conflicts, left());
      }
    });
  }

  /**
   * Stores all writes of `work` or none, in a single-leader database. When a document that `work` read has changed, `work` runs
   * again. With an `idempotencyKey`, a repeated call writes nothing and gives the first result, as JSON keeps it.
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
    options: Omit<WriteOptions, 'w'> = {},
  ): Promise<Result> {
    callTakes(options, 'idempotencyKey ack');
    return (await this.#transact(options, work)).result;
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
  find<const Asked = unknown>(
    query: Learning<Query<Body>, Body, Asked>,
    options: Call = {},
  ): Found<Matching<Body, Asked>> {
    return findDocuments(this.#target, query as Query<object>, options) as Found<never>;
  }

  /**
   * The whole result of a query, now and after changes that touch it. A slow loop gets the newest result only.
   * @throws RequestError for a result of more than 1,000 documents
   * @example for await (const open of tasks.live({ selector: { done: false } })) render(open);
   */
  live<const Asked = unknown>(
    query: Learning<Query<Body>, Body, Asked>,
    options: Call = {},
  ): AsyncIterable<readonly Doc<Matching<Body, Asked>>[]> {
    return followQuery(this.#target, this.#target.watches, query as Query<object>, options) as AsyncIterable<never>;
  }

  /**
   * The latest change of each document. A change may come twice, and none is skipped. A live feed outlasts its node: it fails
   * only when the database or the access to it is gone.
   * @example for await (const { document } of orders.changes({ live: true, checkpoint: 'mailer' })) await mail(document);
   */
  changes<const Asked = unknown>(options?: Checked<ChangesOptions, Body, Asked>): AsyncIterable<Change<Body>> {
    return followChanges(this.#target, this.#target.watches, (options ?? {}) as ChangesOptions);
  }

  /**
   * Creates an index for queries that select or sort by these fields, unless it exists.
   * @example await books.createIndex(['author', 'year']);
   */
  async createIndex(fields: readonly (Field<Body> | (string & {}))[], options: Call = {}): Promise<void> {
    callTakes(options);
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
    callTakes(options, writeOptions);
    if ('merged' in choice) await this.#checked(choice.merged);
    const body = { ...choice, sides: sides.map(({ rev }) => rev) };
    return this.#write({ path: `/_conflicts/${documentPath(id)}`, body }, options);
  }

  /**
   * Adds a file to a document, or replaces it. `type` is its media type; the default is that of the blob.
   * @example await notes.attach({ id, rev }, 'photo.jpg', file, { onProgress });
   */
  async attach(
    document: Stored | Written,
    name: string,
    content: Blob | Uint8Array,
    options: Transfer & WriteOptions & { readonly type?: string } = {},
  ): Promise<Written> {
    callTakes(options, `type onProgress ${writeOptions}`);
    const { _id: id, _rev: rev } = revisionOf(document);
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
    callTakes(options, 'range onProgress');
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
    callTakes(options);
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

  /**
   * Makes an invitation to a shared database. Whoever has its `code` may `join`.
   * @throws RequestError 403 unless the person manages the database
   * @example const { code } = await list.invite({ right: 'read', days: 1, uses: 5 });
   */
  invite(options: InviteOptions = {}): Promise<NewInvitation> {
    return invite(askBy(this.#target.calls), this.name, options);
  }

  /**
   * Ends an invitation. People who have joined stay.
   * @example await list.withdraw(invitation.id);
   */
  withdraw(id: string, options: Call = {}): Promise<void> {
    return withdraw(askBy(this.#target.calls), this.name, id, options);
  }

  /**
   * Who may do what in this database.
   * @example const { people, invitations } = await list.people();
   */
  people(options: Call = {}): Promise<People> {
    return people(askBy(this.#target.calls), this.name, options);
  }

  /**
   * Changes the right of somebody who has joined, and `none` removes the person. Taking a right away ends all open invitations.
   * @throws RequestError 403 unless the person manages the database, 404 if nobody of this name takes part, ConflictError if no manager would be left
   * @example await list.setRight('auth:ben', 'read');
   */
  setRight(person: string, right: Right | 'none', options: Call = {}): Promise<void> {
    return setRight(askBy(this.#target.calls), this.name, { person, right }, options);
  }

  /**
   * Gives up the own right in a shared database.
   * @throws ConflictError for the last manager, who names another one or deletes the database
   * @example await list.leave();
   */
  async leave(options: Call = {}): Promise<void> {
    callTakes(options);
    const [ask, left] = [askBy(this.#target.calls), this.#target.calls.begin(options)];
    await setRight(ask, this.name, { person: await ownName(ask, left()), right: 'none' }, left());
  }

  #json<Answer>(asking: Asking, onAnswer?: (answer: Answer, response: Response) => void): Promise<Answer> {
    const { calls, database } = this.#target;
    return calls.json({ ...asking, database }, onAnswer);
  }

  async #transact<Result>(options: WriteOptions, work: (tx: Transaction<Body>) => Promise<Result> | Result) {
    const left = this.#target.calls.begin(await this.#require({ transact: true }, options));
    return runTransaction({
      ...options,
      ...this.#target,
      work,
      get: (id) => this.get(id, left()),
      checked: (edit) => this.#checked(edit),
      left,
    });
  }

  /** The JSON of a document as it is now. @throws SchemaError */
  async #checked(document: object): Promise<string> {
    const { calls } = this.#target;
    const text = calls.stringify(document) ?? 'null';
    if (this.#schema) await checkBySchema(this.#schema, calls.parse(text));
    return text;
  }

  async #writeOne(asking: Asking, document: Named, options: WriteOptions): Promise<Written> {
    callTakes(options, writeOptions);
    const { _id, _rev } = document;
    const body = await this.#checked(document);
    const { calls, database, together } = this.#target;
    if (!calls.mayShare) return this.#write({ ...asking, body }, options);
    // A multi-leader node fails the whole request while it cannot find the `_rev` of one row.
    const isRow = isPlain(document) && (_rev === undefined || calls.session.isInLog(database));
    const share = await together.write(database, _id, isRow ? body : undefined, options);
    const { left, login, mayHaveArrived, response, row } = share;
    // Sent again, the write could come after a later one of its document, and succeed.
    if (row?.error === 'conflict' && !mayHaveArrived)
      throw new ConflictError(409, row.error, row.reason!, 'did_not_happen');
    if (!row?.rev) return this.#write({ ...asking, body, login, mayHaveArrived }, left ?? options);
    if (calls.options.strict) requireQuorum(row, response!);
    return row as Written;
  }

  async #write<Answer = Written>(asking: Asking, options: WriteOptions): Promise<Answer> {
    const { ack, idempotencyKey, w } = options;
    const { if_strategy, ...call } = await this.#require({ ack, w }, options);
    const query = { ...asking.query, ack, w, if_strategy };
    return this.#json<Answer>(
      { ...asking, ...call, query, idempotencyKey, write: 'keyed' },
      w || this.#target.calls.options.strict ? requireQuorum : undefined,
    );
  }

  /**
   * Gives the time that is left for the call, and the strategy that it needs. The node checks that again, because the database may
   * have been switched. @throws RequestError 400 for a wish of another strategy
   */
  async #require(
    wishes: { readonly [Wish in keyof typeof strategyFor]?: unknown },
    { deadlineMs, signal }: Call,
  ): Promise<Call & { readonly if_strategy: string | undefined }> {
    const { calls, database } = this.#target;
    let call: Call = { deadlineMs, signal };
    let if_strategy: string | undefined;
    for (const [wish, needed] of Object.entries(strategyFor)) {
      if (wishes[wish as keyof typeof wishes] === undefined) continue;
      if_strategy = needed;
      if (needed === this.#strategy) continue;
      const left = calls.begin(call);
      this.#strategy = await calls.strategyOf(database, call);
      if (needed !== this.#strategy)
        throw refusal(`"${wish}" needs a ${needed} database, not a ${this.#strategy} one.`);
      call = left();
    }
    return { ...call, if_strategy };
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

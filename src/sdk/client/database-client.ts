/** The client library's API for one database, which apps call: reads, writes, queries, feeds and sharing over HTTP. */

import { compareRevisions, type RevisionId } from '../../core/document/graph/revision.ts';
import { canonicalStoredJson } from '../../core/document/json/canonical-json.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import {
  ConflictError,
  invalidCallError,
  rethrowAfterWrite,
  toFailedBulkWriteOutcome,
  undefinedIfNotFound,
} from './client-errors.ts';
import {
  contentTypeHeaderOf,
  prepareAttachmentUpload,
  readAttachmentDownload,
} from './documents/attachment-transfers.ts';
import { listRemoteConflicts } from './documents/conflicts.ts';
import {
  type DatabaseNameAndCallExecutor,
  findRemoteDocuments,
  listRemoteDocuments,
} from './documents/document-lists.ts';
import { DocumentUpgrader } from './documents/document-upgrader.ts';
import { backOffAfterConflict, type DocumentWriteQueue } from './documents/document-write-queue.ts';
import { attachmentsForMerged } from './documents/merged-attachments.ts';
import type { PatchSender } from './documents/patch-sender.ts';
import type { PreviousWrites } from './documents/previous-writes.ts';
import { SideReads } from './documents/removal.ts';
import { type Stubs, withStoredStubs } from './documents/stored-stubs.ts';
import { runClientTransaction } from './documents/transaction.ts';
import { bulkBodyOf, requestPartsOf, type UpgradeClaim } from './documents/upgrade-claims.ts';
import { generateAscendingId } from './ids/random-ids.ts';
import { idAndRevisionOf } from './input/id-and-revision.ts';
import { checkDocumentIsJson, checkPatchIsJson } from './input/json-checks.ts';
import { checkCallOptions, writeCallOptionNames } from './input/options.ts';
import { validateDocumentBySchema, validatePatchBySchema } from './input/schema.ts';
import { changedFieldsOf } from './input/whole-documents.ts';
import type { DatabaseChangeWatcher } from './live/database-change-watcher.ts';
import { followRemoteChanges } from './live/feeds.ts';
import { followRemoteQuery } from './live/live-query.ts';
import { createJsonRequester } from './people/shared-databases-feed.ts';
import {
  fetchDatabaseMembers,
  fetchOwnUserName,
  requestAccessRightChange,
  requestCreateInvitation,
  requestInvitationRemoval,
  requestTitleChange,
} from './people/sharing-requests.ts';
import { QuorumError } from './quorums/quorum-error.ts';
import { excludeFromProxies } from './reactive-proxies.ts';
import type { ClientCallBatcher } from './requests/client-call-batcher.ts';
import {
  type ClientCallExecutor,
  type ClientLibraryRequest,
  requiredStrategyByClientOption,
  uploadBytesPerMs,
} from './requests/client-call-executor.ts';
import { attachmentUrlPath, documentUrlPath } from './requests/url-paths.ts';
import { awaitWithDeadline } from './requests/waiting.ts';
import type { NodeResponse } from './requests/wire.ts';
import type {
  Access,
  BulkOutcome,
  Call,
  Change,
  ChangesOptions,
  ClientDatabaseOptions,
  Conflict,
  Deletion,
  Doc,
  Field,
  FindOptions,
  Found,
  Id,
  ListOptions,
  LiveOptions,
  LiveResult,
  New,
  Patch,
  Query,
  ReadOptions,
  Rev,
  Schema,
  Stored,
  Transaction,
  Transfer,
  WriteOptions,
  Written,
} from './types/client-types.ts';
import type { DocumentTypeNarrowedByQuery, TypeCheckedQuery, WithTypeCheckedSelector } from './types/selector-types.ts';
import type { InviteOptions, NewInvitation, People, Right } from './types/sharing-types.ts';

export interface DatabaseClientDependencies {
  /** Equal for clients that ask the same addresses in the same way. */
  readonly key: string;
  readonly calls: ClientCallExecutor;
  readonly watcher: DatabaseChangeWatcher;
  readonly writeQueue: DocumentWriteQueue;
  readonly batcher: ClientCallBatcher;
  readonly previousWrites: PreviousWrites;
  readonly patches: PatchSender;
  /** By the name of the database. */
  readonly sideReads: Map<string, SideReads>;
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
  readonly #target: DatabaseClientDependencies & DatabaseNameAndCallExecutor;
  readonly #schema: Schema<unknown> | undefined;
  #strategy: string | undefined;
  #readsLinearizably = false;

  /** Use `connect(…).database(name)`. */
  constructor(
    components: DatabaseClientDependencies,
    database: string,
    schema?: Schema<unknown>,
    { stableFields, upgrade }: ClientDatabaseOptions<Body> = {},
  ) {
    excludeFromProxies(this);
    this.#schema = schema;
    this.name = database;
    // A component may make its `upgrade` anew in each render.
    this.key = `${components.key} ${database}${upgrade ? ` ${upgrade}` : ''}`;
    const upgrader = upgrade && new DocumentUpgrader({ ...components, database }, upgrade, stableFields);
    this.#target = { ...components, database, upgrader };
  }

  /**
   * The document, or undefined when there is none or it is deleted.
   * @example const note = await notes.get('hello');
   */
  async get(id: Id, options: ReadOptions = {}): Promise<Doc<Body> | undefined> {
    checkCallOptions(options, `rev conflicts consistency r ${couchReadOptions}`);
    const { deadlineMs, signal, ...query } = options;
    const path = `/${documentUrlPath(id)}`;
    const { calls, database, batcher, sideReads, upgrader } = this.#target;
    const { left, login, response, row } =
      this.#readsLinearizably && calls.mayBatch(database, 'read')
        ? await batcher.read<Doc<Body>>(database, id, options)
        : {};
    if (row?.doc && isLinearizable(response!)) {
      const batched = upgrader?.upgradeAndRemember(row.doc) ?? row.doc;
      return sideReads.get(database)?.noteWhole(batched) ?? batched;
    }
    const requested = { r: query.r, linearizable: query.consistency === 'linearizable' || undefined };
    const { if_strategy, ...call } = await this.#requireStrategy(requested, left ?? options);
    const request = {
      ...call,
      login,
      path,
      query: { ...query, if_strategy },
      mayBeOld: query.consistency === 'eventual',
    };
    const reading = this.#json<Doc<Body>>(request, (_, response) => {
      this.#readsLinearizably = isLinearizable(response);
    });
    const stored = await undefinedIfNotFound(reading, calls.options.strict);
    const document = upgrader?.upgradeAndRemember(stored) ?? stored;
    const isFetched = query.rev || 'open_revs' in query;
    if (isFetched || document?._conflicts) this.#sideReads().noteSides(id, isFetched);
    else if (document) sideReads.get(database)?.noteWhole(document);
    return document;
  }

  /**
   * Writes a new document, or a new revision of the one that `_rev` names.
   * @throws ConflictError when another write came first
   * @example const { rev } = await notes.put({ _id: 'hello', text: 'first' });
   */
  async put(document: New<Body> & { readonly _id: Id }, options: WriteOptions = {}): Promise<Written> {
    return this.#writeOne({ method: 'PUT', path: `/${documentUrlPath(document._id)}` }, document, options);
  }

  /**
   * Writes a new document under a new id.
   * @example const { id } = await orders.add({ item: 'bread' });
   */
  async add(document: Body, options: WriteOptions = {}): Promise<Written> {
    return this.#writeOne({}, withGeneratedId(document, options), options);
  }

  /**
   * Deletes a document, with all sides of its conflict. A losing side is deleted alone. So is the winner once the program has read
   * of other sides, unless `document` is the very object of a later plain `get`, or of a device's query.
   * @throws ConflictError when it has a newer revision
   * @example await notes.remove(note);
   */
  async remove(document: Stored | Written, options: WriteOptions = {}): Promise<Written> {
    checkCallOptions(options, writeCallOptionNames);
    const { _id, _rev } = idAndRevisionOf(document);
    const { calls, database, sideReads } = this.#target;
    const left = calls.startDeadline(options);
    const sides = (sideReads.get(database) ?? new SideReads()).sidesRemovedBy(_id, document);
    const request = { method: 'DELETE', path: `/${documentUrlPath(_id)}`, query: { rev: _rev, sides } };
    const { sides: done, ...written } = await this.#write<Written & { sides?: string }>(request, options);
    if (done || sides === 'one') return written;
    // The node has deleted one side only, as CouchDB and earlier releases do. A better revision has come later, or was to stay.
    const rest = await this.get(_id, { ...left(), conflicts: true }).catch(rethrowAfterWrite);
    if (rest && compareRevisions(rest._rev as RevisionId, _rev as RevisionId) < 0) {
      const deletions = [rest._rev, ...(rest._conflicts ?? [])].map((_rev) => ({ _id, _rev, _deleted: true as const }));
      const outcomes = await this.bulk(deletions, { ...options, ...left() }).catch(rethrowAfterWrite);
      const failed = outcomes.find((outcome) => 'error' in outcome);
      if (failed) throw new ConflictError(409, 'conflict', `A side of "${_id}" stays: ${failed.reason}`, 'unknown');
    }
    return written;
  }

  /**
   * Many writes in one request. Each succeeds or fails alone; the outcomes are in the order of the documents.
   * @example const outcomes = await notes.bulk([{ text: 'new' }, { _id, _rev, _deleted: true }]);
   */
  async bulk(
    documents: readonly (New<Body> | Deletion)[],
    options: WriteOptions = {},
  ): Promise<readonly BulkOutcome[]> {
    checkCallOptions(options, writeCallOptionNames);
    let rows = await Promise.all(
      documents.map((document) =>
        this.#toCheckedJson(withGeneratedId(document, options)).catch((error) =>
          toFailedBulkWriteOutcome(document, error),
        ),
      ),
    );
    const { calls, upgrader } = this.#target;
    let call = options;
    const claims: (UpgradeClaim | undefined)[] = [];
    if (upgrader) {
      const left = calls.startDeadline(options, rows.join().length / uploadBytesPerMs);
      const stored = await upgrader.storedWritesOf(
        rows.map((row) => (typeof row === 'string' ? row : 'null')),
        left,
      );
      rows = await Promise.all(
        rows.map(async (row, at) => {
          if (typeof row !== 'string') return row;
          try {
            const { claim, text } = await stored[at]!;
            claims[at] = claim;
            return text;
          } catch (error) {
            return toFailedBulkWriteOutcome(documents[at], error);
          }
        }),
      );
      call = { ...options, ...left() };
    }
    // A key counts with the index of each row. A bad row keeps its index, so that a repeat may bring it corrected.
    const isSent = (row: unknown) => typeof row === 'string' || options.idempotencyKey !== undefined;
    const docs = rows.filter(isSent).map((row) => (typeof row === 'string' ? row : 'null'));
    const upgrades = rows.flatMap((row, at) => (isSent(row) ? [claims[at]] : []));
    const body = bulkBodyOf(docs, upgrades);
    const request = { path: '/_bulk_docs', query: { bad_rows_alone: true }, body };
    const answers = (await this.#write<BulkOutcome[]>(request, call)).values();
    return rows.map((row) => {
      const answer = isSent(row) && answers.next().value;
      return typeof row === 'string' ? (answer as BulkOutcome) : row;
    });
  }

  /**
   * Reads a document, changes it and writes it, and gives the result. After a conflict it begins again, so `change` may run
   * several times. When `change` returns undefined or the same document, nothing is written. Attachments stay. An `idempotencyKey` makes the call
   * a transaction, which also writes the same document, and whose repeat gives the present one.
   * @example await counters.update('visits', (now) => ({ count: (now?.count ?? 0) + 1 }));
   */
  async update(
    id: Id,
    change: (now: Doc<Body> | undefined) => Body | undefined | Promise<Body | undefined>,
    options: WriteOptions = {},
  ): Promise<Doc<Body> | undefined> {
    checkCallOptions(options, writeCallOptionNames);
    const { ack, idempotencyKey, w } = options;
    const { calls, writeQueue } = this.#target;
    const left = calls.startDeadline(
      await this.#requireStrategy({ ack, w, 'update with a key': idempotencyKey }, options),
    );
    type Edited = Body & Pick<Doc<object>, '_id' | '_attachments'> & { readonly _rev: Rev | undefined };
    let readStubs: Stubs;
    const changed = async (now: Doc<Body> | undefined): Promise<Edited | undefined> => {
      // `change` may alter the stubs that it gets.
      readStubs = now?._attachments && calls.parse(calls.stringify(now._attachments));
      const next = changedFieldsOf(await awaitWithDeadline(Promise.resolve(change(now)), left()), calls.options);
      const kept = now?._attachments && { _attachments: now._attachments };
      return next === undefined ? undefined : { ...kept, ...next, _id: id, _rev: now?._rev };
    };
    const resultOf = (document: Edited, { rev }: Written) =>
      withStoredStubs({ ...document, _rev: rev }, readStubs, async () =>
        this.#json({ ...left(), path: `/${documentUrlPath(id)}`, query: { rev } }),
      );
    if (idempotencyKey !== undefined) {
      let document: Edited | undefined;
      const { written } = await this.#transact({ ...options, ...left(), updatedId: id }, async (tx) => {
        document = await changed(await tx.get(id));
        if (document) tx.put(document);
      });
      return document && written[0] ? resultOf(document, written[0]) : this.get(id, left()).catch(rethrowAfterWrite);
    }
    return writeQueue.run(`${this.key} ${id}`, left(), async () => {
      for (let conflicts = 1; ; conflicts++) {
        const now = await this.get(id, left());
        // `change` may alter the document that it gets.
        const before = now && calls.stringify(now);
        const document = await changed(now);
        if (document === undefined) return now && calls.stringify(now) !== before ? this.get(id, left()) : now;
        // The read may have been old, so the node decides that nothing changes. A write that waits for replicas is always made.
        const isSame = before && !(ack || w) && isSameJson(before, calls.stringify(document)!);
        const request = { method: 'PUT', path: `/${documentUrlPath(id)}`, query: { if_changed: true } };
        try {
          const call = { ...options, ...left() };
          const writing = isSame
            ? this.#write({ ...request, body: await this.#toStoredJson(document, left) }, { ...call, ...left() })
            : this.put(document, call);
          return resultOf(document, await writing);
        } catch (error) {
          if (!(error instanceof ConflictError)) throw error;
        }
        await backOffAfterConflict(conflicts, left());
      }
    });
  }

  /**
   * Changes fields of a document in one request, whatever its revision is. Under one leader the change is atomic. Other fields and
   * attachments stay. An `idempotencyKey` needs a single-leader database.
   * @throws RequestError 404 when there is no such document, 400 `wrong_type` when a field does not fit its change
   * @example await posts.patch('hello', { set: { 'author.name': 'Anna' }, unset: ['draft'], increment: { views: 1 } });
   */
  async patch(id: Id, patch: Patch<Body>, options: WriteOptions = {}): Promise<Written> {
    checkCallOptions(options, writeCallOptionNames);
    checkPatchIsJson(patch, this.#target.calls.options);
    if (!isJsonObject(patch)) throw invalidCallError('A patch is an object with `set`, `unset` or `increment`.');
    const { calls, database, patches, upgrader } = this.#target;
    const { increment, set, unset } = patch as JsonObject;
    upgrader?.checkPatchedPaths([
      ...Object.keys({ ...(increment as object), ...(set as object) }),
      ...[unset ?? []].flat().map(String),
    ]);
    const path = `/${documentUrlPath(id)}`;
    // The program may change its object while the patch waits.
    const text = calls.stringify(patch);
    const left = calls.startDeadline(options, text.length / uploadBytesPerMs);
    if (this.#schema) await validatePatchBySchema(this.#schema, calls.parse(text));
    const call = { database, id, changes: calls.parse<object>(text), key: options.idempotencyKey };
    return patches.send(call, left(), (body, idempotencyKey) =>
      this.#write(
        { method: 'PATCH', path, body },
        { ...options, ...left(), ...(idempotencyKey !== undefined && { idempotencyKey }) },
      ),
    );
  }

  /**
   * Stores all writes of `work` or none, in a single-leader database. When a document that `work` read has changed, `work` runs
   * again. With an `idempotencyKey`, a repeated call writes nothing and gives the first result, as JSON keeps it.
   * @throws RequestError 422 when another function has used the key on other documents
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
    checkCallOptions(options, 'idempotencyKey ack');
    return (await this.#transact(options, work)).result;
  }

  /**
   * The documents in the order of their ids, as they arrive.
   * @example for await (const note of notes.all({ startKey: 'a', limit: 10 })) console.log(note.text);
   */
  all(options: ListOptions = {}): AsyncIterable<Doc<Body>> {
    return listRemoteDocuments(this.#targetOfList(options), options);
  }

  /**
   * The documents that match a query: all of them in a loop, or some by `page()`.
   * @example for await (const book of books.find({ selector: { year: { $gt: 1800 } } })) console.log(book.title);
   */
  find<const Asked = unknown>(
    query: TypeCheckedQuery<Query<Body>, Body, Asked>,
    options: FindOptions = {},
  ): Found<DocumentTypeNarrowedByQuery<Body, Asked>> {
    return findRemoteDocuments(this.#targetOfList(query), query as Query<object>, options) as Found<never>;
  }

  /**
   * The whole result of a query, now and after changes that touch it. A slow loop gets the newest result only.
   * @throws RequestError for a result of more than 1,000 documents
   * @example for await (const open of tasks.live({ selector: { done: false } })) render(open);
   */
  live<const Asked = unknown>(
    query: TypeCheckedQuery<Query<Body>, Body, Asked>,
    options: LiveOptions = {},
  ): AsyncIterable<LiveResult<DocumentTypeNarrowedByQuery<Body, Asked>>> {
    const target = this.#targetOfList(query);
    return followRemoteQuery(target, target.watcher, query as Query<object>, options) as AsyncIterable<never>;
  }

  /**
   * The latest change of each document. A change may come twice, and none is skipped. A live feed outlasts its node: it fails
   * only when the database or the access to it is gone.
   * @example for await (const { document } of orders.changes({ live: true, checkpoint: 'mailer' })) await mail(document);
   */
  changes<const Asked = unknown>(
    options?: WithTypeCheckedSelector<ChangesOptions, Body, Asked>,
  ): AsyncIterable<Change<Body>> {
    return followRemoteChanges(this.#target, this.#target.watcher, (options ?? {}) as ChangesOptions);
  }

  /**
   * Creates an index for queries that select or sort by these fields, unless it exists. A device builds it ahead of the first
   * query, and keeps it in memory while the database is open.
   * @example await books.createIndex(['author', 'year']);
   */
  async createIndex(fields: readonly (Field<Body> | (string & {}))[], options: Call = {}): Promise<void> {
    checkCallOptions(options);
    await this.#json({ ...options, path: '/_index', body: { index: { fields } }, write: 'idempotent' });
  }

  /**
   * The documents that were changed in several places at once.
   * @example for await (const { id, sides } of notes.conflicts()) console.log(id, sides.length);
   */
  conflicts(options: Call = {}): AsyncIterable<Conflict<Body>> {
    return listRemoteConflicts(this.#target, this.#sideReads(), options);
  }

  /**
   * Replaces all sides of a conflict by one of them, or by a merged document. One with only your own fields keeps the attachments.
   * @throws ConflictError when the document has a side that `conflict` does not show
   * @example await notes.settle(conflict, { keep: conflict.sides[1].rev });
   */
  async settle(
    conflict: Conflict<Body>,
    choice: { readonly keep: Rev } | { readonly merged: Body },
    options: WriteOptions = {},
  ): Promise<Written> {
    checkCallOptions(options, writeCallOptionNames);
    const { id, sides } = conflict;
    const body = { ...choice, sides: sides.map(({ rev }) => rev) };
    if ('merged' in choice) {
      const merged = this.#target.calls.parse(await this.#toCheckedJson(choice.merged));
      // JSON drops an `_attachments` that is undefined, and `toJSON` may add one.
      const _attachments = isJsonObject(merged) && attachmentsForMerged({ ...choice.merged, ...merged }, conflict);
      if (_attachments) Object.assign(body, { merged: { ...merged, _attachments } });
    }
    const chosen = 'merged' in choice ? choice.merged : sides.find(({ rev }) => rev === choice.keep)?.document;
    const query = { ...requestPartsOf([chosen && this.#target.upgrader?.claimOfWhole(chosen as JsonObject)]).query };
    return this.#write({ path: `/_conflicts/${documentUrlPath(id)}`, query, body }, options);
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
    checkCallOptions(options, `type onProgress ${writeCallOptionNames}`);
    const { _id: id, _rev: rev } = idAndRevisionOf(document);
    const blob = content instanceof Blob ? content : new Blob([content as Uint8Array<ArrayBuffer>]);
    const headers = { 'content-type': contentTypeHeaderOf(options.type ?? blob.type) };
    const path = `/${attachmentUrlPath(id, name)}`;
    const written = await this.#write(
      { method: 'PUT', path, query: { rev }, headers, upload: prepareAttachmentUpload(blob, options) },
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
    checkCallOptions(options, 'range onProgress');
    const { calls, database } = this.#target;
    const { range } = options;
    const headers = range && { range: `bytes=${range.start}-${range.end === undefined ? '' : range.end - 1}` };
    const request = { ...options, database, path: `/${attachmentUrlPath(id, name)}`, headers, isLong: true };
    const reading = calls.readFull(request, async (chunks, response) => {
      const blob = await readAttachmentDownload(chunks, response, options);
      // HTTP allows a whole answer to a request for a part.
      return range && response.status !== 206 ? blob.slice(range.start, range.end, blob.type) : blob;
    });
    return undefinedIfNotFound(reading, true);
  }

  /**
   * Says who may use the database, in place of all earlier rights.
   * @example await notes.setAccess({ members: { names: ['anna'], roles: ['staff'] } });
   */
  async setAccess(rights: Access, options: Call = {}): Promise<void> {
    checkCallOptions(options);
    let members = rights.members === 'everybody' ? {} : rights.members;
    // A misspelt word would open the database to everybody.
    if (!members || Object.keys(members).some((name) => name !== 'names' && name !== 'roles'))
      throw invalidCallError('Access needs members: { names, roles }.');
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
    return requestCreateInvitation(createJsonRequester(this.#target.calls), this.name, options);
  }

  /**
   * Ends an invitation. People who have joined stay.
   * @example await list.withdraw(invitation.id);
   */
  withdraw(id: string, options: Call = {}): Promise<void> {
    return requestInvitationRemoval(createJsonRequester(this.#target.calls), this.name, id, options);
  }

  /**
   * Who may do what in this database.
   * @example const { people, invitations } = await list.people();
   */
  people(options: Call = {}): Promise<People> {
    return fetchDatabaseMembers(createJsonRequester(this.#target.calls), this.name, options);
  }

  /**
   * Changes the right of somebody who has joined, and `none` removes the person. Taking a right away ends all open invitations.
   * @throws RequestError 403 unless the person manages the database, 404 if nobody of this name takes part, ConflictError if no manager would be left
   * @example await list.setRight('auth:ben', 'read');
   */
  setRight(person: string, right: Right | 'none', options: Call = {}): Promise<void> {
    return requestAccessRightChange(createJsonRequester(this.#target.calls), this.name, { person, right }, options);
  }

  /**
   * Gives a shared database the title that `shared()` shows: any text of up to 200 characters. The empty text removes it.
   * On a device it works offline while the database `isPending`. Such a title never replaces one from another device.
   * @throws RequestError 403 unless the person manages the database
   * @example await list.setTitle('Trip to Jeju');
   */
  setTitle(title: string, options: Call = {}): Promise<void> {
    return requestTitleChange(createJsonRequester(this.#target.calls), this.name, title, options);
  }

  /**
   * Gives up the own right in a shared database.
   * @throws ConflictError for the last manager, who names another one or deletes the database
   * @example await list.leave();
   */
  async leave(options: Call = {}): Promise<void> {
    checkCallOptions(options);
    const [request, left] = [createJsonRequester(this.#target.calls), this.#target.calls.startDeadline(options)];
    const person = await fetchOwnUserName(request, left());
    await requestAccessRightChange(request, this.name, { person, right: 'none' }, left());
  }

  #targetOfList(options: object | undefined) {
    const showsSides = (options as ReadOptions | undefined)?.conflicts;
    return showsSides ? { ...this.#target, shownSides: this.#sideReads() } : this.#target;
  }

  #sideReads(): SideReads {
    const { database, sideReads } = this.#target;
    return sideReads.get(database) ?? sideReads.set(database, new SideReads()).get(database)!;
  }

  #json<Answer>(
    request: ClientLibraryRequest,
    onAnswer?: (answer: Answer, response: NodeResponse) => void,
  ): Promise<Answer> {
    const { calls, database } = this.#target;
    return calls.json({ ...request, database }, onAnswer);
  }

  async #transact<Result>(
    options: WriteOptions & { readonly updatedId?: Id },
    work: (tx: Transaction<Body>) => Promise<Result> | Result,
  ) {
    const left = this.#target.calls.startDeadline(await this.#requireStrategy({ transact: true }, options));
    return runClientTransaction({
      ...options,
      ...this.#target,
      work,
      get: (id) => this.get(id, left()),
      checked: (edit) => this.#toCheckedJson(edit),
      left,
    });
  }

  /** The JSON of a document as it is now. @throws SchemaError */
  async #toCheckedJson(document: object): Promise<string> {
    const { calls } = this.#target;
    checkDocumentIsJson(document, calls.options);
    const text = calls.stringify(document) ?? 'null';
    if (this.#schema) await validateDocumentBySchema(this.#schema, calls.parse(text));
    return text;
  }

  /** As {@link #toCheckedJson}, without the changes of the option `upgrade`. */
  async #toStoredJson(document: object, left: () => Call): Promise<string> {
    const text = await this.#toCheckedJson(document);
    return (await (await this.#target.upgrader?.storedWritesOf([text], left))?.[0])?.text ?? text;
  }

  async #writeOne(target: ClientLibraryRequest, document: Named, given: WriteOptions): Promise<Written> {
    checkCallOptions(given, writeCallOptionNames);
    const { _id, _rev } = document;
    const { calls, database, batcher, previousWrites, upgrader } = this.#target;
    let [body, options, request] = [await this.#toCheckedJson(document), given, target];
    let claim: UpgradeClaim | undefined;
    if (upgrader) {
      const timeLeft = calls.startDeadline(given, body.length / uploadBytesPerMs);
      ({ claim, text: body } = await (await upgrader.storedWritesOf([body], timeLeft))[0]!);
      if (claim) request = { ...target, query: { ...requestPartsOf([claim]).query } };
      // A creation has waited for no read, and only calls with equal deadlines share a request.
      if (_rev) options = { ...given, ...timeLeft() };
    }
    const writeAlone = (alone: ClientLibraryRequest, call: WriteOptions) =>
      _rev === undefined || call.idempotencyKey !== undefined
        ? this.#write(alone, call)
        : previousWrites.write(database, _id, (key) =>
            this.#write(alone, key ? { ...call, idempotencyKey: key } : call),
          );
    if (!calls.mayBatch(database, 'write')) return writeAlone({ ...request, body }, options);
    // A multi-leader node fails the whole request while it cannot find the `_rev` of one row.
    const isRow = isPlain(document) && (_rev === undefined || calls.session.isSingleLeader(database));
    const batched = await batcher.write(database, _id, isRow ? body : undefined, options, claim);
    const { firstSentAtMs, left, login, response, row } = batched;
    const mayHaveArrived = batched.mayHaveArrived || row?.error === 'write_outcome_unknown';
    // Sent again, the write could come after a later one of its document, and succeed.
    if (row?.error === 'conflict' && !mayHaveArrived)
      throw new ConflictError(409, row.error, row.reason!, 'did_not_happen');
    if (!row?.rev) return writeAlone({ ...request, body, login, mayHaveArrived, firstSentAtMs }, left ?? options);
    if (calls.options.strict) requireQuorum(row, response!);
    return row as Written;
  }

  async #write<Answer = Written>(request: ClientLibraryRequest, options: WriteOptions): Promise<Answer> {
    const { ack, idempotencyKey, w } = options;
    const { if_strategy, ...call } = await this.#requireStrategy({ ack, w }, options);
    const query = { ...request.query, ack, w, if_strategy };
    return this.#json<Answer>(
      { ...request, ...call, query, idempotencyKey, write: 'keyed' },
      w || this.#target.calls.options.strict ? requireQuorum : undefined,
    );
  }

  /**
   * Gives the time that is left for the call, and the strategy that it needs. The node checks that again, because the database may
   * have been switched. @throws RequestError 400 for an option of another strategy
   */
  async #requireStrategy(
    requested: { readonly [Option in keyof typeof requiredStrategyByClientOption]?: unknown },
    { deadlineMs, signal }: Call,
  ): Promise<Call & { readonly if_strategy: string | undefined }> {
    const { calls, database } = this.#target;
    let call: Call = { deadlineMs, signal };
    let if_strategy: string | undefined;
    for (const [option, needed] of Object.entries(requiredStrategyByClientOption)) {
      if (requested[option as keyof typeof requested] === undefined) continue;
      if_strategy = needed;
      if (needed === this.#strategy) continue;
      const left = calls.startDeadline(call);
      this.#strategy = await calls.strategyOf(database, call);
      if (needed !== this.#strategy)
        throw invalidCallError(`"${option}" needs a ${needed} database, not a ${this.#strategy} one.`);
      call = left();
    }
    return { ...call, if_strategy };
  }
}

/** @throws QuorumError when fewer replicas have the write than were asked for */
function requireQuorum(answer: unknown, { headers }: NodeResponse): void {
  const [, needed, names = ''] = /asked=(\d+); ?(.*)/.exec(headers.get('tercet-quorum') ?? '') ?? [];
  if (needed === undefined) return;
  const reached = names.replaceAll(' stands in', '').split(',');
  const { rev } = answer as Partial<Written>;
  throw new QuorumError({ outcome: 'partial', reached, needed: Number(needed), rev, errors: new Map() });
}

/** Whether two texts differ at most in the order of their fields. */
function isSameJson(one: string, other: string): boolean {
  return one.length === other.length && canonicalStoredJson(JSON.parse(one)) === canonicalStoredJson(JSON.parse(other));
}

function isLinearizable({ headers }: NodeResponse): boolean {
  return /^linearizable/.test(headers.get('tercet-consistency') ?? '');
}

/** Whether the JSON of a document has its `_id`. A getter of a class, or `toJSON`, may leave it out. */
function isPlain(document: object): boolean {
  return document?.constructor === Object && !('toJSON' in document);
}

/** With a key of the program the node chooses the id, so that a repeated call gets the same one. */
function withGeneratedId(document: object, { idempotencyKey }: WriteOptions): object {
  if (!isPlain(document) || idempotencyKey !== undefined || (document as Partial<Stored>)._id !== undefined)
    return document;
  return { ...document, _id: generateAscendingId() };
}

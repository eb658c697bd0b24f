/** Implements the HTTP client's calls (`get`, `put`, `find`…) on the browser's offline replica, for `tercet/device`. */

import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { parseStoredJson } from '../../../core/document/json/stored-json.ts';
import { applyPatch, parsePatch } from '../../../core/document/patch.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import type { Database } from '../../client/client.ts';
import { ConflictError, RequestError, toFailedBulkWriteOutcome } from '../../client/client-errors.ts';
import { DocumentWriteQueue } from '../../client/documents/document-write-queue.ts';
import type { UpdateAll } from '../../client/documents/update-all.ts';
import { randomHex } from '../../client/ids/random-ids.ts';
import { idAndRevisionOf } from '../../client/input/id-and-revision.ts';
import { checkPatchIsJson } from '../../client/input/json-checks.ts';
import { changedFieldsOf } from '../../client/input/whole-documents.ts';
import { unwrapProxy } from '../../client/reactive-proxies.ts';
import { attachmentUrlPath } from '../../client/requests/url-paths.ts';
import type { Call, ChangesOptions, New, Query, WriteOptions, Written } from '../../client/types/client-types.ts';
import {
  type DeviceDocumentEntry,
  deviceEntryLiveLeaves,
  findRevisionInDeviceEntry,
  presentRevisionOf,
} from '../core/document-entry.ts';
import { canonicalDocumentBodyOf, parentRevisionsForEdit } from '../core/edits.ts';
import { applyOwnEdit } from '../core/own-edits.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';
import { loadAttachmentContent } from '../sync/attachment-contents.ts';
import { followDeviceChanges } from './changes.ts';
import { followDeviceConflicts, resolvingWriteOf } from './conflicts.ts';
import { checkBodyInView, type DeviceDatabaseView } from './database-views.ts';
import { moveDeletionBehindDrafts } from './deletion-after-drafts.ts';
import { deviceDeadlineMsDefault, waitForDocument } from './first-sync.ts';
import {
  checkDeviceCallOptions,
  checkDeviceDocumentId,
  documentNotFoundError,
  rethrowAsRequestError,
  serializeDocumentBody,
  unsupportedOnDeviceError,
  updateConflictError,
} from './input-checks.ts';
import type { DeviceWriteRunner, OpenedDeviceDatabase } from './open-device-database.ts';
import { findDeviceDocuments, followDeviceQuery, listDeviceDocuments } from './queries.ts';
import { createDeviceIndex } from './query-table.ts';
import { readDeviceDocument } from './read-document.ts';
import type { DatabaseSharingCalls } from './sharing.ts';
import { updateDeviceDocuments } from './update-documents.ts';
import { type IncomingDocumentWrite, parseDocumentWrite, writeDeviceDocuments } from './writes.ts';

type Calls<Body extends object> = Omit<Database<Body>, keyof DatabaseSharingCalls | 'name'>;

export function createDeviceDocumentCalls<Body extends object>(
  database: OpenedDeviceDatabase<Body>,
  view: DeviceDatabaseView,
): Calls<Body> & { readonly updateAll: UpdateAll } {
  const { selector } = view;
  const { strictness } = database;
  const writeQueue = new DocumentWriteQueue();
  /** A small file is stored sooner than a large one, and must not overtake it under the same name. */
  const fileQueue = new DocumentWriteQueue();
  const entryOf = async (id: string) => (await database.loaded()).pages.entry(id);
  /** A write that need not wait takes one turn, like a save, so that calls keep their order. */
  function prepare(write: IncomingDocumentWrite): IncomingDocumentWrite | Promise<IncomingDocumentWrite> {
    if (write.deleted) return moveDeletionBehindDrafts(database, write) ?? write;
    const checking = checkBodyInView(view, write.body);
    return checking ? checking.then(() => write) : write;
  }

  async function write(
    given: IncomingDocumentWrite,
    options: WriteOptions = {},
    store = database.writer(),
  ): Promise<Written> {
    checkDeviceCallOptions(options);
    const incoming = await prepare(given);
    const outcome = (await store((replica) => writeDeviceDocuments(replica, [incoming])))[0]!;
    if ('failure' in outcome) throw outcome.failure;
    return outcome;
  }

  async function put(
    document: New<object>,
    options?: WriteOptions,
    manner?: Pick<IncomingDocumentWrite, 'ifChanged' | 'shownSides' | 'sides'>,
    store?: DeviceWriteRunner,
  ): Promise<Written> {
    checkDeviceDocumentId(document._id!);
    return write({ ...parseDocumentWrite(document, strictness), ...manner }, options, store);
  }

  /** A program reads long numbers rounded. So the stored text counts, unless `upgrade` changes the document. */
  function exactBodyOf(id: string, version: SyncedRevision): JsonObject {
    const shown = JSON.parse(JSON.stringify(database.parseDocument(id, version)));
    const isUpgraded = canonicalDocumentBodyOf(shown) !== canonicalDocumentBodyOf(JSON.parse(version.body));
    return isUpgraded ? shown : parseStoredJson(version.body);
  }

  async function arrivedEntryOf(id: string, call: Call): Promise<DeviceDocumentEntry> {
    await waitForDocument(database, view, id, call);
    return database.link.replica.pages.entry(id);
  }

  /**
   * The wait for a first sync comes before the queue, where it would use up the deadlines of later calls.
   * @param work also runs if the database was closed during the wait, so that no edit is lost. It then gets that error
   */
  async function enqueue<Result>(
    ids: readonly string[],
    call: Call,
    work: (closed: unknown) => Promise<Result>,
  ): Promise<Result> {
    ids.forEach(checkDeviceDocumentId);
    checkDeviceCallOptions(call);
    const closed = await Promise.all(ids.map((id) => waitForDocument(database, view, id, call))).then(
      () => undefined,
      (error: unknown) => {
        if (error instanceof RequestError && error.error === 'closed') return error;
        throw error;
      },
    );
    return writeQueue.run(ids, { ...call, deadlineMs: call.deadlineMs ?? deviceDeadlineMsDefault }, () => work(closed));
  }

  return {
    key: randomHex(),
    async get(id, options = {}) {
      checkDeviceDocumentId(id);
      checkDeviceCallOptions(options, 'rev conflicts');
      return readDeviceDocument(database, await arrivedEntryOf(id, options), options);
    },
    put: (document, options) => put(document, options),
    add: async (document, options) => write(parseDocumentWrite(document, strictness), options),
    async remove(document, options) {
      const named = idAndRevisionOf(document);
      return put({ ...named, _deleted: true }, options, {
        sides: database.sideReads.sidesRemovedBy(named._id, document),
        shownSides: database.shownSides.get(unwrapProxy(document)),
      });
    },

    async bulk(documents, options = {}) {
      checkDeviceCallOptions(options);
      const store = database.writer();
      const rows = await Promise.all(
        documents.map(async (document) => {
          try {
            return await prepare(parseDocumentWrite(document, strictness));
          } catch (error) {
            return toFailedBulkWriteOutcome(document, error);
          }
        }),
      );
      const valid = rows.filter((row) => 'body' in row);
      const outcomes = await store((replica) => writeDeviceDocuments(replica, valid));
      let next = 0;
      return rows.map((row) => {
        const each = 'body' in row ? outcomes[next++]! : row;
        return 'failure' in each ? toFailedBulkWriteOutcome({ _id: each.id }, each.failure) : each;
      });
    },

    update(id, change, options = {}) {
      const store = database.writer();
      return enqueue([id], options, async (closed) => {
        for (;;) {
          checkDeviceCallOptions(options);
          const entry = await entryOf(id);
          const now = readDeviceDocument(database, entry);
          const next = changedFieldsOf(await change(now), strictness);
          if (closed && !now && !next) throw closed;
          // `change` may have altered the document that it got.
          if (next === undefined) return readDeviceDocument(database, entry);
          try {
            const document = { _attachments: now?._attachments, ...next, _id: id, _rev: now?._rev };
            const { rev } = await put(document, options, { ifChanged: true }, store);
            // `get` would reject if the database was closed during the write.
            const version = findRevisionInDeviceEntry(database.link.replica.pages.entry(id), rev);
            return version && database.documentOf(id, version);
          } catch (error) {
            if (!(error instanceof ConflictError)) throw error;
          }
        }
      });
    },

    async updateAll(ids, change) {
      const store = database.writer();
      return enqueue(ids, {}, () => updateDeviceDocuments({ database, prepare, store }, ids, change));
    },

    async patch(id, given, options = {}) {
      checkDeviceDocumentId(id);
      checkPatchIsJson(given, strictness);
      const patch = rethrowAsRequestError(() => parsePatch(JSON.parse(JSON.stringify(given ?? null))));
      const store = database.writer();
      return enqueue([id], options, async (closed) => {
        for (;;) {
          const [winner] = deviceEntryLiveLeaves(await entryOf(id));
          if (!winner) throw closed ?? documentNotFoundError(id);
          const body = serializeDocumentBody(() => applyPatch(exactBodyOf(id, winner), patch));
          const attachments = (winner.attachments ?? []).map(({ name }) => [name, {}] as const);
          try {
            return await write({ id, base: winner.rev, body, deleted: false, attachments }, options, store);
          } catch (error) {
            if (!(error instanceof ConflictError)) throw error;
          }
        }
      });
    },

    all: (options = {}) => listDeviceDocuments(database, options, selector),
    find: (query, call = {}) => findDeviceDocuments(database, query as Query<Body>, call, selector) as never,
    live: (query, call = {}) => followDeviceQuery(database, query as Query<Body>, call, view) as never,
    changes: (options = {}) => followDeviceChanges(database, options as ChangesOptions, selector),
    async createIndex(fields, options) {
      database.checkNotDisposed();
      checkDeviceCallOptions(options);
      // An index only saves time, so the program goes on if the fields make no index.
      await createDeviceIndex(database, fields).catch(database.link.replica.options.onFault);
    },
    transact: () => Promise.reject(unsupportedOnDeviceError('transact')),
    setAccess: () => Promise.reject(unsupportedOnDeviceError('setAccess')),

    async *conflicts(call = {}) {
      for await (const conflicts of followDeviceConflicts(database, call, selector)) return yield* conflicts;
    },

    async settle(conflict, choice, options) {
      const store = database.writer();
      return write(await resolvingWriteOf(database, conflict, choice), options, store);
    },

    async attach(document, name, content, options = {}) {
      const { _id: id, _rev } = idAndRevisionOf(document);
      checkDeviceDocumentId(id);
      checkDeviceCallOptions(options, 'type onProgress');
      attachmentUrlPath(id, name);
      const blob = content instanceof Blob ? content : new Blob([content.slice()]);
      const store = async (replica: DeviceReplica) => {
        const stub = await replica.files.add(name, blob, options.type);
        const { rev } = await replica.changeEntry(id, (entry, context) => {
          const named = presentRevisionOf(entry, _rev);
          const isOwn = ({ rev }: SyncedRevision) => context.ownRevisions?.continues(entry, { base: named, rev });
          const sides = deviceEntryLiveLeaves(entry);
          const base = (sides.find(({ rev }) => rev === named) ?? sides.find(isOwn))?.rev ?? named;
          const parents = parentRevisionsForEdit(entry, base);
          if (!parents) throw updateConflictError();
          const { attachments = [], body = '{}' } = findRevisionInDeviceEntry(entry, base) ?? {};
          const others = attachments.filter((each) => each.name !== name);
          // The body stays as it is stored, so its parent needs no upgrade.
          return applyOwnEdit(
            entry,
            { parents, body, attachments: [...others, stub] },
            { ...context, upgradedBodyOf: undefined },
          );
        });
        options.onProgress?.(stub.length, stub.length);
        return { id, rev };
      };
      const call = { ...options, deadlineMs: options.deadlineMs ?? deviceDeadlineMsDefault };
      return database.writer()((replica) => fileQueue.run(JSON.stringify([id, name]), call, () => store(replica)));
    },

    async attachment(id, name, options = {}) {
      checkDeviceCallOptions(options, 'range onProgress');
      attachmentUrlPath(id, name);
      const [winner] = deviceEntryLiveLeaves(await arrivedEntryOf(id, options));
      const stub = winner?.attachments?.find((each) => each.name === name);
      if (!stub) return;
      const content = await loadAttachmentContent(database.link, id, stub, options);
      return content.slice(options.range?.start, options.range?.end, stub.contentType);
    },
  };
}

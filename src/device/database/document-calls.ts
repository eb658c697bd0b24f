/** The calls that a device has in common with the client. client/database-client.ts describes them. */

import type { Database } from '../../client/client.ts';
import { ConflictError, failedRow, refusal } from '../../client/client-errors.ts';
import { attachmentPath } from '../../client/paths.ts';
import { randomHex } from '../../client/random-names.ts';
import { revisionOf } from '../../client/revisions.ts';
import type { ChangesOptions, New, Query, WriteOptions, Written } from '../../client/shapes.ts';
import { Turns } from '../../client/turns.ts';
import { edit, parentsFor } from '../core/edits.ts';
import { sidesIn, versionIn } from '../core/entry.ts';
import { contentOf } from '../sync/contents.ts';
import { checkId, checkOptions, conflict, needsNode } from './input.ts';
import type { OpenDatabase, Writer } from './open-database.ts';
import { findDocuments, followQuery, listDocuments } from './queries.ts';
import type { SharingCalls } from './sharing.ts';
import { type Incoming, incomingOf, writeAll } from './writes.ts';

type Calls<Body extends object> = Omit<Database<Body>, keyof SharingCalls | 'name'>;

export const deadlineMsDefault = 30_000;

export function documentCalls<Body extends object>(database: OpenDatabase<Body>): Calls<Body> {
  const turns = new Turns();
  const entryOf = async (id: string) => (await database.loaded()).pages.entry(id);
  const check = ({ body, deleted }: Incoming) => deleted || database.check(body);

  async function write(
    incoming: Incoming,
    options: WriteOptions = {},
    store = database.writer(),
    sides?: readonly string[],
  ): Promise<Written> {
    checkOptions(options);
    await check(incoming);
    const outcome = (await store((replica) => writeAll(replica, [incoming], sides)))[0]!;
    if ('failure' in outcome) throw outcome.failure;
    return outcome;
  }

  async function put(document: New<object>, options?: WriteOptions, store?: Writer): Promise<Written> {
    checkId(document._id!);
    return write(incomingOf(document), options, store);
  }

  const get: Calls<Body>['get'] = async (id, options = {}) => {
    checkId(id);
    checkOptions(options, 'rev conflicts');
    const entry = await entryOf(id);
    const [winner, ...others] = sidesIn(entry);
    const version = options.rev ? versionIn(entry, options.rev) : winner;
    const conflicts = options.conflicts && others.length > 0 && { _conflicts: others.map(({ rev }) => rev) };
    return version && { ...database.documentOf(id, version), ...conflicts };
  };

  return {
    key: randomHex(),
    get,
    put: (document, options) => put(document, options),
    add: async (document, options) => write(incomingOf(document), options),
    remove: (document, options) => put({ ...revisionOf(document), _deleted: true }, options),

    async bulk(documents, options = {}) {
      checkOptions(options);
      const store = database.writer();
      const rows = await Promise.all(
        documents.map(async (document) => {
          try {
            const incoming = incomingOf(document);
            await check(incoming);
            return incoming;
          } catch (error) {
            return failedRow(document, error);
          }
        }),
      );
      const outcomes = await store((replica) =>
        writeAll(
          replica,
          rows.filter((row) => 'body' in row),
        ),
      );
      let next = 0;
      return rows.map((row) => {
        const each = 'body' in row ? outcomes[next++]! : row;
        return 'failure' in each ? failedRow({ _id: each.id }, each.failure) : each;
      });
    },

    update(id, change, options = {}) {
      const store = database.writer();
      return turns.take(id, { ...options, deadlineMs: options.deadlineMs ?? deadlineMsDefault }, async () => {
        for (;;) {
          checkOptions(options);
          const now = await get(id);
          const next = await change(now);
          if (next === undefined) return now;
          try {
            const { rev } = await put(
              { _attachments: now?._attachments, ...next, _id: id, _rev: now?._rev },
              options,
              store,
            );
            // `get` would reject if the database was closed during the write.
            const version = versionIn(database.link.replica.pages.entry(id), rev);
            return version && database.documentOf(id, version);
          } catch (error) {
            if (!(error instanceof ConflictError)) throw error;
          }
        }
      });
    },

    all: (options = {}) => listDocuments(database, options),
    find: (query, call = {}) => findDocuments(database, query as Query<Body>, call) as never,
    live: (query, call = {}) => followQuery(database, query as Query<Body>, call) as never,
    async *changes(options = {}) {
      yield* (await database.onDemand()).followChanges(database, options as ChangesOptions);
    },
    // Every query runs in memory, so an index has nothing to add.
    createIndex: async (_, options) => {
      database.checkNotLeft();
      checkOptions(options);
    },
    transact: () => Promise.reject(needsNode('transact')),
    setAccess: () => Promise.reject(needsNode('setAccess')),

    async *conflicts(call = {}) {
      for await (const conflicts of (await database.onDemand()).followConflicts(database, call))
        return yield* conflicts;
    },

    async settle({ id, sides }, choice, options) {
      const store = database.writer();
      const document = 'merged' in choice ? choice.merged : sides.find(({ rev }) => rev === choice.keep)?.document;
      if (!document) throw refusal('`keep` must be one of the sides.');
      const incoming = incomingOf({ ...document, _id: id, _rev: sides[0]?.rev });
      // The stored text of a side has its long numbers unrounded.
      const { body } = ('keep' in choice && versionIn(await entryOf(id), choice.keep)) || incoming;
      return write(
        { ...incoming, body },
        options,
        store,
        sides.map(({ rev }) => rev),
      );
    },

    async attach(document, name, content, options = {}) {
      const { _id: id, _rev: base } = revisionOf(document);
      checkId(id);
      checkOptions(options, 'type onProgress');
      attachmentPath(id, name);
      return database.writer()(async (replica) => {
        const stub = await replica.files.add(
          name,
          content instanceof Blob ? content : new Blob([content.slice()]),
          options.type,
        );
        const { rev } = await replica.changeEntry(id, (entry, writing) => {
          const parents = parentsFor(entry, base);
          if (!parents) throw conflict();
          const { attachments = [], body = '{}' } = versionIn(entry, base) ?? {};
          return edit(
            entry,
            { parents, body, attachments: [...attachments.filter((each) => each.name !== name), stub] },
            writing,
          );
        });
        options.onProgress?.(stub.length, stub.length);
        return { id, rev };
      });
    },

    async attachment(id, name, options = {}) {
      checkOptions(options, 'range onProgress');
      attachmentPath(id, name);
      const stub = sidesIn(await entryOf(id))[0]?.attachments?.find((each) => each.name === name);
      return (
        stub &&
        (await contentOf(database.link, id, stub, options)).slice(
          options.range?.start,
          options.range?.end,
          stub.contentType,
        )
      );
    },
  };
}

/** The calls that a device has in common with the client. client/database-client.ts describes them. */

import type { Database } from '../../client/client.ts';
import { ConflictError, refusal } from '../../client/client-errors.ts';
import { attachmentPath } from '../../client/paths.ts';
import { randomHex } from '../../client/random-names.ts';
import type { New, WriteOptions, Written } from '../../client/shapes.ts';
import { Turns } from '../../client/turns.ts';
import { edit, parentsFor } from '../core/edits.ts';
import { sidesIn, versionIn } from '../core/entry.ts';
import { contentOf } from '../sync/contents.ts';
import { followConflicts } from './conflicts.ts';
import { checkId, checkOptions, conflict, needsNode } from './input.ts';
import type { OpenDatabase } from './open-database.ts';
import { findDocuments, followQuery, listDocuments } from './queries.ts';
import { followChanges } from './watching.ts';
import { type Incoming, incomingOf, writeAll } from './writes.ts';

type Calls<Body extends object> = Pick<Database<Body>, keyof Database<Body>>;

export const deadlineMsDefault = 30_000;

export function documentCalls<Body extends object>(database: OpenDatabase<Body>): Calls<Body> {
  const turns = new Turns();
  const entryOf = async (id: string) => (await database.loaded()).pages.entry(id);

  async function write(
    incoming: Incoming,
    options: WriteOptions = {},
    sides?: readonly string[],
  ): Promise<Written> {
    checkOptions(options);
    const outcome = (await writeAll(await database.loaded(), [incoming], sides))[0]!;
    if ('failure' in outcome) throw outcome.failure;
    return outcome;
  }

  async function put(document: New<object>, options?: WriteOptions): Promise<Written> {
    checkId(document._id!);
    return write(incomingOf(document), options);
  }

  const get: Calls<Body>['get'] = async (id, options = {}) => {
    checkId(id);
    checkOptions(options);
    const entry = await entryOf(id);
    const [winner, ...others] = sidesIn(entry);
    const version = options.rev ? versionIn(entry, options.rev) : winner;
    const conflicts = options.conflicts && others.length > 0 && { _conflicts: others.map(({ rev }) => rev) };
    return version && { ...database.documentOf(id, version), ...conflicts };
  };

  return {
    key: randomHex(),
    get,
    put,
    add: async (document, options) => write(incomingOf(document), options),
    remove: ({ _id, _rev }, options) => put({ _id, _rev, _deleted: true }, options),

    async bulk(documents, options = {}) {
      checkOptions(options);
      const incoming = documents.map(incomingOf);
      const outcomes = await writeAll(await database.loaded(), incoming);
      return outcomes.map((each) =>
        'failure' in each ? { id: each.id, error: each.failure.error, reason: each.failure.reason } : each,
      );
    },

    update: (id, change, { deadlineMs = deadlineMsDefault, signal } = {}) =>
      turns.take(id, { deadlineMs, signal }, async () => {
        for (;;) {
          const now = await get(id, { signal });
          const next = await change(now);
          if (next === undefined) return now;
          try {
            const { rev } = await put({ _attachments: now?._attachments, ...next, _id: id, _rev: now?._rev });
            return await get(id, { rev });
          } catch (error) {
            if (!(error instanceof ConflictError)) throw error;
          }
        }
      }),

    all: (options = {}) => listDocuments(database, options),
    find: (query, call = {}) => findDocuments(database, query, call),
    live: (query, call = {}) => followQuery(database, query, call),
    changes: (options = {}) => followChanges(database, options),
    // Every query runs in memory, so an index has nothing to add.
    createIndex: async () => {},
    transact: () => Promise.reject(needsNode('transact')),
    setAccess: () => Promise.reject(needsNode('setAccess')),

    async *conflicts(call = {}) {
      for await (const conflicts of followConflicts(database, call)) return yield* conflicts;
    },

    async settle({ id, sides }, choice, options) {
      const document =
        'merged' in choice ? choice.merged : sides.find(({ rev }) => rev === choice.keep)?.document;
      if (!document) throw refusal('`keep` must be one of the sides.');
      const incoming = incomingOf({ ...document, _id: id, _rev: sides[0]?.rev });
      // The stored text of a side has its long numbers unrounded.
      const { body } = ('keep' in choice && versionIn(await entryOf(id), choice.keep)) || incoming;
      return write(
        { ...incoming, body },
        options,
        sides.map(({ rev }) => rev),
      );
    },

    async attach({ id, rev: base }, name, content, options = {}) {
      checkId(id);
      checkOptions(options);
      attachmentPath(id, name);
      const replica = await database.loaded();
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
    },

    async attachment(id, name, options = {}) {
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

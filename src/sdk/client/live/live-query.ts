/**
 * The client library's live queries (`live` of `DatabaseClient`). A query asks `_find`, and follows the database's changes from
 * there (feeds.ts). It applies a batch to its rows where the outcome is certain (live-query-rows.ts). After any other change that may
 * touch the result, it asks again.
 */

import { invalidCallError } from '../client-errors.ts';
import { type DatabaseNameAndCallExecutor, fetchQueryPage } from '../documents/document-lists.ts';
import { checkSelectorIsJson } from '../input/json-checks.ts';
import { checkCallOptions } from '../input/options.ts';
import type { Call, Query, Stored } from '../types/client-types.ts';
import type { DatabaseChangeWatcher } from './database-change-watcher.ts';
import { LiveFeedReader, retryOnNodeFailure } from './feeds.ts';
import { rowsAfterPage, touchingSelector } from './live-query-rows.ts';

const liveDocumentsMax = 1_000;

/** The program may change `document`, so the other fields are copies. */
export interface LiveRow {
  readonly document: Stored;
  readonly json: string;
  readonly id: string;
}

/** With CouchDB's parameters, which go to the node as they are. */
export type CouchQuery = Query<object> & { readonly fields?: readonly string[]; readonly skip?: number };

export async function* followRemoteQuery(
  target: DatabaseNameAndCallExecutor,
  watcher: DatabaseChangeWatcher,
  query: CouchQuery,
  call: Call,
): AsyncIterable<readonly Stored[]> {
  checkCallOptions(call);
  checkSelectorIsJson(query.selector, target.calls.options);
  const { calls, database } = target;
  const { fields, selector } = query;
  const upgrader = fields ? undefined : target.upgrader;
  const limit = Math.min(query.limit ?? Infinity, liveDocumentsMax + 1);
  const watch = watcher.watch(
    { database, format: 'changes', selector, include_docs: !fields, other_ids: selector && true },
    call.signal,
  );
  const feed = new LiveFeedReader<object>(target, watch, { ...call, includeDocuments: false });
  let shown: readonly LiveRow[] | undefined;

  /** A document that equals one of the last result keeps its identity. */
  function rowsOf(documents: readonly Stored[]): readonly LiveRow[] {
    const known = new Map(shown?.map(({ document, json }) => [json, document]));
    return documents.map((document) => {
      target.shownSides?.noteRow(document);
      const json = calls.stringify(document);
      return { document: known.get(json) ?? upgrader?.upgrade(document) ?? document, json, id: document._id };
    });
  }

  try {
    for (;;) {
      const { docs, live } = await retryOnNodeFailure(call, () =>
        watch.read((login) => fetchQueryPage(target, { ...query, limit }, { ...call, login, query: { live: true } })),
      );
      if (live) feed.moveTo(live.seq);
      for (let rows: typeof shown = rowsOf(docs); rows;) {
        if (rows.length > liveDocumentsMax)
          throw invalidCallError(`A live query gives ${liveDocumentsMax} documents at most: set a limit.`);
        if (rows.length !== shown?.length || rows.some(({ json }, at) => json !== shown![at]!.json))
          yield rows.map(({ document }) => document);
        shown = rows;
        if (feed.since === undefined) break;
        const page = await feed.next(touchingSelector(query, rows));
        const session = calls.session.positionOf(database);
        rows = rowsAfterPage(rows, page, { query, start: live, session, limit, rowsOf });
      }
      // CouchDB and nodes of 0.4.0 name no sequence. So it is taken first, and a change during the query causes another one.
      if (!live) await feed.moveToNow();
    }
  } catch (error) {
    if (!call.signal?.aborted) throw error;
  } finally {
    watch.stop();
  }
}

/** HTTP handler (routes.ts) of `/{db}/_changes`: streams the change feed of a database to clients and replicators. */

import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { ChangeRow, ChangesFilter, ChangesQuery } from '../../../storage/database/model.ts';
import { isStrategySwitchedError } from '../../../storage/database/write-gate.ts';
import { renderDocumentForReader } from '../../operations/document-access.ts';
import { extractSmallBodyParameters } from '../../operations/json-arguments.ts';
import {
  type DocumentResponseOptions,
  responseOptionsForIncludeDocs,
  streamDocumentToResponse,
} from '../documents/document-response.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { hasRequestBody, readJsonObjectBody } from '../exchange/request-body.ts';
import { formatChangeRowHead } from '../feeds/change-row.ts';
import { buildChangesFilter, type ChangesFilterAndProjection } from '../feeds/changes-filter.ts';
import { type ChangesFeedResponse, startFeedResponse } from '../feeds/feed.ts';
import {
  booleanQueryParameter,
  integerQueryParameter,
  mergeQueryParameters,
  type QueryParameters,
  queryParametersOfBody,
} from '../input/query-parameters.ts';

interface RowView {
  readonly includeDocuments: boolean;
  readonly document: DocumentResponseOptions;
  readonly project: ChangesFilterAndProjection['project'];
  /** Only the first of this many rows carries its sequence. */
  readonly sequenceInterval: number;
}

export async function handleChangesFeed(exchange: HttpExchange, database: Database): Promise<void> {
  const body = hasRequestBody(exchange.request) && exchange.method === 'POST' ? await readJsonObjectBody(exchange) : {};
  const query = mergedQuery(exchange.query, body);
  const { filter, project } = await buildChangesFilter(exchange, database, { query, body });
  const view = { ...rowView(query), project };
  const wanted = parseChangesQuery(query, filter, view);
  const tellsPurges = booleanQueryParameter(query, 'purges');
  const feed = startFeedResponse(exchange, query);
  if (feed === undefined) return;
  try {
    const isLive = feed.kind !== 'normal';
    const { waitSignal, signal, since } = feed;
    const batches = database.changes({
      ...wanted,
      since,
      live: isLive,
      signal,
      patience: waitSignal,
      tenant: exchange.tenant,
    });
    // A feed that a switch ends at once has no last row.
    const start = since === 'now' ? database.currentSequence() : since;
    feed.open();
    const { last, pending } = await sendRows({ exchange, database, feed, view }, batches);
    feed.end(last ?? start, pending, tellsPurges ? database.counters.purgeSequence : undefined);
  } finally {
    feed.release();
  }
}

interface FeedContext {
  readonly exchange: HttpExchange;
  readonly database: Database;
  readonly feed: ChangesFeedResponse;
  readonly view: RowView;
}

async function sendRows(
  context: FeedContext,
  batches: ReturnType<Database['changes']>,
): Promise<{ last: string | undefined; pending: number }> {
  const { exchange, feed } = context;
  let rows = 0;
  let last: string | undefined;
  let pending = 0;
  try {
    for await (const batch of batches) {
      for (const row of batch.rows) {
        rows += 1;
        const rest = sendRow(context, row, rows);
        if (rest !== undefined) await rest;
        last = row.sequence;
        if (feed.stream.isFull) await feed.flush();
        // The pause follows the row, because a document counts against the memory for answers only from its flush on.
        const pause = exchange.yieldWhileConnected();
        if (pause !== undefined) await pause;
      }
      last = batch.lastSequence;
      await feed.flush();
      if (batch.pending === undefined) continue;
      pending = batch.pending;
      // A longpoll feed waits until there is a row, then also sends all other changes up to now.
      if (feed.kind === 'longpoll' && rows > 0 && pending === 0) break;
    }
  } catch (error) {
    // A live feed ends as if its time were over, because some clients stop following after an error.
    if (!isStrategySwitchedError(error) || feed.kind === 'normal' || feed.stream.isInsideRow) throw error;
  }
  return { last, pending };
}

/** Synchronous unless the row carries attachments or chosen fields: most feeds are long, and most rows small. */
function sendRow(context: FeedContext, row: ChangeRow, number: number): Promise<void> | undefined {
  const { feed, view } = context;
  const { stream } = feed;
  const sequence = (number - 1) % view.sequenceInterval === 0 ? row.sequence : null;
  feed.openRow();
  stream.text(formatChangeRowHead(row, sequence));
  const close = (): undefined => {
    stream.text('}');
    feed.closeRow(sequence);
  };
  if (!view.includeDocuments) return close();
  stream.text(',"doc":');
  if (row.document === undefined) {
    stream.text('null');
    return close();
  }
  if (view.project !== undefined) {
    const projected = view.project(renderDocumentForReader(context.exchange, context.database, row.document));
    return projected.then((text) => stream.text(text)).then(close);
  }
  const pending = streamDocumentToResponse(context.exchange, context.database, stream, row.document, view.document);
  return pending === undefined ? close() : pending.then(close);
}

/** Parameters of the URL win over those of the body. Their names are converted to lower case. */
function mergedQuery(inUrl: QueryParameters, body: JsonObject): QueryParameters {
  const query = new Map([...inUrl].map(([name, value]) => [name.toLowerCase(), value]));
  const { fields: _fields, ...parameters } = extractSmallBodyParameters(body, ['selector', 'doc_ids']);
  return mergeQueryParameters(queryParametersOfBody(parameters), query);
}

function rowView(query: QueryParameters): Omit<RowView, 'project'> {
  const sequenceInterval = integerQueryParameter(query, 'seq_interval') ?? 1;
  if (sequenceInterval === 0) throw failure('bad_request', '`seq_interval` must be a whole number above 0.');
  return {
    includeDocuments: booleanQueryParameter(query, 'include_docs'),
    document: responseOptionsForIncludeDocs(booleanQueryParameter(query, 'attachments')),
    sequenceInterval,
  };
}

function parseChangesQuery(
  query: QueryParameters,
  filter: ChangesFilter | undefined,
  view: RowView,
): Omit<ChangesQuery, 'since'> {
  const style = query.get('style') ?? 'main_only';
  if (style !== 'main_only' && style !== 'all_docs') {
    throw failure('bad_request', 'Supported `style` values: main_only, all_docs');
  }
  const limit = integerQueryParameter(query, 'limit');
  return {
    style,
    descending: booleanQueryParameter(query, 'descending'),
    includeDocuments: view.includeDocuments,
    conflicts: booleanQueryParameter(query, 'conflicts'),
    ...(limit === undefined ? {} : { limit }),
    ...(filter === undefined ? {} : { filter }),
  };
}

/** `/{db}/_changes` in all its forms; feed.ts has the frame around the rows. */

import type { Database } from '../../database/database.ts';
import { isSwitched } from '../../database/gate.ts';
import type { ChangeRow, ChangesFilter, ChangesQuery } from '../../database/model.ts';
import { failure } from '../../errors/errors.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { JsonObject } from '../../services/services.ts';
import { type DocumentView, renderForReader, stubsOnly, writeDocument } from '../documents/document-answer.ts';
import { hasBody, readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { changesFilter, type Filtering } from '../feeds/changes-filter.ts';
import { type Feed, startFeed } from '../feeds/feed.ts';
import { shortBeside } from '../input/json-guard.ts';
import { count, flag, type Query, queryOfBody, queryWith } from '../input/query.ts';

interface RowView {
  readonly includeDocuments: boolean;
  readonly document: DocumentView;
  readonly shown: Filtering['shown'];
  /** Only the first of this many rows carries its sequence. */
  readonly sequenceInterval: number;
}

export async function changes(exchange: Exchange, database: Database): Promise<void> {
  const body = hasBody(exchange.request) && exchange.method === 'POST' ? await readJsonObject(exchange) : {};
  const query = mergedQuery(exchange.query, body);
  const { filter, shown } = await changesFilter(exchange, database, { query, body });
  const view = { ...rowView(query), shown };
  const wanted = wantedChanges(query, filter, view);
  const feed = startFeed(exchange, query);
  if (feed === undefined) return;
  try {
    const isLive = feed.kind !== 'normal';
    const { patience, signal, since } = feed;
    const batches = database.changes({
      ...wanted,
      since,
      live: isLive,
      signal,
      patience,
      tenant: exchange.tenant,
    });
    // A feed that a switch ends at once has no last row.
    const start = since === 'now' ? database.currentSequence() : since;
    feed.open();
    const { last, pending } = await sendRows({ exchange, database, feed, view }, batches);
    feed.end(last ?? start, pending);
  } finally {
    feed.release();
  }
}

interface Sending {
  readonly exchange: Exchange;
  readonly database: Database;
  readonly feed: Feed;
  readonly view: RowView;
}

async function sendRows(
  sending: Sending,
  batches: ReturnType<Database['changes']>,
): Promise<{ last: string | undefined; pending: number }> {
  const { feed } = sending;
  const { tenant } = sending.exchange;
  let rows = 0;
  let last: string | undefined;
  let pending = 0;
  try {
    for await (const batch of batches) {
      for (const row of batch.rows) {
        const pause = yieldIfDue(tenant);
        if (pause !== undefined) await pause;
        rows += 1;
        const rest = sendRow(sending, row, rows);
        if (rest !== undefined) await rest;
        last = row.sequence;
        if (feed.answer.isFull) await feed.flush();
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
    if (!isSwitched(error) || feed.kind === 'normal' || feed.answer.isInsideRow) throw error;
  }
  return { last, pending };
}

/** Synchronous unless the row carries attachments or chosen fields: most feeds are long, and most rows small. */
function sendRow(sending: Sending, row: ChangeRow, number: number): Promise<void> | undefined {
  const { feed, view } = sending;
  const { answer } = feed;
  const sequence = (number - 1) % view.sequenceInterval === 0 ? row.sequence : null;
  feed.openRow();
  answer.text(rowHead(row, sequence));
  const close = (): undefined => {
    answer.text('}');
    feed.closeRow(sequence);
  };
  if (!view.includeDocuments) return close();
  answer.text(',"doc":');
  if (row.document === undefined) {
    answer.text('null');
    return close();
  }
  if (view.shown !== undefined) {
    const shown = view.shown(renderForReader(sending.exchange, sending.database, row.document));
    return shown.then((text) => answer.text(text)).then(close);
  }
  const pending = writeDocument(sending.exchange, sending.database, answer, row.document, view.document);
  return pending === undefined ? close() : pending.then(close);
}

function rowHead(row: ChangeRow, sequence: string | null): string {
  const revisions = row.revisions.map((revision) => `{"rev":"${revision}"}`).join(',');
  const seq = sequence === null ? 'null' : `"${sequence}"`;
  const deleted = row.deleted ? ',"deleted":true' : '';
  return `{"seq":${seq},"id":${JSON.stringify(row.id)},"changes":[${revisions}]${deleted}`;
}

/** Parameters of the URL win over those of the body. Their names are converted to lower case. */
function mergedQuery(inUrl: Query, body: JsonObject): Query {
  const query = new Map([...inUrl].map(([name, value]) => [name.toLowerCase(), value]));
  const { fields: _fields, ...parameters } = shortBeside(body, ['selector', 'doc_ids']);
  return queryWith(queryOfBody(parameters), query);
}

function rowView(query: Query): Omit<RowView, 'shown'> {
  const sequenceInterval = count(query, 'seq_interval') ?? 1;
  if (sequenceInterval === 0) throw failure('bad_request', '`seq_interval` must be a whole number above 0.');
  return {
    includeDocuments: flag(query, 'include_docs'),
    document: { ...stubsOnly, content: flag(query, 'attachments') ? 'all' : 'stubs' },
    sequenceInterval,
  };
}

function wantedChanges(query: Query, filter: ChangesFilter | undefined, view: RowView): Omit<ChangesQuery, 'since'> {
  const style = query.get('style') ?? 'main_only';
  if (style !== 'main_only' && style !== 'all_docs') {
    throw failure('bad_request', 'Supported `style` values: main_only, all_docs');
  }
  const limit = count(query, 'limit');
  return {
    style,
    descending: flag(query, 'descending'),
    includeDocuments: view.includeDocuments,
    conflicts: flag(query, 'conflicts'),
    ...(limit === undefined ? {} : { limit }),
    ...(filter === undefined ? {} : { filter }),
  };
}

/**
 * Views: `GET|POST /{db}/_design/{ddoc}/_view/{view}`, several queries in one request below `…/queries`, and the state of their
 * indexes, `GET /{db}/_design/{ddoc}/_info`.
 *
 *     rows         {"total_rows":3,"offset":0,"rows":[{"id":"a","key":2001,"value":1}, …]}
 *     reductions   {"rows":[{"key":2001,"value":7}, …]}
 */

import { createHash } from 'node:crypto';
import type { Database } from '../../database/database.ts';
import { parseRevision } from '../../document/graph/revision.ts';
import { failure } from '../../errors/errors.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { DesignIndexes, Indexes, IndexReduce, OpenIndex, ReducedGroup } from '../../services/indexes.ts';
import { type DocumentView, stubsOnly, writeDocument } from '../documents/document-answer.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { requestedQueries, requestedQuery } from '../exchange/requested-queries.ts';
import { sendJson } from '../exchange/respond.ts';
import { type StreamedAnswer, startStream } from '../exchange/streamed-answer.ts';
import type { Query } from '../input/query.ts';
import { type ViewQuery, viewQuery } from '../input/view-query.ts';
import { designViews, type View } from '../views/design-views.ts';

/** CouchDB lists the versions of the sort order that an index has seen. Tercet brings its own order, which has one version. */
const collatorVersions = ['1'];

export async function queryView(exchange: Exchange, database: Database): Promise<void> {
  const { segments } = exchange;
  const [, , design = '', , name, ...rest] = segments;
  if (name === undefined || (rest.length > 0 && rest.join('/') !== 'queries')) throw failure('not_found', 'missing');
  const { definitions, views } = await designViews(database, design);
  const view = views.get(name);
  if (view === undefined) throw failure('not_found', 'missing_named_view');
  const isOne = rest.length === 0;
  if (!isOne && exchange.method !== 'POST') throw failure('method_not_allowed', 'Only POST allowed');
  const queries = isOne ? [await requestedQuery(exchange, 'view')] : await requestedQueries(exchange);
  const prepared: PreparedAnswer[] = [];
  try {
    for (const query of queries) prepared.push(await prepare(exchange, database, { view, query, design: definitions }));
    const answer = startStream(exchange);
    if (answer === undefined) return;
    if (!isOne) answer.text('{"results":[\n');
    for (const [at, { write }] of prepared.entries()) {
      if (at > 0) answer.text(',\n');
      await write(answer);
    }
    answer.text(isOne ? '\n' : '\n]}\n');
    answer.end();
  } finally {
    for (const { leave } of prepared) await leave();
  }
}

/**
 * CouchDB has one index for each design document, Tercet one for each view: the answer describes the view that is furthest
 * behind.
 */
export async function describeViews(exchange: Exchange, database: Database): Promise<void> {
  const [, , name = ''] = exchange.segments;
  const { definitions, language, views } = await designViews(database, name);
  const indexes = indexesOf(exchange);
  const names = new Set(definitions.map((one) => JSON.stringify(one)));
  const running = indexes
    .activeTasks()
    .filter((task) => task.database === database.name && names.has(JSON.stringify(task.definition)));
  const figures = await indexes.describe(database, definitions);
  // An index that no request has used yet lacks all changes.
  const place = Math.min(database.place, ...figures.map((one) => one?.place ?? 0));
  const pending = await database.feed.changesAfter(place);
  const bytes = figures.reduce((sum, one) => sum + (one?.fileBytes ?? 0), 0);
  const failures = [...views.keys()].flatMap((view, at) => {
    const { failures: count = 0, lastFailure: last } = figures[at] ?? {};
    return count === 0 ? [] : [{ view, count, last }];
  });
  sendJson(exchange, 200, {
    name,
    view_index: {
      updates_pending: { minimum: pending, preferred: pending, total: pending },
      waiting_commit: false,
      waiting_clients: running.reduce((sum, { waiting }) => sum + waiting, 0),
      updater_running: running.length > 0,
      update_seq: database.feed.sequenceAt(place),
      purge_seq: (await database.info()).purgeSequence,
      sizes: { file: bytes, active: bytes, external: bytes },
      signature: createHash('md5')
        .update(JSON.stringify([...names].sort()))
        .digest('hex'),
      compact_running: false,
      language,
      collator_versions: collatorVersions,
      ...(failures.length > 0 && { failures }),
    },
  });
}

/** `/{db}/_temp_view`, which CouchDB dropped in version 2. */
export function refuseTemporaryView(): never {
  throw failure('temporary_view');
}

function indexesOf({ services: { indexes } }: Exchange): Indexes {
  if (indexes === undefined) throw failure('not_implemented', 'This node keeps no indexes.');
  return indexes;
}

// --- answers

/** An answer whose first part is read, so that an error of the query or the view still gets its own status. */
interface PreparedAnswer {
  readonly write: (answer: StreamedAnswer) => Promise<void>;
  /** Ends the reading. The index keeps a snapshot for an answer that is not read to its end. */
  readonly leave: () => Promise<unknown>;
}

/** Brings the index up to date and reads the first part of the answer. */
async function prepare(
  exchange: Exchange,
  database: Database,
  { design, query, view }: { readonly design: DesignIndexes; readonly view: View; readonly query: Query },
): Promise<PreparedAnswer> {
  const { definition, reduce } = view;
  const isRaw = definition.kind === 'map' && definition.collation === 'raw';
  const wanted = viewQuery(query, { hasReduce: reduce !== undefined, isRaw });
  const asker = exchange.principal.isAdmin ? undefined : exchange.tenant;
  const index = await indexesOf(exchange).open(database, definition, wanted.update, {
    asker,
    design,
    reduce,
  });
  const sequence = wanted.showsSequence ? `,"update_seq":"${index.sequence}"` : '';
  if (reduce !== undefined && wanted.groupLevel !== undefined) {
    const groups = groupsOf(index, wanted, reduce);
    const first = await groups.next();
    return {
      write: (answer) => writeGroups(answer, { first, rest: groups }, sequence),
      leave: () => groups.return(undefined),
    };
  }
  const pages = pagesOf(index, wanted);
  const begun = Promise.all([pages.next(), offsetOf(index, wanted)]);
  const [first, offset] = await begun.catch(async (cause: unknown) => {
    await pages.return(undefined);
    throw cause;
  });
  return {
    write: async (answer) => {
      answer.text(`{"total_rows":${index.rowCount}${sequence},"offset":${offset},"rows":[\n`);
      await writeRows({ exchange, database, answer }, { first, rest: pages }, wanted);
      answer.text('\n]}');
    },
    leave: () => pages.return(undefined),
  };
}

async function offsetOf(index: OpenIndex, { ranges, skip }: ViewQuery): Promise<number> {
  const [range] = ranges;
  if (range?.start === undefined) return Math.min(skip, index.rowCount);
  return Math.min((await index.offset(range)) + skip, index.rowCount);
}

async function* pagesOf(
  index: OpenIndex,
  { includeDocuments: namesDocuments, limit, ranges, skip }: ViewQuery,
): AsyncGenerator<readonly string[]> {
  const [only, ...others] = ranges;
  if (only !== undefined && others.length === 0) {
    yield* index.rows({ ...only, skip, limit, namesDocuments });
    return;
  }
  let toSkip = skip;
  let left = limit;
  for (const range of ranges) {
    if (left === 0) return;
    for await (const page of index.rows({ ...range, limit: toSkip + left, namesDocuments })) {
      const rows = page.slice(toSkip, toSkip + left);
      toSkip = Math.max(0, toSkip - page.length);
      left -= rows.length;
      yield rows;
    }
  }
}

/** Items of which the first is read already. */
interface Begun<Item> {
  readonly first: IteratorResult<Item, unknown>;
  readonly rest: AsyncIterator<Item, unknown>;
}

interface Writing {
  readonly exchange: Exchange;
  readonly database: Database;
  readonly answer: StreamedAnswer;
}

async function writeRows(
  writing: Writing,
  { first, rest: pages }: Begun<readonly string[]>,
  wanted: ViewQuery,
): Promise<void> {
  const { answer } = writing;
  let rows = 0;
  for (let page = first; page.done !== true; page = await pages.next()) {
    if (page.value.length === 0) continue;
    if (rows > 0) answer.text(',\n');
    rows += page.value.length;
    if (wanted.includeDocuments) await writeWithDocuments(writing, page.value, wanted);
    else answer.text(page.value.join(',\n'));
    if (answer.isFull) await answer.flush();
  }
}

async function writeWithDocuments(writing: Writing, page: readonly string[], wanted: ViewQuery): Promise<void> {
  const { answer } = writing;
  for (const [at, row] of page.entries()) {
    if (at > 0) answer.text(',\n');
    await writeWithDocument(writing, row, wanted);
    if (answer.isFull) await answer.flush();
    const pause = yieldIfDue(writing.exchange.tenant);
    if (pause !== undefined) await pause;
  }
}

/** Adds the row's document, or the document that the row's value names. */
async function writeWithDocument(
  { answer, database, exchange }: Writing,
  lines: string,
  { attachments, conflicts }: ViewQuery,
): Promise<void> {
  const turn = answer.turn();
  if (turn !== undefined) await turn;
  const end = lines.indexOf('\n');
  const row = lines.slice(end + 1);
  const { id, rev } = JSON.parse(lines.slice(0, end)) as { readonly id: string; readonly rev?: string };
  const revision = rev === undefined ? undefined : parseRevision(rev);
  const outcome = database.read(id, {
    conflicts,
    ...(revision && { revision }),
  });
  answer.text(`${row.slice(0, -1)},"doc":`);
  if (outcome.kind === 'found') {
    const view: DocumentView = { ...stubsOnly, content: attachments ? 'all' : 'stubs' };
    await writeDocument(exchange, database, answer, outcome.document, view);
  } else answer.text('null');
  answer.text('}');
}

async function* groupsOf(
  index: OpenIndex,
  { groupLevel, limit, ranges, skip }: ViewQuery,
  reduce: IndexReduce,
): AsyncGenerator<ReducedGroup> {
  const level = groupLevel === 'exact' ? undefined : groupLevel;
  let toSkip = skip;
  let left = limit;
  for (const range of ranges) {
    for await (const page of index.groups(range, reduce, level)) {
      for (const group of page) {
        if (left === 0) return;
        if (toSkip > 0) toSkip -= 1;
        else {
          yield 'error' in group ? group : { ...group, key: shownKey(group.key, level) };
          left -= 1;
        }
      }
    }
  }
}

function shownKey(key: unknown, level: number | undefined): unknown {
  if (level === 0) return null;
  return Array.isArray(key) && level !== undefined ? key.slice(0, level) : key;
}

function groupText(group: ReducedGroup): string {
  return 'valueJson' in group
    ? `{"key":${JSON.stringify(group.key)},"value":${group.valueJson}}`
    : JSON.stringify(group);
}

async function writeGroups(
  answer: StreamedAnswer,
  { first, rest: groups }: Begun<ReducedGroup>,
  sequence: string,
): Promise<void> {
  answer.text(`{${sequence === '' ? '' : `${sequence.slice(1)},`}"rows":[\n`);
  let separator = '';
  for (let group = first; group.done !== true; group = await groups.next()) {
    answer.text(separator + groupText(group.value));
    separator = ',\n';
    if (answer.isFull) await answer.flush();
  }
  answer.text('\n]}');
}

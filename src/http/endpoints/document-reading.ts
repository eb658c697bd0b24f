/** GET and HEAD of a document: plain, a revision of it, several at once (`open_revs`), with its attachments. */

import type { Database } from '../../database/database.ts';
import type { DocumentRevision, OpenRevision, ReadOptions } from '../../database/model.ts';
import type { DocumentReader } from '../../database/reading/joined-reads.ts';
import { failure } from '../../errors/errors.ts';
import {
  contentsFor,
  type DocumentView,
  foundDocument,
  renderForReader,
  withoutHiddenPath,
  writeDocument,
  writeStubbed,
} from '../documents/document-answer.ts';
import { revisionParameter } from '../documents/document-input.ts';
import {
  multipartType,
  newBoundary,
  PartsWriter,
  writeRelated,
  writeRevisionPart,
} from '../documents/multipart-writer.ts';
import { acceptsType } from '../exchange/accepted-types.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendBytes, sendJson, sendNotModified } from '../exchange/respond.ts';
import { StreamedAnswer, startStream } from '../exchange/streamed-answer.ts';
import { flag, json, type Query } from '../input/query.ts';
import { fetchMissing } from '../request/roaming.ts';
import type { DocumentTarget } from '../request/router.ts';
import { explainConflict } from './conflicts.ts';
import { showHistory } from './history.ts';
import { readLocalDocument } from './local-documents.ts';

const noOptions: ReadOptions = {};
const documentType = 'application/json';
/** Larger bodies are sent from the buffer into which they were read, without a copy. */
const largeBytes = 65_536;

export function readDocument(exchange: Exchange, database: Database, target: DocumentTarget): void | Promise<void> {
  const { query } = exchange;
  // A local document has no revisions to list, and no document has such an id.
  if (target.id.startsWith('_local/') && !query.has('open_revs')) {
    return readLocalDocument(exchange, database, target);
  }
  const reader = exchange.terms.documents ?? database;
  if (query.size === 0) return sendDocument(exchange, database, foundDocument(reader, target.id, noOptions), true);
  if (query.has('open_revs')) return readOpenRevisions(exchange, database, target.id);
  if (flag(query, 'explain_conflicts')) return explainConflict(exchange, database, target.id);
  if (query.get('revisions') === 'graph') return showHistory(exchange, database, target.id);
  const revision = query.get('rev');
  const named = revision === undefined ? [] : [revisionParameter(revision)];
  const fetching = named.length > 0 && fetchMissing(exchange, database, new Map([[target.id, named]]));
  if (fetching) return fetching.then(() => readView(exchange, database, target));
  return readView(exchange, database, target);
}

function readView(exchange: Exchange, database: Database, target: DocumentTarget): void | Promise<void> {
  const { query } = exchange;
  const view = documentView(query, query.get('atts_since'));
  const document = foundDocument(exchange.terms.documents ?? database, target.id, readOptions(query, view));
  if (contentsFor(document, view).length > 0) return sendWithContent(exchange, database, document, view);
  sendDocument(exchange, database, withoutHiddenPath(document, view), hasStableAnswer(query));
}

function sendDocument(exchange: Exchange, database: Database, document: DocumentRevision, isStable: boolean): void {
  const etag = `"${document.revision}"`;
  if (isStable && sendNotModified(exchange, etag)) return;
  const headers = isStable ? ['ETag', etag] : [];
  if (document.body.length < largeBytes || exchange.method === 'HEAD') {
    sendBytes(exchange, 200, documentType, renderForReader(exchange, database, document), headers);
    return;
  }
  const answer = new StreamedAnswer(exchange, { headers });
  writeStubbed(exchange, database, answer, document);
  answer.end();
}

/** Whether the revision alone determines the answer. Otherwise the answer gets no entity tag. */
function hasStableAnswer(query: Query): boolean {
  return !['conflicts', 'deleted_conflicts', 'meta', 'revs_info', 'local_seq'].some((name) => query.has(name));
}

function readOptions(query: Query, view: DocumentView): ReadOptions {
  const revision = query.get('rev');
  const isMeta = flag(query, 'meta');
  return {
    ...(revision === undefined ? {} : { revision: revisionParameter(revision) }),
    latest: flag(query, 'latest'),
    path: view.path || view.since !== undefined,
    revisionsInfo: isMeta || flag(query, 'revs_info'),
    conflicts: isMeta || flag(query, 'conflicts'),
    deletedConflicts: isMeta || flag(query, 'deleted_conflicts'),
    localSequence: flag(query, 'local_seq'),
  };
}

/** Which attachments the answer carries. `attsSince` is the parameter `atts_since`, JSON text. */
export function documentView(query: Query, attsSince: string | undefined): DocumentView {
  const path = flag(query, 'revs');
  if (attsSince === undefined) {
    return { content: flag(query, 'attachments') ? 'all' : 'stubs', since: undefined, path };
  }
  const since = json(query, 'atts_since');
  if (!Array.isArray(since)) throw failure('query_parse_error', '`atts_since` must be a JSON list of revisions');
  return { content: 'all', since: since.map((revision) => revisionParameter(String(revision))), path };
}

async function sendWithContent(
  exchange: Exchange,
  database: Database,
  document: DocumentRevision,
  view: DocumentView,
): Promise<void> {
  const wantsParts = acceptsType(exchange, 'multipart/related');
  const boundary = newBoundary();
  const contentType = wantsParts ? multipartType('related', boundary) : documentType;
  const answer = startStream(exchange, { contentType, headers: ['ETag', `"${document.revision}"`] });
  if (answer === undefined) return;
  if (wantsParts) {
    await writeRelated({ exchange, database, parts: new PartsWriter(answer, boundary) }, document, view);
  } else {
    await writeDocument(exchange, database, answer, document, view);
  }
  answer.end();
}

async function readOpenRevisions(exchange: Exchange, database: Database, id: string): Promise<void> {
  const { query } = exchange;
  const wanted = wantedRevisions(query);
  const view = documentView(query, query.get('atts_since'));
  const options = { latest: flag(query, 'latest'), path: view.path || view.since !== undefined };
  if (wanted !== 'all') await fetchMissing(exchange, database, new Map([[id, wanted]]));
  const reader = exchange.terms.documents ?? database;
  if (wanted === 'all' && isUnknown(reader, id)) return sendGrave(exchange, database, id);
  const revisions = reader.openRevisions(id, wanted, options);
  if (acceptsType(exchange, 'multipart/mixed')) await sendMixed(exchange, database, revisions, view);
  else await sendList(exchange, database, revisions, view);
}

function isUnknown(reader: DocumentReader, id: string): boolean {
  for (const _leaf of reader.openRevisions(id, 'all')) return false;
  return true;
}

/** Tells a client that coordinates that this replica has forgotten the document: that differs from never having had it. */
function sendGrave(exchange: Exchange, { leaderless }: Database, id: string): void {
  const isForClient = exchange.query.get('coordinator') === 'client';
  const tombstones = isForClient ? leaderless?.grave(id)?.leaves : undefined;
  if (tombstones === undefined) throw failure('not_found', 'missing');
  sendJson(exchange, 200, [{ grave: tombstones.map(({ revision }) => revision) }]);
}

function wantedRevisions(query: Query): 'all' | readonly string[] {
  if (query.get('open_revs') === 'all') return 'all';
  const list = json(query, 'open_revs');
  if (list === 'all') return 'all';
  if (!Array.isArray(list)) throw failure('bad_request', '`open_revs` must be `all` or a JSON list of revisions');
  return list.map((revision) => revisionParameter(String(revision)));
}

async function sendList(
  exchange: Exchange,
  database: Database,
  revisions: Iterable<OpenRevision>,
  view: DocumentView,
): Promise<void> {
  const answer = startStream(exchange);
  if (answer === undefined) return;
  let separator = '[';
  for (const revision of revisions) {
    if (revision.kind === 'missing') {
      answer.text(`${separator}${JSON.stringify({ missing: revision.revision })}`);
    } else {
      answer.text(`${separator}{"ok":`);
      await writeDocument(exchange, database, answer, revision.document, view);
      answer.text('}');
    }
    separator = ',';
    if (answer.isFull) await answer.flush();
  }
  answer.text(separator === '[' ? '[]\n' : ']\n');
  answer.end();
}

/** Parts always carry the contents of attachments, whatever the request says: CouchDB's replicator relies on that. */
async function sendMixed(
  exchange: Exchange,
  database: Database,
  revisions: Iterable<OpenRevision>,
  view: DocumentView,
): Promise<void> {
  const boundary = newBoundary();
  const answer = startStream(exchange, { contentType: multipartType('mixed', boundary) });
  if (answer === undefined) return;
  const parts = new PartsWriter(answer, boundary);
  for (const revision of revisions) {
    await writeRevisionPart({ exchange, database, parts }, revision, { ...view, content: 'all' });
    if (answer.isFull) await answer.flush();
  }
  parts.end();
  answer.end();
}

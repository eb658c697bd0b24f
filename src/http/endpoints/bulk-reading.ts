/** `_bulk_get`: named revisions of many documents, as JSON or, when asked for, as `multipart/mixed`. */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import type { OpenRevision } from '../../database/model.ts';
import type { OpenOptions } from '../../database/reading/reads.ts';
import { generationOf, parseRevision } from '../../document/graph/revision.ts';
import { hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { isLost } from '../../store/changed-on-disk.ts';
import { type DocumentView, lookupRefusal, readerRefusal, writeDocument } from '../documents/document-answer.ts';
import {
  multipartType,
  newBoundary,
  PartsWriter,
  writeErrorPart,
  writeRevisionPart,
} from '../documents/multipart-writer.ts';
import { acceptsType } from '../exchange/accepted-types.ts';
import { readJsonObject, tooManyDocuments } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { errorRow } from '../exchange/respond.ts';
import { type StreamedAnswer, startStream } from '../exchange/streamed-answer.ts';
import { asObject, member, short } from '../input/json-guard.ts';
import { flag } from '../input/query.ts';
import { fetchMissing } from '../request/roaming.ts';
import { documentView } from './document-reading.ts';

interface Wanted {
  readonly id: string;
  /** Undefined: every leaf. */
  readonly revision: string | undefined;
  readonly view: DocumentView;
}

interface Reading {
  readonly exchange: Exchange;
  readonly database: Database;
  readonly latest: boolean;
  readonly last?: OpenOptions['last'];
}

type Found =
  | { readonly kind: 'revisions'; readonly revisions: readonly OpenRevision[] }
  | { readonly kind: 'refused'; readonly error: TercetError };

interface Row {
  readonly wanted: Wanted;
  readonly found: Found;
}

/** Rows that are looked up together, and asked of other nodes in one question. */
const groupRowsMax = 250;
/** Kept small, because a client that reads slowly keeps a group in memory for a long time. */
const groupBytesMax = 65_536;

export async function readBulk(exchange: Exchange, database: Database): Promise<void> {
  const documents = member(await readJsonObject(exchange), 'docs');
  if (!Array.isArray(documents)) throw failure('bad_request', 'Missing JSON list of `docs`.');
  if (documents.length > limits.bulkDocumentsMax) throw tooManyDocuments();
  const reading = { exchange, database, latest: flag(exchange.query, 'latest') };
  const wanted: Wanted[] = [];
  for (const item of documents) {
    wanted.push(parseWanted(exchange, item));
    const turn = yieldIfDue(exchange.tenant);
    if (turn !== undefined) await turn;
  }
  const kind = partsKind(exchange);
  if (kind !== undefined) await sendParts(reading, wanted, kind);
  else await sendRows(reading, wanted);
}

/** Undefined for a client that takes JSON. */
function partsKind(exchange: Exchange): 'mixed' | 'related' | undefined {
  if (acceptsType(exchange, 'application/json')) return undefined;
  if (acceptsType(exchange, 'multipart/mixed')) return 'mixed';
  return acceptsType(exchange, 'multipart/related') ? 'related' : undefined;
}

function parseWanted(exchange: Exchange, item: unknown): Wanted {
  const object = asObject(item, 'Each of `docs` must be a JSON object.');
  const id = short(member(object, 'id'));
  const revision = short(member(object, 'rev'));
  const since = member(object, 'atts_since');
  if (typeof id !== 'string') throw failure('bad_request', 'Each of `docs` needs an `id`, a string.');
  if (revision !== undefined && typeof revision !== 'string') throw failure('bad_request', '`rev` must be a string.');
  const view = documentView(exchange.query, undefined);
  if (!Array.isArray(since)) return { id, revision, view };
  if (since.length > limits.clusterRevisionsMax) throw failure('bad_request', '`atts_since` has too many items.');
  const known = since
    .map((text) => (typeof text === 'string' ? parseRevision(text) : undefined))
    .filter((rev) => rev !== undefined);
  return { id, revision, view: { ...view, since: known } };
}

/** Rows in the order of the request. Missing revisions are fetched from other nodes first. */
async function* lookedUp(reading: Reading, wanted: readonly Wanted[]): AsyncGenerator<Row> {
  let group: Row[] = [];
  let bytes = 0;
  /** Serves the rows that are read without a pause between them. */
  let moment: Reading | undefined;
  const { response, shared } = reading.exchange;
  for (const [index, one] of wanted.entries()) {
    const turn = shared.answers.turn(response) ?? yieldIfDue(reading.exchange.tenant);
    if (turn !== undefined) {
      moment = undefined;
      await turn;
    }
    moment ??= { ...reading, last: {} };
    const found = find(moment, one);
    group.push({ wanted: one, found });
    const foundBytes = bytesOf(found);
    shared.answers.read(foundBytes);
    bytes += foundBytes;
    if (group.length < groupRowsMax && bytes < groupBytesMax && index < wanted.length - 1) continue;
    moment = undefined;
    const missing = namedAndMissing(group);
    await fetchMissing(reading.exchange, reading.database, missing);
    for (const row of group) yield missing.has(row.wanted.id) ? { ...row, found: findAgain(reading, row.wanted) } : row;
    group = [];
    bytes = 0;
  }
}

function bytesOf(found: Found): number {
  if (found.kind === 'refused') return 0;
  return found.revisions.reduce((sum, one) => sum + (one.kind === 'found' ? one.document.body.length : 0), 0);
}

function isMissing(found: Found): boolean {
  if (found.kind === 'refused') return isLost(found.error);
  return found.revisions.some(({ kind }) => kind === 'missing');
}

function namedAndMissing(rows: readonly Row[]): ReadonlyMap<string, readonly string[]> {
  const named = new Map<string, string[]>();
  for (const { found, wanted } of rows) {
    const { id, revision } = wanted;
    if (revision === undefined || parseRevision(revision) === undefined || !isMissing(found)) continue;
    const ofOne = named.get(id);
    if (ofOne === undefined) named.set(id, [revision]);
    else ofOne.push(revision);
  }
  return named;
}

/** Finds one row. A tombstone counts as found, and a missing revision does not end the client's batch. */
function find(reading: Reading, wanted: Wanted): Found {
  try {
    return lookUp(reading, wanted);
  } catch (error) {
    // A damaged document fails alone, so that a replicator still gets the others.
    if (error instanceof TercetError && isLost(error)) return { kind: 'refused', error };
    throw error;
  }
}

/**
 * A busy document may forget a merged branch (old-branches.ts) after a replicator has listed its end, and PouchDB gives up its whole pull at
 * a missing revision. The latest form of such a branch is the winner.
 */
function findAgain(reading: Reading, wanted: Wanted): Found {
  const found = find(reading, wanted);
  const revision = parseRevision(wanted.revision ?? '');
  const isEnd = reading.latest && revision !== undefined && hasDerivedForm(revision);
  if (!isEnd || found.kind === 'refused' || !isMissing(found)) return found;
  const [best] = reading.database.openRevisions(wanted.id, 'all');
  const winner = best?.kind === 'found' ? best.document.revision : revision;
  return generationOf(winner) > generationOf(revision) ? find(reading, { ...wanted, revision: winner }) : found;
}

function lookUp(reading: Reading, wanted: Wanted): Found {
  const { exchange, database, last, latest } = reading;
  const { id, revision, view } = wanted;
  const refusal = lookupRefusal(exchange, database, id);
  if (refusal !== undefined) return { kind: 'refused', error: refusal };
  const path = view.path || view.since !== undefined;
  if (revision === undefined) {
    const revisions = database.readOpenRevisions(id, 'all', { path });
    return revisions.length === 0 ? { kind: 'refused', error: missing() } : { kind: 'revisions', revisions };
  }
  if (parseRevision(revision) === undefined) {
    return { kind: 'refused', error: failure('bad_request', 'Invalid rev format') };
  }
  return { kind: 'revisions', revisions: database.readOpenRevisions(id, [revision], { last, latest, path }) };
}

async function sendRows(reading: Reading, wanted: readonly Wanted[]): Promise<void> {
  const answer = startStream(reading.exchange);
  if (answer === undefined) return;
  let separator = '{"results":[\n';
  for await (const { found, wanted: item } of lookedUp(reading, wanted)) {
    answer.text(`${separator}{"id":${JSON.stringify(item.id)},"docs":[`);
    separator = ',\n';
    const revisions = found.kind === 'revisions' ? found.revisions : [];
    if (revisions.length === 0) answer.text(errorItem(item, found.kind === 'refused' ? found.error : missing()));
    for (const [place, revision] of revisions.entries()) {
      if (place > 0) answer.text(',');
      const pending = writeItem(reading, answer, { wanted: item, revision });
      if (pending !== undefined) await pending;
    }
    answer.text(']}');
    if (answer.isFull) await answer.flush();
    const turn = yieldIfDue(reading.exchange.tenant);
    if (turn !== undefined) await turn;
  }
  answer.text(wanted.length === 0 ? '{"results":[]}\n' : '\n]}\n');
  answer.end();
}

function writeItem(
  { exchange, database }: Reading,
  answer: StreamedAnswer,
  { wanted, revision }: { readonly wanted: Wanted; readonly revision: OpenRevision },
): Promise<void> | undefined {
  if (revision.kind === 'missing') {
    answer.text(errorItem({ ...wanted, revision: revision.revision }, missing()));
    return undefined;
  }
  const refusal = readerRefusal(exchange, database, revision.document);
  if (refusal !== undefined) {
    answer.text(errorItem(wanted, refusal));
    return undefined;
  }
  answer.text('{"ok":');
  const pending = writeDocument(exchange, database, answer, revision.document, wanted.view);
  if (pending !== undefined) return pending.then(() => answer.text('}'));
  answer.text('}');
  return undefined;
}

/** Parts always carry the contents of attachments, whatever the request says, as with `open_revs`. */
async function sendParts(reading: Reading, wanted: readonly Wanted[], kind: 'mixed' | 'related'): Promise<void> {
  const { database, exchange } = reading;
  const boundary = newBoundary();
  const answer = startStream(exchange, { contentType: multipartType(kind, boundary) });
  if (answer === undefined) return;
  const parts = new PartsWriter(answer, boundary);
  for await (const { found, wanted: item } of lookedUp(reading, wanted)) {
    const revisions = found.kind === 'revisions' ? found.revisions : [];
    if (found.kind === 'refused') writeErrorPart(parts, errorBody(item, found.error));
    for (const revision of revisions) {
      const refusal = revision.kind === 'found' ? readerRefusal(exchange, database, revision.document) : missing();
      if (refusal !== undefined) writeErrorPart(parts, errorBody(item, refusal));
      else await writeRevisionPart({ exchange, database, parts }, revision, { ...item.view, content: 'all' });
      if (answer.isFull) await answer.flush();
    }
  }
  parts.end();
  answer.end();
}

function missing(): TercetError {
  return failure('not_found', 'missing');
}

function errorBody(wanted: Wanted, error: TercetError): object {
  return { id: wanted.id, rev: wanted.revision ?? 'undefined', ...errorRow(error) };
}

function errorItem(wanted: Wanted, error: TercetError): string {
  return JSON.stringify({ error: errorBody(wanted, error) });
}

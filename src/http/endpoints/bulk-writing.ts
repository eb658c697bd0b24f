/** `_bulk_docs`: many documents in one request. Each is written or refused by itself. */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import type { AttachmentEdit, DocumentEdit, EditOutcome, ReplicatedRevision } from '../../database/model.ts';
import { isJsonObject } from '../../document/json/json-values.ts';
import { failure, onceBegun, TercetError } from '../../errors/errors.ts';
import { SideBySide } from '../../runtime/side-by-side.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { JsonObject } from '../../services/services.ts';
import { insertFromDevice, parseDevice, type SendingDevice } from '../devices/device-writes.ts';
import { requireDesign } from '../documents/design-document.ts';
import {
  admit,
  documentEdit,
  type IncomingDocument,
  inlineBytes,
  needsAdmission,
  parseIncoming,
  refuseHalfCharacters,
  refuseHopeless,
  replicatedRevision,
  revisionMissing,
  storeAttachments,
  storedTogetherBytes,
} from '../documents/document-input.ts';
import { longBody, type MadeBody } from '../documents/long-documents.ts';
import { withPostedDocuments } from '../documents/posted-documents.ts';
import { writeEdits } from '../documents/repeated-writes.ts';
import { tooManyDocuments } from '../exchange/body.ts';
import { countRefusal } from '../exchange/counters.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { errorRow } from '../exchange/respond.ts';
import { sendList } from '../exchange/streamed-answer.ts';
import { asObject, member, short } from '../input/json-guard.ts';
import { flag } from '../input/query.ts';
import { isReader, requireReplicatedWrite } from '../request/gate.ts';
import { idempotencyKeyOf } from '../request/idempotency.ts';
import { applyLocal, type LocalWrite, parseLocal } from './local-documents.ts';

/**
 * A row of the request after parsing. As in CouchDB, an invalid row refuses the whole request if it is a client's own edit, unless
 * the request has `bad_rows_alone=true`. All later steps can fail only single rows.
 */
type Row =
  | { readonly kind: 'document'; readonly incoming: IncomingDocument; readonly value: JsonObject }
  | { readonly kind: 'local'; readonly write: LocalWrite }
  | Settled;

/** A row after its hooks ran and its attachments were stored. */
type Prepared =
  | {
      readonly kind: 'ready';
      readonly incoming: IncomingDocument;
      readonly attachments: readonly AttachmentEdit[];
    }
  | Settled;

interface Settled {
  readonly kind: 'settled';
  readonly result: RowResult;
}

type RowResult =
  | { readonly kind: 'written'; readonly id: string; readonly revision: string }
  | { readonly kind: 'failed'; readonly id: string; readonly error: TercetError };

const noAttachments: readonly AttachmentEdit[] = [];

export async function writeBulk(exchange: Exchange, database: Database): Promise<void> {
  await withPostedDocuments(exchange, database, 'documents', (body) => writeAll(exchange, database, body));
}

async function writeAll(exchange: Exchange, database: Database, body: JsonObject): Promise<void> {
  const documents = member(body, 'docs');
  if (!Array.isArray(documents)) throw failure('bad_request', '`docs` parameter must be an array.');
  if (documents.length > limits.bulkDocumentsMax) throw tooManyDocuments();
  const newEdits = member(body, 'new_edits') ?? true;
  if (typeof newEdits !== 'boolean') throw failure('bad_request', '`new_edits` parameter must be a boolean.');
  if (!newEdits) requireReplicatedWrite(exchange, database);
  const device = newEdits ? undefined : parseDevice(exchange, member(body, 'device'));
  const rows: Row[] = [];
  for (const value of documents) {
    const making = longBody(exchange, value);
    const row = { value, madeBody: making && (await making) };
    rows.push(newEdits ? parseEdit(exchange, row, rows.length) : parseReplicated(exchange, row));
    const turn = yieldIfDue(exchange.tenant);
    if (turn !== undefined) await turn;
  }
  if (newEdits && member(body, 'all_or_nothing') === true) {
    return sendList(exchange, { status: 417, around: ['[', ']'] }, rows, (row) => JSON.stringify(notTogether(row)));
  }
  const results = await writeRows(exchange, database, { rows, newEdits }, device);
  for (const result of results)
    if (result.kind === 'failed' && result.error.limit !== undefined)
      countRefusal(exchange.shared.counters, result.error.limit);
  const hasFailed = !newEdits && results.some((result) => result.kind === 'failed');
  const named = hasFailed ? revisionsNamed(documents) : undefined;
  await sendList(exchange, { status: 201, around: ['[', ']'] }, results, (result) =>
    JSON.stringify(resultRow(result, named?.get(result.id))),
  );
}

/** The answer that CouchDB gives to `all_or_nothing`: nothing was written. */
function notTogether(row: Row): object {
  const id = row.kind === 'document' ? row.incoming.id : row.kind === 'local' ? row.write.id : row.result.id;
  return { id, error: 'not_implemented', reason: 'all_or_nothing is not supported' };
}

async function writeRows(
  exchange: Exchange,
  database: Database,
  { rows, newEdits }: { readonly rows: readonly Row[]; readonly newEdits: boolean },
  device: SendingDevice | undefined,
): Promise<RowResult[]> {
  const prepared: Prepared[] = new Array(rows.length);
  const preparing = new SideBySide(storedTogetherBytes);
  const isOfReader = isReader(exchange, database);
  try {
    for (const [place, row] of rows.entries()) {
      const work = async (): Promise<void> => {
        prepared[place] = await prepare(exchange, database, { row, newEdits });
      };
      // Rows with a hook go one after the other: many passwords that are hashed at once would fill the queue, and some would be
      // refused.
      if (isOfReader || row.kind !== 'document' || needsAdmission(exchange, database, row.incoming.id)) await work();
      else if (row.incoming.parsed.attachments.length === 0) prepared[place] = ready(row);
      else await preparing.begin(attachedBytes(exchange, row), work);
      const turn = yieldIfDue(exchange.tenant);
      if (turn !== undefined) await turn;
    }
    await preparing.allDone();
    return newEdits ? await edit(exchange, database, prepared) : await insert(exchange, database, prepared, device);
  } catch (cause) {
    await preparing.allDone().catch(() => undefined);
    // `_local` documents are written before all others, so the request may have changed something already.
    const isBegun = prepared.some((row) => row.kind === 'settled' && row.result.kind === 'written');
    throw isBegun ? onceBegun(cause) : cause;
  }
}

/** A document of the request, with its canonical body if that was made already. */
interface Arrived {
  readonly value: unknown;
  readonly madeBody: MadeBody | undefined;
}

function parseRow(exchange: Exchange, { value, madeBody }: Arrived, place: number): Row {
  const object = asObject(value, 'Document must be a JSON object');
  const id = member(object, '_id');
  if (typeof id === 'string' && id.startsWith('_local/'))
    return { kind: 'local', write: parseLocal(exchange, object, madeBody) };
  const parsed = parseIncoming(exchange, object, madeBody);
  const named = parsed.id ?? idempotencyKeyOf(exchange, place) ?? exchange.shared.newId();
  return { kind: 'document', incoming: { id: named, parsed }, value: object };
}

function parseEdit(exchange: Exchange, arrived: Arrived, place: number): Row {
  try {
    const row = parseRow(exchange, arrived, place);
    if (row.kind === 'document') refuseHalfCharacters(row.incoming);
    return row;
  } catch (error) {
    if (!(error instanceof TercetError) || error.status >= 500) throw error;
    // A document beyond a limit for users is well formed, and always fails alone.
    if (error.code !== 'forbidden' && !flag(exchange.query, 'bad_rows_alone')) throw error;
    const id = isJsonObject(arrived.value) ? member(arrived.value, '_id') : undefined;
    return { kind: 'settled', result: { kind: 'failed', id: typeof id === 'string' ? id : '', error } };
  }
}

/** A replicated document that breaks a rule fails alone: its sender cannot mend it, and the others must not wait for it. */
function parseReplicated(exchange: Exchange, arrived: Arrived): Row {
  const object = asObject(arrived.value, 'Document must be a JSON object');
  // The row of a refused document repeats these two.
  const [id, revision] = short([member(object, '_id'), member(object, '_rev')]);
  // No replicator sends a document without a revision: it is an edit that was meant for `new_edits=true`.
  if (revision === undefined && member(object, '_revisions') === undefined) throw revisionMissing();
  try {
    const row = parseRow(exchange, arrived, 0);
    if (row.kind === 'document' && row.incoming.parsed.revision === undefined) throw revisionMissing();
    return row;
  } catch (error) {
    if (typeof id !== 'string' || !(error instanceof TercetError) || error.status >= 500) throw error;
    return { kind: 'settled', result: { kind: 'failed', id, error } };
  }
}

type DocumentRow = Extract<Row, { kind: 'document' }>;

function attachedBytes(exchange: Exchange, { incoming }: DocumentRow): number {
  return incoming.parsed.attachments.reduce((sum, input) => sum + inlineBytes(exchange, input), 0);
}

/** Most rows need no hook and no stored content, so they are ready at once. */
function ready(row: DocumentRow): Prepared {
  return { kind: 'ready', incoming: row.incoming, attachments: noAttachments };
}

async function prepare(
  exchange: Exchange,
  database: Database,
  { row, newEdits }: { readonly row: Row; readonly newEdits: boolean },
): Promise<Prepared> {
  if (row.kind === 'settled') return row;
  const id = row.kind === 'local' ? row.write.id : row.incoming.id;
  try {
    if (row.kind === 'local') {
      const revision = await applyLocal(exchange, database, row.write);
      return { kind: 'settled', result: { kind: 'written', id, revision } };
    }
    const incoming = await admit(exchange, database, row.incoming, row.value);
    if (newEdits) {
      await requireDesign(exchange, incoming);
      await refuseHopeless(exchange, database, incoming, incoming.parsed.revision);
    }
    const attachments = await storeAttachments(exchange, database, incoming);
    return { kind: 'ready', incoming, attachments };
  } catch (error) {
    // An error from 500 up is the node's fault, not the document's, and so ends the whole request. A full database is neither.
    if (!(error instanceof TercetError) || (error.status >= 500 && error.code !== 'quota_exceeded')) throw error;
    return { kind: 'settled', result: { kind: 'failed', id, error } };
  }
}

/** Results in the order of the request. */
async function edit(exchange: Exchange, database: Database, prepared: readonly Prepared[]): Promise<RowResult[]> {
  const edits: DocumentEdit[] = [];
  for (const [place, row] of prepared.entries()) {
    if (row.kind !== 'ready') continue;
    const { attachments, incoming } = row;
    edits.push(documentEdit(exchange, incoming, incoming.parsed.revision, attachments, place));
    const turn = yieldIfDue(exchange.tenant);
    if (turn !== undefined) await turn;
  }
  const outcomes = edits.length === 0 ? [] : await writeEdits(exchange, database, edits);
  let next = 0;
  return prepared.map((row) => {
    if (row.kind === 'settled') return row.result;
    const outcome = outcomes[next++] as EditOutcome;
    return outcome;
  });
}

/** Lists only failures, because a replicator takes a missing row for success. */
async function insert(
  exchange: Exchange,
  database: Database,
  prepared: readonly Prepared[],
  device: SendingDevice | undefined,
): Promise<RowResult[]> {
  const failed: RowResult[] = [];
  const revisions: ReplicatedRevision[] = [];
  for (const row of prepared) {
    if (row.kind === 'ready') revisions.push(replicatedRevision(exchange, row.incoming, row.attachments));
    else if (row.result.kind === 'failed') failed.push(row.result);
    const turn = yieldIfDue(exchange.tenant);
    if (turn !== undefined) await turn;
  }
  if (revisions.length === 0) return failed;
  const inserting =
    device === undefined
      ? database.insert(revisions, exchange.writeOptions)
      : insertFromDevice(exchange, database, device, revisions);
  return [...failed, ...(await inserting)];
}

/** The revision of each document that names one, so that a replicator's log can say which revision was refused. */
function revisionsNamed(documents: readonly JsonObject[]): ReadonlyMap<unknown, unknown> {
  const revisions = new Map<unknown, unknown>();
  for (const document of documents) {
    const [id, revision] = [member(document, '_id'), member(document, '_rev')];
    revisions.set(id, revisions.has(id) ? undefined : revision);
  }
  return revisions;
}

function resultRow(result: RowResult, rev?: unknown): object {
  if (result.kind === 'written') return { ok: true, id: result.id, rev: result.revision };
  return { id: result.id, rev, ...errorRow(result.error) };
}

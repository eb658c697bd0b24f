/** HTTP handler (routes.ts) of `_bulk_docs`: writes many edits or replicated revisions. Each may fail by itself. */

import { limits } from '../../../core/config/config.ts';
import { parseRevision, type RevisionId } from '../../../core/document/graph/revision.ts';
import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, TercetError, toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { isEndOfSide } from '../../../storage/database/admission/ends-of-sides.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AttachmentEdit, DocumentEdit, ReplicatedRevision } from '../../../storage/database/model.ts';
import { parseRevisionOrigin, withForeignOrigin } from '../../../storage/database/writing/foreign-origin.ts';
import { parseClaimedUpgrade } from '../../operations/claimed-upgrades.ts';
import { validateDesignDocument } from '../../operations/design-document.ts';
import { authorizeReplicatedWrite, isReadOnlyUser } from '../../operations/document-access.ts';
import { idempotencyKeyOf } from '../../operations/idempotency.ts';
import { writeEditsIdempotently } from '../../operations/idempotent-writes.ts';
import {
  buildDocumentEdit,
  buildReplicatedRevision,
  checkDocumentWrite,
  type IncomingDocument,
  missingRevError,
  needsAsyncWriteCheck,
  parseIncomingDocument,
  refuseLoneSurrogates,
  refuseStaleEditEarly,
} from '../../operations/incoming-document.ts';
import { checkRequestParameterSize, ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import { type CanonicalJsonBodyOrError, canonicalizeLargeDocument } from '../../operations/large-documents.ts';
import {
  type DeviceUploadMetadata,
  insertDeviceRevisions,
  parseDeviceUploadMetadata,
} from '../../sync/device-writes.ts';
import { type ExpandedPush, expandPushedDeltas } from '../../sync/pushed-deltas.ts';
import {
  concurrentAttachmentBytesMax,
  inlineAttachmentMemoryBytes,
  storeIncomingAttachments,
} from '../documents/document-input.ts';
import { readPostedDocuments } from '../documents/posted-documents.ts';
import { storeAttachmentsOfEdit } from '../documents/undone-deletions.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { incrementLimitRefusals } from '../exchange/http-counters.ts';
import { tooManyDocumentsError } from '../exchange/request-body.ts';
import { toErrorJson } from '../exchange/respond.ts';
import { sendJsonListInSlices } from '../exchange/streamed-response.ts';
import { booleanQueryParameter } from '../input/query-parameters.ts';
import {
  authorizeAndWriteLocalDocument,
  type LocalDocumentWriteRequest,
  parseLocalDocumentWrite,
} from './local-documents.ts';

interface BulkRequest {
  /** `edits` make new revisions. `revisions` were made by a replicator's source or by a device. The node refuses `all_or_nothing`. */
  readonly kind: 'edits' | 'revisions' | 'all_or_nothing';
  readonly sent: readonly unknown[];
  readonly device?: DeviceUploadMetadata | undefined;
  readonly origins?: unknown;
}

/**
 * A row of the request after parsing. As in CouchDB, an invalid row refuses the whole request if it is a client's own edit, unless
 * the request has `bad_rows_alone=true`. All later steps can fail only single rows.
 */
type Row =
  | { readonly kind: 'document'; readonly incoming: IncomingDocument; readonly value: JsonObject }
  | { readonly kind: 'local'; readonly write: LocalDocumentWriteRequest }
  | FinishedRow;

/** A row after its hooks ran and its attachments were stored. */
type PreparedRow =
  | { readonly kind: 'ready'; readonly incoming: IncomingDocument; readonly attachments: readonly AttachmentEdit[] }
  | FinishedRow;

interface FinishedRow {
  readonly kind: 'finished';
  readonly result: RowResult;
  /** The document of a failed row. */
  readonly value?: JsonObject | undefined;
}

type RowResult =
  | { readonly kind: 'written'; readonly id: string; readonly revision: string }
  | { readonly kind: 'failed'; readonly id: string; readonly error: TercetError; readonly revision?: string };

/** The fields that a device, or the replicator of another cluster, sends beside its revisions. */
interface ReplicationMetadata {
  readonly device: DeviceUploadMetadata | undefined;
  /** One for each document; see database/writing/foreign-origin.ts. */
  readonly origins: readonly unknown[];
}

const noAttachments: readonly AttachmentEdit[] = [];

export async function handleBulkDocs(exchange: HttpExchange, database: Database): Promise<void> {
  await readPostedDocuments(exchange, database, 'documents', (body) => writeAll(exchange, database, body));
}

async function writeAll(exchange: HttpExchange, database: Database, body: JsonObject): Promise<void> {
  const request = parseBulkRequest(exchange, database, body);
  const { device, kind, sent } = request;
  const newEdits = kind !== 'revisions';
  const expanded = device && (await expandPushedDeltas(exchange, database, device, sent));
  const documents = expanded?.documents ?? sent;
  const rows: Row[] = [];
  for (const value of documents) {
    const canonicalizing = canonicalizeLargeDocument(exchange, value, expanded !== undefined);
    const row = { value, canonicalBody: canonicalizing && (await canonicalizing) };
    rows.push(newEdits ? parseEdit(exchange, row, rows.length) : parseReplicated(exchange, row));
    const pause = yieldIfTimeSliceOver(exchange.tenant);
    if (pause !== undefined) await pause;
  }
  if (kind === 'all_or_nothing') {
    return sendJsonListInSlices(exchange, { status: 417, around: ['[', ']'] }, rows, (row) =>
      JSON.stringify(allOrNothingErrorRow(row)),
    );
  }
  for (const result of expanded?.refused ?? []) rows.push({ kind: 'finished', result });
  const results = await writeRows(
    exchange,
    database,
    { rows, newEdits, upgrades: body.upgrades ?? exchange.upgrades },
    replicationMetadataOf(request, expanded),
  );
  countLimitRefusals(exchange, results);
  const hasFailed = !newEdits && results.some((result) => result.kind === 'failed');
  const named = hasFailed ? revisionsNamed(documents as JsonObject[]) : undefined;
  await sendJsonListInSlices(exchange, { status: 201, around: ['[', ']'] }, results, (result) =>
    JSON.stringify(resultRow(result, named?.get(result.id))),
  );
}

/** Checks all but the documents, and the right to send revisions. */
function parseBulkRequest(exchange: HttpExchange, database: Database, body: JsonObject): BulkRequest {
  const sent = ownJsonField(body, 'docs');
  if (!Array.isArray(sent)) throw failure('bad_request', '`docs` parameter must be an array.');
  if (sent.length > limits.bulkDocumentsMax) throw tooManyDocumentsError();
  const newEdits = ownJsonField(body, 'new_edits') ?? true;
  if (typeof newEdits !== 'boolean') throw failure('bad_request', '`new_edits` parameter must be a boolean.');
  if (newEdits) return { kind: ownJsonField(body, 'all_or_nothing') === true ? 'all_or_nothing' : 'edits', sent };
  authorizeReplicatedWrite(exchange, database);
  const device = parseDeviceUploadMetadata(exchange, database, ownJsonField(body, 'device'));
  return { kind: 'revisions', sent, device, origins: ownJsonField(body, 'origins') };
}

function replicationMetadataOf(
  { device, origins }: BulkRequest,
  expanded: ExpandedPush | undefined,
): ReplicationMetadata {
  // Origins go by position, and a refused delta shifts the documents after it.
  if (expanded !== undefined) return { device: expanded.device, origins: [] };
  return { device, origins: Array.isArray(origins) ? origins : [] };
}

function countLimitRefusals({ shared }: HttpExchange, results: readonly RowResult[]): void {
  for (const result of results)
    if (result.kind === 'failed' && result.error.limit !== undefined)
      incrementLimitRefusals(shared.counters, result.error.limit);
}

/** The answer that CouchDB gives to `all_or_nothing`: nothing was written. */
function allOrNothingErrorRow(row: Row): object {
  const id = row.kind === 'document' ? row.incoming.id : row.kind === 'local' ? row.write.id : row.result.id;
  return { id, error: 'not_implemented', reason: 'all_or_nothing is not supported' };
}

async function writeRows(
  exchange: HttpExchange,
  database: Database,
  {
    rows,
    newEdits,
    upgrades,
  }: { readonly rows: readonly Row[]; readonly newEdits: boolean; readonly upgrades: unknown },
  metadata: ReplicationMetadata,
): Promise<RowResult[]> {
  const prepared: PreparedRow[] = new Array(rows.length);
  const preparing = new BoundedTaskGroup(concurrentAttachmentBytesMax);
  const isOfReader = isReadOnlyUser(exchange, database);
  try {
    for (const [index, row] of rows.entries()) {
      const work = async (): Promise<void> => {
        prepared[index] = await prepare(exchange, database, row, newEdits);
      };
      // Rows with a hook go one after the other: many passwords that are hashed at once would fill the queue, and some would be
      // refused.
      if (isOfReader || row.kind !== 'document' || needsAsyncWriteCheck(exchange, database, row.incoming.id))
        await work();
      else if (row.incoming.parsed.attachments.length === 0) prepared[index] = ready(row.incoming);
      else await preparing.begin(attachedBytes(exchange, row.incoming), work);
      const pause = yieldIfTimeSliceOver(exchange.tenant);
      if (pause !== undefined) await pause;
    }
    await preparing.allDone();
    return newEdits
      ? await edit(exchange, database, prepared, upgrades)
      : await insert(exchange, database, prepared, metadata);
  } catch (cause) {
    await preparing.allDone().catch(() => undefined);
    // `_local` documents are written before all others, so the request may have changed something already.
    const isBegun = prepared.some((row) => row.kind === 'finished' && row.result.kind === 'written');
    throw isBegun ? toUnknownOutcomeError(cause) : cause;
  }
}

/** A document of the request, with its canonical body if that was made already. */
interface RawRow {
  readonly value: unknown;
  readonly canonicalBody: CanonicalJsonBodyOrError | undefined;
}

function parseRow(exchange: HttpExchange, { value, canonicalBody }: RawRow, index: number): Row {
  const object = requireJsonObject(value, 'Document must be a JSON object');
  const id = ownJsonField(object, '_id');
  if (typeof id === 'string' && id.startsWith('_local/'))
    return { kind: 'local', write: parseLocalDocumentWrite(exchange, object, canonicalBody) };
  const parsed = parseIncomingDocument(exchange, object, canonicalBody);
  const named = parsed.id ?? idempotencyKeyOf(exchange, index) ?? exchange.shared.newId();
  return { kind: 'document', incoming: { id: named, parsed }, value: object };
}

function parseEdit(exchange: HttpExchange, rawRow: RawRow, index: number): Row {
  try {
    const row = parseRow(exchange, rawRow, index);
    if (row.kind === 'document') refuseLoneSurrogates(row.incoming);
    return row;
  } catch (error) {
    if (!(error instanceof TercetError) || error.status >= 500) throw error;
    // A document beyond a limit for users is well formed, and always fails alone.
    if (error.code !== 'forbidden' && !booleanQueryParameter(exchange.query, 'bad_rows_alone')) throw error;
    const id = isJsonObject(rawRow.value) ? ownJsonField(rawRow.value, '_id') : undefined;
    return { kind: 'finished', result: { kind: 'failed', id: typeof id === 'string' ? id : '', error } };
  }
}

/** A replicated document that breaks a rule fails alone: its sender cannot repair it, and the others must not wait for it. */
function parseReplicated(exchange: HttpExchange, rawRow: RawRow): Row {
  const object = requireJsonObject(rawRow.value, 'Document must be a JSON object');
  // The row of a refused document repeats these two.
  const [id, revision] = checkRequestParameterSize([ownJsonField(object, '_id'), ownJsonField(object, '_rev')]);
  // No replicator sends a document without a revision: it is an edit that was meant for `new_edits=true`.
  if (revision === undefined && ownJsonField(object, '_revisions') === undefined) throw missingRevError();
  try {
    const row = parseRow(exchange, rawRow, 0);
    if (row.kind === 'document' && row.incoming.parsed.revision === undefined) throw missingRevError();
    return row;
  } catch (error) {
    if (typeof id !== 'string' || !(error instanceof TercetError) || error.status >= 500) throw error;
    return { kind: 'finished', result: { kind: 'failed', id, error }, value: object };
  }
}

function attachedBytes(exchange: HttpExchange, { parsed }: IncomingDocument): number {
  return parsed.attachments.reduce((sum, input) => sum + inlineAttachmentMemoryBytes(exchange, input), 0);
}

/** Most rows need no hook and no stored content, so they are ready at once. */
function ready(incoming: IncomingDocument): PreparedRow {
  return { kind: 'ready', incoming, attachments: noAttachments };
}

async function prepare(exchange: HttpExchange, database: Database, row: Row, newEdits: boolean): Promise<PreparedRow> {
  if (row.kind === 'finished') return row;
  const id = row.kind === 'local' ? row.write.id : row.incoming.id;
  try {
    if (row.kind === 'local') {
      const revision = await authorizeAndWriteLocalDocument(exchange, database, row.write);
      return { kind: 'finished', result: { kind: 'written', id, revision } };
    }
    const incoming = await checkDocumentWrite(exchange, database, row.incoming, row.value);
    if (newEdits) {
      await validateDesignDocument(exchange, incoming);
      await refuseStaleEditEarly(exchange, database, incoming, incoming.parsed.revision);
    }
    const attachments = await (newEdits ? storeAttachmentsOfEdit : storeIncomingAttachments)(
      exchange,
      database,
      incoming,
    );
    return { kind: 'ready', incoming, attachments };
  } catch (error) {
    // An error from 500 up is the node's fault, not the document's, and so ends the whole request. A full database is neither.
    if (!(error instanceof TercetError) || (error.status >= 500 && error.code !== 'quota_exceeded')) throw error;
    const value = row.kind === 'document' ? row.value : undefined;
    return { kind: 'finished', result: { kind: 'failed', id, error }, value };
  }
}

/** Results in the order of the request. */
async function edit(
  exchange: HttpExchange,
  database: Database,
  prepared: readonly PreparedRow[],
  upgrades: unknown,
): Promise<RowResult[]> {
  const edits: DocumentEdit[] = [];
  let requestKey: string | undefined;
  for (const [index, row] of prepared.entries()) {
    if (row.kind !== 'ready') continue;
    const { attachments, incoming } = row;
    requestKey ??= idempotencyKeyOf(exchange);
    const upgrade = parseClaimedUpgrade(upgrades, index);
    edits.push(
      buildDocumentEdit(exchange, incoming, incoming.parsed.revision, attachments, { index, requestKey }, upgrade),
    );
    const pause = yieldIfTimeSliceOver(exchange.tenant);
    if (pause !== undefined) await pause;
  }
  const outcomes = edits.length === 0 ? [] : await writeEditsIdempotently(exchange, database, edits);
  let next = 0;
  return prepared.map((row) => (row.kind === 'finished' ? row.result : outcomes[next++]!));
}

/** Lists only failures, because a replicator takes a missing row for success. */
async function insert(
  exchange: HttpExchange,
  database: Database,
  prepared: readonly PreparedRow[],
  { device, origins }: ReplicationMetadata,
): Promise<RowResult[]> {
  const failed: RowResult[] = [];
  const refused = new Map<string, readonly RevisionId[] | undefined>();
  const revisions: ReplicatedRevision[] = [];
  for (const [index, row] of prepared.entries()) {
    if (row.kind === 'ready') {
      const revision = buildReplicatedRevision(exchange, row.incoming, row.attachments);
      revisions.push(withForeignOrigin(database, revision, parseRevisionOrigin(origins[index])));
    } else if (row.result.kind === 'failed') {
      failed.push(row.result);
      refused.set(row.result.id, liveRevisionsOf(row) ?? refused.get(row.result.id));
    }
    const pause = yieldIfTimeSliceOver(exchange.tenant);
    if (pause !== undefined) await pause;
  }
  // These failures name no revision, so each answers for its whole document, whose tombstones may rely on it.
  const taken = revisions.flatMap((each) => {
    if (!each.deleted || !refused.has(each.id)) return each;
    return isEndOfSide(each) ? [] : { ...each, reliesOn: refused.get(each.id) };
  });
  if (taken.length === 0) return failed;
  const inserting =
    device === undefined
      ? database.insert(taken, exchange.writeOptions)
      : insertDeviceRevisions(exchange, database, device, taken);
  return [...failed, ...(await inserting).filter(({ id }) => !refused.has(id))];
}

function liveRevisionsOf({ value = {} }: FinishedRow): readonly RevisionId[] | undefined {
  if (ownJsonField(value, '_deleted') === true) return undefined;
  const path = ownJsonField(value, '_revisions');
  const { ids, start } = isJsonObject(path) ? path : {};
  const hasPath = typeof start === 'number' && Array.isArray(ids) && typeof ids[0] === 'string';
  const named = hasPath ? `${start}-${ids[0]}` : ownJsonField(value, '_rev');
  const revision = typeof named === 'string' ? parseRevision(named) : undefined;
  return revision && [revision];
}

/** The revision of each document that names one, so that a replicator's log can say which revision was refused. */
function revisionsNamed(documents: readonly JsonObject[]): ReadonlyMap<unknown, unknown> {
  const revisions = new Map<unknown, unknown>();
  for (const document of documents) {
    const [id, revision] = [ownJsonField(document, '_id'), ownJsonField(document, '_rev')];
    revisions.set(id, revisions.has(id) ? undefined : revision);
  }
  return revisions;
}

function resultRow(result: RowResult, rev?: unknown): object {
  if (result.kind === 'written') return { ok: true, id: result.id, rev: result.revision };
  return { id: result.id, rev: result.revision ?? rev, ...toErrorJson(result.error) };
}

/** HTTP handler (routes.ts) of `_transact`: writes several documents atomically if the client's reads are current. */

import { createHash } from 'node:crypto';
import { limits } from '../../../core/config/config.ts';
import { usesLogReplication } from '../../../core/config/strategies.ts';
import { checkDocumentId } from '../../../core/document/document.ts';
import { type JsonObject, keysInSourceOrder } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentEdit } from '../../../storage/database/model.ts';
import type { MultiDocumentTransaction } from '../../../storage/database/writing/transaction.ts';
import {
  buildDocumentEdit,
  checkDocumentWrite,
  type IncomingDocument,
  parseIncomingDocument,
  parseRevisionParameter,
  refuseLoneSurrogates,
} from '../documents/document-input.ts';
import { transactIdempotently } from '../documents/idempotent-writes.ts';
import { canonicalizeLargeDocument } from '../documents/large-documents.ts';
import { checkTransactionRevisionCount } from '../documents/touched-revisions.ts';
import { storeAttachmentsOfEdit } from '../documents/undone-deletions.ts';
import { withDocumentsFromRequestBody } from '../exchange/attachment-spooler.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { requireJsonContentType } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { checkRequestParameterSize, ownJsonField, requireJsonObject } from '../input/request-json.ts';
import { idempotencyKeyOf } from '../request/idempotency.ts';

export async function handleTransaction(exchange: HttpExchange, database: Database): Promise<void> {
  const replication = exchange.services.databases.replication(database.name);
  if (!usesLogReplication(replication))
    throw failure(
      'bad_request',
      `A transaction needs a single-leader database, and this one is ${replication.strategy}.`,
    );
  requireJsonContentType(exchange);
  await withDocumentsFromRequestBody(exchange, database, 'documents', async (value) => {
    const transaction = await transactionOf(exchange, database, requireJsonObject(value));
    const ids = transaction.edits.map(({ id }) => id);
    await checkTransactionRevisionCount(exchange, database, ids);
    const revisions = await transactIdempotently(exchange, database, transaction);
    const rows = ids.map((id, index) => ({ ok: true, id, rev: revisions[index] }));
    sendJsonResponse(exchange, 201, rows);
  });
}

async function transactionOf(
  exchange: HttpExchange,
  database: Database,
  body: JsonObject,
): Promise<MultiDocumentTransaction> {
  // With a misspelt `reads`, the documents would be written without their condition.
  const unknownField = keysInSourceOrder(body).find((name) => name !== 'reads' && name !== 'docs');
  if (unknownField !== undefined)
    throw failure(
      'bad_request',
      `A transaction has \`reads\` and \`docs\`, not ${JSON.stringify(checkRequestParameterSize(unknownField))}.`,
    );
  const reads = parseReads(ownJsonField(body, 'reads') ?? {});
  const edits: DocumentEdit[] = [];
  for (const incoming of await admitAll(exchange, database, ownJsonField(body, 'docs') ?? [])) {
    const attachments = await storeAttachmentsOfEdit(exchange, database, incoming);
    edits.push(buildDocumentEdit(exchange, incoming, incoming.parsed.revision, attachments));
  }
  return idempotencyKeyOf(exchange) === undefined ? { reads, edits } : withCommonKey({ reads, edits });
}

function parseReads(value: unknown): MultiDocumentTransaction['reads'] {
  const form = '`reads` must be an object with a revision, or null, for each id.';
  const reads = requireJsonObject(value, form);
  if (keysInSourceOrder(reads).length > limits.transactionReadsMax)
    throw failure('too_large', `A transaction reads at most ${limits.transactionReadsMax} documents.`, {
      limit: 'transactionReadsMax',
    });
  return new Map(
    Object.entries(reads).map(([id, revision]) => {
      requireOrdinary(id);
      if (revision !== null && typeof revision !== 'string') throw failure('bad_request', form);
      return [id, revision === null ? undefined : parseRevisionParameter(revision)];
    }),
  );
}

async function admitAll(
  exchange: HttpExchange,
  database: Database,
  values: unknown,
): Promise<Iterable<IncomingDocument>> {
  if (!Array.isArray(values)) throw failure('bad_request', '`docs` parameter must be an array.');
  if (values.length > limits.transactionWritesMax)
    throw failure('too_large', `A transaction writes at most ${limits.transactionWritesMax} documents.`, {
      limit: 'transactionWritesMax',
    });
  const admitted = new Map<string, IncomingDocument>();
  let bytes = 0;
  for (const [index, value] of values.entries()) {
    const parsed = parseIncomingDocument(exchange, value, await canonicalizeLargeDocument(exchange, value));
    const id = parsed.id ?? idempotencyKeyOf(exchange, index) ?? exchange.shared.newId();
    requireOrdinary(id);
    if (admitted.has(id)) throw failure('bad_request', `The transaction writes ${JSON.stringify(id)} twice.`);
    bytes += parsed.body.length;
    if (bytes > limits.transactionBytesMax)
      throw failure('too_large', `The documents of a transaction have at most ${limits.transactionBytesMax} bytes.`, {
        limit: 'transactionBytesMax',
      });
    refuseLoneSurrogates({ id, parsed });
    admitted.set(id, await checkDocumentWrite(exchange, database, { id, parsed }, value));
    const pause = yieldIfTimeSliceOver(exchange.tenant);
    if (pause !== undefined) await pause;
  }
  return admitted.values();
}

function requireOrdinary(id: string): void {
  checkDocumentId(id, limits.documentIdBytesMax);
  if (id.startsWith('_'))
    throw failure('bad_request', `A transaction takes no design or local documents, such as ${JSON.stringify(id)}.`);
}

/** Two transactions with one key may have an edit in common. That edit must not make the second one look like a repetition. */
function withCommonKey({ edits, reads }: MultiDocumentTransaction): MultiDocumentTransaction {
  const digest = createHash('sha256').update(JSON.stringify([...reads].sort()));
  for (const { attachments, base, body, deleted, id, idempotencyKey } of edits) {
    const contents = attachments.map((one) => [one.name, one.kind === 'stored' && one.blob.blob]).sort();
    digest.update(JSON.stringify([idempotencyKey, id, base, deleted, contents])).update(body);
  }
  const idempotencyKey = digest.digest('hex');
  return { reads, edits: edits.map((edit) => ({ ...edit, idempotencyKey })) };
}

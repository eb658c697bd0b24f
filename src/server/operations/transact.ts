/** The operation that writes several documents atomically if the caller's reads are current. */

import { createHash } from 'node:crypto';
import { limits } from '../../core/config/config.ts';
import { usesLogReplication } from '../../core/config/strategies.ts';
import { checkDocumentId } from '../../core/document/document.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { keysInSourceOrder } from '../../core/document/json/json-values.ts';
import { failure } from '../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentEdit } from '../../storage/database/model.ts';
import type { MultiDocumentTransaction } from '../../storage/database/writing/transaction.ts';
import type { Caller } from './caller.ts';
import { parseClaimedUpgrade } from './claimed-upgrades.ts';
import { idempotencyKeyOf } from './idempotency.ts';
import { transactIdempotently } from './idempotent-writes.ts';
import type { AttachmentStorer, IncomingDocument } from './incoming-document.ts';
import {
  buildDocumentEdit,
  checkDocumentWrite,
  parseIncomingDocument,
  parseRevisionParameter,
  refuseLoneSurrogates,
} from './incoming-document.ts';
import { checkRequestParameterSize, ownJsonField, requireJsonObject } from './json-arguments.ts';
import { canonicalizeLargeDocument } from './large-documents.ts';
import { checkTransactionRevisionCount } from './touched-revisions.ts';

export interface TransactionArguments {
  /** `reads` and `docs`, as the client sent them. */
  readonly body: unknown;
  readonly storeAttachments: AttachmentStorer;
}

/** Gives a row for each document. @throws TercetError `conflict`, `bad_request`, `too_large`, ... */
export async function transactForCaller(
  caller: Caller,
  database: Database,
  { body, storeAttachments }: TransactionArguments,
): Promise<readonly object[]> {
  const replication = caller.services.databases.replication(database.name);
  if (!usesLogReplication(replication))
    throw failure(
      'bad_request',
      `A transaction needs a single-leader database, and this one is ${replication.strategy}.`,
    );
  const transaction = await transactionOf(caller, database, requireJsonObject(body), storeAttachments);
  const ids = transaction.edits.map(({ id }) => id);
  await checkTransactionRevisionCount(caller, database, ids);
  const revisions = await transactIdempotently(caller, database, transaction);
  return ids.map((id, index) => ({ ok: true, id, rev: revisions[index] }));
}

async function transactionOf(
  caller: Caller,
  database: Database,
  body: JsonObject,
  storeAttachments: AttachmentStorer,
): Promise<MultiDocumentTransaction> {
  // With a misspelt `reads`, the documents would be written without their condition.
  const unknownField = keysInSourceOrder(body).find((name) => !['reads', 'docs', 'upgrades'].includes(name));
  if (unknownField !== undefined)
    throw failure(
      'bad_request',
      `A transaction has \`reads\` and \`docs\`, not ${JSON.stringify(checkRequestParameterSize(unknownField))}.`,
    );
  const reads = parseReads(ownJsonField(body, 'reads') ?? {});
  const edits: DocumentEdit[] = [];
  for (const incoming of await admitAll(caller, database, ownJsonField(body, 'docs') ?? [])) {
    const attachments = incoming.parsed.attachments.length === 0 ? [] : await storeAttachments(incoming);
    const upgrade = parseClaimedUpgrade(body.upgrades ?? caller.upgrades, edits.length);
    edits.push(buildDocumentEdit(caller, incoming, incoming.parsed.revision, attachments, undefined, upgrade));
  }
  return idempotencyKeyOf(caller) === undefined ? { reads, edits } : withCommonKey({ reads, edits });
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

async function admitAll(caller: Caller, database: Database, values: unknown): Promise<Iterable<IncomingDocument>> {
  if (!Array.isArray(values)) throw failure('bad_request', '`docs` parameter must be an array.');
  if (values.length > limits.transactionWritesMax)
    throw failure('too_large', `A transaction writes at most ${limits.transactionWritesMax} documents.`, {
      limit: 'transactionWritesMax',
    });
  const admitted = new Map<string, IncomingDocument>();
  let bytes = 0;
  for (const [index, value] of values.entries()) {
    const parsed = parseIncomingDocument(caller, value, await canonicalizeLargeDocument(caller, value));
    const id = parsed.id ?? idempotencyKeyOf(caller, index) ?? caller.newId();
    requireOrdinary(id);
    if (admitted.has(id)) throw failure('bad_request', `The transaction writes ${JSON.stringify(id)} twice.`);
    bytes += parsed.body.length;
    if (bytes > limits.transactionBytesMax)
      throw failure('too_large', `The documents of a transaction have at most ${limits.transactionBytesMax} bytes.`, {
        limit: 'transactionBytesMax',
      });
    refuseLoneSurrogates({ id, parsed });
    admitted.set(id, await checkDocumentWrite(caller, database, { id, parsed }, value));
    const pause = yieldIfTimeSliceOver(caller.tenant);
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

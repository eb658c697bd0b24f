/**
 * HTTP handlers (routes.ts) of `/{db}/_restore`, to which `tercet restore` sends the documents of a backup. They are
 * for server admins alone.
 *
 * The cluster accepted each of these revisions once. So they enter like copies from another node: without an author for a validation
 * function or a quota to check, and with the time and the user that they had.
 *
 *     POST {"docs":[…],"origins":[{"stamp":…,"parents":…,"marks":…},…]}     joins revisions, and writes local documents
 *     POST {"docs":[…],"new_edits":true}                                     writes old contents as new revisions
 *     POST {"docs":[…],"new_edits":true,"origins":[{"sides":[…]},…]}         the same, in place of all sides of a conflict
 *     POST {"docs":[…],"origins":[…],"reopens":true}                         joins losing sides, see conflicts/restored-sides.ts
 *     POST {"docs":[…],"references":[{"a.jpg":{…}},…]}                       the stubs that are in the bucket already
 *     POST {"inspect":{…}}                                                   see documents/restored-references.ts
 *     POST {"compare":{…}}                                                   see documents/restore-comparison.ts
 *
 * The answer lists the refused documents by their index in `docs`. One document may come as `multipart/related`, with its attachments.
 * Behind a proxy that limits the size of requests, long values come in pieces:
 *
 *     PUT  bytes                                          →  {"piece":"9f86…"}
 *     POST {"docs":[…],"contents":{"a.jpg":["9f86…",…]}}     the attachments that `follow` the one document
 *     POST {"pieces":["9f86…",…]}                            the JSON of a request
 *
 * A piece is a content that no revision names, so a compaction removes it later.
 */

import { limits } from '../../../core/config/config.ts';
import { parseHlcStamp } from '../../../core/document/hlc-stamp.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, TercetError, toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { forkRestoredSides } from '../../../storage/database/conflicts/restored-sides.ts';
import type { Database } from '../../../storage/database/database.ts';
import type {
  AttachmentEdit,
  BlobReference,
  DocumentEdit,
  EditOutcome,
  ReplicatedRevision,
} from '../../../storage/database/model.ts';
import { isDesignDocId } from '../../../storage/database/writing/write-batch.ts';
import { bucketChunkBytes } from '../../../storage/objects/content-objects.ts';
import { documentAccessHooksOf } from '../../operations/document-access.ts';
import {
  buildDocumentEdit,
  buildReplicatedRevision,
  checkDocumentWrite,
  type IncomingDocument,
  parseIncomingDocument,
  parseRevisionParameter,
} from '../../operations/incoming-document.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import { canonicalizeLargeDocument } from '../../operations/large-documents.ts';
import {
  concurrentAttachmentBytesMax,
  inlineAttachmentMemoryBytes,
  type MultipartAttachmentBlobs,
  storeAttachmentBlob,
  storeIncomingAttachments,
} from '../documents/document-input.ts';
import { compareForRestore } from '../documents/restore-comparison.ts';
import { parseRestoredPurge } from '../documents/restored-purges.ts';
import { inspectBucketContent, storeReferencedContent } from '../documents/restored-references.ts';
import { withDocumentsFromRequestBody } from '../exchange/attachment-spooler.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { documentBodyDepthMax, parseJsonBody } from '../exchange/json-body.ts';
import {
  collectBodyChunks,
  requireJsonContentType,
  streamRequestBody,
  tooManyDocumentsError,
} from '../exchange/request-body.ts';
import { sendJsonResponse, toErrorJson } from '../exchange/respond.ts';
import { authorizeAndWriteLocalDocument, parseLocalDocumentWrite } from './local-documents.ts';
import { readMultipartDocument } from './multipart-document.ts';

type Write = DocumentEdit | ReplicatedRevision;

export async function handleRestoreFromBackup(exchange: HttpExchange, database: Database): Promise<void> {
  liftLimits(exchange);
  if (exchange.header('content-type')?.toLowerCase().startsWith('multipart/related')) {
    const { admitted, contents } = await readMultipartDocument(exchange, database, async (body) => ({
      body,
      incoming: await parse(exchange, requireJsonObject(listIn(body, 'docs')[0])),
    }));
    return restoreAll(exchange, database, admitted.body, contents);
  }
  requireJsonContentType(exchange);
  await withDocumentsFromRequestBody(exchange, database, 'documents', async (value) => {
    const body = await assembleBody(exchange, database, requireJsonObject(value));
    const compared = ownJsonField(body, 'compare');
    if (compared !== undefined)
      return sendJsonResponse(exchange, 200, await compareForRestore(exchange, database, requireJsonObject(compared)));
    const inspected = ownJsonField(body, 'inspect');
    if (inspected !== undefined)
      return sendJsonResponse(exchange, 200, await inspectBucketContent(exchange, inspected));
    const named = requireJsonObject(ownJsonField(body, 'contents') ?? {});
    const contents = new Map<string, BlobReference>();
    for (const name of Object.keys(named))
      contents.set(name, await storeAttachmentBlob(exchange, database, readPieces(database, listIn(named, name))));
    await restoreAll(exchange, database, body, contents);
  });
}

export async function handleRestoreChunkUpload(exchange: HttpExchange, database: Database): Promise<void> {
  liftLimits(exchange);
  const bytes = streamRequestBody(exchange, exchange.contentLimits.attachmentBytesMax);
  sendJsonResponse(exchange, 201, { piece: (await storeAttachmentBlob(exchange, database, bytes)).blob });
}

/** The cluster of the backup may have had higher limits, and a merge may be longer than any write. */
function liftLimits(exchange: HttpExchange): void {
  const { attachmentBytesMax, documentBytesMax, requestBodyBytesMax } = exchange.services.http.limits;
  exchange.contentLimits = {
    attachmentBytesMax: Math.max(attachmentBytesMax, limits.attachmentBytesMax),
    documentBytesMax: Math.max(documentBytesMax, requestBodyBytesMax),
  };
}

async function assembleBody(exchange: HttpExchange, database: Database, body: JsonObject): Promise<JsonObject> {
  if (ownJsonField(body, 'pieces') === undefined) return body;
  const { requestBodyBytesMax } = exchange.services.http.limits;
  const bytes = await collectBodyChunks(exchange, readPieces(database, listIn(body, 'pieces')), requestBodyBytesMax);
  return requireJsonObject(await parseJsonBody(exchange, bytes, { depthMin: documentBodyDepthMax }));
}

async function* readPieces(database: Database, pieces: readonly unknown[]): AsyncGenerator<Uint8Array> {
  for (const piece of pieces) {
    if (typeof piece !== 'string' || !/^[0-9a-f]{64}$/.test(piece) || !database.blobs.willBeNamed(piece))
      throw failure('bad_request', 'A piece of the document is not on this node: send all requests to one node.');
    yield* database.readBlob(piece);
  }
}

async function restoreAll(
  exchange: HttpExchange,
  database: Database,
  body: JsonObject,
  contents: MultipartAttachmentBlobs,
): Promise<void> {
  const [documents, origins, references] = [listIn(body, 'docs'), listIn(body, 'origins'), listIn(body, 'references')];
  if (documents.length > limits.bulkDocumentsMax) throw tooManyDocumentsError();
  await database.insertPurges(listIn(body, 'purges').map(parseRestoredPurge), exchange.writeOptions);
  const isEdit = ownJsonField(body, 'new_edits') === true;
  const reopens = ownJsonField(body, 'reopens') === true;
  const refused: object[] = [];
  const writes = new Array<Write | undefined>(documents.length);

  /** An error that concerns one document does not hold up the others. */
  const refuseAt = (index: number) => (error: unknown) => {
    if (!(error instanceof TercetError) || error.status >= 500) throw error;
    refused.push({ place: index, ...toErrorJson(error) });
    return undefined;
  };
  const prepare = async (index: number, incoming: IncomingDocument) => {
    const sent = await storeIncomingAttachments(exchange, database, incoming, contents);
    const attachments = await withReferencedContents(exchange, database, sent, references[index]);
    const write = isEdit
      ? restoringEditOf(buildDocumentEdit(exchange, incoming, incoming.parsed.revision, attachments), origins[index])
      : withOrigin(buildReplicatedRevision(exchange, incoming, attachments), origins[index]);
    writes[index] = { ...write, author: undefined };
  };
  const preparing = new BoundedTaskGroup(concurrentAttachmentBytesMax);
  try {
    for (const [index, value] of documents.entries()) {
      const incoming = await admitRestored(exchange, database, value).catch(refuseAt(index));
      if (incoming !== undefined) {
        const bytes = incoming.parsed.attachments.reduce(
          (sum, each) => sum + inlineAttachmentMemoryBytes(exchange, each),
          references[index] ? bucketChunkBytes : 0,
        );
        await preparing.begin(bytes, () => prepare(index, incoming).catch(refuseAt(index)));
      }
      await yieldIfTimeSliceOver(exchange.tenant);
    }
  } finally {
    await preparing.allDone();
  }

  let isBegun = false;
  // A function may forbid the merge of a conflict, so it has to be in force before the sides arrive.
  for (const isDesign of [true, false]) {
    const some = writes.filter((write): write is Write => write !== undefined && isDesignDocId(write.id) === isDesign);
    if (some.length === 0) continue;
    const outcomes = await writeAll(exchange, database, some, reopens).catch((cause: unknown) => {
      throw isBegun ? toUnknownOutcomeError(cause) : cause;
    });
    isBegun = true;
    const errors = new Map(outcomes.flatMap((each) => (each.kind === 'failed' ? [[each.id, each.error]] : [])));
    for (const [index, write] of writes.entries()) {
      const error = write && errors.get(write.id);
      if (error !== undefined) refused.push({ place: index, ...toErrorJson(error) });
    }
  }
  sendJsonResponse(exchange, 201, refused);
}

async function withReferencedContents(
  exchange: HttpExchange,
  database: Database,
  sent: readonly AttachmentEdit[],
  value: unknown,
): Promise<readonly AttachmentEdit[]> {
  const references = requireJsonObject(value ?? {}, 'The references of a document must be an object.');
  const attachments: AttachmentEdit[] = [];
  for (const attachment of sent) {
    const reference = ownJsonField(references, attachment.name);
    attachments.push(
      reference === undefined
        ? attachment
        : { ...attachment, kind: 'stored', ...(await storeReferencedContent(exchange, database, reference)) },
    );
  }
  return attachments;
}

/** Writes a local document at once. The hooks of `_users` run for the others, because they clean up what a former account has left. */
async function admitRestored(
  exchange: HttpExchange,
  database: Database,
  value: unknown,
): Promise<IncomingDocument | undefined> {
  const document = requireJsonObject(value, 'Document must be a JSON object');
  const id = ownJsonField(document, '_id');
  if (typeof id === 'string' && id.startsWith('_local/')) {
    const local = parseLocalDocumentWrite(exchange, document, await canonicalizeLargeDocument(exchange, document));
    await authorizeAndWriteLocalDocument(exchange, database, local);
    return undefined;
  }
  const incoming = await parse(exchange, document);
  const hooks = documentAccessHooksOf(exchange, database);
  if (hooks?.beforeRestore === undefined) return checkDocumentWrite(exchange, database, incoming, document);
  hooks.beforeRestore(document);
  return incoming;
}

async function parse(exchange: HttpExchange, document: JsonObject): Promise<IncomingDocument> {
  const parsed = parseIncomingDocument(exchange, document, await canonicalizeLargeDocument(exchange, document));
  if (parsed.id === undefined) throw failure('bad_request', 'A restored document needs its _id.');
  return { id: parsed.id, parsed };
}

/** A revision without a stamp gets none, because the time of the restore says nothing about it. */
function withOrigin(revision: ReplicatedRevision, value: unknown): ReplicatedRevision {
  const origin = requireJsonObject(value ?? {}, 'An origin must be an object.');
  const { marks: fieldVersions, stamp: sent } = origin;
  const stamp = parseHlcStamp(sent);
  if ((sent !== undefined && stamp === undefined) || (fieldVersions !== undefined && typeof fieldVersions !== 'string'))
    throw failure('bad_request', 'The origin of the revision is not as a backup has it.');
  const merged = listIn(origin, 'parents');
  const parents = merged.length === 0 ? undefined : merged.map((each) => parseRevisionParameter(String(each)));
  return { ...revision, from: undefined, marks: fieldVersions, parents, stamp };
}

/**
 * An edit with an origin sets a document back. Its key makes it one revision, also when it is repeated at a node that lacks the first
 * attempt. Two such revisions would each take the same difference off a counter.
 */
function restoringEditOf(given: DocumentEdit, value: unknown): DocumentEdit {
  // A backup may have both names of a moved field.
  const edit = { ...given, isOutsideApp: false };
  if (value === undefined || value === null) return edit;
  const origin = requireJsonObject(value, 'An origin must be an object.');
  const sides = listIn(origin, 'sides').map((each) => parseRevisionParameter(String(each)));
  if (sides.length > 0 && sides[0] !== edit.base)
    throw failure('bad_request', 'The first of `sides` must be the _rev.');
  return { ...edit, idempotencyKey: 'restore', sides: origin.sides === undefined ? undefined : sides };
}

async function writeAll(
  { writeOptions }: HttpExchange,
  database: Database,
  writes: readonly Write[],
  reopens: boolean,
): Promise<EditOutcome[]> {
  return writes.every((write) => 'path' in write)
    ? database.insert(reopens ? await forkRestoredSides(database, writes) : writes, writeOptions)
    : database.edit(writes as readonly DocumentEdit[], writeOptions);
}

function listIn(object: JsonObject, name: string): readonly unknown[] {
  const list = ownJsonField(object, name) ?? [];
  if (!Array.isArray(list)) throw failure('bad_request', `\`${name}\` must be an array.`);
  return list;
}

/** Takes the attachments and the named revision of a document's write from its HTTP request. */

import type { AttachmentInput } from '../../../core/document/document.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { failure } from '../../../core/errors/errors.ts';
import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AttachmentEdit, BlobReference } from '../../../storage/database/model.ts';
import type { BlobContent } from '../../../storage/database/storage/blobs.ts';
import type { IncomingDocument } from '../../operations/incoming-document.ts';
import { parseRevisionParameter } from '../../operations/incoming-document.ts';
import { parseEntityTag } from '../exchange/entity-tag.ts';
import type { ClientExchange, HttpExchange } from '../exchange/exchange.ts';
import { gunzipAttachment, gunzipMemoryBytes, singleChunkStream } from '../exchange/request-body.ts';
import { reserveStorageQuota } from '../exchange/storage-quota.ts';
import { booleanQueryParameterDefaultTrue } from '../input/query-parameters.ts';

/** Contents that came as parts of a multipart body, by attachment name. */
export type MultipartAttachmentBlobs = ReadonlyMap<string, BlobReference>;

/** Most bytes of one request's attachments that are stored at the same time. */
export const concurrentAttachmentBytesMax = 8_000_000;

/** Refuses a document that does not fit as a whole, before any of its contents is kept. @throws TercetError `quota_exceeded`, ... */
export function reserveAttachmentQuota(
  exchange: HttpExchange,
  database: Database,
  { id, parsed }: IncomingDocument,
): Promise<void> | undefined {
  if (parsed.attachments.every(({ kind }) => kind === 'stub')) return undefined;
  let bytes = 0;
  for (const input of parsed.attachments) {
    if (input.kind === 'follows') bytes += input.length ?? 0;
    // A large content was counted while it arrived.
    else if (input.kind === 'inline' && exchange.attachmentSpooler?.contentOf(input.data) === undefined)
      bytes += Buffer.byteLength(input.data, 'base64');
  }
  return reserveStorageQuota(exchange, database)?.reserve({ ...parsed, id }, bytes);
}

/**
 * Stores inline contents, so that an edit only names blobs.
 * @param contents of a multipart body, whose reader has reserved the quota
 * @throws TercetError `too_large`, `bad_request`, `quota_exceeded`
 */
export async function storeIncomingAttachments(
  exchange: HttpExchange,
  database: Database,
  incoming: IncomingDocument,
  contents?: MultipartAttachmentBlobs,
): Promise<readonly AttachmentEdit[]> {
  const inputs = incoming.parsed.attachments;
  const reserving = contents === undefined ? reserveAttachmentQuota(exchange, database, incoming) : undefined;
  if (reserving !== undefined) await reserving;
  const edits: AttachmentEdit[] = new Array(inputs.length);
  const storing = new BoundedTaskGroup(concurrentAttachmentBytesMax);
  try {
    for (const [index, input] of inputs.entries()) {
      const full = storing.begin(inlineAttachmentMemoryBytes(exchange, input), async () => {
        edits[index] = await storeAttachment(exchange, database, input, contents);
      });
      const pause = full ?? yieldIfTimeSliceOver(exchange.tenant);
      if (pause !== undefined) await pause;
    }
  } finally {
    await storing.allDone();
  }
  return edits;
}

/** Bytes that an inline attachment needs while it is stored. */
export function inlineAttachmentMemoryBytes({ attachmentSpooler }: HttpExchange, input: AttachmentInput): number {
  if (input.kind !== 'inline') return 0;
  return input.encoding === 'gzip' ? gunzipMemoryBytes : (attachmentSpooler?.lengthOf(input.data) ?? input.data.length);
}

async function storeAttachment(
  exchange: HttpExchange,
  database: Database,
  input: AttachmentInput,
  contents: MultipartAttachmentBlobs | undefined,
): Promise<AttachmentEdit> {
  if (input.kind === 'stub') return { ...input, kind: 'keep' };
  const { contentType, name } = input;
  const revpos = input.revpos === undefined ? {} : { revpos: input.revpos };
  if (input.kind === 'inline') {
    const spooled = exchange.attachmentSpooler?.contentOf(input.data);
    const bytes = spooled?.read() ?? singleChunkStream(Buffer.from(input.data, 'base64'));
    const content = input.encoding === 'gzip' ? gunzipAttachment(exchange, bytes) : (spooled ?? bytes);
    const blob = await storeAttachmentBlob(exchange, database, content);
    return { kind: 'stored', name, contentType, blob, ...revpos };
  }
  const blob = contents?.get(name);
  if (blob === undefined)
    throw failure('bad_request', `The content of attachment ${JSON.stringify(name)} does not follow.`);
  return { kind: 'stored', name, contentType, blob, ...revpos };
}

const storedBlobsByExchange = new WeakMap<HttpExchange, Set<string>>();

/** The content stays until the request is over. @throws TercetError `too_large`, `quota_exceeded` */
export async function storeAttachmentBlob(
  exchange: HttpExchange,
  database: Database,
  content: BlobContent,
): Promise<BlobReference> {
  const quota = reserveStorageQuota(exchange, database);
  const { contentLimits, writeOptions } = exchange;
  const stored = storedBlobsByExchange.get(exchange) ?? new Set();
  if (!storedBlobsByExchange.has(exchange)) {
    storedBlobsByExchange.set(exchange, stored);
    exchange.whenOver(database.blobs.pin(stored));
  }
  const reference = await database.storeBlob(content, contentLimits.attachmentBytesMax, { ...writeOptions, quota });
  stored.add(reference.blob);
  return reference;
}

/** Whether a request brings revisions that were made elsewhere. */
export function isNewEditsFalseRequest({ query }: HttpExchange): boolean {
  return !booleanQueryParameterDefaultTrue(query, 'new_edits');
}

/** The revision that `?rev` and `If-Match` name. They must agree with each other and with the revision in the body. */
export function requestedBaseRevision(
  exchange: ClientExchange,
  inBody: RevisionId | undefined,
): RevisionId | undefined {
  const inQuery = exchange.query.get('rev');
  const tag = exchange.header('if-match');
  const inHeader = tag && parseEntityTag(tag);
  if (inQuery === undefined && inHeader === undefined) return inBody;
  const fromQuery = inQuery === undefined ? undefined : parseRevisionParameter(inQuery);
  const fromHeader = inHeader === undefined ? undefined : parseRevisionParameter(inHeader);
  if (fromQuery !== undefined && inBody !== undefined && fromQuery !== inBody) {
    throw failure('bad_request', 'Document rev from request body and query string have different values');
  }
  const named = fromQuery ?? inBody;
  if (fromHeader !== undefined && named !== undefined && fromHeader !== named) {
    throw failure('bad_request', 'Document rev and etag have different values');
  }
  return named ?? fromHeader;
}

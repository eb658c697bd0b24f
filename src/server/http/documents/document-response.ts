/**
 * Writes documents into HTTP responses, for all handlers that read documents. A body is never parsed: renderDocument
 * inserts the underscore fields in front of it.
 *
 * Inline attachments are streamed. The document is rendered with a placeholder for each content. The text between the
 * placeholders is then sent, with each content in its place as it is read.
 */

import { randomBytes } from 'node:crypto';
import {
  type AttachmentStub,
  type DocumentRenderOptions,
  renderDocument,
  renderDocumentParts,
} from '../../../core/document/document.ts';
import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentRevision } from '../../../storage/database/model.ts';
import {
  applyAfterReadHook,
  documentAccessHooksOf,
  renderDocumentForReader,
} from '../../operations/document-access.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import type { StreamedResponse } from '../exchange/streamed-response.ts';

/** Which attachments carry their content. */
export interface DocumentResponseOptions {
  readonly content: 'stubs' | 'all';
  /** With `all`: only those written after the newest of these revisions that the document descends from. */
  readonly since: readonly RevisionId[] | undefined;
  /** Show `_revisions`. A path that was read only for `since` is not shown. */
  readonly path: boolean;
}

/** Bytes that are encoded at once, a multiple of three. Each longer text would trigger a full garbage collection. */
const base64Bytes = 49_152;
/** The store keeps contents in chunks of this many bytes. */
const contentChunkBytes = 262_144;

export interface DocumentResponseContext {
  readonly exchange: HttpExchange;
  readonly database: Database;
  readonly stream: StreamedResponse;
}

/** For the documents that `include_docs` adds to the rows of a list. */
export function responseOptionsForIncludeDocs(withAttachments: boolean): DocumentResponseOptions {
  return { content: withAttachments ? 'all' : 'stubs', since: undefined, path: true };
}

/**
 * A revision that is read with its history, as replicators do, also shows when it was made. Nodes also tell each other the
 * parents of a merge.
 *
 * Clients see a lowered `_revs_limit` at once, although the stored history is stemmed later. The parent is always listed: a
 * replica that has it as a leaf would otherwise see a conflict.
 */
export function historyRenderOptions(
  { principal, query }: HttpExchange,
  database: Database,
  { path, revisionsInfo }: DocumentRevision,
): DocumentRenderOptions {
  if (path === undefined && revisionsInfo === undefined) return noHistoryOptions;
  if (principal.isPeer) return query.get('origin') === 'true' ? { stamp: true, parents: true } : noHistoryOptions;
  if (query.get('coordinator') === 'client') return { stamp: path !== undefined };
  return { revisionsMax: Math.max(2, database.revisionsLimit()) };
}

const noHistoryOptions: DocumentRenderOptions = {};

/**
 * Adds a document to an answer. Returns a promise only when attachments have to be read.
 * @throws TercetError when a hook hides the document
 */
export function streamDocumentToResponse(
  exchange: HttpExchange,
  database: Database,
  stream: StreamedResponse,
  document: DocumentRevision,
  view: DocumentResponseOptions,
): Promise<void> | undefined {
  const visible = omitUnrequestedRevHistory(document, view);
  const wanted = attachmentsToSend(document, view);
  if (wanted.length > 0) return streamWithAttachments({ exchange, database, stream }, visible, wanted);
  streamDocumentWithAttachmentStubs(exchange, database, stream, visible);
  return undefined;
}

/** Adds a document, attachments as stubs. @throws TercetError when a hook hides it */
export function streamDocumentWithAttachmentStubs(
  exchange: HttpExchange,
  database: Database,
  stream: StreamedResponse,
  document: DocumentRevision,
): void {
  const options = historyRenderOptions(exchange, database, document);
  if (documentAccessHooksOf(exchange, database) !== undefined) {
    stream.bytes(renderDocumentForReader(exchange, database, document, options));
    return;
  }
  const { head, rest } = renderDocumentParts(document, options);
  stream.text(head);
  stream.bytes(rest);
}

export function attachmentsToSend(
  document: DocumentRevision,
  view: DocumentResponseOptions,
): readonly AttachmentStub[] {
  if (view.content === 'stubs' || document.attachments.length === 0) return [];
  const known = knownGeneration(document, view.since ?? []);
  return document.attachments.filter((attachment) => attachment.revpos > known);
}

export function omitUnrequestedRevHistory(document: DocumentRevision, view: DocumentResponseOptions): DocumentRevision {
  if (view.path || document.path === undefined) return document;
  const { path: _hidden, ...visible } = document;
  return visible;
}

/** The highest generation among `since` that is on the document's path; 0 when there is none. */
function knownGeneration(document: DocumentRevision, since: readonly RevisionId[]): number {
  const { path } = document;
  if (path === undefined) return 0;
  const onPath = (revision: RevisionId): boolean => {
    const index = path.start - generationOf(revision);
    return path.ids[index] !== undefined && `${path.start - index}-${path.ids[index]}` === revision;
  };
  return since.filter(onPath).reduce((highest, revision) => Math.max(highest, generationOf(revision)), 0);
}

async function streamWithAttachments(
  { exchange, database, stream }: DocumentResponseContext,
  document: DocumentRevision,
  wanted: readonly AttachmentStub[],
): Promise<void> {
  const placeholders = new Map(wanted.map((attachment) => [attachment.name, randomBytes(24).toString('hex')]));
  const options = { attachmentData: placeholders, ...historyRenderOptions(exchange, database, document) };
  let rest = Buffer.from(applyAfterReadHook(exchange, database, renderDocument(document, options)));
  const positions = wanted
    .map((attachment) => ({ attachment, placeholder: placeholders.get(attachment.name) ?? '' }))
    .map(({ attachment, placeholder }) => ({ attachment, placeholder, at: rest.indexOf(placeholder) }))
    .filter((position) => position.at >= 0)
    .toSorted((a, b) => a.at - b.at);
  for (const { attachment, placeholder } of positions) {
    const at = rest.indexOf(placeholder);
    stream.bytes(rest.subarray(0, at));
    await streamBase64(stream, readAttachmentChunks(exchange, database, stream, attachment));
    rest = rest.subarray(at + placeholder.length);
  }
  stream.bytes(rest);
}

/** The content of an attachment, or a range of it, throttled together with other large responses. */
export async function* readAttachmentChunks(
  { services }: HttpExchange,
  database: Database,
  stream: StreamedResponse,
  { blob, length }: Pick<AttachmentStub, 'blob' | 'length'>,
  { start, end } = { start: 0, end: length },
): AsyncGenerator<Uint8Array> {
  const throttled = stream.throttle(Math.min(end - start, contentChunkBytes));
  if (throttled !== undefined) await throttled;
  for (let [replica, at] = [database, start]; ;) {
    try {
      for await (const chunk of replica.readBlob(blob, { start: at, end })) {
        at += chunk.length;
        yield chunk;
      }
      return;
    } catch (error) {
      if (!replica.isRetired) throw error;
      // A download may outlast its replica. A content is named by its digest, so the successor has the same bytes or none.
      await services.databases.exchanged();
      const successor = services.databases.get(replica.name);
      if (successor === replica) throw error;
      replica = successor;
    }
  }
}

/** Base64 encodes groups of three bytes, so an incomplete group waits for the next chunk. */
async function streamBase64(stream: StreamedResponse, content: AsyncIterable<Uint8Array>): Promise<void> {
  let remainder: Buffer = Buffer.alloc(0);
  for await (const chunk of content) {
    const bytes =
      remainder.length === 0
        ? Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length)
        : Buffer.concat([remainder, chunk]);
    const alignedLength = bytes.length - (bytes.length % 3);
    for (let at = 0; at < alignedLength; at += base64Bytes) {
      stream.bytes(Buffer.from(bytes.toString('base64', at, Math.min(at + base64Bytes, alignedLength)), 'latin1'));
    }
    remainder = Buffer.from(bytes.subarray(alignedLength));
    if (stream.isFull) await stream.flush(bytes.length);
  }
  stream.text(remainder.toString('base64'));
}

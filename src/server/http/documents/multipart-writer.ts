/**
 * Writes MIME multipart responses for the handlers of `GET /{db}/{doc}` and `_bulk_get`: a document with its
 * attachments as `multipart/related` (the JSON, then each raw content), and several revisions as `multipart/mixed`.
 */

import { randomBytes } from 'node:crypto';
import { renderDocument } from '../../../core/document/document.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentRevision, OpenRevsReadOutcome } from '../../../storage/database/model.ts';
import { applyAfterReadHook } from '../../operations/document-access.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import type { StreamedResponse } from '../exchange/streamed-response.ts';
import {
  attachmentsToSend,
  type DocumentResponseOptions,
  historyRenderOptions,
  omitUnrequestedRevHistory,
  readAttachmentChunks,
  streamDocumentWithAttachmentStubs,
} from './document-response.ts';

/**
 * The parts of one multipart body. CouchDB's replicator is strict: nothing may follow the last boundary, and file names are
 * sent unencoded.
 */
export class MultipartWriter {
  readonly stream: StreamedResponse;
  readonly #boundary: string;
  #delimiter = '--';

  constructor(stream: StreamedResponse, boundary: string) {
    this.stream = stream;
    this.#boundary = boundary;
  }

  /** Begins a part. The bytes that the answer gets next are its content. */
  begin(headers: readonly string[]): void {
    this.stream.text(`${this.#delimiter}${this.#boundary}\r\n${headers.join('\r\n')}\r\n\r\n`);
    this.#delimiter = '\r\n--';
  }

  end(): void {
    this.stream.text(`${this.#delimiter}${this.#boundary}--`);
  }
}

export interface MultipartResponseContext {
  readonly exchange: HttpExchange;
  readonly database: Database;
  readonly parts: MultipartWriter;
}

const jsonHeader = 'Content-Type: application/json';

export function newMultipartBoundary(): string {
  return randomBytes(16).toString('hex');
}

export function multipartContentType(kind: 'related' | 'mixed', boundary: string): string {
  return `multipart/${kind}; boundary="${boundary}"`;
}

/** Writes a document and the contents that its view shows: a whole `multipart/related` body. */
export async function writeMultipartDocument(
  { exchange, database, parts }: MultipartResponseContext,
  document: DocumentRevision,
  view: DocumentResponseOptions,
): Promise<void> {
  const { stream } = parts;
  const wanted = attachmentsToSend(document, view);
  const following = new Set(wanted.map((attachment) => attachment.name));
  const json = renderDocument(omitUnrequestedRevHistory(document, view), {
    following,
    ...historyRenderOptions(exchange, database, document),
  });
  parts.begin([jsonHeader]);
  stream.bytes(applyAfterReadHook(exchange, database, json));
  for (const attachment of wanted) {
    const { name, contentType, length } = attachment;
    parts.begin([
      `Content-Disposition: attachment; filename="${escapeControlCharacters(name)}"`,
      `Content-Type: ${contentType}`,
      `Content-Length: ${length}`,
    ]);
    for await (const chunk of readAttachmentChunks(exchange, database, stream, attachment)) {
      stream.bytes(chunk);
      if (stream.isFull) await stream.flush();
    }
  }
  parts.end();
}

/** One part of a `multipart/mixed` answer: a document, a document with contents, or the error that it is missing. */
export async function writeMultipartRevision(
  context: MultipartResponseContext,
  revision: OpenRevsReadOutcome,
  view: DocumentResponseOptions,
): Promise<void> {
  const { exchange, database, parts } = context;
  if (revision.kind === 'missing') return writeMultipartError(parts, { missing: revision.revision });
  const { document } = revision;
  if (attachmentsToSend(document, view).length > 0) {
    const boundary = newMultipartBoundary();
    const type = `Content-Type: ${multipartContentType('related', boundary)}`;
    parts.begin([`X-Doc-Id: ${escapeControlCharacters(document.id)}`, `X-Rev-Id: ${document.revision}`, type]);
    return writeMultipartDocument({ ...context, parts: new MultipartWriter(parts.stream, boundary) }, document, view);
  }
  parts.begin([jsonHeader]);
  streamDocumentWithAttachmentStubs(exchange, database, parts.stream, omitUnrequestedRevHistory(document, view));
}

/** CouchDB's replicator recognises an error by `error="true"`. */
export function writeMultipartError(parts: MultipartWriter, error: object): void {
  parts.begin([`${jsonHeader}; error="true"`]);
  parts.stream.text(JSON.stringify(error));
}

/** Control characters could end the header line, so they are percent-encoded. Quotes and backslashes stay, as in CouchDB. */
function escapeControlCharacters(name: string): string {
  return name.replace(/\p{Cc}/gu, (character) => encodeURIComponent(character));
}

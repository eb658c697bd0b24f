/** Streams attachment uploads and downloads with progress reports, for the HTTP client and the browser device. */

import { attachmentContentTypeDefault, isValidContentType } from '../../../core/document/attachment-input.ts';
import { invalidCallError } from '../client-errors.ts';
import type { ClientLibraryRequest } from '../requests/client-call-executor.ts';
import { isInBrowser } from '../requests/wire.ts';
import type { Transfer } from '../types/client-types.ts';

const pieceBytes = 262_144;

/** `fetch` fails on a bad header as on a lost connection, so the call would retry until its deadline. @throws RequestError 400 */
export function contentTypeHeaderOf(type: string): string {
  const header = String(type).trim() || attachmentContentTypeDefault;
  if (!isValidContentType(header))
    throw invalidCallError('The `type` of a file is too long, or not one line of Latin-1 text.');
  return header;
}

export function prepareAttachmentUpload(
  blob: Blob,
  { onProgress }: Transfer,
): NonNullable<ClientLibraryRequest['upload']> {
  const { size } = blob;
  function content() {
    let sent = 0;
    onProgress?.(sent, size);
    // Browsers send no streams over HTTP/1.1, and React Native sends none at all.
    if (!onProgress || isInBrowser || !ReadableStream) return blob;
    return new ReadableStream<Uint8Array>({
      async pull(controller) {
        if (sent >= size) return controller.close();
        if (sent > 0) onProgress(sent, size);
        controller.enqueue(new Uint8Array(await blob.slice(sent, sent + pieceBytes).arrayBuffer()));
        sent += pieceBytes;
      },
    });
  }
  return { bytes: size, content };
}

export async function readAttachmentDownload(
  chunks: AsyncIterable<Uint8Array>,
  { headers }: Response,
  { onProgress }: Transfer,
): Promise<Blob> {
  const total = Number(headers.get('content-length'));
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    pieces.push(chunk);
    bytes += chunk.length;
    if (bytes < total) onProgress?.(bytes, total);
  }
  onProgress?.(bytes, bytes);
  return new Blob(pieces as Uint8Array<ArrayBuffer>[], { type: headers.get('content-type') ?? '' });
}

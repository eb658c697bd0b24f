/**
 * Uploads the documents of a backup to `/{db}/_restore` for `tercet restore`, in requests that are short enough to
 * arrive. A proxy refuses a longer request with 413, or cuts its connection. The documents then go in halves, and a
 * single long one goes in pieces.
 */

import { randomUUID } from 'node:crypto';
import { timerMsMax } from '../../../sdk/client/requests/waiting.ts';
import { adminRequestTimeoutMs } from '../../admin/database-requests.ts';
import {
  NodeAdminRequestError,
  type RunningNodeClient,
  retryWhileUnavailable,
} from '../../admin/running-node-client.ts';
import { type BatchBisectionOptions, sendBisectingOnRefusal } from '../../files/batch-bisection.ts';
import { type BackupAttachmentMetadata, dataLengthOfAttachment } from '../format/line-contents.ts';
import type { ClusterContentFinder } from '../points/bucket-references.ts';

export const restoreBatchBytesMax = 4_000_000;
export const restoreBatchDocumentsMax = 1_000;
const pieceBytesMax = 4_194_304;
/** When not even so few bytes arrive, the size is not the cause. */
const pieceBytesMin = 1_024;
const pieceRoundsMax = 3;

export interface RestorePayloadDocument {
  /** The document as JSON, without its attachments. */
  readonly text: string;
  readonly origin?: object | undefined;
  readonly attachments: readonly BackupAttachmentMetadata[];
  /** The contents of the attachments that are neither in the bucket nor lost, one after the other. A Blob is too long to go into JSON. */
  readonly contents: Buffer | Blob;
}

/** Why a document was refused; undefined when it is stored. */
export type RestoreRefusalReason = string | undefined;

type WriteKind = 'revisions' | 'edits' | 'sides';

interface RefusedRow {
  readonly place: number;
  readonly error: string;
  readonly reason: string;
}

export class RestoreRequestSender {
  readonly #node: RunningNodeClient;
  readonly #path: string;
  #pieceBytes = pieceBytesMax;

  /** @param path that of the database */
  constructor(node: RunningNodeClient, path: string) {
    this.#node = node;
    this.#path = path;
  }

  /** Gives one outcome for each document. A document with a Blob has to come alone. */
  write(documents: readonly RestorePayloadDocument[], kind: WriteKind): Promise<readonly RestoreRefusalReason[]> {
    return this.sendInHalves(documents, {
      send: (some) =>
        this.#post(some, some[0]!.contents instanceof Blob ? multipart(some[0]!, kind) : inline(some, kind)),
      onRowRefused: (document) =>
        this.#sendInPieces(document, kind).catch(async (error: unknown) => {
          if (!(await this.#isCausedByContent(error))) throw error;
          return [`It does not arrive, not even in pieces: ${(error as Error).message}`];
        }),
    });
  }

  /** Gives the reasons for the purges that do not arrive. */
  writePurges(purges: readonly object[]): Promise<readonly RestoreRefusalReason[]> {
    return this.sendInHalves<object, RestoreRefusalReason>(purges, {
      send: (some) => this.#post([], asJson(JSON.stringify({ purges: some }))),
      onRowRefused: async (_, error) => [(error as Error).message],
    });
  }

  /** Asks for the present state; see http/documents/restore-comparison.ts. @throws NodeAdminRequestError */
  async compare<Result>(request: object): Promise<Result> {
    const answer = await this.#call<Result>('POST', asJson(JSON.stringify({ compare: request })));
    // A node that does not know the field takes the request for one without documents.
    if (Array.isArray(answer))
      throw new NodeAdminRequestError('A node is too old to set a whole database back: upgrade all nodes.');
    return answer;
  }

  /** Has the node read a content from its bucket; see http/documents/restored-references.ts. @throws NodeAdminRequestError */
  readonly inspect: ClusterContentFinder = (content) =>
    this.#call('POST', asJson(JSON.stringify({ inspect: content })), content.length);

  /** Sends a request that changes nothing. @throws NodeAdminRequestError when the node is gone, or of an older release */
  async probe(): Promise<void> {
    await this.#post([], inline([], 'revisions'));
  }

  sendInHalves<Row, Result>(
    rows: readonly Row[],
    handlers: Omit<BatchBisectionOptions<Row, Result>, 'isCausedByRows'>,
  ): Promise<readonly Result[]> {
    return sendBisectingOnRefusal(rows, { ...handlers, isCausedByRows: (error) => this.#isCausedByContent(error) });
  }

  /** A request without an answer was too long if an empty one gets an answer. @throws NodeAdminRequestError when the node is gone */
  async #isCausedByContent(error: unknown): Promise<boolean> {
    if (!(error instanceof NodeAdminRequestError)) return false;
    if (error.status !== undefined) return error.status === 400 || error.status === 413;
    await this.probe();
    return true;
  }

  /** A node lacks the first pieces if it has taken over halfway, as a new leader or owner does. All are then sent again. */
  async #sendInPieces(document: RestorePayloadDocument, kind: WriteKind): Promise<readonly RestoreRefusalReason[]> {
    for (let round = 1; ; round++) {
      const contents: [string, readonly string[]][] = [];
      for (const [name, content] of contentsOf(document)) contents.push([name, await this.#putPieces(content)]);
      const request = requestText([document], kind, follows, Object.fromEntries(contents));
      const pieces = await this.#putPieces(new Blob([request]));
      try {
        return await this.#post([document], asJson(JSON.stringify({ pieces })));
      } catch (error) {
        const mayLackPieces = error instanceof NodeAdminRequestError && error.isFromNodeWith(400);
        if (!mayLackPieces || round === pieceRoundsMax) throw error;
      }
    }
  }

  async #putPieces(content: Blob): Promise<readonly string[]> {
    const pieces: string[] = [];
    for (let at = 0; at < content.size;) {
      const piece = content.slice(at, at + this.#pieceBytes, 'application/octet-stream');
      try {
        pieces.push((await this.#call<{ readonly piece: string }>('PUT', piece)).piece);
        at += piece.size;
      } catch (error) {
        if (piece.size <= pieceBytesMin || !(await this.#isCausedByContent(error))) throw error;
        this.#pieceBytes = Math.max(pieceBytesMin, piece.size >> 1);
      }
    }
    return pieces;
  }

  async #post(documents: readonly RestorePayloadDocument[], content: Blob): Promise<readonly RestoreRefusalReason[]> {
    const referenced = documents.flatMap(referencedAttachmentsOf).reduce((sum, { length }) => sum + length, 0);
    const rows = await this.#call<readonly RefusedRow[]>('POST', content, referenced);
    const refusals = new Map(rows.map(({ error, place, reason }) => [place, `${error}: ${reason}`]));
    return documents.map((_, place) => refusals.get(place));
  }

  /** Repeating is safe, because joining revisions twice changes nothing. @param bucketBytes the node may have to read so many */
  async #call<Result>(method: 'PUT' | 'POST', content: Blob, bucketBytes = 0): Promise<Result> {
    // A slow line needs a millisecond for a hundred bytes.
    const timeoutMs = Math.min(adminRequestTimeoutMs + Math.ceil((content.size + bucketBytes) / 100), timerMsMax);
    try {
      return await retryWhileUnavailable(() =>
        this.#node.json<Result>(method, `${this.#path}/_restore`, { content, timeoutMs }),
      );
    } catch (error) {
      throw error instanceof NodeAdminRequestError && error.isFromNodeWith(405) ? olderReleaseError(error) : error;
    }
  }
}

/** Such a node would let its rules refuse documents, and would drop their authors and times. */
function olderReleaseError({ answer }: NodeAdminRequestError): NodeAdminRequestError {
  return new NodeAdminRequestError(
    'The node that takes these documents runs a release before 0.5.0, which cannot restore them whole. Upgrade all nodes, or use "tercet restore" of that release.',
    answer,
  );
}

/** How an attachment names its content. @param start the offset of the content among those of its document */
type AttachmentContentFields = (
  document: RestorePayloadDocument,
  attachment: BackupAttachmentMetadata,
  start: number,
) => object;

const follows: AttachmentContentFields = (_, { length }) => ({ length, follows: true });

function inline(documents: readonly RestorePayloadDocument[], kind: WriteKind): Blob {
  const data: AttachmentContentFields = ({ contents }, { length }, start) => ({
    data: (contents as Buffer).toString('base64', start, start + length),
  });
  return asJson(requestText(documents, kind, data));
}

function multipart(document: RestorePayloadDocument, kind: WriteKind): Blob {
  const boundary = randomUUID();
  return new Blob(
    [
      `--${boundary}\r\nContent-Type: application/json\r\n\r\n${requestText([document], kind, follows)}`,
      ...contentsOf(document).flatMap(([, content]) => [`\r\n--${boundary}\r\n\r\n`, content]),
      `\r\n--${boundary}--`,
    ],
    { type: `multipart/related; boundary="${boundary}"` },
  );
}

function asJson(text: string): Blob {
  return new Blob([text], { type: 'application/json' });
}

function contentsOf({ attachments, contents }: RestorePayloadDocument): readonly (readonly [string, Blob])[] {
  const all = new Blob([contents as Blob | Buffer<ArrayBuffer>]);
  let end = 0;
  return attachments.filter(hasData).map(({ length, name }) => {
    end += length;
    return [name, all.slice(end - length, end)];
  });
}

/** The others go as stubs. The node finds them in its bucket, or in the revision that an edit follows. */
function hasData(attachment: BackupAttachmentMetadata): boolean {
  return dataLengthOfAttachment(attachment) === attachment.length;
}

function referencedAttachmentsOf({ attachments }: RestorePayloadDocument): readonly BackupAttachmentMetadata[] {
  return attachments.filter(({ blob }) => blob !== undefined);
}

function requestText(
  documents: readonly RestorePayloadDocument[],
  kind: WriteKind,
  contentFields: AttachmentContentFields,
  contents?: object,
): string {
  const references = documents.map((document) => {
    const referenced = referencedAttachmentsOf(document);
    return referenced.length > 0 ? Object.fromEntries(referenced.map((each) => [each.name, each])) : undefined;
  });
  const others = {
    new_edits: kind === 'edits',
    reopens: kind === 'sides' || undefined,
    origins: documents.map(({ origin }) => origin),
    references: references.some(Boolean) ? references : undefined,
    contents,
  };
  const docs = documents.map((document) => documentText(document, contentFields));
  return `{"docs":[${docs.join(',')}],${JSON.stringify(others).slice(1)}`;
}

/** Builds JSON text, because a JavaScript object would put names like `10` first. */
function documentText(document: RestorePayloadDocument, contentFields: AttachmentContentFields): string {
  const { attachments, text } = document;
  if (attachments.length === 0) return text;
  let end = 0;
  const fields = attachments.map((attachment) => {
    const { content_type, digest, length, lost, name, revpos } = attachment;
    end += dataLengthOfAttachment(attachment);
    const value = hasData(attachment)
      ? { content_type, revpos, ...contentFields(document, attachment, end - length) }
      : { stub: true, digest, revpos: lost === undefined ? revpos : undefined };
    return `${JSON.stringify(name)}:${JSON.stringify(value)}`;
  });
  return `{"_attachments":{${fields.join(',')}},${text.slice(1)}`;
}

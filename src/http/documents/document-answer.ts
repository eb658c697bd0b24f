/**
 * Writes documents into answers. A body is never parsed: renderDocument inserts the underscore members in front of it.
 *
 * Inline attachments are streamed. The document is rendered with a marker in place of each content. The text between the
 * markers is then sent, with each content in its place as it is read.
 */

import { randomBytes } from 'node:crypto';
import type { Database } from '../../database/database.ts';
import type { DocumentRevision, ReadOptions } from '../../database/model.ts';
import { type AttachmentStub, documentParts, type RenderOptions, renderDocument } from '../../document/document.ts';
import { generationOf, type Revision } from '../../document/graph/revision.ts';
import { readJsonText, writeJsonText } from '../../document/json/json-text.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { StreamedAnswer } from '../exchange/streamed-answer.ts';
import { asObject } from '../input/json-guard.ts';
import { documentHooks } from '../request/gate.ts';

/** Which attachments carry their content. */
export interface DocumentView {
  readonly content: 'stubs' | 'all';
  /** With `all`: only those written after the newest of these revisions that the document descends from. */
  readonly since: readonly Revision[] | undefined;
  /** Show `_revisions`. A path that was read only for `since` is not shown. */
  readonly path: boolean;
}

/**
 * Bytes of a content that are encoded at once, a multiple of three. Longer texts would trigger a full garbage collection each.
 */
const base64Bytes = 49_152;
/** The store keeps contents in chunks of this many bytes. */
const contentChunkBytes = 262_144;

export const stubsOnly: DocumentView = { content: 'stubs', since: undefined, path: true };

/** The document as its reader may see it, attachments as stubs. @throws TercetError when a hook hides it */
export function renderForReader(exchange: Exchange, database: Database, document: DocumentRevision): Uint8Array {
  return throughHooks(exchange, database, renderDocument(document, historyShown(exchange, database, document)));
}

/**
 * A revision that is read with its history, as replicators do, also shows when it was made. Nodes also tell each other the
 * parents of a merge.
 *
 * Clients see a lowered `_revs_limit` at once, although the stored history is stemmed later. The parent is always listed: a
 * replica that has it as a leaf would otherwise see a conflict.
 */
export function historyShown(
  { principal, query }: Exchange,
  database: Database,
  { path, revisionsInfo }: DocumentRevision,
): RenderOptions {
  if (path === undefined && revisionsInfo === undefined) return nothingMore;
  if (principal.isPeer) return query.get('origin') === 'true' ? { stamp: true, parents: true } : nothingMore;
  if (query.get('coordinator') === 'client') return { stamp: path !== undefined };
  return { revisionsMax: Math.max(2, database.revisionsLimit()) };
}

const nothingMore: RenderOptions = {};

/** The reason why the reader may not see a document; has to be known before any of it is sent. */
export function readerRefusal(
  exchange: Exchange,
  database: Database,
  document: DocumentRevision,
): TercetError | undefined {
  if (documentHooks(exchange, database) === undefined) return undefined;
  return refusalOf(() => renderForReader(exchange, database, document));
}

/** The reason why the reader may not learn whether a document exists. */
export function lookupRefusal(exchange: Exchange, database: Database, id: string): TercetError | undefined {
  const hooks = documentHooks(exchange, database);
  return hooks && refusalOf(() => hooks.beforeRead(id, exchange.principal));
}

function refusalOf(action: () => void): TercetError | undefined {
  try {
    action();
    return undefined;
  } catch (error) {
    if (error instanceof TercetError) return error;
    throw error;
  }
}

/** For requests that reveal something about a document without showing it. @throws TercetError when a hook hides it */
export function requireReader(exchange: Exchange, database: Database, document: DocumentRevision): void {
  const refusal = readerRefusal(exchange, database, document);
  if (refusal !== undefined) throw refusal;
}

/**
 * Adds a document to an answer. Returns a promise only when attachments have to be read.
 * @throws TercetError when a hook hides the document
 */
export function writeDocument(
  exchange: Exchange,
  database: Database,
  answer: StreamedAnswer,
  document: DocumentRevision,
  view: DocumentView,
): Promise<void> | undefined {
  const shown = withoutHiddenPath(document, view);
  const wanted = contentsFor(document, view);
  if (wanted.length > 0) return writeWithContent(exchange, database, { answer, document: shown, wanted });
  writeStubbed(exchange, database, answer, shown);
  return undefined;
}

/** Adds a document, attachments as stubs. @throws TercetError when a hook hides it */
export function writeStubbed(
  exchange: Exchange,
  database: Database,
  answer: StreamedAnswer,
  document: DocumentRevision,
): void {
  if (documentHooks(exchange, database) !== undefined) {
    answer.bytes(renderForReader(exchange, database, document));
    return;
  }
  const { head, rest } = documentParts(document, historyShown(exchange, database, document));
  answer.text(head);
  answer.bytes(rest);
}

/** The attachments whose content a view shows. */
export function contentsFor(document: DocumentRevision, view: DocumentView): readonly AttachmentStub[] {
  if (view.content === 'stubs' || document.attachments.length === 0) return [];
  const known = knownGeneration(document, view.since ?? []);
  return document.attachments.filter((attachment) => attachment.revpos > known);
}

export function withoutHiddenPath(document: DocumentRevision, view: DocumentView): DocumentRevision {
  if (view.path || document.path === undefined) return document;
  const { path: _hidden, ...shown } = document;
  return shown;
}

/** Applies the database's afterRead hook. Documents are parsed only for that hook. */
export function throughHooks(exchange: Exchange, database: Database, rendered: Uint8Array): Uint8Array {
  const hooks = documentHooks(exchange, database);
  if (hooks === undefined) return rendered;
  const document = asObject(readJsonText(rendered));
  return Buffer.from(writeJsonText(hooks.afterRead(document, exchange.principal)));
}

/** The highest generation among `since` that is on the document's path; 0 when there is none. */
function knownGeneration(document: DocumentRevision, since: readonly Revision[]): number {
  const { path } = document;
  if (path === undefined) return 0;
  const onPath = (revision: Revision): boolean => {
    const place = path.start - generationOf(revision);
    return path.ids[place] !== undefined && `${path.start - place}-${path.ids[place]}` === revision;
  };
  return since.filter(onPath).reduce((highest, revision) => Math.max(highest, generationOf(revision)), 0);
}

interface Writing {
  readonly answer: StreamedAnswer;
  readonly document: DocumentRevision;
  readonly wanted: readonly AttachmentStub[];
}

async function writeWithContent(exchange: Exchange, database: Database, writing: Writing): Promise<void> {
  const { answer, document, wanted } = writing;
  const markers = new Map(wanted.map((attachment) => [attachment.name, randomBytes(24).toString('hex')]));
  let rest = Buffer.from(
    throughHooks(
      exchange,
      database,
      renderDocument(document, { attachmentData: markers, ...historyShown(exchange, database, document) }),
    ),
  );
  const places = wanted
    .map((attachment) => ({ attachment, marker: markers.get(attachment.name) ?? '' }))
    .map(({ attachment, marker }) => ({ attachment, marker, at: rest.indexOf(marker) }))
    .filter((place) => place.at >= 0)
    .toSorted((a, b) => a.at - b.at);
  for (const { attachment, marker } of places) {
    const at = rest.indexOf(marker);
    answer.bytes(rest.subarray(0, at));
    await writeBase64(answer, contentOf(exchange, database, answer, attachment));
    rest = rest.subarray(at + marker.length);
  }
  answer.bytes(rest);
}

/** The content of an attachment, or a range of it, read in turns with other large answers. */
export async function* contentOf(
  { services }: Exchange,
  database: Database,
  answer: StreamedAnswer,
  { blob, length }: Pick<AttachmentStub, 'blob' | 'length'>,
  { start, end } = { start: 0, end: length },
): AsyncGenerator<Uint8Array> {
  const turn = answer.turn(Math.min(end - start, contentChunkBytes));
  if (turn !== undefined) await turn;
  for (let [replica, at] = [database, start]; ; ) {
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
async function writeBase64(answer: StreamedAnswer, content: AsyncIterable<Uint8Array>): Promise<void> {
  let waiting: Buffer = Buffer.alloc(0);
  for await (const chunk of content) {
    const bytes =
      waiting.length === 0
        ? Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length)
        : Buffer.concat([waiting, chunk]);
    const whole = bytes.length - (bytes.length % 3);
    for (let at = 0; at < whole; at += base64Bytes) {
      answer.bytes(Buffer.from(bytes.toString('base64', at, Math.min(at + base64Bytes, whole)), 'latin1'));
    }
    waiting = Buffer.from(bytes.subarray(whole));
    if (answer.isFull) await answer.flush(bytes.length);
  }
  answer.text(waiting.toString('base64'));
}

/** @throws TercetError `not_found` with CouchDB's reason, `missing` or `deleted` */
export function foundDocument(reader: Pick<Database, 'read'>, id: string, options: ReadOptions): DocumentRevision {
  const outcome = reader.read(id, options);
  if (outcome.kind !== 'found') throw failure('not_found', outcome.kind);
  return outcome.document;
}

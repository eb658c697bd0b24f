/**
 * A source that answers as CouchDB 3.5 does, for what other servers do otherwise: text that it keeps compressed, contents that a
 * client had compressed, and local documents without conflicts.
 */

import { createHash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { gzipSync } from 'node:zlib';
import { type Double, startDouble } from './remote-double.ts';

export interface CouchAttachment {
  readonly contentType: string;
  readonly content: string;
  /** Who compressed it; CouchDB does so with text by itself. */
  readonly compressedBy: 'client' | 'server' | 'nobody';
  readonly revpos: number;
}

export interface CouchDocument {
  readonly id: string;
  /** Digests, newest first. */
  readonly revisions: readonly string[];
  readonly attachments: Readonly<Record<string, CouchAttachment>>;
}

export interface CouchDouble extends Double {
  readonly documents: CouchDocument[];
  /** Paths of the attachments that were read, as they were asked for. */
  readonly reads: string[];
}

export async function startCouchDouble(): Promise<CouchDouble> {
  const documents: CouchDocument[] = [];
  const reads: string[] = [];
  const locals = new Map<string, object>();
  const double = await startDouble((request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      const url = new URL(request.url ?? '', 'http://couchdb');
      const body = Buffer.concat(chunks).toString();
      const [, , first = '', second = ''] = url.pathname.split('/').map(decodeURIComponent);
      if (first === '_local') return answerLocal(locals, second, request, response, body);
      if (first === '_changes') return json(response, changesOf(documents));
      if (first === '_bulk_get') return json(response, bulkGet(documents, url, JSON.parse(body)));
      if (first === '_ensure_full_commit') return json(response, { ok: true, instance_start_time: '1' }, 201);
      if (first === '')
        return json(response, { db_name: 'db', update_seq: sequence(documents), instance_start_time: '1' });
      const attachment = documents.find(({ id }) => id === first)?.attachments[second];
      if (attachment === undefined) return json(response, { error: 'not_found', reason: 'missing' }, 404);
      reads.push(second);
      sendAttachment(attachment, request, response);
    });
  });
  return { ...double, documents, reads };
}

const sequence = (documents: readonly CouchDocument[]) => `${documents.length}-g1AAAACveJzLYWBgYMpg`;
const revisionOf = ({ revisions }: CouchDocument) => `${revisions.length}-${revisions[0]}`;
const keptBytes = ({ compressedBy, content }: CouchAttachment) =>
  compressedBy === 'nobody' ? Buffer.from(content) : gzipSync(content);

function json(response: ServerResponse, body: unknown, status = 200): void {
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(JSON.stringify(body));
}

/** The last write counts, whatever revision it names. */
function answerLocal(
  locals: Map<string, object>,
  id: string,
  request: IncomingMessage,
  response: ServerResponse,
  body: string,
): void {
  const known = locals.get(id);
  if (request.method === 'GET')
    return json(response, known ?? { error: 'not_found', reason: 'missing' }, known === undefined ? 404 : 200);
  const document = JSON.parse(body);
  const rev = `0-${Number((document._rev ?? '0-0').slice(2)) + 1}`;
  locals.set(id, { ...document, _rev: rev });
  json(response, { ok: true, id: `_local/${id}`, rev }, 201);
}

function changesOf(documents: readonly CouchDocument[]): object {
  const results = documents.map((document) => ({
    seq: sequence(documents),
    id: document.id,
    changes: [{ rev: revisionOf(document) }],
  }));
  return { results, last_seq: sequence(documents), pending: 0 };
}

function bulkGet(
  documents: readonly CouchDocument[],
  url: URL,
  { docs }: { readonly docs: readonly { readonly id: string }[] },
): object {
  const showsEncoding = url.searchParams.get('att_encoding_info') === 'true';
  const results = docs.map(({ id }) => {
    const document = documents.find((one) => one.id === id)!;
    const stubs = Object.entries(document.attachments).map(([name, one]) => [name, stubOf(one, showsEncoding)]);
    const _revisions = { start: document.revisions.length, ids: document.revisions };
    const ok = { _id: id, _rev: revisionOf(document), _revisions, _attachments: Object.fromEntries(stubs) };
    return { id, docs: [{ ok }] };
  });
  return { results };
}

function stubOf(attachment: CouchAttachment, showsEncoding: boolean): object {
  const bytes = keptBytes(attachment);
  const isCompressed = attachment.compressedBy !== 'nobody';
  return {
    content_type: attachment.contentType,
    revpos: attachment.revpos,
    digest: `md5-${createHash('md5').update(bytes).digest('base64')}`,
    // Nobody told CouchDB how long the content is that a client had compressed.
    length: attachment.compressedBy === 'client' ? bytes.length : attachment.content.length,
    stub: true,
    ...(showsEncoding && isCompressed && { encoding: 'gzip', encoded_length: bytes.length }),
  };
}

function sendAttachment(attachment: CouchAttachment, request: IncomingMessage, response: ServerResponse): void {
  const takesGzip = request.headers['accept-encoding']?.includes('gzip') === true;
  const isCompressed = attachment.compressedBy !== 'nobody' && takesGzip;
  const encoding = isCompressed ? { 'content-encoding': 'gzip' } : {};
  response.writeHead(200, { 'content-type': attachment.contentType, ...encoding });
  response.end(isCompressed ? keptBytes(attachment) : attachment.content);
}

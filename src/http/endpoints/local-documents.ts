/**
 * `_local/{id}`: documents that are never replicated. They have no history: their revision is `0-1`, `0-2` ...
 *
 * As in CouchDB the last write wins, whatever revision it names, and `_attachments` are left out. CouchDB's
 * replicator keeps its checkpoints here and sends `"_revisions":{"start":0,"ids":["1"]}` along.
 */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import { renderDocument } from '../../document/document.ts';
import { namesInOrder } from '../../document/json/json-values.ts';
import { failure } from '../../errors/errors.ts';
import type { JsonObject } from '../../services/services.ts';
import { parseIncoming } from '../documents/document-input.ts';
import { longBody, type MadeBody } from '../documents/long-documents.ts';
import { readJson } from '../exchange/body.ts';
import { taggedText } from '../exchange/entity-tag.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendBytes, sendJson, sendNotModified } from '../exchange/respond.ts';
import { asObject, member } from '../input/json-guard.ts';
import { flag } from '../input/query.ts';
import { isReader, requireLocalDocuments } from '../request/gate.ts';
import type { DocumentTarget } from '../request/router.ts';

const noBody = new Uint8Array(0);
const localRevisionPattern = /^0-\d{1,15}$/;
/** Revisions of ordinary documents have this form too. CouchDB answers `not_found` to them, and refuses any other text. */
const revisionPattern = /^\d+-/;

export interface LocalWrite {
  readonly id: string;
  /** The revision that the client named. */
  readonly named: string | undefined;
  readonly deleted: boolean;
  readonly body: Uint8Array;
}

export async function readLocalDocument(exchange: Exchange, database: Database, { id }: DocumentTarget): Promise<void> {
  requireLocalDocuments(exchange, database);
  const named = flag(exchange.query, 'latest') ? undefined : exchange.query.get('rev');
  if (named !== undefined && !revisionPattern.test(named)) throw failure('bad_request', 'Invalid rev format');
  await roamingClients(exchange)?.catchUp(database, id);
  const local = database.readLocal(id);
  if (local === undefined || (named !== undefined && named !== local.revision)) {
    throw failure('not_found', 'missing');
  }
  const etag = `"${local.revision}"`;
  if (sendNotModified(exchange, etag)) return;
  sendBytes(exchange, 200, 'application/json', renderLocal(id, local), ['ETag', etag]);
}

export function renderLocal(id: string, local: { readonly revision: string; readonly body: Uint8Array }): Uint8Array {
  return renderDocument({ id, revision: local.revision, deleted: false, body: local.body, attachments: [] });
}

export async function putLocalDocument(exchange: Exchange, database: Database, { id }: DocumentTarget): Promise<void> {
  requireLocalDocuments(exchange, database);
  const object = asObject(await readJson(exchange), 'Document must be a JSON object');
  const write = parseLocal(exchange, object, await longBody(exchange, object), id);
  const named = namedRevision(exchange) ?? write.named;
  const revision = await applyLocal(exchange, database, { ...write, named });
  sendJson(exchange, 201, { ok: true, id, rev: revision }, ['ETag', `"${revision}"`]);
}

export async function deleteLocalDocument(
  exchange: Exchange,
  database: Database,
  { id }: DocumentTarget,
): Promise<void> {
  requireLocalDocuments(exchange, database);
  const named = namedRevision(exchange);
  await applyLocal(exchange, database, { id, named, deleted: true, body: noBody });
  sendJson(exchange, 200, { ok: true, id, rev: '0-0' });
}

/** @throws TercetError `bad_request`, `illegal_docid`, `doc_validation` */
export function parseLocal(
  exchange: Exchange,
  object: JsonObject,
  madeBody?: MadeBody,
  id = member(object, '_id'),
): LocalWrite {
  const named = localRevision(member(object, '_rev'));
  // A local revision does not belong to a revision graph, so the parser of documents must not see it.
  const { _rev, _revisions, _attachments, ...rest } = madeBody === undefined ? object : specialMembers(object);
  const parsed = parseIncoming(exchange, { ...rest, _id: id }, madeBody);
  return { id: parsed.id as string, named, deleted: parsed.deleted, body: parsed.body };
}

/** A long document may have a million other members, and copying them takes a second. */
function specialMembers(object: JsonObject): JsonObject {
  const names = namesInOrder(object).filter((name) => name.startsWith('_'));
  return Object.fromEntries(names.map((name) => [name, object[name]]));
}

/** Gives the new revision. @throws TercetError `not_found`, `unauthorized`, `forbidden` */
export async function applyLocal(exchange: Exchange, database: Database, write: LocalWrite): Promise<string> {
  requireLocalDocuments(exchange, database);
  const { deleted, id, named } = write;
  const limit = 'readerLocalBytesMax';
  const isOfReader = isReader(exchange, database);
  if (write.body.length > limits[limit] && isOfReader)
    throw failure('too_large', `A reader's local document has at most ${limits[limit]} bytes (${limit}).`, {
      limit,
    });
  const checkpoints = roamingClients(exchange);
  if (deleted && database.readLocal(id) === undefined) await checkpoints?.catchUp(database, id);
  const replaced = database.readLocal(id)?.revision;
  const body = deleted ? undefined : write.body;
  const options = { ...exchange.writeOptions, author: exchange.principal, isOfReader };
  const revision = await database.replaceLocal({ id, named, body }, options);
  await checkpoints?.tell(database, id, replaced);
  return revision;
}

function namedRevision(exchange: Exchange): string | undefined {
  const tag = exchange.header('if-match');
  return localRevision(exchange.query.get('rev') ?? (tag && taggedText(tag)));
}

/** A checkpoint of another node's replicator is useful on this node only, so it is not copied to others. */
function roamingClients({ principal, services }: Exchange) {
  return principal.isPeer ? undefined : services.roamingClients;
}

/** @throws TercetError `bad_request` */
function localRevision(named: unknown): string | undefined {
  if (named === undefined) return undefined;
  if (typeof named !== 'string' || !localRevisionPattern.test(named))
    throw failure('bad_request', 'Invalid rev format');
  return named;
}

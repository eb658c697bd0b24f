/** PUT, POST, DELETE and COPY of one document; a PUT may be a `multipart/related` body with its attachments. */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import type { EditOutcome } from '../../database/model.ts';
import { checkDocumentId, type ParsedDocument } from '../../document/document.ts';
import type { Revision } from '../../document/graph/revision.ts';
import type { Stamp } from '../../document/stamp.ts';
import { failure } from '../../errors/errors.ts';
import type { JsonObject } from '../../services/services.ts';
import { requireDesign } from '../documents/design-document.ts';
import { foundDocument, requireReader } from '../documents/document-answer.ts';
import {
  admit,
  baseRevision,
  copiedAttachment,
  documentEdit,
  type FollowingContents,
  type IncomingDocument,
  isReplication,
  mayBeKnownElsewhere,
  needsAdmission,
  parseIncoming,
  refusedAlone,
  refuseHalfCharacters,
  refuseHopeless,
  replicatedRevision,
  revisionParameter,
  storeAttachments,
  unsentDocument,
  writtenRevision,
} from '../documents/document-input.ts';
import { longBody, type MadeBody } from '../documents/long-documents.ts';
import { withPostedDocuments } from '../documents/posted-documents.ts';
import { writeEdits } from '../documents/repeated-writes.ts';
import { withDocuments } from '../exchange/arriving-documents.ts';
import { type Exchange, headerText } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { asObject } from '../input/json-guard.ts';
import { decodeForm, parseQuery } from '../input/query.ts';
import { requireReplicatedWrite } from '../request/gate.ts';
import { idempotencyKeyOf } from '../request/idempotency.ts';
import type { DocumentTarget } from '../request/router.ts';
import { applyLocal, deleteLocalDocument, parseLocal, putLocalDocument } from './local-documents.ts';
import { readRelated } from './related-body.ts';

/** Node's HTTP clients, and so a node that forwards, drop an answer whose head has more than 16 KiB. */
const locationLengthMax = 15_000;

export function putDocument(exchange: Exchange, database: Database, target: DocumentTarget): Promise<void> {
  const { id } = target;
  if (id === '_local' || id === '_local/') throw failure('bad_request', 'Invalid _local document id.');
  if (id.startsWith('_local/')) return putLocalDocument(exchange, database, target);
  const isRelated = exchange.header('content-type')?.toLowerCase().startsWith('multipart/related');
  if (isRelated) return putRelated(exchange, database, id);
  return withDocuments(exchange, database, 'document', async (value) => {
    const object = asObject(value, 'Document must be a JSON object');
    await write(exchange, database, await admitPut(exchange, database, id, object));
  });
}

async function putRelated(exchange: Exchange, database: Database, id: string): Promise<void> {
  const { admitted, contents } = await readRelated(exchange, database, (object) =>
    admitPut(exchange, database, id, object),
  );
  await write(exchange, database, admitted, contents);
}

async function admitPut(
  exchange: Exchange,
  database: Database,
  id: string,
  object: JsonObject,
): Promise<AdmittedWrite> {
  // The id in the path wins over an `_id` in the body.
  const isNamedOtherwise = Object.hasOwn(object, '_id') && object._id !== id;
  // The object belongs to this request, and a copy of a million members would take a second.
  const value = isNamedOtherwise ? Object.assign(object, { _id: id }) : object;
  const making = longBody(exchange, value);
  const madeBody = making && (await making);
  return await admitWrite(exchange, database, parseNamed(exchange, id, { value, madeBody }), value);
}

/** @throws TercetError as parseIncoming; `forbidden` if a replicated document breaks a rule */
function parseNamed(
  exchange: Exchange,
  id: string,
  { value, madeBody }: { readonly value: JsonObject; readonly madeBody: MadeBody | undefined },
): IncomingDocument {
  try {
    const parsed = parseIncoming(exchange, value, madeBody);
    checkDocumentId(id, limits.documentIdBytesMax);
    return { id, parsed };
  } catch (error) {
    throw isReplication(exchange) ? refusedAlone(error) : error;
  }
}

export async function postDocument(exchange: Exchange, database: Database): Promise<void> {
  await withPostedDocuments(exchange, database, 'document', (body) => create(exchange, database, body));
}

async function create(exchange: Exchange, database: Database, value: JsonObject): Promise<void> {
  const named = Object.hasOwn(value, '_id') ? value._id : undefined;
  if (typeof named === 'string' && named.startsWith('_local/')) {
    const rev = await applyLocal(exchange, database, parseLocal(exchange, value, await longBody(exchange, value)));
    sendJson(exchange, 201, { ok: true, id: named, rev });
    return;
  }
  const parsed = parseIncoming(exchange, value, await longBody(exchange, value));
  const id = parsed.id ?? idempotencyKeyOf(exchange) ?? exchange.shared.newId();
  await write(exchange, database, await admitWrite(exchange, database, { id, parsed }, value));
}

/** A write that passed all hooks and access checks, before any content of its attachments is stored. */
interface AdmittedWrite {
  readonly incoming: IncomingDocument;
  readonly isReplicated: boolean;
  readonly base: Revision | undefined;
}

async function admitWrite(
  exchange: Exchange,
  database: Database,
  incoming: IncomingDocument,
  value: JsonObject,
): Promise<AdmittedWrite> {
  const isReplicated = isReplication(exchange);
  if (isReplicated) requireReplicatedWrite(exchange, database);
  const base = baseRevision(exchange, incoming.parsed.revision);
  const named = withRevision(incoming, base);
  const settled = needsAdmission(exchange, database, incoming.id)
    ? await admit(exchange, database, named, value)
    : named;
  if (!isReplicated) {
    const checking = requireDesign(exchange, settled);
    if (checking !== undefined) await checking;
    refuseHalfCharacters(settled);
    if (settled.parsed.attachments.length > 0) await refuseHopeless(exchange, database, settled, base);
  }
  return { incoming: settled, isReplicated, base };
}

async function write(
  exchange: Exchange,
  database: Database,
  { incoming, isReplicated, base }: AdmittedWrite,
  contents?: FollowingContents,
): Promise<void> {
  const { id, parsed } = incoming;
  const attachments =
    parsed.attachments.length === 0 ? [] : await storeAttachments(exchange, database, incoming, contents);
  if (!isReplicated) {
    const edit = documentEdit(exchange, incoming, base, attachments);
    const [outcome] = await writeEdits(exchange, database, [edit]);
    const revision = writtenRevision(outcome);
    const stamp = stampForClient(exchange, database, id, revision);
    sendWritten(exchange, database, { id, revision, deleted: parsed.deleted, stamp });
    return;
  }
  const replicated = replicatedRevision(exchange, incoming, attachments);
  const [failed] = await database.insert([replicated], exchange.writeOptions);
  if (failed?.kind === 'failed') throw refusedAlone(failed.error);
  sendWritten(exchange, database, { id, revision: replicated.revision, deleted: parsed.deleted });
}

/** A client that coordinates gets the new revision's time, which it sends to the other replicas with the revision. */
function stampForClient(
  { writeOptions }: Exchange,
  database: Database,
  id: string,
  revision: Revision,
): Stamp | undefined {
  if (writeOptions.coordinator !== 'client') return undefined;
  const outcome = database.read(id, { revision });
  return outcome.kind === 'found' ? outcome.document.stamp : undefined;
}

/** Puts a revision from `?rev` or `If-Match` into the parsed document, where later steps look for it. */
function withRevision(incoming: IncomingDocument, base: Revision | undefined): IncomingDocument {
  if (base === incoming.parsed.revision) return incoming;
  return { id: incoming.id, parsed: { ...incoming.parsed, revision: base ?? incoming.parsed.revision } };
}

export async function deleteDocument(exchange: Exchange, database: Database, target: DocumentTarget): Promise<void> {
  const { id } = target;
  if (id.startsWith('_local/')) return deleteLocalDocument(exchange, database, target);
  const base = baseRevision(exchange, undefined);
  if (base === undefined) {
    await database.readable(id);
    const outcome = database.read(id);
    if (outcome.kind === 'found') requireReader(exchange, database, outcome.document);
    throw outcome.kind === 'found' ? failure('conflict') : failure('not_found', outcome.kind);
  }
  await requireAlive(exchange, database, id, base);
  const settled = await admit(exchange, database, unsentDocument(id, { revision: base, deleted: true }), {});
  const [outcome] = await writeEdits(exchange, database, [documentEdit(exchange, settled, base, [])]);
  const revision = await deletedRevision(database, id, outcome);
  sendJson(exchange, 200, { ok: true, id, rev: revision }, ['ETag', `"${revision}"`]);
}

/**
 * Refuses to delete a tombstone, since otherwise each repeated deletion would add a revision. A repetition with an idempotency
 * key passes: the edit finds its own revision. @throws TercetError `not_found`
 */
async function requireAlive(exchange: Exchange, database: Database, id: string, base: Revision): Promise<void> {
  if (idempotencyKeyOf(exchange) !== undefined || database.read(id).kind !== 'deleted') return;
  if (mayBeKnownElsewhere(database, id, base)) return;
  await database.readable(id);
  if (database.read(id).kind === 'deleted') throw failure('not_found', 'deleted');
}

/** A deletion of a document that is missing or already deleted is answered with 404, not 409. */
async function deletedRevision(database: Database, id: string, outcome: EditOutcome | undefined): Promise<Revision> {
  if (outcome?.kind === 'failed' && outcome.error.code === 'conflict') {
    await database.readable(id);
    const { kind } = database.read(id);
    if (kind !== 'found') throw failure('not_found', kind);
  }
  return writtenRevision(outcome);
}

export async function copyDocument(exchange: Exchange, database: Database, target: DocumentTarget): Promise<void> {
  const destination = parseDestination(exchange.header('destination'));
  const named = exchange.query.get('rev');
  await database.readable(target.id);
  const options = named === undefined ? {} : { revision: revisionParameter(named) };
  const { body, attachments } = foundDocument(database, target.id, options);
  if (destination.id.startsWith('_local/')) return copyToLocal(exchange, database, { body, destination });
  const base = destination.rev === undefined ? undefined : revisionParameter(destination.rev);
  const parsed: ParsedDocument = {
    ...parseIncoming(exchange, { _id: destination.id }),
    revision: base,
    body,
  };
  const settled = await admit(exchange, database, { id: destination.id, parsed });
  await requireDesign(exchange, settled);
  const edit = documentEdit(exchange, settled, base, attachments.map(copiedAttachment));
  const [outcome] = await writeEdits(exchange, database, [edit]);
  sendWritten(exchange, database, { id: destination.id, revision: writtenRevision(outcome) });
}

async function copyToLocal(
  exchange: Exchange,
  database: Database,
  { body, destination }: { readonly body: Uint8Array; readonly destination: Destination },
): Promise<void> {
  const { id, rev: named } = destination;
  const write = parseLocal(exchange, { _id: id, _rev: named }, body);
  const rev = await applyLocal(exchange, database, write);
  sendJson(exchange, 201, { ok: true, id, rev }, ['ETag', `"${rev}"`]);
}

interface Destination {
  readonly id: string;
  readonly rev: string | undefined;
}

/** `Destination: id?rev=1-a`, the id encoded as in a path, or plain text in UTF-8. */
function parseDestination(raw: string | undefined): Destination {
  if (raw === undefined || raw === '') throw failure('bad_request', 'Destination header is mandatory for COPY.');
  const header = headerText(raw);
  if (/^https?:\/\//i.test(header)) throw failure('bad_request', 'Destination URL must be relative.');
  const question = header.indexOf('?');
  const id = decodeForm(question < 0 ? header : header.slice(0, question));
  const rev = question < 0 ? undefined : parseQuery(header.slice(question + 1)).get('rev');
  return { id, rev };
}

interface WrittenDocument {
  readonly id: string;
  readonly revision: Revision;
  readonly deleted?: boolean;
  readonly stamp?: Stamp | undefined;
}

export function sendWritten(
  exchange: Exchange,
  database: Database,
  { deleted = false, id, revision, stamp }: WrittenDocument,
): void {
  const headers = ['ETag', `"${revision}"`, ...locationHeader(database, id)];
  const written = { ok: true, id, rev: revision };
  // A PUT that deletes creates nothing, so its status is not 201.
  const status = deleted && exchange.method === 'PUT' ? 200 : 201;
  sendJson(exchange, status, stamp === undefined ? written : { ...written, stamp }, headers);
}

export function locationHeader({ name }: Database, id: string, attachment?: string): readonly string[] {
  const path = id.startsWith('_design/') ? `_design/${encodeURIComponent(id.slice(8))}` : encodeURIComponent(id);
  const below = attachment === undefined ? '' : `/${encodeURIComponent(attachment)}`;
  const location = `/${encodeURIComponent(name)}/${path}${below}`;
  return location.length <= locationLengthMax ? ['Location', location] : [];
}

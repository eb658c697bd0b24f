/**
 * Turns the deltas of a device's push (core/sync/pushed-delta.ts) into the documents that it would have sent whole. The handler of
 * `_bulk_docs` calls it before it reads any document, so rights, limits, quotas and validation functions never meet a delta.
 *
 * Invariants:
 * 1. The node takes all revisions of a document or none. If one lacks its base or fails its checksum, the document gets
 *    `missing_base`, and the device sends them all whole. A merge that arrived before its parent would be judged differently.
 * 2. Decoded documents count against the limits of a request's body, and so do the bases that were read for them.
 * 3. A base is a revision of the same document, which the sender may read: every writer is a reader, and where hooks hide
 *    documents, only admins push.
 */

import type { RevisionPath } from '../../core/document/document.ts';
import { generationOf, parseRevision, type RevisionId, revisionDigestOf } from '../../core/document/graph/revision.ts';
import { isJsonObject, type JsonObject, keysInSourceOrder } from '../../core/document/json/json-values.ts';
import { withoutDeletedCounts } from '../../core/document/merge/deleted-counts.ts';
import { assert, failure, type TercetError } from '../../core/errors/errors.ts';
import { concatBuffersYielding } from '../../core/runtime/concat-buffers.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import type { PushedDelta } from '../../core/sync/pushed-delta.ts';
import { decodeRevisionDelta, type RevisionContent } from '../../core/sync/revision-delta.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentReadOptions } from '../../storage/database/model.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { documentBodyDepthMax, parseJsonBody } from '../http/exchange/json-body.ts';
import { bodyTooLargeError, reserveBodyMemory } from '../http/exchange/request-body.ts';
import { checkRequestParameterSize, ownJsonField } from '../operations/json-arguments.ts';
import type { DeviceUploadMetadata } from './device-writes.ts';

export interface ExpandedPush {
  /** Without the refused ones. A document that was no delta is the same value as before. */
  readonly documents: readonly unknown[];
  readonly device: DeviceUploadMetadata;
  readonly refused: readonly { readonly kind: 'failed'; readonly id: string; readonly error: TercetError }[];
}

interface DeltaRow {
  readonly id: string;
  readonly revision: RevisionId;
  /** The generations after the base. */
  readonly path: RevisionPath;
  readonly delta: PushedDelta;
  /** `_deleted` and `_attachments`, which the parser of documents checks. */
  readonly rest: JsonObject;
}

interface KnownRevision extends RevisionContent {
  readonly path: RevisionPath;
}

interface DecodedRow extends KnownRevision {
  readonly row: DeltaRow;
}

/** As many as a whole push has behind a revision that the node has acknowledged. */
const ancestorsMax = 100;
/** One delta is applied without a pause. */
const stepsMax = 100_000;
const restNames = ['_deleted', '_attachments'];
const rowNames = ['_id', '_rev', '_revisions', '_delta', ...restNames];
const deltaNames = ['base', 'body', 'marks', 'yjs', 'checksum', 'age'];
const decoder = new TextDecoder();

/** Undefined for a push without deltas. @throws TercetError `bad_request`, `too_large`, `service_unavailable` */
export async function expandPushedDeltas(
  exchange: HttpExchange,
  database: Database,
  device: DeviceUploadMetadata,
  sent: readonly unknown[],
): Promise<ExpandedPush | undefined> {
  if (!sent.some(isDelta)) return undefined;
  const { decoded, missing, byKey } = await decodeRows(exchange, database, sent.filter(isDelta));
  const parsed = await parseDecodedRows(exchange, [...decoded.values()]);
  const wholeOf = new Map([...decoded.keys()].map((value, at): [unknown, unknown] => [value, parsed[at]]));
  const isTaken = (value: unknown) => !(isJsonObject(value) && missing.has(ownJsonField(value, '_id') as string));
  const factsOf = (key: string) => {
    const found = byKey.get(key);
    return found ? { age: found.row.delta.age, marks: found.marks } : device.factsOf(key);
  };
  const expand = (value: unknown) => {
    const whole = isDelta(value) ? wholeOf.get(value) : value;
    assert(whole !== undefined, 'pushed deltas invariant 1: each delta of a taken document is decoded');
    return whole;
  };
  const error = missing.size > 0 ? failure('missing_base') : undefined;
  return {
    documents: sent.filter(isTaken).map(expand),
    device: { ...device, factsOf },
    refused: error ? [...missing].map((id) => ({ kind: 'failed', id, error })) : [],
  };
}

function isDelta(value: unknown): value is JsonObject {
  return isJsonObject(value) && Object.hasOwn(value, '_delta');
}

async function decodeRows(exchange: HttpExchange, database: Database, values: readonly JsonObject[]) {
  const decoded = new Map<JsonObject, DecodedRow>();
  /** By revision and id. */
  const byKey = new Map<string, DecodedRow>();
  const missing = new Set<string>();
  const { requestBodyBytesMax } = exchange.services.http.limits;
  const memory = reserveBodyMemory(exchange);
  let length = 0;
  for (const value of values) {
    await yieldIfTimeSliceOver(exchange.tenant);
    const row = parseDeltaRow(value);
    const { delta, id, path, revision } = row;
    if (missing.has(id)) continue;
    const base = byKey.get(`${delta.base} ${id}`) ?? (await readBase(database, row));
    const content = base && contentOf(base, delta, exchange.contentLimits.documentBytesMax);
    const ids = path.ids.concat(base?.path.ids.slice(0, ancestorsMax) ?? []);
    length += Math.max(lengthOf(base), lengthOf(content)) + ids.length * revision.length;
    if (length > requestBodyBytesMax) throw bodyTooLargeError('requestBodyBytesMax', requestBodyBytesMax);
    memory.resize(length);
    if (content === undefined) missing.add(id);
    else {
      const whole = { body: content.body, marks: content.marks, path: { start: path.start, ids }, row };
      decoded.set(value, whole);
      byKey.set(`${revision} ${id}`, whole);
    }
  }
  memory.complete();
  return { decoded, missing, byKey };
}

async function readBase(database: Database, { delta, id, rest }: DeltaRow): Promise<KnownRevision | undefined> {
  const revision = delta.base;
  // The base is often the device's last edit, which may be acknowledged a moment before it can be read.
  await database.readable(id);
  // The graph has the base's ancestors. Only validation functions and the stubs of attachments look for them in a path.
  const needsPath = database.hasValidation || rest._attachments !== undefined;
  const read = (options: DocumentReadOptions) => {
    const outcome = readUnlessDamaged(() => database.read(id, options));
    return outcome?.kind === 'found' && outcome.document.revision === revision ? outcome.document : undefined;
  };
  // The winner is read without its graph.
  const base = (needsPath ? undefined : read({})) ?? read({ revision, path: needsPath });
  if (base === undefined) return undefined;
  const { body, path = { start: generationOf(revision), ids: [revisionDigestOf(revision)] } } = base;
  // Whether a checksum matches would tell a sender of the counts, piece by piece.
  return { body: decoder.decode(body), marks: withoutDeletedCounts(database.fieldVersionsOf(base)), path };
}

/** A delta that inserts more than a document may have is not worth its checksum. Sent whole, the revision gets its true refusal. */
function contentOf(base: RevisionContent, delta: PushedDelta, lengthMax: number): RevisionContent | undefined {
  if (!('checksum' in delta)) return delta;
  const steps = [delta.body, delta.yjs ?? [], delta.marks ?? []].flat();
  const inserted = steps.reduce((sum: number, step) => sum + (typeof step === 'string' ? step.length : 0), 0);
  return inserted > lengthMax ? undefined : decodeRevisionDelta(base, delta, sha256Digest128);
}

function lengthOf(content: RevisionContent | undefined): number {
  return (content?.body.length ?? 0) + (content?.marks?.length ?? 0);
}

/** All bodies are one text for the parser of requests, which keeps long numbers and counts the memory of the values. */
async function parseDecodedRows(exchange: HttpExchange, rows: readonly DecodedRow[]): Promise<readonly unknown[]> {
  const heads: object[] = [];
  const pieces = [Buffer.from('[')];
  for (const [at, { body, path, row }] of rows.entries()) {
    if (!body.startsWith('{')) throw notAnObjectError();
    const head = { _id: row.id, _revisions: path, ...row.rest };
    heads.push(head);
    // The parser remembers the names of a long object, so the names of the head have to be in the text.
    const names = Object.keys(head).map((name) => `"${name}":0`);
    pieces.push(Buffer.from(`${at > 0 ? ',' : ''}{${names}${body === '{}' ? '' : ','}${body.slice(1)}`));
    await yieldIfTimeSliceOver(exchange.tenant);
  }
  const text = await concatBuffersYielding([...pieces.splice(0), Buffer.from(']')]);
  const values = (await parseJsonBody(exchange, text, { depthMin: documentBodyDepthMax })) as unknown[];
  if (values.length !== rows.length || !values.every(isJsonObject)) throw notAnObjectError();
  return values.map((value, at) => Object.assign(value, heads[at]));
}

function parseDeltaRow(value: JsonObject): DeltaRow {
  const names = keysInSourceOrder(value);
  if (!names.every((name) => rowNames.includes(name))) throw malformedError('takes the place of all fields');
  const { _id: id, _rev, _revisions } = value;
  if (typeof id !== 'string') throw malformedError('needs an `_id` beside it');
  const delta = parseDelta(ownJsonField(value, '_delta'));
  const { ids, start } = isJsonObject(_revisions) ? _revisions : { ids: undefined, start: undefined };
  const isPath = Array.isArray(ids) && typeof ids[0] === 'string' && typeof start === 'number';
  const revision = revisionIn(isPath ? `${start}-${ids[0]}` : _revisions === undefined && _rev);
  const path = revision && { start: generationOf(revision), ids: isPath ? ids : [revisionDigestOf(revision)] };
  if (!revision || !path || path.start - path.ids.length !== generationOf(delta.base))
    throw malformedError('needs a `_rev` that follows its base, or `_revisions` with all generations after its base');
  const rest = Object.fromEntries(names.flatMap((name) => (restNames.includes(name) ? [[name, value[name]]] : [])));
  return { id: checkRequestParameterSize(id), revision, path, delta, rest };
}

function parseDelta(value: unknown): PushedDelta {
  if (!isJsonObject(value)) throw malformedError('must be an object');
  // Otherwise a `_deleted` in the wrong place would store a live revision under the id of a deletion.
  if (!keysInSourceOrder(value).every((name) => deltaNames.includes(name)))
    throw malformedError(
      `has only the fields ${deltaNames.join(', ')}. \`_deleted\` and \`_attachments\` stand beside it`,
    );
  const { age, body, checksum, marks, yjs } = value;
  const base = revisionIn(value.base);
  if (base === undefined) throw malformedError('needs a revision as its `base`');
  if (age !== undefined && typeof age !== 'number') throw malformedError('needs a number as its `age`');
  const isWhole = (text: unknown): text is string | undefined => text === undefined || typeof text === 'string';
  if (typeof body === 'string' && isWhole(marks) && yjs === undefined) return { age, base, body, marks };
  const isSteps = isTextDelta(body) && (yjs === undefined || isTextDelta(yjs));
  if (isSteps && (isWhole(marks) || isTextDelta(marks)) && typeof checksum === 'string')
    return { age, base, body, checksum, marks, yjs };
  throw malformedError(`needs a text as its \`body\`, or a \`checksum\` and lists of at most ${stepsMax} steps`);
}

function isTextDelta(value: unknown): value is (number | string)[] {
  const isStep = (step: unknown) => typeof step === 'string' || Number.isSafeInteger(step);
  return Array.isArray(value) && value.length <= stepsMax && value.every(isStep);
}

function revisionIn(value: unknown): RevisionId | undefined {
  return typeof value === 'string' ? parseRevision(checkRequestParameterSize(value)) : undefined;
}

function notAnObjectError(): TercetError {
  return malformedError('must give a JSON object');
}

function malformedError(rule: string): TercetError {
  return failure('bad_request', `A \`_delta\` ${rule}.`);
}

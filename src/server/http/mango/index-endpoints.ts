/** HTTP handlers (routes.ts) of `/{db}/_index`: list, create and delete Mango indexes by editing design documents. */

import { createHash } from 'node:crypto';
import { limits } from '../../../core/config/config.ts';
import { checkDocumentId } from '../../../core/document/document.ts';
import { canonicalJson } from '../../../core/document/json/canonical-json.ts';
import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject, keysInSourceOrder } from '../../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { normalizeSelector } from '../../../core/query/mango/normal-selector.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { TimeLimitedSelector } from '../../../core/selectors/time-limited-selector.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { EditOutcome } from '../../../storage/database/model.ts';
import { validateDesignDocument } from '../../operations/design-document.ts';
import { toDesignDocumentId } from '../../operations/find/find-request.ts';
import {
  allDocsIndexJson,
  buildMangoIndexView,
  type CreateMangoIndexRequest,
  loadMangoIndexes,
  loadMangoIndexesWithinLimit,
  mangoDesignDocumentLanguage,
  mangoIndexToJson,
  type StoredMangoIndex,
} from '../../operations/find/index-documents.ts';
import {
  formatValueForError,
  parseMangoSortSpec,
  readIntegerField,
  readRequiredField,
  readStringField,
  refuseUnknownFields,
} from '../../operations/find/request-fields.ts';
import {
  buildDocumentEdit,
  checkDocumentWrite,
  parseIncomingDocument,
  writtenRevisionOrThrow,
} from '../../operations/incoming-document.ts';
import { templateDesignsOf } from '../../operations/index-designs.ts';
import { checkRequestParameterSize, ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import { canonicalizeLargeDocument } from '../../operations/large-documents.ts';
import { limitSystemDocumentSize } from '../../operations/system-document-size.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse, toErrorJson } from '../exchange/respond.ts';
import { sendJsonListInSlices } from '../exchange/streamed-response.ts';
import { integerQueryParameter } from '../input/query-parameters.ts';

/** Attempts of a write that conflicts with other writes to the same design document. */
const attemptsMax = 5;

export async function handleListIndexes(exchange: HttpExchange, database: Database): Promise<void> {
  if (exchange.segments.length > 2) throw failure('not_found', 'missing');
  const indexes = [allDocsIndexJson, ...(await loadMangoIndexesWithinLimit(exchange, database)).map(mangoIndexToJson)];
  const skip = integerQueryParameter(exchange.query, 'skip') ?? 0;
  const limit = integerQueryParameter(exchange.query, 'limit') ?? indexes.length;
  const around = [`{"total_rows":${indexes.length},"indexes":[`, ']}'] as const;
  await sendJsonListInSlices(exchange, { around }, indexes.slice(skip, skip + limit), JSON.stringify);
}

export async function handlePostIndex(exchange: HttpExchange, database: Database): Promise<void> {
  const [, , below, ...rest] = exchange.segments;
  if (below === '_bulk_delete' && rest.length === 0) return deleteDesigns(exchange, database);
  if (below !== undefined) throw failure('not_found', 'missing');
  return createIndex(exchange, database);
}

async function createIndex(exchange: HttpExchange, database: Database): Promise<void> {
  const body = await readJsonObjectBody(exchange);
  limitSystemDocumentSize(exchange, body, keysInSourceOrder);
  const definition = readRequiredField(body, 'index');
  refuseUnknownFields(body, ['index', 'type', 'name', 'ddoc', 'w', 'partitioned']);
  const type = readStringField(body, 'type') ?? 'json';
  if (type === 'text' || type === 'nouveau')
    throw failure('not_implemented', `Indexes of type "${type}" are not offered by this node yet.`);
  if (type !== 'json') throw failure('invalid_index', `Invalid type for index: ${type}`);
  const request = await parseCreateIndexRequest(exchange, definition);
  if (ownJsonField(body, 'partitioned') === true)
    throw failure('bad_request', 'Databases have no partitions on this node.');
  readIntegerField(body, 'w', { byDefault: 2, min: 1 });
  const named = readStringField(body, 'name');
  await yieldIfTimeSliceOver(exchange.tenant);
  const digest = digestOf(named, request);
  const name = named ?? digest;
  const id = toDesignDocumentId(readStringField(body, 'ddoc') ?? digest);
  checkDocumentId(id, limits.documentIdBytesMax);
  const indexes = await loadIndexesAfterWrites(exchange, database, id);
  const isThere = indexes.some((index) => index.design === id && index.name === name && isSameIndex(index, request));
  if (!isThere)
    await changeViews(exchange, database, id, (views) => ({ ...views, [name]: buildMangoIndexView(request) }));
  sendJsonResponse(exchange, 200, { result: isThere ? 'exists' : 'created', id, name });
}

/** @throws TercetError `invalid_index`, `invalid_sort_json`, … */
async function parseCreateIndexRequest({ tenant }: HttpExchange, index: unknown): Promise<CreateMangoIndexRequest> {
  if (!isJsonObject(index))
    throw failure('invalid_index', `JSON indexes must be an object, not: ${formatValueForError(index)}`);
  const spec = parseMangoSortSpec(readRequiredField(index, 'fields'));
  refuseUnknownFields(index, ['fields', 'partial_filter_selector']);
  for (const field of spec.fields) parseFieldPath(field);
  const isUsable = spec.fields.length > 0 && spec.fields.length <= limits.indexFieldsMax;
  if (!isUsable)
    throw failure(
      'invalid_index',
      `An index has 1 to ${limits.indexFieldsMax} fields.`,
      spec.fields.length > 0 ? { limit: 'indexFieldsMax' } : undefined,
    );
  if (new Set(spec.fields).size < spec.fields.length)
    throw failure('invalid_index', 'An index has each of its fields once.');
  const filter = ownJsonField(index, 'partial_filter_selector') ?? {};
  if (!isJsonObject(filter)) {
    throw failure('invalid_selector_json', `Selector must be a JSON object, not: ${formatValueForError(filter)}`);
  }
  await (await TimeLimitedSelector.compile(tenant, filter)).normal();
  await yieldIfTimeSliceOver(tenant);
  // The stored filter keeps long numbers as they were written.
  return { definition: index, spec, filter: normalizeSelector(filter) };
}

/** Reads the indexes after recently acknowledged writes to the design document have become visible. */
async function loadIndexesAfterWrites(
  exchange: HttpExchange,
  database: Database,
  id: string,
): Promise<readonly StoredMangoIndex[]> {
  await database.readable(id);
  return loadMangoIndexes(exchange, database);
}

/** The same definition gets the same name on every node. */
function digestOf(name: string | undefined, { filter, spec }: CreateMangoIndexRequest): string {
  const text = textOf([name ?? null, spec.fields, spec.descending, filter]);
  return createHash('sha1').update(text).digest('hex');
}

/** `/{db}/_index/{ddoc}/json/{name}`, where `_design/` may stand in front of the design document's name. */
export async function handleDeleteIndex(exchange: HttpExchange, database: Database): Promise<void> {
  const [, , ...named] = exchange.segments;
  const [design, type, name, ...rest] = named[0] === '_design' ? named.slice(1) : named;
  if (design === undefined || type !== 'json' || name === undefined || rest.length > 0)
    throw failure('not_found', 'missing');
  const id = toDesignDocumentId(design);
  const indexes = await loadIndexesAfterWrites(exchange, database, id);
  if (!indexes.some((index) => index.design === id && index.name === name)) throw failure('not_found', 'missing');
  await changeViews(exchange, database, id, (views) => omitFields(views, [name]));
  sendJsonResponse(exchange, 200, { ok: true });
}

function omitFields(views: JsonObject, names: readonly string[]): JsonObject {
  const gone = new Set(names);
  return Object.fromEntries(Object.entries(views).filter(([name]) => !gone.has(name)));
}

/** Deletes several design documents. Each is deleted or refused by itself. */
async function deleteDesigns(exchange: HttpExchange, database: Database): Promise<void> {
  const body = await readJsonObjectBody(exchange);
  const ids = readRequiredField(body, 'docids');
  refuseUnknownFields(checkRequestParameterSize(body), ['docids', 'w']);
  if (!Array.isArray(ids) || !ids.every((id) => typeof id === 'string'))
    throw failure('bad_request', `\`docids\` must be a list of names, not ${formatValueForError(ids)}.`);
  const success: object[] = [];
  const fail: object[] = [];
  for (const id of ids.map(toDesignDocumentId)) {
    await yieldIfTimeSliceOver(exchange.tenant);
    try {
      const indexes = (await loadIndexesAfterWrites(exchange, database, id)).filter(({ design }) => design === id);
      if (indexes.length === 0) throw failure('not_found', 'missing');
      const names = indexes.map(({ name }) => name);
      await changeViews(exchange, database, id, (views) => omitFields(views, names));
      success.push({ id, ok: true });
    } catch (error) {
      if (!(error instanceof TercetError) || error.writeOutcome === 'unknown') throw error;
      fail.push({ id, ...toErrorJson(error) });
    }
  }
  sendJsonResponse(exchange, 200, { success, fail });
}

function isSameIndex(
  { descending, fields, filter = {} }: StoredMangoIndex,
  { filter: other, spec }: CreateMangoIndexRequest,
): boolean {
  return textOf([fields, descending, filter]) === textOf([spec.fields, spec.descending, other]);
}

function textOf(value: unknown): string {
  return canonicalJson(value, limits.jsonDepthMax);
}

/**
 * Writes the design document with other views, or deletes it if it has neither views nor other fields left. If another client
 * changes it at the same moment, it is read again.
 * @throws TercetError `invalid_ddoc_lang`, `conflict`, …
 */
async function changeViews(
  exchange: HttpExchange,
  database: Database,
  id: string,
  change: (views: JsonObject) => JsonObject,
): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    const outcome = await changeOnce(exchange, database, id, change);
    const isAgain = outcome?.kind === 'failed' && outcome.error.code === 'conflict' && attempt < attemptsMax;
    if (isAgain) continue;
    writtenRevisionOrThrow(outcome);
    return;
  }
}

async function changeOnce(
  exchange: HttpExchange,
  database: Database,
  id: string,
  change: (views: JsonObject) => JsonObject,
): Promise<EditOutcome | undefined> {
  await yieldIfTimeSliceOver(exchange.tenant);
  await database.readable(id);
  const present = database.read(id);
  const document = present.kind === 'found' ? present.document : undefined;
  if (document === undefined && templateDesignsOf(exchange, database).some((design) => design.id === id))
    throw failure('forbidden', `The database has ${id} from its template: change it there.`);
  const before =
    document === undefined
      ? { language: mangoDesignDocumentLanguage }
      : requireJsonObject(parseLosslessJson(document.body));
  const language = ownJsonField(before, 'language');
  if (language !== mangoDesignDocumentLanguage) {
    throw failure('invalid_ddoc_lang', `Existing design doc has an invalid language: ${formatValueForError(language)}`);
  }
  const views = change(requireJsonObject(ownJsonField(before, 'views') ?? {}));
  const others = omitFields(before, ['views']);
  const after = Object.keys(views).length > 0 ? { ...others, views } : others;
  const isEmpty = Object.keys(after).length === 1;
  const revision = document && { _rev: document.revision };
  const value = { ...(isEmpty ? { _deleted: true } : after), _id: id, ...revision };
  const parsed = parseIncomingDocument(exchange, value, await canonicalizeLargeDocument(exchange, value, true));
  const incoming = await checkDocumentWrite(exchange, database, { id, parsed }, value);
  await validateDesignDocument(exchange, incoming);
  const kept = isEmpty ? [] : (document?.attachments ?? []).map(({ name }) => ({ kind: 'keep', name }) as const);
  const edit = buildDocumentEdit(exchange, incoming, document?.revision, kept);
  const [outcome] = await database.edit([edit], exchange.writeOptions);
  return outcome;
}

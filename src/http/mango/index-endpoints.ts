/** `/{db}/_index`: lists, creates and deletes indexes. Each is a part of a design document. */

import { createHash } from 'node:crypto';
import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import type { EditOutcome } from '../../database/model.ts';
import { checkDocumentId } from '../../document/document.ts';
import { canonicalJson } from '../../document/json/canonical-json.ts';
import { parseFieldPath } from '../../document/json/field-paths.ts';
import { readJsonText } from '../../document/json/json-text.ts';
import { isJsonObject, type JsonObject, namesInOrder } from '../../document/json/json-values.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { normalSelector } from '../../query/mango/normal-selector.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { SharedSelector } from '../../selectors/shared-selector.ts';
import { requireSmallDefinition } from '../documents/definitions.ts';
import { requireDesign } from '../documents/design-document.ts';
import { admit, documentEdit, parseIncoming, writtenRevision } from '../documents/document-input.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { errorRow, sendJson } from '../exchange/respond.ts';
import { sendList } from '../exchange/streamed-answer.ts';
import { asObject, member, short } from '../input/json-guard.ts';
import { count } from '../input/query.ts';
import { designId } from './find-request.ts';
import {
  type IndexWish,
  indexesFor,
  indexesOf,
  indexLanguage,
  type StoredIndex,
  shownDocuments,
  shownIndex,
  viewOf,
} from './index-documents.ts';
import { numberMember, required, requireKnown, shown, sortSpec, textMember } from './request-members.ts';

/** Attempts of a write that conflicts with other writes to the same design document. */
const attemptsMax = 5;

export async function listIndexes(exchange: Exchange, database: Database): Promise<void> {
  if (exchange.segments.length > 2) throw failure('not_found', 'missing');
  const indexes = [shownDocuments, ...(await indexesFor(exchange, database)).map(shownIndex)];
  const skip = count(exchange.query, 'skip') ?? 0;
  const limit = count(exchange.query, 'limit') ?? indexes.length;
  const around = [`{"total_rows":${indexes.length},"indexes":[`, ']}'] as const;
  await sendList(exchange, { around }, indexes.slice(skip, skip + limit), JSON.stringify);
}

export async function postIndex(exchange: Exchange, database: Database): Promise<void> {
  const [, , below, ...rest] = exchange.segments;
  if (below === '_bulk_delete' && rest.length === 0) return deleteDesigns(exchange, database);
  if (below !== undefined) throw failure('not_found', 'missing');
  return createIndex(exchange, database);
}

async function createIndex(exchange: Exchange, database: Database): Promise<void> {
  const body = await readJsonObject(exchange);
  requireSmallDefinition(exchange, body, namesInOrder);
  const definition = required(body, 'index');
  requireKnown(body, ['index', 'type', 'name', 'ddoc', 'w', 'partitioned']);
  const type = textMember(body, 'type') ?? 'json';
  if (type === 'text' || type === 'nouveau')
    throw failure('not_implemented', `Indexes of type "${type}" are not offered by this node yet.`);
  if (type !== 'json') throw failure('invalid_index', `Invalid type for index: ${type}`);
  const wish = await indexWish(exchange, definition);
  if (member(body, 'partitioned') === true) throw failure('bad_request', 'Databases have no partitions on this node.');
  numberMember(body, 'w', { byDefault: 2, min: 1 });
  const named = textMember(body, 'name');
  const digest = digestOf(named, wish);
  const name = named ?? digest;
  const id = designId(textMember(body, 'ddoc') ?? digest);
  checkDocumentId(id, limits.documentIdBytesMax);
  const indexes = await indexesWith(database, id);
  const isThere = indexes.some((index) => index.design === id && index.name === name && isSame(index, wish));
  if (!isThere) await changeViews(exchange, database, id, (views) => ({ ...views, [name]: viewOf(wish) }));
  sendJson(exchange, 200, { result: isThere ? 'exists' : 'created', id, name });
}

/** @throws TercetError `invalid_index`, `invalid_sort_json`, … */
async function indexWish({ tenant }: Exchange, index: unknown): Promise<IndexWish> {
  if (!isJsonObject(index)) throw failure('invalid_index', `JSON indexes must be an object, not: ${shown(index)}`);
  const spec = sortSpec(required(index, 'fields'));
  requireKnown(index, ['fields', 'partial_filter_selector']);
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
  const filter = member(index, 'partial_filter_selector') ?? {};
  if (!isJsonObject(filter)) {
    throw failure('invalid_selector_json', `Selector must be a JSON object, not: ${shown(filter)}`);
  }
  await (await SharedSelector.compile(tenant, filter)).normal();
  // The stored filter keeps long numbers as they were written.
  return { definition: index, spec, filter: normalSelector(filter) };
}

/** Reads the indexes after recently acknowledged writes to the design document have become visible. */
async function indexesWith(database: Database, id: string): Promise<readonly StoredIndex[]> {
  await database.readable(id);
  return indexesOf(database);
}

/** The same definition gets the same name on every node. */
function digestOf(name: string | undefined, { filter, spec }: IndexWish): string {
  const text = canonicalJson([name ?? null, spec.fields, spec.descending, filter], limits.jsonDepthMax);
  return createHash('sha1').update(text).digest('hex');
}

/** `/{db}/_index/{ddoc}/json/{name}`, where `_design/` may stand in front of the design document's name. */
export async function deleteIndex(exchange: Exchange, database: Database): Promise<void> {
  const [, , ...named] = exchange.segments;
  const [design, type, name, ...rest] = named[0] === '_design' ? named.slice(1) : named;
  if (design === undefined || type !== 'json' || name === undefined || rest.length > 0)
    throw failure('not_found', 'missing');
  const id = designId(design);
  const indexes = await indexesWith(database, id);
  if (!indexes.some((index) => index.design === id && index.name === name)) throw failure('not_found', 'missing');
  await changeViews(exchange, database, id, (views) => without(views, [name]));
  sendJson(exchange, 200, { ok: true });
}

function without(views: JsonObject, names: readonly string[]): JsonObject {
  const gone = new Set(names);
  return Object.fromEntries(Object.entries(views).filter(([name]) => !gone.has(name)));
}

/** Deletes several design documents. Each is deleted or refused by itself. */
async function deleteDesigns(exchange: Exchange, database: Database): Promise<void> {
  const body = await readJsonObject(exchange);
  const ids = required(body, 'docids');
  requireKnown(short(body), ['docids', 'w']);
  if (!Array.isArray(ids) || !ids.every((id) => typeof id === 'string'))
    throw failure('bad_request', `\`docids\` must be a list of names, not ${shown(ids)}.`);
  const success: object[] = [];
  const fail: object[] = [];
  for (const id of ids.map(designId)) {
    await yieldIfDue(exchange.tenant);
    try {
      const indexes = (await indexesWith(database, id)).filter(({ design }) => design === id);
      if (indexes.length === 0) throw failure('not_found', 'missing');
      const names = indexes.map(({ name }) => name);
      await changeViews(exchange, database, id, (views) => without(views, names));
      success.push({ id, ok: true });
    } catch (error) {
      if (!(error instanceof TercetError) || error.writeOutcome === 'unknown') throw error;
      fail.push({ id, ...errorRow(error) });
    }
  }
  sendJson(exchange, 200, { success, fail });
}

function isSame({ descending, fields, filter = {} }: StoredIndex, { filter: other, spec }: IndexWish): boolean {
  return textOf([fields, descending, filter]) === textOf([spec.fields, spec.descending, other]);
}

function textOf(value: unknown): string {
  return canonicalJson(value, limits.jsonDepthMax);
}

/**
 * Writes the design document with other views, or deletes it if it has neither views nor other members left. If another client
 * changes it at the same moment, it is read again.
 * @throws TercetError `invalid_ddoc_lang`, `conflict`, …
 */
async function changeViews(
  exchange: Exchange,
  database: Database,
  id: string,
  change: (views: JsonObject) => JsonObject,
): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    const outcome = await changeOnce(exchange, database, id, change);
    const isAgain = outcome?.kind === 'failed' && outcome.error.code === 'conflict' && attempt < attemptsMax;
    if (isAgain) continue;
    writtenRevision(outcome);
    return;
  }
}

async function changeOnce(
  exchange: Exchange,
  database: Database,
  id: string,
  change: (views: JsonObject) => JsonObject,
): Promise<EditOutcome | undefined> {
  await database.readable(id);
  const present = database.read(id);
  const document = present.kind === 'found' ? present.document : undefined;
  const before = document === undefined ? { language: indexLanguage } : asObject(readJsonText(document.body));
  const language = member(before, 'language');
  if (language !== indexLanguage) {
    throw failure('invalid_ddoc_lang', `Existing design doc has an invalid language: ${shown(language)}`);
  }
  const views = change(asObject(member(before, 'views') ?? {}));
  const others = without(before, ['views']);
  const after = Object.keys(views).length > 0 ? { ...others, views } : others;
  const isEmpty = Object.keys(after).length === 1;
  const revision = document && { _rev: document.revision };
  const value = { ...(isEmpty ? { _deleted: true } : after), _id: id, ...revision };
  const incoming = await admit(exchange, database, { id, parsed: parseIncoming(exchange, value) }, value);
  await requireDesign(exchange, incoming);
  const kept = isEmpty ? [] : (document?.attachments ?? []).map(({ name }) => ({ kind: 'keep', name }) as const);
  const edit = documentEdit(exchange, incoming, document?.revision, kept);
  const [outcome] = await database.edit([edit], exchange.writeOptions);
  return outcome;
}

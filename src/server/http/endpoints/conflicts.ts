/**
 * HTTP handlers (routes.ts) for documents that were changed concurrently: they list, explain and resolve conflicts.
 *
 *     GET  /{db}/_conflicts?limit=2            {"total": 3, "rows": [{"id": "plan", "sides": ["3-b…", "3-a…"]}, …], "next": "40-…"}
 *     GET  /{db}/plan?explain_conflicts=true   where the sides come from, who made them, and what differs
 *     POST /{db}/_conflicts/plan               {"keep": "3-a…", "sides": ["3-b…", "3-a…"]}, or {"merged": {…}, "sides": […]}
 *
 * Resolving writes one revision that replaces all sides. The bodies of the sides stay until a compaction. Until then the same
 * request, with the new revision as the only side, brings one of them back.
 */

import { limits } from '../../../core/config/config.ts';
import { checkDocumentId } from '../../../core/document/document.ts';
import { compareRevisions, generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { type HlcStamp, parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { parseLosslessJson, stringifyLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { failure } from '../../../core/errors/errors.ts';
import { explainRefusedMerge } from '../../../storage/database/admission/merge-validation.ts';
import type { ConflictSummary } from '../../../storage/database/conflicts/conflict-explanation.ts';
import type { ConflictListRow } from '../../../storage/database/conflicts/conflict-list.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AttachmentEdit } from '../../../storage/database/model.ts';
import { parseClaimedUpgrade } from '../../operations/claimed-upgrades.ts';
import { validateDesignDocument } from '../../operations/design-document.ts';
import { writeEditsIdempotently } from '../../operations/idempotent-writes.ts';
import {
  buildDocumentEdit,
  checkDocumentWrite,
  copyAttachmentReference,
  type IncomingDocument,
  needsAsyncWriteCheck,
  parseIncomingDocument,
  parseRevisionParameter,
  refuseLoneSurrogates,
  writtenRevisionOrThrow,
} from '../../operations/incoming-document.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import { canonicalizeLargeDocument } from '../../operations/large-documents.ts';
import { fetchMissingRevisions } from '../../operations/roaming.ts';
import { storeIncomingAttachments } from '../documents/document-input.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { documentBodyDepthMax } from '../exchange/json-body.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendBytesResponse, sendJsonResponse } from '../exchange/respond.ts';
import { integerQueryParameter } from '../input/query-parameters.ts';
import { requireDatabaseAccessLevel } from '../request/access-control.ts';

const rowsDefault = 100;
const rowsMax = 1_000;

// --- listing

export async function handleListConflicts(exchange: HttpExchange, database: Database): Promise<void> {
  if (exchange.segments.length > 2) throw failure('method_not_allowed', 'Only POST allowed');
  const { query } = exchange;
  const limit = Math.min(integerQueryParameter(query, 'limit') ?? rowsDefault, rowsMax);
  const { next, rows } = await database.conflicts({ limit, after: query.get('after') });
  sendJsonResponse(exchange, 200, {
    total: database.openConflicts(),
    rows: rows.map(rowOf),
    ...(next !== undefined && { next }),
  });
}

/** The first side is the winner, which readers see. */
function rowOf({ count, id, sides }: ConflictListRow) {
  return { id, sides, ...(count > sides.length && { side_count: count }) };
}

// --- explaining

/** Shows parts of several revisions, and so needs the right to list documents. @throws TercetError `not_found`, `forbidden` */
export async function handleExplainConflict(exchange: HttpExchange, database: Database, id: string): Promise<void> {
  requireDatabaseAccessLevel(exchange, database, 'list');
  const found = await database.showConflict(id, exchange.tenant);
  if (found === undefined) throw failure('not_found', database.read(id).kind === 'deleted' ? 'deleted' : 'missing');
  const { ancestor, mergedFrom, sides, winner } = found;
  const refusal = found.count > 1 ? await explainRefusedMerge(database, id) : undefined;
  const outline = {
    id,
    rev: winner,
    in_conflict: found.count > 1,
    ...(found.count > 1 && { rule: ruleOf(found) }),
    ...(refusal !== undefined && { merge_refused: refusal }),
    ...(mergedFrom.length > 0 && { merged_from: mergedFrom }),
    ...(ancestor && { ancestor: { rev: ancestor.revision, available: ancestor.isKept } }),
    sides: sides.map(({ isCompared, revision, stamp }) => ({
      rev: revision,
      ...(stamp && revisionOriginToJson(exchange, stamp)),
      ...(!isCompared && { too_long: true }),
    })),
    ...(found.count > sides.length && { side_count: found.count }),
  };
  // Joins the fields of both objects.
  const text = `${stringifyLosslessJson(outline).slice(0, -1)},${found.differences.slice(1)}\n`;
  sendBytesResponse(exchange, 200, 'application/json', Buffer.from(text));
}

export function revisionOriginToJson({ services }: HttpExchange, stamp: HlcStamp) {
  const { isArrivalTime, node, user } = parseHlcStampAuthor(stamp);
  const region = services.region?.regionOf(node);
  const time = new Date(stamp.ms).toISOString();
  return { node, ...(region !== undefined && { region }), user, time, ...(isArrivalTime && { replicated: true }) };
}

/** Names the rule of document/graph/winner.ts that chose the winner. */
function ruleOf({ sides }: ConflictSummary): string {
  const [first, second] = sides.map(({ revision }) => generationOf(revision));
  return first === second
    ? 'Both sides have as many edits. The revision with the higher digest wins.'
    : 'The side with more edits wins.';
}

// --- resolving

export async function handleResolveConflict(exchange: HttpExchange, database: Database): Promise<void> {
  const id = checkDocumentId(exchange.segments.slice(2).join('/'), limits.documentIdBytesMax);
  const request = await readJsonObjectBody(exchange, documentBodyDepthMax);
  const [keep, merged] = [ownJsonField(request, 'keep'), ownJsonField(request, 'merged')];
  if ((keep === undefined) === (merged === undefined))
    throw failure('bad_request', 'Name the side to `keep`, or give the `merged` document.');
  const kept = keep === undefined ? undefined : revisionIn(keep);
  const named = sidesIn(request);
  if (kept === undefined && named === undefined)
    throw failure('bad_request', 'Name in `sides` the revisions that the merged document was made from.');
  await fetchMissingRevisions(exchange, database, new Map([[id, [...(kept ? [kept] : []), ...(named ?? [])]]]));
  await database.readable(id);
  const sides = named ?? presentSides(database, id, kept);
  const [base] = sides;
  const { attachments, incoming } =
    kept === undefined
      ? await mergedContent(exchange, database, id, requireJsonObject(merged, '`merged` must be a document'))
      : await keptContent(exchange, database, id, kept);
  const upgrade = parseClaimedUpgrade(exchange.upgrades);
  const built = buildDocumentEdit(exchange, incoming, base, attachments, undefined, upgrade);
  // A kept side has no value that a script has written and an old field could hide.
  const edit = { ...built, sides, ...(kept && { isOutsideApp: false }) };
  const [outcome] = await writeEditsIdempotently(exchange, database, [edit]);
  const rev = writtenRevisionOrThrow(outcome);
  const undo = { keep: base, sides: [rev] };
  sendJsonResponse(exchange, 201, { ok: true, id, rev, settled: sides, undo }, ['ETag', `"${rev}"`]);
}

/** Revisions in the order of the winner rule, best first. @throws TercetError `bad_request` */
function sidesIn(request: JsonObject): readonly RevisionId[] | undefined {
  const list = ownJsonField(request, 'sides');
  if (list === undefined) return undefined;
  if (!Array.isArray(list) || list.length === 0) throw failure('bad_request', '`sides` must be a list of revisions.');
  return [...new Set(list.map(revisionIn))].toSorted((a, b) => compareRevisions(b, a));
}

function revisionIn(value: unknown): RevisionId {
  return parseRevisionParameter(String(value));
}

/** @throws TercetError `not_found`; `conflict` if `kept` is no side, or the only one */
function presentSides(database: Database, id: string, kept: RevisionId | undefined): readonly RevisionId[] {
  const found = database.read(id, { conflicts: true });
  if (found.kind !== 'found') throw failure('not_found', found.kind);
  const { conflicts = [], revision } = found.document;
  const sides = [revision, ...conflicts];
  if (sides.length > 1 && sides.some((side) => side === kept)) return sides;
  throw failure(
    'conflict',
    'That revision is no side of an open conflict: it was replaced, or the conflict is resolved.',
  );
}

interface Content {
  readonly incoming: IncomingDocument;
  readonly attachments: readonly AttachmentEdit[];
}

async function mergedContent(
  exchange: HttpExchange,
  database: Database,
  id: string,
  merged: JsonObject,
): Promise<Content> {
  const value = { ...merged, _id: id };
  const parsed = parseIncomingDocument(exchange, value, await canonicalizeLargeDocument(exchange, value));
  const incoming = await admitAndValidate(exchange, database, { id, parsed }, value);
  return { incoming, attachments: await storeIncomingAttachments(exchange, database, incoming) };
}

/** @throws TercetError `not_found` if the body was compacted away */
async function keptContent(exchange: HttpExchange, database: Database, id: string, kept: RevisionId): Promise<Content> {
  const found = database.read(id, { revision: kept });
  if (found.kind !== 'found')
    throw failure('not_found', `The content of ${kept} is not here: it is unknown, or a compaction has removed it.`);
  const { attachments, body, deleted } = found.document;
  const parsed = { ...parseIncomingDocument(exchange, { _id: id }), body, deleted };
  // A hook decides by the content of the document.
  const value = needsAsyncWriteCheck(exchange, database, id) ? requireJsonObject(parseLosslessJson(body)) : {};
  const incoming = await admitAndValidate(exchange, database, { id, parsed }, value);
  // The surviving branch may not have had this content before, so the content counts as written now.
  return { incoming, attachments: attachments.map(copyAttachmentReference) };
}

async function admitAndValidate(
  exchange: HttpExchange,
  database: Database,
  incoming: IncomingDocument,
  value: JsonObject,
): Promise<IncomingDocument> {
  const checked = await checkDocumentWrite(exchange, database, incoming, value);
  await validateDesignDocument(exchange, checked);
  refuseLoneSurrogates(checked);
  return checked;
}

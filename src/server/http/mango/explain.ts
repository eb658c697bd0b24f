/** HTTP handler (routes.ts) of `_explain`: shows the plan of a Mango query, and the rejected and missing indexes. */

import { TercetError } from '../../../core/errors/errors.ts';
import { matchesIndexName, type QueryPlan } from '../../../core/query/mango/planner.ts';
import type { QueryExplainAnalysis } from '../../../core/selectors/selector-evaluator.ts';
import type { Database } from '../../../storage/database/database.ts';
import { chooseQueryPlan, formatCreateMangoIndexRequest } from '../../operations/find/choose-plan.ts';
import { type MangoFindRequest, parseMangoFindRequest } from '../../operations/find/find-request.ts';
import {
  allDocsIndexJson,
  loadMangoIndexesWithinLimit,
  mangoIndexToJson,
  type StoredMangoIndex,
} from '../../operations/find/index-documents.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';

export async function handleMangoExplain(exchange: HttpExchange, database: Database): Promise<void> {
  const request = await parseMangoFindRequest(exchange, await readJsonObjectBody(exchange));
  const indexes = await loadMangoIndexesWithinLimit(exchange, database);
  const plan = await planOrNone(exchange, database, request, indexes);
  const { wanted } = request;
  const { sort, useIndex } = wanted;
  const fields = request.fields ?? [];
  const isServed = plan?.kind === 'index' || plan?.kind === 'union' || plan?.kind === 'nothing';
  const missing = isServed ? [] : await request.selector.missingIndexes(sort);
  const analysis = await request.selector.analysis(wanted, indexes);
  const selector = await request.selector.normal();
  sendJsonResponse(exchange, 200, {
    dbname: database.name,
    index: plan === undefined ? null : chosenIndexToJson(plan, indexes),
    partitioned: false,
    selector,
    opts: {
      use_index:
        useIndex === undefined ? [] : [useIndex.design.slice('_design/'.length), useIndex.name].filter(Boolean),
      bookmark: request.bookmarkText,
      limit: request.limit,
      skip: request.skip,
      sort: Object.fromEntries(sort.map((field) => [field, wanted.descending ? 'desc' : 'asc'])),
      fields,
      partition: '',
      r: request.r,
      conflicts: request.conflicts,
      stale: false,
      update: request.update,
      stable: request.stable,
      execution_stats: request.executionStats,
      allow_fallback: request.allowFallback,
    },
    limit: request.limit,
    skip: request.skip,
    fields,
    index_candidates: candidates(request, plan, { analysis, indexes }),
    selector_hints: [{ type: 'json', indexable_fields: analysis.indexable, unindexable_fields: analysis.unindexable }],
    ...(plan && { ranges: rangesToJson(plan), mrargs: viewArguments(request, plan), covering: false }),
    ...(missing.length > 0 && {
      missing_indexes: missing.map((each) => formatCreateMangoIndexRequest(database.name, each)),
    }),
  });
}

/** A sort without an index is not an error here: the answer names the missing index. */
async function planOrNone(
  exchange: HttpExchange,
  database: Database,
  request: MangoFindRequest,
  indexes: readonly StoredMangoIndex[],
): Promise<QueryPlan | undefined> {
  try {
    return await chooseQueryPlan(exchange, database.name, request, indexes);
  } catch (error) {
    if (error instanceof TercetError && error.code === 'no_usable_index') return undefined;
    throw error;
  }
}

/** For a union this is its first index; `ranges` shows all of them. */
function chosenIndexToJson(plan: QueryPlan, indexes: readonly StoredMangoIndex[]): object {
  const chosen = plan.kind === 'union' ? plan.scans[0]!.index : plan.kind === 'index' ? plan.index : undefined;
  const stored = indexes.find((index) => matchesIndexName(index, chosen));
  return stored === undefined ? allDocsIndexJson : mangoIndexToJson(stored);
}

/** The ranges that are read of each index, in order. An end covers all keys that begin with it. */
function rangesToJson(plan: QueryPlan): readonly object[] {
  switch (plan.kind) {
    case 'nothing':
      return [];
    case 'documents':
      return plan.ids.map(({ high = null, low }) => ({ index: '_all_docs', start_key: low, end_key: high }));
    default:
      return (plan.kind === 'union' ? plan.scans : [plan]).flatMap(({ index, ranges }) =>
        ranges.map(({ high, low }) => ({ index: `${index.design}/${index.name}`, start_key: low, end_key: high })),
      );
  }
}

/** The plan as the parameters of one view, which is all that CouchDB reads. */
function viewArguments({ conflicts, stable, update, wanted }: MangoFindRequest, plan: QueryPlan): object {
  const bounds = outerBounds(plan);
  const [start, end] = wanted.descending ? bounds.toReversed() : bounds;
  return {
    include_docs: true,
    view_type: 'map',
    reduce: false,
    partition: null,
    start_key: start,
    end_key: end,
    direction: wanted.descending ? 'rev' : 'fwd',
    stable,
    update,
    conflicts,
  };
}

/** The lowest and the highest key of all ranges in the index that {@link chosenIndexToJson} shows. */
function outerBounds(plan: QueryPlan): readonly [low: unknown, high: unknown] {
  const greatest = '<MAX>';
  if (plan.kind === 'nothing') return [null, null];
  if (plan.kind === 'documents') return [plan.ids[0]?.low, plan.ids.at(-1)?.high ?? greatest];
  const { ranges } = plan.kind === 'union' ? plan.scans[0]! : plan;
  return [ranges[0]?.low ?? [], [...(ranges.at(-1)?.high ?? []), greatest]];
}

/** The indexes that were not chosen, with the reason in CouchDB's words. The next best comes first. */
function candidates(
  { wanted }: MangoFindRequest,
  plan: QueryPlan | undefined,
  { analysis, indexes }: { readonly analysis: QueryExplainAnalysis; readonly indexes: readonly StoredMangoIndex[] },
): readonly object[] {
  const chosen = plan?.kind === 'index' ? plan.index : undefined;
  const ranked = analysis.ranked.map(({ place: position, ...rank }) => ({ ...rank, index: indexes[position]! }));
  const best = ranked.find(({ index }) => index === chosen);
  const isExcluded = (index: StoredMangoIndex) =>
    chosen !== undefined && matchesIndexName(chosen, wanted.useIndex) && !matchesIndexName(index, wanted.useIndex);
  const others = ranked.flatMap(({ bounded, index, used }) => {
    if (index === chosen) return [];
    const hasLess = best !== undefined && (used < best.used || bounded < best.bounded);
    const hasMore = best !== undefined && index.fields.length > best.index.fields.length;
    const lost = hasLess ? 'less_overlap' : hasMore ? 'too_many_fields' : 'alphabetically_comes_after';
    return [{ index: mangoIndexToJson(index), usable: true, reason: isExcluded(index) ? 'excluded_by_user' : lost }];
  });
  const isByIdAnyway = wanted.sort.every((field) => field === '_id');
  const documents = {
    index: allDocsIndexJson,
    usable: isByIdAnyway,
    reason: isByIdAnyway ? 'unfavored_type' : 'sort_order_mismatch',
  };
  const unfit = indexes.flatMap((index, position) => {
    const reason = analysis.unfit[position];
    return reason === undefined ? [] : [{ index: mangoIndexToJson(index), usable: false, reason }];
  });
  const isAllDocuments = plan?.kind === 'documents';
  return [...others, ...(isAllDocuments ? [] : [documents]), ...unfit].map(({ index, reason, usable }, position) => ({
    index,
    analysis: { usable, reasons: [{ name: reason }], ranking: position + 1 },
  }));
}

/**
 * Shows `tercet restore` the present state of a database, for the handler of `_restore`. Such a request changes nothing.
 * It is routed like a write, so that the replica which answers it also decides on the edits that follow.
 *
 *     {"compare":{"catch_up":true}}                          →  {"behind":["what n3 alone has of …"]}
 *     {"compare":{"ids":["a"],"revs":["2-b…"],"since":…}}    →  {"documents":[{"id":"a","sides":[{"rev":…,"content":…}]}]}
 *     {"compare":{"after":"a","through":"m"}}                →  {"ids":["b","c"]}        the next live documents
 *
 * `revs` has the backup's winner of each document, and `losers` a list of its losing sides.
 */

import { limits } from '../../../core/config/config.ts';
import { renderDocumentParts } from '../../../core/document/document.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { scheduleMergeJob, textMergeWeightPerByte } from '../../../storage/database/conflicts/merge-queue.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentRevision } from '../../../storage/database/model.ts';
import {
  digestOfRestorableContent,
  type PresentDocument,
  withoutSharedTextState,
} from '../../../storage/database/restored-content.ts';
import { purgeNames } from '../../../storage/database/writing/purge-fence.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { tooManyDocumentsError } from '../exchange/request-body.ts';

const listedIdsMax = 2_000;

/** @throws TercetError `bad_request` */
export async function compareForRestore(
  exchange: HttpExchange,
  database: Database,
  request: JsonObject,
): Promise<object> {
  const { databases, strategies } = exchange.services;
  const [ids, revs = [], losers = [], since = 0] = ['ids', 'revs', 'losers', 'since'].map((name) =>
    ownJsonField(request, name),
  );
  if (ownJsonField(request, 'catch_up') === true)
    return {
      behind: (await strategies?.[databases.replication(database.name).strategy].catchUp([database.name])) ?? [],
    };
  if (ids === undefined) return { ids: await listLiveIds(database, request) };
  if (!Array.isArray(ids) || !Array.isArray(revs) || !Array.isArray(losers) || typeof since !== 'number')
    throw malformedError();
  if (ids.length > limits.bulkDocumentsMax) throw tooManyDocumentsError();
  const documents: PresentDocument[] = [];
  for (const [at, id] of ids.entries()) {
    if (typeof id !== 'string') throw malformedError();
    await database.readable(id);
    const revision: unknown = revs[at];
    const backed_up = typeof revision === 'string' ? stateOfRevision(database, { id, revision }, since) : undefined;
    const sides: unknown = losers[at];
    const has_purged_loser =
      Array.isArray(sides) && sides.length > 0 ? mayBePurged(database, id, sides, since) : undefined;
    documents.push({ ...(await readPresent(database, id, revision)), backed_up, has_purged_loser });
    await yieldIfTimeSliceOver(exchange.tenant);
  }
  return { documents };
}

async function listLiveIds(database: Database, request: JsonObject): Promise<readonly string[]> {
  const [after = '', through] = [ownJsonField(request, 'after'), ownJsonField(request, 'through')];
  if (typeof after !== 'string' || (through !== undefined && typeof through !== 'string')) throw malformedError();
  const range = { startKey: `${after}\0`, ...(through !== undefined && { endKey: through }), limit: listedIdsMax };
  const ids: string[] = [];
  for await (const rows of database.allDocuments(range)) ids.push(...rows.map(({ id }) => id));
  return ids;
}

async function readPresent(database: Database, id: string, backedUp: unknown): Promise<PresentDocument> {
  const found = database.read(id, { conflicts: true });
  if (found.kind !== 'found') return { id, sides: [], tombstone: database.allDocumentsByIds([id])[0]?.revision };
  const { hasTextState, side, whole } = describeSide(found.document);
  const sides = [side];
  for (const loser of database.openRevisions(id, found.document.conflicts ?? [])) {
    if (loser.kind === 'found') sides.push(describeSide(loser.document).side);
  }
  if (!hasTextState) return { id, sides };
  const read = () => ({ input: whole, weight: whole.length * textMergeWeightPerByte });
  const tenant = `database:${database.name}` as const;
  const isRich = await scheduleMergeJob({ tenant, name: 'hasFlaggedRichText', read });
  const hasChanged = typeof backedUp === 'string' && backedUp !== side.rev;
  const blocks = hasChanged ? await scheduleMergeJob({ tenant, name: 'digestOfRichTextBlocks', read }) : undefined;
  return { id, sides, has_text_state: true, has_rich_text: isRich || undefined, blocks };
}

function describeSide(document: DocumentRevision) {
  // A backup has a body as clients read it, which differs from the stored one for the design document of an index.
  const whole = `{${Buffer.from(renderDocumentParts(document).rest).toString()}`;
  const body = withoutSharedTextState(whole);
  const attachments = document.attachments.map(({ contentType, digest, name }) => [name, contentType, digest] as const);
  return {
    side: { rev: document.revision, content: digestOfRestorableContent(body, attachments), ms: document.stamp?.ms },
    hasTextState: body !== whole,
    whole,
  };
}

function stateOfRevision(
  database: Database,
  { id, revision }: { readonly id: string; readonly revision: string },
  sinceMs: number,
): PresentDocument['backed_up'] {
  if (database.revisionsDifference(new Map([[id, [revision]]])).size === 0) return 'known';
  return mayBePurged(database, id, [revision], sinceMs) ? 'purged' : 'unknown';
}

/**
 * @param sinceMs the time of the backup. A later purge may not name a revision, because a graph keeps only the latest ancestors, and
 *   an overwrite gives a losing side a new id
 */
function mayBePurged(database: Database, id: string, revisions: readonly string[], sinceMs: number): boolean {
  return database
    .purgeFencesOf(id)
    .some((fence) => fence.timeMs >= sinceMs || revisions.some((each) => purgeNames(fence, each as RevisionId)));
}

function malformedError() {
  return failure('bad_request', '`compare` is not as "tercet restore" sends it.');
}

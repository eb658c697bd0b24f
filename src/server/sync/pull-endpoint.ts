/**
 * HTTP handler (routes.ts) of `POST /{db}/_sync`, by which an offline device pulls the changes after its position. Each
 * comes with its history and content, as a line of JSON.
 *
 *     {"position": …, "selector": …, "ids": […], "fine": true, "partial": true, "fields": true, "deltas": true}
 *         ─►   a header, then documents and checkpoints
 *
 * core/sync/synced-document.ts has the lines. An answer is finite and holds no snapshot. The device asks again while there is
 * more, and then waits at `_news`, where a cursor lets it take batches. Documents that `ids` names come first, with their whole history.
 *
 * A new device that allows a `partial` sync gets short histories, and none of a database's many old deletions. It asks by `ids` for
 * what it needs of them (device/core/partial-entries.ts).
 */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { failure } from '../../core/errors/errors.ts';
import type { Tenant } from '../../core/runtime/time-slices.ts';
import type { StreamCursor } from '../../core/sync/change-batches.ts';
import {
  removedSyncedDocument,
  type SyncCheckpointLine,
  type SyncedDocument,
  type SyncedDocumentRemovalInfo,
  type SyncResponseFirstLine,
} from '../../core/sync/synced-document.ts';
import { deviceMergeRulesOf, mergeRulesForEarlierDevice } from '../../storage/database/conflicts/device-merge-rules.ts';
import type { Database } from '../../storage/database/database.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { readJsonObjectBody } from '../http/exchange/request-body.ts';
import { StreamedResponse } from '../http/exchange/streamed-response.ts';
import { requireSignedInAsDeviceUser } from '../http/request/device-user.ts';
import { appVersionMinOf } from '../http/request/retired-apps.ts';
import { checkRequestParameterSize, extractSmallBodyParameters, ownJsonField } from '../operations/json-arguments.ts';
import {
  compileDeviceDocumentFilter,
  type DeviceDocumentFilter,
  recentHistoryGenerations,
} from './device-documents.ts';
import { createSyncRemovalInfoLookup, type SyncRemovalInfoLookup } from './removed-documents.ts';
import {
  type DeviceSyncPosition,
  type DeviceSyncStart,
  decideDeviceSyncStart,
  formatSyncPosition,
  initialSyncPosition,
  isSyncPositionCaughtUp,
  parseSyncPosition,
  type SyncEpoch,
  streamNameOf,
  streamVersionOf,
  syncEpochOf,
} from './sync-position.ts';

const idsMax = 1_000;
/** A device sends its own edits between two answers, so an answer ends after this much. */
const responseLengthMax = 8_000_000;
const responseRowsMax = 20_000;
/** A device stores the lines up to a checkpoint at once. */
const checkpointIntervalLength = 400_000;
/** A device that asks for `fine` checkpoints batches them itself, and keeps more when its connection breaks. */
const fineCheckpointIntervalLength = 16_000;
/** In a partial first sync, a document with no more generations than these comes whole, and needs no second request. */
const partialGenerations = 32;

interface SyncRequest {
  /** Unchecked, like the selector. A new device sends none. */
  readonly position: unknown;
  readonly selector: unknown;
  readonly ids: readonly string[];
  readonly knowsFields: boolean;
  readonly knowsDeltas: boolean;
  readonly mayBePartial: boolean;
  readonly wantsFineCheckpoints: boolean;
}

interface SyncContext {
  readonly stream: StreamedResponse;
  readonly database: Database;
  readonly isWanted: DeviceDocumentFilter;
  readonly omitsDeletions: boolean;
  readonly tenant: Tenant;
  /** Adds a document. A checkpoint that follows it names `since`. Gives the length of all documents so far. */
  readonly add: (document: SyncedDocument & SyncedDocumentRemovalInfo, since: string) => number;
}

export async function handleDeviceSync(exchange: HttpExchange, database: Database): Promise<void> {
  const { services, tenant } = exchange;
  const request = parseSyncRequest(exchange, await readJsonObjectBody(exchange));
  const { ids, knowsDeltas, knowsFields, mayBePartial, position, selector } = request;
  const isWanted = await compileDeviceDocumentFilter(tenant, selector);
  const epoch = syncEpochOf(services, database);
  const first = initialSyncPosition(database, epoch, selector);
  const rules = deviceMergeRulesOf(database);
  const decided = await decideDeviceSyncStart(exchange, database, position, { ...first, isPartial: mayBePartial });
  const { start, ...header } = decided;
  const deletions = chooseSentDeletions(database, request, decided);
  const removalInfoOf = ids.length > 0 ? await createSyncRemovalInfoLookup(database) : undefined;

  const stream = new StreamedResponse(exchange, { contentType: 'application/x-ndjson' });
  addLine(stream, {
    ...(knowsFields ? { ...rules, nowMs: Math.floor(services.clock.now()) } : mergeRulesForEarlierDevice(rules)),
    takesKeys: (knowsFields && (services.cluster?.doAllMembersRunAtLeast('0.6.0') ?? true)) || undefined,
    instance: epoch.instance,
    purges: database.counters.purgeSequence || undefined,
    ...header,
    deltas: knowsDeltas || undefined,
    appVersionMin: appVersionMinOf(exchange),
    isPartial: deletions !== 'all' || undefined,
  });
  if (rules?.fields && mustForgetRuleFirst(request, epoch)) {
    addLine(stream, { position: formatSyncPosition(database, start), end: 'more' });
    return stream.end();
  }

  const add = createCheckpointingWriter(stream, request.wantsFineCheckpoints, (since) =>
    formatSyncPosition(database, { ...start, since }),
  );
  const context = { add, stream, database, isWanted, omitsDeletions: deletions === 'only_new', tenant };
  if (removalInfoOf !== undefined) await sendNamedDocuments(context, start, ids, removalInfoOf);
  const { end, since } = await sendChanges(context, start);

  const reached = end === 'all' ? { ...first, from: undefined, trail: start.trail } : start;
  const last = formatSyncPosition(database, { ...reached, since });
  const hasCursor = knowsDeltas && end === 'all' && isSyncPositionCaughtUp(database, last, first);
  addLine(stream, { position: last, end, cursor: hasCursor ? cursorOf(database, epoch, selector) : undefined });
  stream.end();
  // If this node fails, the others can then tell that they have what the device has seen.
  services.sessions?.spread(database, [database.feed.visiblePosition()]);
}

/** @throws TercetError `bad_request`, `unauthorized` */
function parseSyncRequest(exchange: HttpExchange, body: JsonObject): SyncRequest {
  requireSignedInAsDeviceUser(exchange, ownJsonField(extractSmallBodyParameters(body, ['ids', 'selector']), 'user'));
  return {
    position: ownJsonField(body, 'position'),
    selector: ownJsonField(body, 'selector'),
    ids: parseIds(ownJsonField(body, 'ids') ?? []),
    knowsFields: ownJsonField(body, 'fields') === true,
    knowsDeltas: ownJsonField(body, 'deltas') === true,
    mayBePartial: ownJsonField(body, 'partial') === true,
    wantsFineCheckpoints: ownJsonField(body, 'fine') === true,
  };
}

/**
 *     only_new          a partial first sync of a database with many deletions leaves out those from before its beginning
 *     only_remembered   the device reads from the beginning, and the feed has no rows for the deletions in graves
 *     all               the device gets every deletion, or has not said that it understands a partial sync
 */
function chooseSentDeletions(database: Database, request: SyncRequest, { anew, rewound, start }: DeviceSyncStart) {
  if (!request.mayBePartial) return 'all';
  if (start.isPartial === true && database.liveList.hasManyDeleted) return 'only_new';
  const hasGraves = (database.counters.leaderless?.graves ?? 0) > 0;
  return hasGraves && (anew || rewound) ? 'only_remembered' : 'all';
}

/** A device of 0.4.0 merges the first documents of an answer by the rule that it has stored. So new rules come in an empty answer. */
function mustForgetRuleFirst({ knowsFields, position }: SyncRequest, { rules }: SyncEpoch): boolean {
  return !knowsFields && position !== undefined && parseSyncPosition(position).rules !== rules;
}

async function sendNamedDocuments(
  { add, stream, database, isWanted }: SyncContext,
  start: DeviceSyncPosition,
  ids: readonly string[],
  removalInfoOf: SyncRemovalInfoLookup,
): Promise<void> {
  for (const id of ids) {
    await stream.throttle();
    const document = database.readSynced(id);
    const isSent = await isWanted(document);
    add({ ...(isSent ? document : removedSyncedDocument(id)), ...removalInfoOf(document, isSent) }, start.since);
    if (stream.isFull) await stream.flush();
  }
}

async function sendChanges(
  { add, stream, database, isWanted, omitsDeletions, tenant }: SyncContext,
  start: DeviceSyncPosition,
) {
  let { since } = start;
  // In a first sync the device has no document that is older than its beginning, and so need not hear that it is gone.
  const unknownThrough = start.from === undefined ? 0 : (database.feed.readThrough(start.from) ?? 0);
  const firstGenerations = start.isPartial === true ? partialGenerations : undefined;
  const generations = start.from === undefined ? recentHistoryGenerations : firstGenerations;
  const omitsDeletionsThrough = omitsDeletions ? unknownThrough : 0;
  let [rows, length] = [0, 0];
  for await (const batch of database.changes({ since, style: 'main_only', omitsDeletionsThrough, tenant })) {
    for (const { id, sequence } of batch.rows) {
      await stream.throttle();
      const document = database.readSynced(id, generations);
      if (await isWanted(document)) length = add(document, sequence);
      else if (Number.parseInt(sequence, 10) > unknownThrough) length = add(removedSyncedDocument(id), sequence);
      if (++rows >= responseRowsMax || length >= responseLengthMax) return { since: sequence, end: 'more' as const };
      if (stream.isFull) await stream.flush();
    }
    since = batch.lastSequence;
  }
  return { since, end: 'all' as const };
}

function createCheckpointingWriter(
  stream: StreamedResponse,
  isFine: boolean,
  positionAt: (since: string) => string,
): SyncContext['add'] {
  let [length, lengthAtCheckpoint] = [0, 0];
  return (document, since) => {
    length += addLine(stream, document);
    if (length >= lengthAtCheckpoint + (isFine ? fineCheckpointIntervalLength : checkpointIntervalLength)) {
      addLine(stream, { position: positionAt(since) });
      lengthAtCheckpoint = length;
    }
    return length;
  };
}

function addLine(stream: StreamedResponse, line: SyncResponseFirstLine | SyncedDocument | SyncCheckpointLine): number {
  const text = `${JSON.stringify(line)}\n`;
  stream.text(text);
  return text.length;
}

/** For a device that lacks nothing now. An epoch that has ended since the answer began gives a stream that has no more batches. */
function cursorOf(database: Database, epoch: SyncEpoch, selector: unknown): StreamCursor {
  const text = selector === undefined ? undefined : JSON.stringify(selector);
  const topic = { database: database.name, format: 'sync', includesDocuments: false, selector: text } as const;
  return { stream: streamNameOf(topic, streamVersionOf(database, epoch)), to: database.place };
}

function parseIds(ids: unknown): readonly string[] {
  if (Array.isArray(ids) && ids.length <= idsMax && ids.every((id) => typeof id === 'string'))
    return ids.map(checkRequestParameterSize);
  throw failure('bad_request', `\`ids\` must be a list of at most ${idsMax} ids.`);
}

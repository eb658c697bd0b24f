/**
 * Parses, checks and formats the checkpoint of an offline device: how far it has read a database. The handlers of
 * `_sync` and `_news` use it. The device keeps the text, and may send it to any node. It also names the streams of `_news`, in which
 * a cursor stands for such a position.
 *
 *     basis expiry since~v5f1c….42.1767225600000_a1b2c3d4~s1767225609000~r9c652960~p from
 *
 * The trail of visits (core/sync/device-visits.ts) stands behind `since`, where nodes of 0.3.0 pass over it. So do
 * the `r` of the rules and the `p` of a partial first sync, which a node that does not know them drops.
 *
 * Invariants:
 * 1. A position that a node gives has at most `deviceReplicaVisitsMax` visits, whatever position the device has sent. The parser
 *    would drop a further visit, and the device would not notice the loss of the data that it saw there.
 */

import { usesLogReplication } from '../../core/config/strategies.ts';
import { assert, failure } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { ChangeSubscription } from '../../core/sync/change-batches.ts';
import {
  type DeviceReplicaVisit,
  type DeviceReplicaVisitHistory,
  decideSyncAfterReplicaChange,
  deviceReplicaVisitsMax,
  type SessionDataReachability,
  sessionPositionOfReplicaVisit,
} from '../../core/sync/device-visits.ts';
import type { SyncResponseFirstLine } from '../../core/sync/synced-document.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';
import { deviceMergeRulesOf } from '../../storage/database/conflicts/device-merge-rules.ts';
import type { Database } from '../../storage/database/database.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { databaseInstanceStartTime } from '../http/request/database-instance.ts';

export interface DeviceSyncPosition {
  /** Stands for the events that remove documents without a row in the feed: a purge, a new database, another selector. */
  readonly basis: string;
  /** After this time the replicas may have forgotten deletions that the device has not seen. 0: never. */
  readonly expiresMs: number;
  readonly since: string;
  /** In a first sync: the end of the feed at its beginning. */
  readonly from: string | undefined;
  /** In a first sync of a new device that has met no other replica: it may leave out old deletions and ancestors. */
  readonly isPartial?: boolean;
  /** Stands for the rules for merges that the device was told. */
  readonly rules: string | undefined;
  readonly trail: DeviceReplicaVisitHistory;
}

export interface DeviceSyncStart extends Pick<SyncResponseFirstLine, 'anew' | 'doubted' | 'lag' | 'rewound'> {
  readonly start: DeviceSyncPosition;
}

/** What a replica finds out about the position that a device has sent. */
interface SyncPositionFacts {
  /** Documents may have gone without a row in the feed: the position has another basis, or has expired. */
  readonly isOutdated: boolean;
  /** This replica cannot go on from the position, or may have lost revisions that the device has seen. */
  readonly isBroken: boolean;
  /** The position names a visit to another replica. */
  readonly hasMoved: boolean;
}

const visitPattern = /~v([\w.]{1,32})\.(\d{1,15})\.(\d{1,15})(?:_([0-9a-f]{1,16}))?/g;
const strandedPattern = /~s(\d{1,15})/;
const rulesPattern = /~r([0-9a-f]{8})/;
const partialFlag = '~p';
const lag = 'This node has not yet got everything that the device saw at another node.';

/** What a device is told beside the changes. When any of it changes, the device has to pull. */
export interface SyncEpoch extends Pick<DeviceSyncPosition, 'expiresMs' | 'rules'> {
  readonly instance: string;
  /** The number of documents that purges have removed whole. */
  readonly purged: number;
  readonly purges: number;
}

/** What the receivers of one stream of `_news` have subscribed to. */
export interface StreamTopic {
  readonly database: string;
  readonly format: NonNullable<ChangeSubscription['format']>;
  readonly includesDocuments: boolean;
  readonly includesOtherIds?: boolean;
  /** As JSON. */
  readonly selector: string | undefined;
}

/** @throws TercetError when the replica is retired, or has still to be fetched */
export function syncEpochOf(services: NodeServices, database: Database): SyncEpoch {
  const horizonMs = services.databases.replication(database.name).settings?.tombstoneHorizonMs;
  // The time moves in steps, so that an idle device rarely has a new position to store.
  const stepMs = Math.ceil((horizonMs ?? 0) / 4);
  const rules = deviceMergeRulesOf(database);
  return {
    instance: databaseInstanceStartTime({ services }, database),
    purged: database.feed.indexedNow().purged,
    purges: database.counters.purgeSequence,
    rules: rules && digestOfJson(rules).slice(0, 8),
    expiresMs: stepMs && (Math.floor(services.clock.now() / stepMs) + 4) * stepMs,
  };
}

export function initialSyncPosition(database: Database, epoch: SyncEpoch, selector: unknown): DeviceSyncPosition {
  return {
    basis: syncBasisOf(epoch, selector),
    rules: epoch.rules,
    expiresMs: epoch.expiresMs,
    since: '0',
    from: database.currentSequence(),
    trail: { visits: [] },
  };
}

export function syncBasisOf({ instance, purged }: SyncEpoch, selector: unknown): string {
  return digestOfJson([instance, purged, selector]).slice(0, 12);
}

/** The same position for another selector. */
export function replaceSyncBasis(position: string, basis: string): string {
  return basis + position.slice(position.indexOf(' '));
}

/**
 * Stays the same for as long as the sequence numbers of a replica are comparable, and batches can tell all that happens. It has the
 * feed's incarnation and present chapter, and not the node, because the replicas of a log share their feed.
 */
export function streamVersionOf(database: Database, epoch: SyncEpoch): string {
  const sequence = database.feed.sequenceAt(database.place);
  return [sequence.slice(sequence.indexOf('-') + 1), ...Object.values(epoch)].join(' ');
}

export function streamTopicKeyOf(topic: StreamTopic): string {
  const { database, format, includesDocuments, includesOtherIds = false, selector = '' } = topic;
  return `${format} ${includesDocuments} ${includesOtherIds} ${database.length} ${database} ${selector}`;
}

export function streamNameOf(topic: StreamTopic, version: string): string {
  return digestOfJson([streamTopicKeyOf(topic), version]).slice(0, 12);
}

export function digestOfJson(value: unknown): string {
  return sha256Digest128(Buffer.from(JSON.stringify(value)));
}

/** Where the device goes on: at its position, or at the beginning if that no longer counts. @throws TercetError `bad_request` */
export async function decideDeviceSyncStart(
  { services }: HttpExchange,
  database: Database,
  text: unknown,
  initial: DeviceSyncPosition,
): Promise<DeviceSyncStart> {
  if (text === undefined) return { start: initial, anew: true, rewound: false, doubted: false };
  const received = parseSyncPosition(text);
  const isOutdated = hasExpired(database, received, services.clock.now()) || received.basis !== initial.basis;
  const own = received.trail.visits.find(({ feed }) => feed === database.incarnation);
  const others = received.trail.visits.filter((visit) => visit !== own);
  const hasMoved = others.length > 0;
  const locations = await locateVisits(services, database, others);
  const move = decideSyncAfterReplicaChange({ ...received.trail, visits: others }, locations, services.clock.now());
  const isBroken = move.kind === 'compares' || hasFeedGap(database, received.since, own);

  // With a broken position the device compares all its documents with this replica, so its earlier visit here does not matter.
  const trail = own === undefined || isBroken ? move.trail : { ...move.trail, visits: [own, ...move.trail.visits] };
  const resumed = { ...received, expiresMs: received.expiresMs || initial.expiresMs, rules: initial.rules, trail };
  const header = { anew: false, rewound: false, doubted: false, lag: move.kind === 'waits' ? lag : undefined };
  switch (chooseSyncStart({ isOutdated, isBroken, hasMoved })) {
    case 'resumes': {
      // A device that has read elsewhere may hold a document that is deleted here, in a place before `from`.
      const isPartial = received.isPartial === true && own !== undefined && !hasMoved;
      return { ...header, start: { ...resumed, isPartial } };
    }
    case 'rewinds':
      return { ...header, rewound: true, start: { ...resumed, since: '0', isPartial: false } };
    case 'begins_anew':
      return { ...header, anew: true, start: { ...initial, trail, isPartial: false } };
    case 'begins_anew_in_doubt':
      return { ...header, anew: true, doubted: true, start: { ...initial, trail, isPartial: false } };
  }
}

/**
 *     the position is                  outcome                the device
 *     neither outdated nor broken      resumes                reads on from its position
 *     broken                           rewinds                reads from the beginning, and looks for revisions that the replica lacks
 *     outdated                         begins_anew            reads from the beginning, and forgets the documents that do not come
 *     outdated, and broken or moved    begins_anew_in_doubt   begins anew, but first checks whether a missing document is lost
 */
function chooseSyncStart({ hasMoved, isBroken, isOutdated }: SyncPositionFacts) {
  if (!isOutdated) return isBroken ? 'rewinds' : 'resumes';
  // This replica may lag behind the one that the device comes from.
  return isBroken || hasMoved ? 'begins_anew_in_doubt' : 'begins_anew';
}

/** Whether the replicas may have forgotten a deletion that the device has not seen. */
function hasExpired({ feed }: Database, { expiresMs, from, since }: DeviceSyncPosition, nowMs: number): boolean {
  // A first sync goes on however long it takes, or a short horizon would keep it from ever ending.
  if (from !== undefined) return false;
  return (expiresMs > 0 && expiresMs < nowMs) || feed.lacksDeletionAfter(since);
}

/** Whether the feed lacks the place `since`, the data of the device's own visit here, or a deletion after that place. */
function hasFeedGap({ feed }: Database, since: string, own: DeviceReplicaVisit | undefined): boolean {
  if (Number.parseInt(since, 10) > 0 && !feed.readThrough(since)) return true;
  if (own !== undefined && feed.mayLack(own)) return true;
  // A position from before the database became leaderless does not expire.
  return feed.hasForgottenAfter(since);
}

/** Where the data is that the device saw at other replicas. */
function locateVisits(
  services: NodeServices,
  database: Database,
  visits: readonly DeviceReplicaVisit[],
): Promise<SessionDataReachability[]> {
  // The replicas of a log share their feed, so another feed is a former one, or that of a deleted database.
  const sessions = usesLogReplication(services.databases.replication(database.name)) ? undefined : services.sessions;
  return Promise.all(
    visits.map(async (visit) => {
      const seen = sessionPositionOfReplicaVisit(visit);
      return (await sessions?.locate(database, seen)) ?? (database.feed.hasReached(seen) ? 'here' : 'nowhere');
    }),
  );
}

/** Whether a pull would bring nothing, and give no other position that matters. @throws TercetError `bad_request` */
export function isSyncPositionCaughtUp(database: Database, text: unknown, initial: DeviceSyncPosition): boolean {
  const { basis, expiresMs, from, rules, since, trail } = parseSyncPosition(text);
  if (rules !== initial.rules) return false;
  // A device that never syncs would let its position expire.
  if (basis !== initial.basis || from !== undefined || expiresMs !== initial.expiresMs) return false;
  if (trail.visits.some((visit) => visit.feed !== database.incarnation || database.feed.mayLack(visit))) return false;
  const sequence = database.feed.readThrough(since) ?? 0;
  return sequence === database.feed.visiblePosition().through && sequence >= Number.parseInt(since, 10);
}

/** @throws TercetError `bad_request` */
export function parseSyncPosition(text: unknown): DeviceSyncPosition {
  const [, basis, expires, since, from] =
    /^(\w+) (\d+) (\S{1,1100})(?: (\S+))?$/.exec(typeof text === 'string' ? text : '') ?? [];
  if (basis === undefined || since === undefined)
    throw failure('bad_request', '`position` must be one that `_sync` has given.');
  const visits = [...since.matchAll(visitPattern)]
    .slice(0, deviceReplicaVisitsMax)
    .map(([, feed = '', place, ms, chapter]) => ({ feed, place: Number(place), chapter, ms: Number(ms) }));
  const stranded = strandedPattern.exec(since)?.[1];
  return {
    basis,
    expiresMs: Number(expires),
    since: since
      .replace(visitPattern, '')
      .replace(strandedPattern, '')
      .replace(rulesPattern, '')
      .replace(partialFlag, ''),
    rules: rulesPattern.exec(since)?.[1],
    from,
    isPartial: since.includes(partialFlag),
    trail: { visits, strandedMs: stranded === undefined ? undefined : Number(stranded) },
  };
}

/** The position for a device that has read documents of this replica just now. */
export function formatSyncPosition(database: Database, position: DeviceSyncPosition): string {
  const { basis, expiresMs, from = '', since, trail } = position;
  const now = database.feed.visit();
  const earlier = trail.visits.find(({ feed }) => feed === now.feed);
  // An idle device has no new position to store.
  const here = earlier?.place === now.place && earlier.chapter === now.chapter ? earlier : now;
  const texts = [here, ...trail.visits.filter((each) => each !== earlier)].map(
    ({ chapter, feed, ms, place }) => `~v${feed}.${place}.${Math.ceil(ms)}${chapter ? `_${chapter}` : ''}`,
  );
  assert(texts.length <= deviceReplicaVisitsMax, 'sync position invariant 1: the parser keeps every visit');
  if (trail.strandedMs !== undefined) texts.push(`~s${trail.strandedMs}`);
  if (position.rules !== undefined) texts.push(`~r${position.rules}`);
  if (position.isPartial === true) texts.push(partialFlag);
  // A token can have further parts only behind the name of a feed.
  return `${basis} ${expiresMs} ${since === '0' ? '0-0' : since}${texts.join('')} ${from}`.trimEnd();
}

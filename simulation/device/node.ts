/** A node as phones see it. It joins, copies and settles as a simulated region does, and answers like `_sync` and `_news`. */

import type { ReplicationStrategyName } from '../../src/core/config/strategies.ts';
import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import {
  appendFeedChapter,
  type FeedChapter,
  feedChapterAt,
  isPositionInFeedChapters,
} from '../../src/core/replication/feed-chapters.ts';
import {
  type FeedPosition,
  feedResumeSequenceOf,
  mergeFeedPositions,
} from '../../src/core/replication/feed-position.ts';
import type {
  DeviceReplicaVisit,
  DeviceReplicaVisitHistory,
  SessionDataReachability,
} from '../../src/core/sync/device-visits.ts';
import { encodeDocumentDelta } from '../../src/core/sync/document-delta.ts';
import {
  buildSyncedDocument,
  removedSyncedDocument,
  type SyncedDocument,
} from '../../src/core/sync/synced-document.ts';
import { portableDigest128 } from '../../src/sdk/client/ids/sha256.ts';
import type { DocumentDeltaBatch } from '../../src/sdk/device/core/batch-schedule.ts';
import { decodeUtf8, encodeUtf8 } from '../../src/sdk/device/core/edits.ts';
import type { PulledDocumentBatch } from '../../src/sdk/device/core/pulled-batch.ts';
import type { DocumentPushOffer } from '../../src/sdk/device/core/push-offers.ts';
import { PeerFeedSequenceMapper } from '../../src/storage/database/feed/peer-feed-positions.ts';
import { noRegionsCanary } from '../regions/canaries.ts';
import { conflictsIn, resolvingRevisions } from '../regions/conflict-resolution.ts';
import {
  changesSince,
  emptyContent,
  join,
  missingOf,
  openRevisions,
  type SimulatedReplicaContent,
  type ToldRevision,
} from '../regions/content.ts';
import type { DeviceCore } from './canaries.ts';

/** Both are small, so that phones often get a part of the changes, and a history with a gap. */
const rowsMax = 3;
const recentGenerations = 3;

export interface SyncCluster extends Pick<DeviceCore, 'decideDeviceSync'> {
  readonly strategy: ReplicationStrategyName;
  readonly rule: 'merge' | undefined;
  readonly nodes: readonly SyncNode[];
  readonly nowMs: () => number;
  readonly chance: (probability: number) => boolean;
  readonly onChange: (node: SyncNode) => void;
}

/** A phone keeps this as JSON. */
interface PhonePosition {
  /** Its places in this feed and in others. */
  readonly since: readonly FeedPosition[];
  readonly trail: DeviceReplicaVisitHistory;
}

interface Directory {
  readonly content: SimulatedReplicaContent;
  readonly chapters: readonly FeedChapter[];
}

export class SyncNode {
  readonly name: string;
  content = emptyContent;
  /** Changes when the database is created again. */
  instance = 0;
  restores = 0;
  /** Phones reach it, and the other nodes do not. */
  isCutOff = false;
  #chapters: readonly FeedChapter[] = [{ name: '0', after: 0 }];
  #otherFeeds = new PeerFeedSequenceMapper();
  #broadcast = emptyContent;
  readonly #cluster: SyncCluster;

  constructor(name: string, cluster: SyncCluster) {
    this.name = name;
    this.#cluster = cluster;
  }

  backUp(): Directory {
    return { content: this.content, chapters: this.#chapters };
  }

  restore({ chapters, content }: Directory): void {
    this.restores += 1;
    this.content = this.#broadcast = content;
    this.#chapters = appendFeedChapter(chapters, { name: String(this.restores), after: content.sequence });
    this.#otherFeeds = new PeerFeedSequenceMapper();
  }

  pull(position: string | undefined, ids: readonly string[]): Omit<PulledDocumentBatch, 'isResumed'> {
    const { decideDeviceSync, nowMs, rule } = this.#cluster;
    const told: PhonePosition = position ? JSON.parse(position) : { since: [], trail: { visits: [] } };
    const feed = this.#positionAt().incarnation;
    const own = told.trail.visits.find((visit) => visit.feed === feed);
    const others = told.trail.visits.filter((visit) => visit !== own);
    const found = others.map((visit) => this.#locate(visit));
    const { kind, trail } = decideDeviceSync({ ...told.trail, visits: others }, found, nowMs());
    const end = this.#positionAt();
    const place = feedResumeSequenceOf(told.since, end, this.#chapters);
    const rewound =
      kind === 'compares' ||
      (place === 0 && (told.since[0]?.place ?? 0) > 0) ||
      (own !== undefined && !this.#holds(own));
    const { pending, rows, through } = changesSince(this.content, rewound ? 0 : place, rowsMax);
    const named = rewound ? [] : told.since.filter(({ incarnation }) => incarnation !== feed);
    const next: PhonePosition = {
      since: [this.#positionAt(through), ...mergeFeedPositions(this.#otherFeeds.seenAt(through), named)],
      trail: {
        ...trail,
        visits: [{ feed, place: end.place, chapter: end.chapter, ms: nowMs() }, ...trail.visits],
      },
    };
    return {
      rule,
      instance: String(this.instance),
      anew: position === undefined,
      rewound,
      lag: kind === 'waits' ? 'lags' : undefined,
      asked: ids.length,
      documents: [
        ...ids.map((id) => ({ ...this.read(id), ...(!this.content.documents.has(id) && { known: '' }) })),
        ...rows.map(({ id }) => this.read(id, recentGenerations)),
      ],
      position: JSON.stringify(next),
      end: pending > 0 ? 'more' : 'all',
      cursor: pending === 0 && trail.visits.length === 0 ? { stream: this.#stream(), to: end.place } : undefined,
    };
  }

  /** The changes since the last batch, if there are any. */
  nextBatch(): DocumentDeltaBatch | undefined {
    const [former, { documents, sequence: to }] = [this.#broadcast, this.content];
    if (former.sequence === to) return undefined;
    this.#broadcast = this.content;
    const end = this.#positionAt();
    const position: PhonePosition = {
      since: [end, ...this.#otherFeeds.seenAt(to)],
      trail: { visits: [{ feed: end.incarnation, place: to, chapter: end.chapter, ms: this.#cluster.nowMs() }] },
    };
    const changes = changesSince(this.content, former.sequence, documents.size).rows.map(({ id }) =>
      encodeDocumentDelta(this.read(id), this.read(id, undefined, former), portableDigest128),
    );
    return { stream: this.#stream(), from: former.sequence, to, position: JSON.stringify(position), changes };
  }

  /** A leaderless write also reaches some other replicas, which learn nothing of this node's feed by it. */
  take({ id, revisions }: DocumentPushOffer): void {
    const { chance, strategy } = this.#cluster;
    const others = strategy === 'leaderless' ? this.#inTouch().filter(() => chance(0.5)) : [];
    for (const node of [this, ...others])
      node.#join(revisions.map((revision) => ({ ...revision, id, body: encodeUtf8(revision.body) })));
  }

  copyFrom(other: SyncNode): void {
    if (!this.#inTouch().includes(other)) return;
    const { content } = other;
    const { rows } = changesSince(content, 0, content.documents.size);
    this.#join(openRevisions(content, missingOf(this.content, rows)));
    for (const position of [other.#positionAt(), ...other.#otherFeeds.seenAt(content.sequence)])
      if (position.incarnation !== this.#positionAt().incarnation)
        this.#otherFeeds.record(this.content.sequence, position);
  }

  read(id: string, generations?: number, content = this.content): SyncedDocument {
    const document = content.documents.get(id);
    const versionOf = (rev: RevisionId) => {
      const held = document?.bodies.get(rev);
      return held && { rev, body: decodeUtf8(held.body) };
    };
    return document ? buildSyncedDocument(id, document.graph, versionOf, generations) : removedSyncedDocument(id);
  }

  #positionAt(place = this.content.sequence): FeedPosition {
    return { incarnation: `${this.name}.${this.instance}`, place, chapter: feedChapterAt(this.#chapters, place) };
  }

  #stream(): string {
    return `${this.name}.${this.instance}.${this.restores}`;
  }

  #inTouch(): readonly SyncNode[] {
    return this.#cluster.nodes.filter((node) => node !== this && !node.isCutOff && !this.isCutOff);
  }

  #holds({ chapter, feed, place }: Omit<DeviceReplicaVisit, 'ms'>): boolean {
    if (feed === this.#positionAt().incarnation)
      return isPositionInFeedChapters(this.#chapters, { chapter, place }, this.content.sequence);
    return place === 0 || this.#otherFeeds.includes({ incarnation: feed, place, chapter });
  }

  /** As src/server/sessions does. A leaderless replica fetches the data, which may take longer than a request waits. */
  #locate(visit: DeviceReplicaVisit): SessionDataReachability {
    const { chance, nodes, strategy } = this.#cluster;
    if (this.#holds(visit)) return 'here';
    const peers = this.#inTouch();
    const holder = peers.find((peer) => peer.#holds(visit));
    if (holder === undefined) return peers.length === nodes.length - 1 ? 'nowhere' : 'out_of_reach';
    if (strategy === 'leaderless' && chance(0.5)) this.copyFrom(holder);
    const { incarnation: feed, ...within } = holder.#positionAt();
    return this.#holds({ feed, ...within }) ? 'here' : 'coming';
  }

  #join(revisions: readonly ToldRevision[]): void {
    const joined = revisions.reduce(join, this.content);
    if (joined === this.content) return;
    const settings = { canary: noRegionsCanary, rule: this.#cluster.rule ?? ('keep' as const) };
    this.content = conflictsIn(joined)
      .flatMap((id) => resolvingRevisions(joined, id, settings))
      .reduce(join, joined);
    this.#cluster.onChange(this);
  }
}

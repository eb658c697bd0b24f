/**
 * Tells how far this node has replicated the multi-leader databases of its peers, and where its own changes feeds end.
 * Backups, the bootstrap of an empty node and the removal of a node wait for this progress.
 *
 * The nodes of a region have equal replicas, and their leader answers for all of them how far the region has copied others.
 */

import { setImmediate as nextTick } from 'node:timers/promises';
import { usesPullReplication } from '../../core/config/strategies.ts';
import { parseSinceToken } from '../../core/replication/feed-position.ts';
import {
  type CopyProgressRequest,
  caughtUpLagChangesMax,
  copyProgressRequestTimeoutMs,
  type DatabaseFeedProgress,
  type DatabaseSelection,
  type FeedProgressOrLeaveRequest,
  type PeerCopyProgressReply,
  peerCatchUpPollMs,
  type SkippedDocumentsNotice,
} from '../../core/replication/feed-progress.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { json } from '../peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../peers/typed-requests.ts';
import type { ClusterMember, LaggingDatabasesService, LocalDatabaseLag } from '../services/node-services.ts';

/** A backup waits this long for changes that other nodes took before it began. */
const catchUpMsMax = 30_000;
const databasesPerPage = 1_000;

const [attempt, optionalTrue] = [json.string.optional(), json.oneOf(true).optional()];
const extent = json.objectOf<DatabaseFeedProgress>({
  database: json.string,
  place: json.number,
  error: json.string.optional(),
  passedOver: json.object({ text: json.string, isMissing: json.boolean }).optional(),
  isOwn: optionalTrue,
  isNeeded: optionalTrue,
});

/** replication/feed-progress.ts explains the requests, and node-removal-driver.ts answers them. */
export const feedProgressPeerRequest = declarePeerRequest('feedProgress', {
  request: json.union('op', {
    extent: { region: json.string.optional(), leaves: optionalTrue, attempt, databases: json.strings.optional() },
    copied: { from: json.string, isAsked: optionalTrue, databases: json.strings.optional() },
    applied: {},
    close: { attempt },
    open: { attempt },
  }),
  response: json.object({ extents: json.array(extent) }),
  timeoutMs: copyProgressRequestTimeoutMs,
});

/** The region of a node: the id of its group, the names of its voters, and which of them leads. */
export interface RegionVotersAndLeader {
  readonly group: string;
  readonly voters: readonly string[];
  /** The other voters that answer, and have the disk with which they became voters. */
  readonly answering: readonly string[];
  readonly leader: string | undefined;
}

export interface PullFromPeersProgressContext {
  readonly self: string;
  readonly clock: Clock;
  readonly databases: Pick<Databases, 'get' | 'has' | 'nameOf' | 'names' | 'replication'>;
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
  /** The index through which this node has applied the cluster's log. */
  readonly applied: () => number;
  /** The region whose log carries the content of multi-leader databases here; undefined: this node writes them by itself. */
  readonly region: () => RegionVotersAndLeader | undefined;
  readonly transport: PeerRequester;
  /** How far this node has copied the databases of a peer. */
  readonly copiedFrom: (
    peer: string,
    selection: DatabaseSelection,
  ) => readonly {
    readonly database: string;
    readonly through: string | undefined;
    readonly pending: number | undefined;
    readonly error: string | undefined;
  }[];
  /** Makes this node copy from a peer for some time, if it has that peer's changes by another path. */
  readonly wantLink: (peer: string) => void;
  /** Undefined: the copy of a peer's database lacks no document that it passed over. The caller asks again until that is known. */
  readonly recheckSkipped: (peer: string, database: string) => SkippedDocumentsNotice | undefined;
}

/**
 * Gives the databases that a caller still waits for, a page in each tick. The caller deletes those that are copied, and stops after a
 * page that leaves some. So a poll costs one page, and the pages that have been completed since the last one.
 */
export async function* pagesOfAwaitedDatabases(
  awaited: ReadonlyMap<string, unknown>,
): AsyncIterable<readonly string[]> {
  let page: string[] = [];
  for (const name of awaited.keys()) {
    if (page.push(name) < databasesPerPage) continue;
    yield page;
    page = [];
    await nextTick();
  }
  if (page.length > 0) yield page;
}

export class PullFromPeersProgress implements LaggingDatabasesService {
  readonly #context: PullFromPeersProgressContext;

  constructor(context: PullFromPeersProgressContext) {
    this.#context = context;
  }

  /** Waits until this node has the changes that others had at the call. Returns the nodes whose changes may be missing. */
  async catchUp(): Promise<readonly string[]> {
    const others = this.replicaNodesExcept(this.#context.self);
    const left = await Promise.all(others.map((peer) => this.catchUpWith(peer)));
    return others.filter((_, at) => left[at]?.length !== 0);
  }

  /** Does the same with one peer. Returns the databases whose changes may be missing; undefined: it does not answer. */
  async catchUpWith(peer: string, databases?: readonly string[]): Promise<readonly string[] | undefined> {
    const { clock, region } = this.#context;
    const deadline = clock.monotonic() + catchUpMsMax;
    const extents = await this.requestExtents(peer, { op: 'extent', region: region()?.group, databases });
    if (extents === undefined) return undefined;
    const awaited = new Map(extents.map((extent) => [extent.database, extent]));
    while ((await this.#isBehind(peer, awaited)) && clock.monotonic() < deadline)
      await sleepOnClock(clock, peerCatchUpPollMs);
    return [...awaited.keys()];
  }

  /** Removes the databases that are copied. It does not help to wait for a database that no link copies. */
  async #isBehind(peer: string, awaited: Map<string, DatabaseFeedProgress>): Promise<boolean> {
    for await (const page of pagesOfAwaitedDatabases(awaited)) {
      const here = await this.#copiedHere(peer, page);
      let isBehind = false;
      for (const database of page) {
        const { isOwn, place } = awaited.get(database)!;
        if ((here.get(database)?.place ?? 0) >= place) awaited.delete(database);
        else isBehind ||= isOwn !== true || here.has(database);
      }
      if (isBehind) return true;
    }
    return false;
  }

  /** How far these databases go at a peer that has them, and how far this node has copied them. Undefined: it does not answer. */
  async progressFrom(
    peer: string,
    databases: readonly string[],
  ): Promise<ReadonlyMap<string, DatabaseFeedProgress & { readonly copied: number }> | undefined> {
    const peerExtents = await this.requestExtents(peer, { op: 'extent', databases });
    if (peerExtents === undefined) return undefined;
    const here = await this.#copiedHere(peer, databases);
    return new Map(
      peerExtents.map(({ database, place }) => {
        const { error, place: copied = 0 } = here.get(database) ?? {};
        return [database, { database, place, copied, error }];
      }),
    );
  }

  /** Whether all members with documents apply the log as far as this node has. A follower is always a moment behind, so it gets time. */
  async haveAllMembersApplied(): Promise<boolean> {
    const { applied, clock, self } = this.#context;
    const [index, deadline] = [applied(), clock.monotonic() + copyProgressRequestTimeoutMs];
    const hasApplied = async (name: string) => {
      for (;;) {
        const [progress] = (await this.requestExtents(name, { op: 'applied' })) ?? [];
        if (progress === undefined) return false;
        if (progress.place >= index) return true;
        if (clock.monotonic() >= deadline) return false;
        await sleepOnClock(clock, peerCatchUpPollMs);
      }
    };
    return (await Promise.all(this.replicaNodesExcept(self).map(hasApplied))).every(Boolean);
  }

  laggingDatabases(): readonly LocalDatabaseLag[] {
    return this.replicaNodesExcept(this.#context.self).flatMap((from) => this.#laggingBehind(from));
  }

  /** The other members with documents, whether they answer or not. */
  replicaNodesExcept(node: string): readonly string[] {
    return this.#context.members().flatMap(({ kind, name }) => (kind === 'witness' || name === node ? [] : [name]));
  }

  /** The databases that peers copy. `_replicator` is not copied, because its replications would run on several nodes. */
  extents({ withRegion }: { readonly withRegion: boolean }, only?: readonly string[]): readonly DatabaseFeedProgress[] {
    const { databases, region } = this.#context;
    const withAll = withRegion || region() === undefined;
    const copied = (only?.filter((name) => databases.has(name)) ?? databases.names()).filter((name) => {
      const replication = databases.replication(name);
      return (
        name !== '_replicator' && usesPullReplication(replication) && (withAll || replication.region === undefined)
      );
    });
    return copied.map((database) => ({
      database,
      place: databases.get(database).place,
      ...(this.#isOwn(database) && { isOwn: true }),
    }));
  }

  async handleRequest(request: CopyProgressRequest): Promise<readonly DatabaseFeedProgress[]> {
    const { applied, region } = this.#context;
    switch (request.op) {
      case 'extent':
        return this.extents({ withRegion: region()?.group !== request.region }, request.databases);
      case 'applied':
        return [{ database: '', place: applied() }];
      case 'copied':
        return (
          (request.isAsked ? undefined : this.#requestFromRegionLeader(request.from, request.databases)) ??
          this.#copiedFromWithSkipped(request.from, request.databases ?? 'all')
        );
    }
  }

  async requestExtents(
    peer: string,
    request: FeedProgressOrLeaveRequest,
    timeoutMs?: number,
  ): Promise<PeerCopyProgressReply> {
    const response = await trySendPeerRequest(
      this.#context.transport,
      peer,
      feedProgressPeerRequest,
      request,
      timeoutMs,
    );
    return response?.extents;
  }

  async #copiedHere(peer: string, databases: readonly string[]): Promise<ReadonlyMap<string, DatabaseFeedProgress>> {
    const copied = await (this.#requestFromRegionLeader(peer, databases) ?? this.#copiedFrom(peer, databases));
    return new Map(copied.map((extent) => [extent.database, extent]));
  }

  /** Undefined: no other node leads the region, and so copies for this one. */
  #requestFromRegionLeader(
    from: string,
    databases: readonly string[] | undefined,
  ): Promise<readonly DatabaseFeedProgress[]> | undefined {
    const leader = this.#context.region()?.leader;
    if (leader === undefined || leader === this.#context.self) return undefined;
    return this.requestExtents(leader, { op: 'copied', from, isAsked: true, databases }).then(
      (extents) => extents ?? [],
    );
  }

  #copiedFrom(peer: string, selection: DatabaseSelection): readonly DatabaseFeedProgress[] {
    const { copiedFrom, wantLink } = this.#context;
    wantLink(peer);
    return copiedFrom(peer, selection).map(({ database, error, through = '0' }) => ({
      database,
      error,
      place: sequenceNumberOf(through),
    }));
  }

  /** Does the same as {@link #copiedFrom}, and also says whether documents are missing that the copy passed over. */
  #copiedFromWithSkipped(peer: string, selection: DatabaseSelection): readonly DatabaseFeedProgress[] {
    const lagging = new Set(this.#laggingBehind(peer).map(({ database }) => database));
    return this.#copiedFrom(peer, selection).map((extent): DatabaseFeedProgress => {
      const { database } = extent;
      if (extent.place === 0 || lagging.has(database)) return extent;
      const found = this.#context.recheckSkipped(peer, database);
      return found === undefined ? extent : { database, place: 0, error: found.text, passedOver: found };
    });
  }

  #laggingBehind(from: string): readonly LocalDatabaseLag[] {
    return this.#context
      .copiedFrom(from, 'incomplete')
      .flatMap(({ database, pending = 0 }) =>
        pending > caughtUpLagChangesMax ? [{ database, from, changesPending: pending }] : [],
      );
  }

  /** False for a replica whose documents are on their way into a database of the cluster. */
  #isOwn(database: string): boolean {
    const { databases } = this.#context;
    const replication = databases.replication(database);
    const target = 'movesInto' in replication ? replication.movesIntoIdentity : undefined;
    return replication.reference === undefined && (target === undefined || databases.nameOf(target) === undefined);
  }
}

function sequenceNumberOf(sequence: string): number {
  const token = parseSinceToken(sequence);
  return token.kind === 'position' ? token.position.place : 0;
}

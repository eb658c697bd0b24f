/**
 * Fetches and installs a snapshot of the databases when the leader's Raft log no longer reaches back to this node. RaftLogSubsystem
 * runs it for the Raft core, and for the repair of damaged databases.
 *
 *     the core needs it ─► list ─► pieces ─► missing contents ─► nothing is applied ─► one batch ─► the core goes on
 *                           ▲                                                            │
 *                           └──────────────── failed: once more, from the start ◄────────┘
 *
 * 1. One batch exchanges the state in use for another one, together with the applied index and the core's log. So nobody can read
 *    a mixture of the two or build upon it, not even after a crash. Nothing has to be remembered for a restart: a core that is
 *    still behind asks again.
 * 2. Changes fit only the state they were asked for. If entries were applied since, the fetch starts again.
 * 3. A database that no entry has changed is only compared. It stays open, with its feeds.
 *
 * Left out: resuming a transfer that broke off half-way. The next one begins with the present state of this node, as the first
 * did.
 */

import { failure } from '../../../core/errors/errors.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../../core/runtime/time-slices.ts';
import { awaitUnlessAborted } from '../../../core/runtime/timeouts.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { KeyValueStore } from '../../../storage/store/store.ts';
import type { MessageCodec } from '../../peers/json-shapes.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequestDeclaration, type PeerRequester, sendPeerRequest } from '../../peers/typed-requests.ts';
import type { AppliedLogIndexTracker } from '../catalog/applied-index-tracker.ts';
import type { RaftGroupDatabases } from '../catalog/group-databases.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';
import type { RaftGroup, SnapshotFetchRequest } from '../group/raft-group.ts';
import {
  type DeltaSnapshotStartPosition,
  decodeSnapshotPiece,
  type SnapshotManifest,
  type SnapshotManifestEntry,
  type SnapshotTransferRequest,
  snapshotComparisonShape,
  snapshotListShape,
  snapshotManifestShape,
  snapshotPageDatabasesMax,
  snapshotPagingProbe,
} from './snapshot-codec.ts';
import { describeSnapshotSourceDatabase, digestOfDatabaseSetup } from './snapshot-delta.ts';
import type { ReceivedSnapshot, SnapshotInstallPlan } from './snapshot-install-plan.ts';
import { StagedSnapshot } from './staged-snapshot.ts';

type RunExclusive = AppliedLogIndexTracker['runExclusive'];

export interface SnapshotFetcherContext {
  readonly store: KeyValueStore;
  readonly databases: Databases;
  readonly catalog: RaftGroupDatabases;
  /** Runs work while nothing changes the databases of this node. Default: while no entries of the group are applied. */
  readonly runExclusive?: RunExclusive;
  /** For a log whose databases another log creates. Resolves once that one has brought the database here. */
  readonly whenCreated?: (reference: DatabaseRaftRef) => Promise<void>;
  /** Decides which databases take the place of those that are here. */
  readonly planInstall: (snapshot: ReceivedSnapshot) => Promise<SnapshotInstallPlan>;
  readonly group: () => Pick<RaftGroup, 'installSnapshot' | 'snapshotMetadataAt' | 'status'>;
  readonly transport: PeerRequester;
  readonly message: PeerRequestDeclaration<SnapshotTransferRequest, Uint8Array>;
  readonly clock: Clock;
  readonly log: Logger;
}

interface AskedSnapshot {
  readonly atLeast: number;
  readonly applied: number;
  readonly have: readonly DeltaSnapshotStartPosition[];
}

type OfferedSnapshot = SnapshotManifest & Pick<ReceivedSnapshot, 'unchanged'>;

interface PendingInstall {
  /** Runs work while no entries are applied. */
  readonly runExclusive: RunExclusive;
  /** The last entry that was applied when the transfer began. The staged snapshot fits only that state. */
  readonly basis: number;
  readonly manifest: OfferedSnapshot;
  readonly staged: StagedSnapshot;
}

/** The other node may need long to collect the changes. */
const openMsMax = 120_000;
/** The next pieces are fetched while earlier ones go to the disk. */
const piecesStoredAtOnce = 4;
const retryMs = 250;
/** After so many attempts the fetcher waits until the core asks again. */
const attemptsMax = 40;

export class SnapshotFetcher extends BackgroundTask {
  readonly #context: SnapshotFetcherContext;
  #need: SnapshotFetchRequest | undefined;

  constructor(context: SnapshotFetcherContext) {
    const onFailure = (err: unknown) => context.log.error({ err }, 'a defect in fetching the state of the group');
    super({ clock: context.clock, run: () => this.#run(), onFailure });
    this.#context = context;
  }

  /** Fetches a snapshot. A later need replaces one that is not met yet, unless both are the same. */
  need(need: SnapshotFetchRequest): void {
    if (this.#need?.from !== need.from || this.#need.scope !== need.scope) this.#need = need;
    this.wake();
  }

  async #run(): Promise<void> {
    const { log } = this.#context;
    for (let attempt = 1; attempt <= (this.#need?.attemptsMax ?? attemptsMax); attempt += 1) {
      const need = this.#need;
      if (need === undefined || this.isClosed) break;
      try {
        await this.#fetch(need);
        // If this snapshot was not enough, the core asks again.
        this.#need = undefined;
      } catch (cause) {
        log.warn({ err: cause, from: need.from, attempt }, 'the state of the group could not be fetched');
        await this.pause(retryMs);
      }
    }
    this.#need = undefined;
  }

  /** A repair holds entries up until the snapshot is installed, so that few of them meet damaged data. */
  #fetch(need: SnapshotFetchRequest): Promise<void> {
    const { catalog, runExclusive = (work) => catalog.log.runExclusive(work) } = this.#context;
    if (need.damaged === undefined) return this.#fetchSnapshot(need, runExclusive);
    return runExclusive(() => this.#fetchSnapshot(need, (work) => work()));
  }

  async #fetchSnapshot(need: SnapshotFetchRequest, runExclusive: RunExclusive): Promise<void> {
    const { catalog, databases, log, store } = this.#context;
    // This node was fenced or taken in again meanwhile: the core asks for the snapshot that it needs now.
    if (need.scope !== this.#scopeNeeded()) return;
    const basis = catalog.log.index;
    // Another leader's log may have reached back far enough in the meantime.
    const { damaged = [] } = need;
    if (need.scope === 'changes' && damaged.length === 0 && basis >= need.atLeast) return;
    const have = need.scope === 'whole' || catalog.log.isDiverged ? [] : await this.#positions(damaged);
    const asked = { atLeast: damaged.length === 0 ? need.atLeast : basis, applied: basis, have };
    const manifest = (await this.#knowsPaging(need.from))
      ? await this.#openInPages(need.from, asked)
      : await this.#openAtOnce(need.from, asked);
    const staged = new StagedSnapshot({ store, databases, catalog });
    try {
      await staged.begin(manifest.databases);
      await this.#receive(need.from, manifest, staged);
      await this.#whenAllCreated(need, manifest);
      await this.#install(need, { runExclusive, basis, manifest, staged });
    } catch (cause) {
      staged.abandon();
      throw cause;
    }
    const { index } = manifest.point;
    log.info({ from: need.from, basis, index, databases: manifest.databases.length }, 'fetched the state of the group');
  }

  /** The data of a fenced node is not part of the group's, and a witness has none: both need a full snapshot. */
  #scopeNeeded(): SnapshotFetchRequest['scope'] {
    const { fencedOut, id, members } = this.#context.group().status();
    const isWitness = members.some((member) => member.id === id && member.kind === 'witness');
    return fencedOut || isWitness ? 'whole' : 'changes';
  }

  /** The replicas that changes can be laid over. */
  async #positions(damaged: readonly number[]): Promise<DeltaSnapshotStartPosition[]> {
    const { catalog, databases, store } = this.#context;
    const lost = new Set(damaged);
    const positions = await mapInTimeSlices(allDatabasesTenant, catalog.names(), ([reference, name]) => {
      // The cluster's log may drop a database of a region between two slices.
      if (lost.has(reference) || catalog.nameOf(reference) !== name) return undefined;
      const source = describeSnapshotSourceDatabase(this.#context, reference, name);
      const { counters, database, isLogged } = source;
      if (database.isRetired || (isLogged && databases.namesNeedingBootstrap.has(name))) return undefined;
      const { lastSequence: sequence, purgeSequence } = counters;
      return { reference, sequence, purgeSequence, setup: digestOfDatabaseSetup(store, source) };
    });
    return positions.filter((position) => position !== undefined);
  }

  async #knowsPaging(from: string): Promise<boolean> {
    try {
      await this.#request(from, this.#context.message, snapshotPagingProbe);
      return true;
    } catch (cause) {
      if (cause instanceof PeerRequestError && cause.kind === 'refused') return false;
      throw cause;
    }
  }

  async #openInPages(from: string, { applied, atLeast, have }: AskedSnapshot): Promise<OfferedSnapshot> {
    const { point, session } = await this.#ask(from, snapshotManifestShape, { op: 'begin', atLeast });
    const unchanged = new Set<DatabaseRaftRef>();
    for (let at = 0; at < have.length; at += snapshotPageDatabasesMax) {
      const page = have.slice(at, at + snapshotPageDatabasesMax);
      const request = { op: 'compare', session, applied, have: page } as const;
      const { differing } = await this.#ask(from, snapshotComparisonShape, request);
      for (const { reference } of page) unchanged.add(reference);
      for (const reference of differing) unchanged.delete(reference);
    }
    const databases: SnapshotManifestEntry[] = [];
    for (;;) {
      const page = await this.#ask(from, snapshotListShape, { op: 'list', session });
      databases.push(...page.databases);
      if (page.isLast) return { session, point, databases, unchanged };
    }
  }

  /** For a peer of a release before 0.5.0, which takes every position for one of a logged database. */
  async #openAtOnce(from: string, { atLeast, have }: AskedSnapshot): Promise<OfferedSnapshot> {
    const logged = this.#context.catalog.loggedNames();
    const request = { op: 'open', atLeast, have: have.filter(({ reference }) => logged.has(reference)) } as const;
    return { ...(await this.#ask(from, snapshotManifestShape, request)), unchanged: new Set() };
  }

  #ask<Result>(from: string, response: MessageCodec<Result>, request: SnapshotTransferRequest): Promise<Result> {
    return this.#request(from, { ...this.#context.message, response, timeoutMs: openMsMax }, request);
  }

  /** A repair must not wait, because it holds up the log that would bring the database. */
  async #whenAllCreated({ damaged }: SnapshotFetchRequest, { databases }: SnapshotManifest): Promise<void> {
    const { whenCreated } = this.#context;
    const newest = databases.reduce((highest, { reference }) => Math.max(highest, reference), 0);
    if (whenCreated !== undefined && damaged === undefined)
      await awaitUnlessAborted(this.signal, () => whenCreated(newest));
  }

  async #receive(from: string, { session }: SnapshotManifest, staged: StagedSnapshot): Promise<void> {
    const { message } = this.#context;
    const storing: Promise<void>[] = [];
    try {
      for (let piece = 0; ; piece += 1) {
        const response = await this.#request(from, message, { op: 'next', session, piece });
        const { isLast, records } = decodeSnapshotPiece(response);
        const stored = staged.take(records);
        stored.catch(() => undefined); // The error is thrown where `storing` is awaited.
        storing.push(stored);
        if (isLast) break;
        if (storing.length >= piecesStoredAtOnce) await storing.shift();
      }
      await Promise.all(storing);
    } finally {
      // A staged snapshot that is given up is swept, and no record may arrive behind the sweep.
      await Promise.allSettled(storing);
    }
    await staged.fetchMissingChunks(async (reference, suffixes) => {
      const keys = suffixes.map((suffix) => Buffer.from(suffix).toString('hex'));
      return decodeSnapshotPiece(await this.#request(from, message, { op: 'contents', reference, keys })).records;
    });
  }

  async #install(
    { damaged, scope }: SnapshotFetchRequest,
    { runExclusive, basis, manifest, staged }: PendingInstall,
  ): Promise<void> {
    const { catalog, databases, group } = this.#context;
    const { point, unchanged } = manifest;
    await runExclusive(async () => {
      if (catalog.log.index !== basis) throw new Error('entries were applied meanwhile');
      // Entries that are about to be applied belong to the old state, and must not follow the new one.
      const { applied, commit } = group().status();
      if (scope === 'whole' && commit > applied) throw new Error('not all is applied yet');
      const isRecentEnough = damaged === undefined ? point.index > basis : point.index >= basis;
      if (scope === 'changes' && !isRecentEnough) throw new Error('the state is older than what is here');
      const plan = await this.#context.planInstall({ scope, point, databases: staged.placed, unchanged });
      let visible: (() => void) | undefined;
      const isDurable = await databases.exchange(plan, async (operations) => {
        const records = await staged.operations(new Set(plan.placed.map(({ number }) => number)));
        const batch = [...operations, ...records, ...plan.operations(), catalog.log.operation(point)];
        visible = await group().installSnapshot({ point, scope }, batch);
        return visible !== undefined;
      });
      if (!isDurable) throw new Error('the replica ended before the state was durable, or needs another one');
      catalog.snapshotInstalled(point.index);
      visible?.();
      plan.installed();
    });
  }

  /** Rejects early when the fetcher is closed. */
  async #request<Result>(
    peer: string,
    message: PeerRequestDeclaration<SnapshotTransferRequest, Result>,
    request: SnapshotTransferRequest,
  ) {
    const result = await awaitUnlessAborted(this.signal, () =>
      sendPeerRequest(this.#context.transport, peer, message, request),
    );
    if (result === undefined) throw failure('service_unavailable', 'The node is closing.');
    return result;
  }
}

/**
 * Runs on every node while a database switches its replication strategy: performs the steps that the leader requests
 * (core/switch-status.ts), and reports the node's status. switch-manager.ts sends the leader's requests through it.
 */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { feedChapterAt } from '../../../core/replication/feed-chapters.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { awaitWithTimeout } from '../../../core/runtime/timeouts.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { ActiveStrategySwitch } from '../../../storage/database/model.ts';
import { DatabaseKeyBuilder } from '../../../storage/store/keys.ts';
import type { KeyValueStore } from '../../../storage/store/store.ts';
import { databaseCountersFingerprint, readDatabaseCounters } from '../../log/state-transfer/snapshot-delta.ts';
import type { RaftCommandProposer } from '../../log/writes/command-proposer.ts';
import type { PeerInbox } from '../../peers/inbox.ts';
import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { trySendPeerRequest } from '../../peers/typed-requests.ts';
import type { LeaderlessServices } from '../../services/leaderless-services.ts';
import type { ReadinessService } from '../../services/readiness.ts';
import type { ClusterNode } from '../cluster.ts';
import type { StrategySwitchNodeStatus, StrategySwitchStepRequest } from './core/switch-status.ts';
import { readSwitchBaseReplicaFeedPage, StrategySwitchSequenceMapper } from './sequence-mapper.ts';
import type { StrategySwitchCopier, SwitchBaseAndSourceNodes } from './switch-copier.ts';
import {
  baseReplicaFeedPagePeerRequest,
  type StrategySwitchStepRequestEnvelope,
  type StrategySwitchStepResponse,
  strategySwitchStepPeerRequest,
} from './switch-messages.ts';

const applyMsMax = 2_000;

export interface StrategySwitchStepExecutorContext {
  readonly self: string;
  readonly store: KeyValueStore;
  readonly databases: Databases;
  readonly cluster: ClusterNode;
  readonly region: { readonly log: RaftCommandProposer };
  readonly leaderless: Pick<LeaderlessServices, 'placementOf'>;
  readonly readiness: Pick<ReadinessService, 'wouldWait'>;
  readonly copying: StrategySwitchCopier;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
  readonly clock: Clock;
  /** Undefined: the node cannot tell. */
  readonly freeBytes: () => Promise<number | undefined>;
  readonly onDefect: (error: unknown) => void;
}

export class StrategySwitchStepExecutor {
  readonly #context: StrategySwitchStepExecutorContext;
  /** By name, for the switches whose roles this node has heard. */
  readonly #begun = new Map<string, { readonly prepared: number; readonly mapper?: StrategySwitchSequenceMapper }>();

  /** By name, the number of documents so far in each comparison that this node runs as the leader. */
  readonly comparisons = new Map<string, number>();

  constructor(context: StrategySwitchStepExecutorContext) {
    this.#context = context;
    const { databases, inbox } = context;
    inbox.handleRequest(strategySwitchStepPeerRequest, (_, envelope) => this.#handleRequest(envelope));
    inbox.handleRequest(baseReplicaFeedPagePeerRequest, (_, { base, name, since }) => {
      const database = databases.has(name) ? databases.get(name) : undefined;
      if (database === undefined || database.incarnation !== base) throw new PeerRequestRefusal('the base is not here');
      return readSwitchBaseReplicaFeedPage(database, since);
    });
    databases.follow((name) => {
      if (this.#begun.get(name)?.prepared !== databases.replication(name).switching?.prepared) this.#begun.delete(name);
    });
  }

  /** The statuses of those nodes that answer in time. This node may be among them. */
  async requestStep(
    nodes: readonly string[],
    envelope: StrategySwitchStepRequestEnvelope,
    timeoutMs: number,
  ): Promise<Map<string, StrategySwitchStepResponse>> {
    const { clock, self, transport } = this.#context;
    const requestOne = (node: string) =>
      node === self
        ? awaitWithTimeout(clock, timeoutMs, this.#handleRequest(envelope).catch(ignoreRefusal))
        : trySendPeerRequest(transport, node, strategySwitchStepPeerRequest, envelope, timeoutMs);
    const responses = await Promise.all(nodes.map(requestOne));
    return new Map(nodes.flatMap((node, at) => (responses[at] === undefined ? [] : [[node, responses[at]]])));
  }

  async #handleRequest(envelope: StrategySwitchStepRequestEnvelope): Promise<StrategySwitchStepResponse> {
    const { cluster, databases } = this.#context;
    const { name, prepared = 0, question: request, reference, roles } = envelope;
    const closed = 'closed' in request ? request.closed : undefined;
    await cluster.appliedThrough(closed ?? Math.max(reference, prepared), applyMsMax);
    const database = databases.get(name);
    const inForce = () => {
      const { switching, ...now } = databases.replication(name);
      const isOver = closed !== undefined && (switching?.closed !== closed || databases.get(name) !== database);
      if (now.reference !== reference || isOver) throw failure('conflict', 'That step of the switch is over.');
      return switching;
    };
    const switching = inForce();
    if (roles !== undefined && switching?.prepared === prepared) this.#applyRoles(database, switching, roles);
    const sizes = request.op === 'standing' ? await this.#sizes(database) : undefined;
    const refusal = await this.#performStep(database, request).then(() => undefined, refusalAsBlocker);
    return { bytes: 0, ...sizes, ...this.#status(database, inForce(), request), ...refusal };
  }

  async #performStep(database: Database, request: StrategySwitchStepRequest): Promise<void> {
    const { copying } = this.#context;
    const { name } = database;
    switch (request.op) {
      case 'standing':
        return;
      case 'shut': {
        await database.gate.shut();
        // A write whose time ran out is in the log, too.
        const log = this.#logOf(name);
        return log?.whenApplied().finally(log.expedite());
      }
      case 'end':
        database.gate.freeze();
        return this.#logOf(name)?.barrier() ?? database.submitPastGate(() => undefined);
      case 'gather':
        return copying.gather(name, request.ends);
      case 'reach':
        return copying.catchUpTo(name, request.at);
    }
  }

  /** The log that carries the content of the database here. */
  #logOf(name: string): RaftCommandProposer | undefined {
    const { cluster, databases, region } = this.#context;
    const replication = databases.replication(name);
    if (usesLogReplication(replication)) return cluster.log;
    return replication.region === undefined ? undefined : region.log;
  }

  #applyRoles(database: Database, { base, prepared }: ActiveStrategySwitch, roles: SwitchBaseAndSourceNodes): void {
    const { copying, leaderless, onDefect, transport } = this.#context;
    const { name } = database;
    const hasReaders = database.incarnation !== base && leaderless.placementOf(name)?.isOwner !== false;
    const begun = this.#begun.get(name) ?? {
      prepared,
      ...(hasReaders && { mapper: new StrategySwitchSequenceMapper() }),
    };
    this.#begun.set(name, begun);
    copying.applyRoles(name, roles);
    const read = async (since: string) =>
      this.#begun.get(name) === begun
        ? trySendPeerRequest(transport, roles.baseNode, baseReplicaFeedPagePeerRequest, { name, base, since })
        : undefined;
    begun.mapper?.advance(database, read).catch(ignoreRefusal).catch(onDefect);
  }

  async #sizes(database: Database): Promise<Pick<StrategySwitchNodeStatus, 'bytes' | 'freeBytes' | 'isFull'>> {
    const { freeBytes, store } = this.#context;
    const { externalBytes, fileBytes } = await database.info();
    const health = store.health();
    const isFull = health.kind === 'read_only' && health.cause === 'disk_full';
    // The store does not count the newest writes.
    return { bytes: fileBytes || externalBytes, freeBytes: await freeBytes(), isFull };
  }

  #status(
    database: Database,
    switching: ActiveStrategySwitch | undefined,
    { op }: StrategySwitchStepRequest,
  ): Omit<StrategySwitchStepResponse, 'bytes'> {
    const { copying, databases, region, store } = this.#context;
    const { feed, incarnation, name, place } = database;
    const counters = databaseCountersFingerprint(
      readDatabaseCounters(store, new DatabaseKeyBuilder(databases.numberOf(name))),
    );
    const { copy, ...progress } = copying.progress(name);
    return {
      ...progress,
      documents: database.documentCount(),
      own: { incarnation, place, chapter: feedChapterAt(feed.chapters, place), counters },
      copy: copy && switching && { ...copy, incarnation: switching.base },
      isFollower: this.#logOf(name) === region.log && !region.log.isLeading,
      ...this.#blocker(name, switching),
      feed:
        op === 'end' || op === 'gather'
          ? { chapters: feed.chapters, landmarks: this.#begun.get(name)?.mapper?.mappings ?? [] }
          : undefined,
    };
  }

  #blocker(
    name: string,
    switching: ActiveStrategySwitch | undefined,
  ): Pick<StrategySwitchStepResponse, 'hindrance' | 'isStuck'> {
    const { leaderless, store, readiness } = this.#context;
    const blockedBy = (blocker: string, isStuck = false) => ({ hindrance: blocker, isStuck });
    const placement = leaderless.placementOf(name);
    if (store.health().kind !== 'writable') return blockedBy('has a disk that takes no writes');
    if (readiness.wouldWait(name, 'read') || (placement?.isOwner === true && !placement.isCaughtUp))
      return blockedBy('is bootstrapping');
    if (switching === undefined) return {};
    if (!this.#begun.has(name)) return blockedBy('has not begun yet');
    if (this.comparisons.has(name))
      return blockedBy(`compares the replicas, ${this.comparisons.get(name)!.toLocaleString('en')} documents so far`);
    const { blocker, isStuck } = this.#begun.get(name)!.mapper ?? {};
    return blocker === undefined ? {} : blockedBy(blocker, isStuck);
  }
}

/** The blocker ends the leader's try, as silence would, and tells the operator why. */
function refusalAsBlocker(cause: unknown): { readonly hindrance: string } {
  if (!(cause instanceof TercetError)) throw cause;
  return { hindrance: `refused a step: ${cause.reason.replace(/\.$/, '')}` };
}

/** A refusal counts as no answer. Any other error is a defect. */
function ignoreRefusal(cause: unknown): undefined {
  if (cause instanceof TercetError || cause instanceof PeerRequestError) return undefined;
  throw cause;
}

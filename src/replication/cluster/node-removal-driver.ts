/**
 * Removes a node from the cluster only when other nodes have its data; the endpoint that removes members calls it. It
 * runs on the leader and on the leaving node. replication/node-removal.ts decides, and this driver sends requests,
 * waits and explains refusals.
 */

import { failure, TercetError } from '../../core/errors/errors.ts';
import { type DatabaseFeedProgress, peerCatchUpPollMs } from '../../core/replication/feed-progress.ts';
import {
  doRegionWritesSurviveRemoval,
  isNeededForRegionQuorum,
  type LeavingNodeWriteGate,
  type NodeRemovalDecision,
  type NodeRemovalEffect,
  type NodeRemovalEffectResults,
  type NodeRemovalSteps,
  type OwnedLeaderlessDatabase,
  precheckNodeRemoval,
  type ReplicaBacklog,
  removeNodeSafely,
} from '../../core/replication/node-removal.ts';
import { forEachConcurrently } from '../../core/runtime/bounded-concurrency.ts';
import type { RandomSource } from '../../core/runtime/ports.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import { formatTruncatedNameList } from '../../storage/database/name-list.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import type { DecodedValueOf } from '../peers/json-shapes.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { LeaderlessServices } from '../services/leaderless-services.ts';
import type { LeaderlessOwnersService, NodeRemovalService } from '../services/node-services.ts';
import {
  feedProgressPeerRequest,
  type PullFromPeersProgress,
  type PullFromPeersProgressContext,
} from './copy-progress-tracker.ts';
import { storeLeavingNodeWriteGate } from './stored-write-gate.ts';

/** The owners of so many leaderless databases are asked at the same time. */
const surveyConcurrency = 64;
const listedBacklogsMax = 3;

export interface NodeRemovalDriverContext
  extends Pick<PullFromPeersProgressContext, 'clock' | 'databases' | 'members' | 'region' | 'self'> {
  readonly copyProgress: PullFromPeersProgress;
  readonly gate: LeavingNodeWriteGate;
  readonly store: KeyValueStore;
  /** Closes the live editors and stores their texts. Returns the databases with texts that are still only in memory. */
  readonly storeLiveTexts: () => Promise<readonly string[]>;
  readonly leaderless: Pick<LeaderlessServices, 'compareAll' | 'placementOf' | 'readinessOfOwners'>;
  readonly ownersWanted: LeaderlessOwnersService['wanted'];
  readonly inbox: PeerInbox;
  readonly transport: Pick<PeerTransport, 'linkState'>;
  readonly random: RandomSource;
}

export class NodeRemovalDriver implements NodeRemovalService {
  readonly #context: NodeRemovalDriverContext;
  /** The attempts that close the gate once the live texts have passed it. */
  readonly #closing = new Set<string | undefined>();

  constructor(context: NodeRemovalDriverContext) {
    this.#context = context;
    context.inbox.handleRequest(feedProgressPeerRequest, async (_, request) => ({
      extents: await this.#handleRequest(request),
    }));
  }

  isLeaving(): boolean {
    return this.#closing.size > 0 || this.#context.gate.isClosed;
  }

  async remove(node: string, change: () => Promise<void>): Promise<'copied' | 'silent'> {
    let changing: Promise<void> | undefined;
    const decision = await this.#drive(node, removeNodeSafely(node, this.#context.random.hex(8)), () => {
      changing = change();
      return changing.then(() => 'removed', outcomeOfError);
    });
    // The error of the change has waited until the core has opened the node again.
    await changing;
    if (decision instanceof TercetError) throw decision;
    return decision;
  }

  precheck(node: string): Promise<'copied' | 'silent' | TercetError> {
    return this.#drive(node, precheckNodeRemoval(node), async () => 'refused');
  }

  async #drive(
    node: string,
    steps: NodeRemovalSteps<NodeRemovalDecision>,
    change: () => Promise<NodeRemovalEffectResults['remove']>,
  ) {
    for (let step = steps.next(); ;) {
      if (step.done === true) return toRemovalResult(node, step.value);
      step = steps.next(await (step.value.kind === 'remove' ? change() : this.#perform(node, step.value)));
    }
  }

  async #perform(node: string, effect: Exclude<NodeRemovalEffect, { readonly kind: 'remove' }>) {
    const { clock, copyProgress, self, transport } = this.#context;
    switch (effect.kind) {
      case 'look': {
        if (effect.afterMs > 0) await sleepOnClock(clock, effect.afterMs);
        const isLinked = node === self || transport.linkState(node).kind === 'up';
        return { now: clock.monotonic(), isLinked, staying: copyProgress.replicaNodesExcept(node) };
      }
      case 'ask': {
        const { nodes, request, timeoutMs } = effect;
        return Promise.all(
          nodes.map((name) =>
            name === self ? this.#handleRequest(request) : copyProgress.requestExtents(name, request, timeoutMs),
          ),
        );
      }
      case 'survey':
        return this.#ownedBy(node, effect.asksOwners);
    }
  }

  async #ownedBy(node: string, asksOwners: boolean): Promise<readonly OwnedLeaderlessDatabase[]> {
    const { databases, leaderless, members, ownersWanted } = this.#context;
    const wanted = ownersWanted();
    const kinds = new Map(members().map(({ kind, name }) => [name, kind]));
    const owned: OwnedLeaderlessDatabase[] = [];
    await forEachConcurrently(databases.names(), surveyConcurrency, async (database) => {
      const { owners = [], fallbackNodes = [] } = leaderless.placementOf(database) ?? {};
      if (!owners.includes(node)) return;
      const readinessByOwner = asksOwners ? await leaderless.readinessOfOwners(database) : undefined;
      const hasSuccessor = fallbackNodes.some((name) => name !== node && kinds.get(name) === 'voter');
      const isToGrow = owners.length === 1 && (wanted.get(database) ?? 1) > 1;
      owned.push({
        database,
        otherOwners: owners.filter((owner) => owner !== node),
        readyOwners: owners.filter((owner) => readinessByOwner?.get(owner)?.isWhole === true),
        awaitsOwner: hasSuccessor && (isToGrow || owners.some((owner) => !kinds.has(owner))),
      });
    });
    return owned;
  }

  async #handleRequest(
    request: DecodedValueOf<typeof feedProgressPeerRequest.request>,
  ): Promise<readonly DatabaseFeedProgress[]> {
    const { clock, copyProgress, gate, store, storeLiveTexts } = this.#context;
    switch (request.op) {
      case 'close': {
        this.#closing.add(request.attempt);
        const unstored = await storeLiveTexts().finally(() => {
          if (this.#closing.delete(request.attempt)) gate.close(request.attempt);
        });
        await storeLeavingNodeWriteGate(gate, store, clock).catch((error: unknown) => {
          gate.open(request.attempt);
          throw error;
        });
        while (gate.isDraining) await sleepOnClock(clock, peerCatchUpPollMs);
        const failed = await this.#compareReplicas();
        const error = 'a live text could not be stored';
        return [
          ...this.#extentsToHandOver(),
          ...failed,
          ...unstored.map((database) => ({ database, place: 0, error })),
        ];
      }
      case 'open':
        this.#closing.delete(request.attempt);
        gate.open(request.attempt);
        await storeLeavingNodeWriteGate(gate, store, clock);
        return [];
      case 'extent': {
        if (request.leaves !== true) return copyProgress.handleRequest(request);
        const error = this.#reasonToStay(request.attempt);
        return error === undefined ? this.#extentsToHandOver() : [{ database: '', place: 0, error, isNeeded: true }];
      }
      default:
        return copyProgress.handleRequest(request);
    }
  }

  /** The nodes of a region have equal replicas, so mostly only the last one of them has anything to copy. */
  #extentsToHandOver(): readonly DatabaseFeedProgress[] {
    return this.#context.copyProgress.extents({ withRegion: !doRegionWritesSurviveRemoval(this.#voters()) });
  }

  #reasonToStay(attempt: string | undefined): string | undefined {
    const { gate, self } = this.#context;
    if (attempt !== undefined && !gate.isClosedBy(attempt)) return `${self} has taken writes again`;
    const voters = this.#voters();
    if (!isNeededForRegionQuorum(self, voters)) return undefined;
    return `The region of ${self} would have no majority without it: bring back ${voters.away.join(', ')}, or remove nodes that are gone for good first`;
  }

  #voters() {
    const { copyProgress, region, self } = this.#context;
    const { answering = [], voters: all = [] } = region() ?? {};
    const staying = all.filter((name) => copyProgress.replicaNodesExcept(self).includes(name));
    return { all, staying, away: staying.filter((name) => !answering.includes(name)) };
  }

  /** Copies documents that only this replica of a leaderless database has to the other owners. Returns the databases that failed. */
  async #compareReplicas(): Promise<readonly DatabaseFeedProgress[]> {
    const { databases, leaderless } = this.#context;
    const owned = databases.names().filter((name) => leaderless.placementOf(name)?.isOwner === true);
    return [...(await leaderless.compareAll(owned))].flatMap(([database, rounds]): DatabaseFeedProgress[] => {
      const ended = rounds.filter(({ outcome }) => outcome !== 'failed');
      if (rounds.length === 0 || ended.some(({ isRejected }) => isRejected !== true)) return [];
      const text = `has some in ${database} that no other owner takes`;
      if (ended.length === rounds.length)
        return [{ database, place: 0, error: text, passedOver: { text, isMissing: true } }];
      const error = rounds.find((round) => round.error !== undefined)?.error ?? 'no other owner answers';
      return [{ database, place: 0, error }];
    });
  }
}

function outcomeOfError(error: unknown): NodeRemovalEffectResults['remove'] {
  return error instanceof TercetError && error.code !== 'write_outcome_unknown' ? 'refused' : 'unknown';
}

/** Turns a blocker into the refusal that says what an operator can do. */
function toRemovalResult(node: string, decision: NodeRemovalDecision): 'copied' | 'silent' | TercetError {
  const notYet = (reason: string) =>
    failure('still_filling', `${reason}. Nothing was changed; ask again.`, { retryAfterSeconds: 1 });
  switch (decision.kind) {
    case 'copied':
    case 'silent':
      return decision.kind;
    case 'needed':
      return notYet(decision.reason);
    case 'owners_behind':
      return notYet(
        `Other owners of ${formatTruncatedNameList(decision.databases)} do not have everything yet that ${node} has`,
      );
    case 'behind':
      return notYet(`${node} still has changes that other nodes lack: ${formatBacklogs(decision.lacks)}`);
    case 'only_owner':
      return failure(
        'precondition_failed',
        `${node} alone holds ${formatTruncatedNameList(decision.databases)}, which would be lost: make another node an owner too (PUT /${decision.databases[0]}/_replication with "owners"), delete it, or force the removal.`,
      );
    case 'only_owner_silent':
      return failure(
        'precondition_failed',
        `${node} does not answer, and alone holds ${formatTruncatedNameList(decision.databases)}: bring it back. If its disk is lost, force the removal, and run "tercet restore FILE --database NAME --replace" for each database.`,
      );
    case 'uncopied':
      return failure(
        'precondition_failed',
        `${node} has ${formatTruncatedNameList(decision.databases)}, which other nodes do not copy: save the documents that you need and delete it at ${node}, or force the removal.`,
      );
    case 'missing':
      return failure(
        'precondition_failed',
        `${node} has documents that others cannot take, and would take them with it: ${formatBacklogs(decision.lacks)}. Nothing was changed. ` +
          'Put the cause right, edit or delete these documents, and ask again; or give them up with --force (?force=true).',
      );
  }
}

function formatBacklogs(backlogs: readonly ReplicaBacklog[]): string {
  const texts = backlogs.slice(0, listedBacklogsMax).map(({ changes, database, error, node, of, passedOver }) => {
    if (passedOver !== undefined) return `${node} ${passedOver.text}`;
    const why = error === undefined ? '' : ` (${error})`;
    return of === 0 ? `${database}${why}` : `${node} lacks ${changes} of ${of} changes of ${database}${why}`;
  });
  const more = backlogs.length - texts.length;
  return texts.join('; ') + (more > 0 ? `, and ${more} more` : '');
}

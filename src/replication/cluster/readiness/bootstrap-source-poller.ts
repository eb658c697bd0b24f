/**
 * Polls the other members while a node with an empty disk bootstraps: are they ready themselves, and how much of their
 * multi-leader databases has this node yet to copy? node-bootstrapper.ts calls it.
 */

import { usesPullReplication } from '../../../core/config/strategies.ts';
import {
  awaitedNodeBootstrapSource,
  isNodeBootstrapStage,
  type NodeBootstrapSource,
  type RegionJoinState,
} from '../../../core/replication/readiness.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { PeerInbox } from '../../peers/inbox.ts';
import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../../peers/typed-requests.ts';
import type { ClusterMember, LeadershipServices } from '../../services/node-services.ts';
import { type PullFromPeersProgress, pagesOfAwaitedDatabases } from '../copy-progress-tracker.ts';
import type { ReadinessStageTracker } from './stage-tracker.ts';

const readinessPeerRequest = declarePeerRequest('readiness', {
  request: json.object({}),
  /** `isWhole`: the node is ready. `regions`: the last region that each node named, silent or not; null: none. */
  response: json.object({ isWhole: json.boolean, regions: json.record(json.string.nullable()) }),
  timeoutMs: 2_000,
});

type ReadinessResponse = DecodedValueOf<typeof readinessPeerRequest.response>;

interface PeerRegionStatus {
  readonly region: string | undefined;
  readonly members: readonly string[];
}

export interface BootstrapProgressPollerContext {
  readonly self: string;
  readonly stage: ReadinessStageTracker;
  readonly databases: Pick<Databases, 'names' | 'replication'>;
  readonly copyProgress: Pick<PullFromPeersProgress, 'progressFrom'>;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: PeerRequester;
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
  readonly region: {
    readonly place: RegionJoinState;
    readonly leadership: Pick<LeadershipServices, 'readBarrier'>;
    knowsJoinState(): boolean;
    regionOf(node: string): string | undefined;
    /** The last answer of each other node; undefined: it has not answered yet. */
    others(): ReadonlyMap<string, PeerRegionStatus | undefined>;
  };
}

interface SourceProgress extends Pick<NodeBootstrapSource, 'progress'> {
  /** Continues "this node waits for". */
  readonly awaited: string;
}

/** What this node has still to copy from a member. */
interface Goal {
  /** Whether the member was ready when it was first asked. */
  readonly isReady: boolean;
  /**
   * By database, the feed position that the member named first; undefined: it has named none yet. A copy might never reach the latest
   * positions while clients write.
   */
  readonly places: Map<string, number | undefined>;
}

/** Whether this is a multi-leader database of the cluster. No node copies `_replicator`, whatever its strategy. */
export function isPulledClusterDatabase(databases: Pick<Databases, 'replication'>, name: string): boolean {
  const replication = databases.replication(name);
  return usesPullReplication(replication) && replication.reference !== undefined && name !== '_replicator';
}

export class BootstrapProgressPoller {
  readonly #context: BootstrapProgressPollerContext;
  readonly #goals = new Map<string, Goal>();

  constructor(context: BootstrapProgressPollerContext) {
    this.#context = context;
    context.inbox.handleRequest(readinessPeerRequest, () => this.#ownResponse());
  }

  /** Undefined while this node does not know the members. */
  async survey(): Promise<
    { readonly sources: readonly NodeBootstrapSource[]; readonly awaited: string | undefined } | undefined
  > {
    const { members, self, transport } = this.#context;
    if (members().length === 0) return undefined;
    const others = members().filter(({ kind, name }) => name !== self && kind !== 'witness');
    const names = [...new Set(others.map(({ name }) => name))];
    // The positions are read after these responses, so that those of a ready member cover all its data.
    const responses = await Promise.all(
      names.map((name) => trySendPeerRequest(transport, name, readinessPeerRequest, {})),
    );
    const sources = await Promise.all(
      names.map(async (name, at) => {
        const response = responses[at];
        const mayHaveGroup = this.#mayHaveGroup(name, response, responses);
        const progress: SourceProgress =
          mayHaveGroup && response !== undefined
            ? { progress: 'behind', awaited: 'the data of its region' }
            : await this.#progress(name, response);
        return { name, mayHaveGroup, isReady: response?.isWhole === true, ...progress };
      }),
    );
    return { sources, awaited: awaitedNodeBootstrapSource(sources)?.awaited };
  }

  async #progress(name: string, response: ReadinessResponse | undefined): Promise<SourceProgress> {
    if (response === undefined) return silentProgressOf(name);
    const { databases } = this.#context;
    const isNew = this.#goals.get(name)?.isReady !== response.isWhole;
    if (isNew) {
      const places: Goal['places'] = new Map();
      for (const database of databases.names())
        if (isPulledClusterDatabase(databases, database)) places.set(database, undefined);
      this.#goals.set(name, { isReady: response.isWhole, places });
    }
    const goal = this.#goals.get(name)!;
    let first: SourceProgress | undefined;
    for await (const page of pagesOfAwaitedDatabases(goal.places)) {
      const progress = await this.#checkPage(name, goal, page);
      if (progress?.progress === 'silent') return progress;
      first ??= progress;
      // The first poll fixes the positions of all databases. Otherwise each page would wait for newer writes.
      if (first !== undefined && !isNew) break;
    }
    return first ?? { progress: 'copied', awaited: name };
  }

  /** Takes the databases that are copied out of the goal. Returns the progress of the first one that is not. */
  async #checkPage(name: string, { places }: Goal, page: readonly string[]): Promise<SourceProgress | undefined> {
    const { copyProgress, databases } = this.#context;
    const peerProgress = await copyProgress.progressFrom(name, page);
    if (peerProgress === undefined) return silentProgressOf(name);
    let first: SourceProgress | undefined;
    for (const database of page) {
      const { copied = 0, error, place } = peerProgress.get(database) ?? {};
      const wanted = isPulledClusterDatabase(databases, database) ? (places.get(database) ?? place) : 0;
      if (wanted === undefined) {
        first ??= { progress: 'failing', awaited: `${name}, which lacks ${database}` };
        continue;
      }
      // The position falls when the member has got another replica.
      const missing = Math.min(place ?? 0, wanted) - copied;
      if (missing <= 0) {
        places.delete(database);
        continue;
      }
      places.set(database, wanted);
      const awaited = `${missing} changes of ${database} from ${name}`;
      first ??=
        error === undefined
          ? { progress: 'behind', awaited }
          : { progress: 'failing', awaited: `${awaited} (${error})` };
    }
    return first;
  }

  #mayHaveGroup(
    name: string,
    response: ReadinessResponse | undefined,
    all: readonly (ReadinessResponse | undefined)[],
  ): boolean {
    const { region, self } = this.#context;
    const own = region.regionOf(self);
    if (own === undefined) return false;
    if (response !== undefined) {
      const status = region.others().get(name);
      return status === undefined || (status.region === own && status.members.length > 0);
    }
    const reportedRegions = [this.#ownResponse(), ...all].flatMap((each) =>
      each !== undefined && Object.hasOwn(each.regions, name) ? [each.regions[name]] : [],
    );
    return reportedRegions.length === 0 || reportedRegions.includes(own);
  }

  #ownResponse(): ReadinessResponse {
    const { region, stage } = this.#context;
    const regions = [...region.others()].flatMap(([name, status]) =>
      status === undefined ? [] : [[name, status.region ?? null]],
    );
    return { isWhole: !isNodeBootstrapStage(stage.current), regions: Object.fromEntries(regions) };
  }
}

function silentProgressOf(name: string): SourceProgress {
  const advice = `if it is gone for good, take it out with "tercet node remove ${name}"`;
  return { progress: 'silent', awaited: `${name}, which does not answer: ${advice}` };
}

/**
 * Polls the other members while a node with an empty disk bootstraps: are they ready themselves, and how much of their
 * multi-leader databases has this node yet to copy? node-bootstrapper.ts calls it.
 */

import { usesPullReplication } from '../../config/strategies.ts';
import type { Databases } from '../../database/databases.ts';
import type { PeerInbox } from '../../peers/inbox.ts';
import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../../peers/typed-requests.ts';
import {
  awaitedNodeBootstrapSource,
  isNodeBootstrapStage,
  type NodeBootstrapSource,
  type RegionJoinState,
} from '../../replication/readiness.ts';
import type { ClusterMember, LeadershipServices } from '../../services/node-services.ts';
import type { PullFromPeersProgress } from '../copy-progress-tracker.ts';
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

/** The cluster's multi-leader databases. No node copies `_replicator`, whatever its strategy. */
export function listMultiLeaderDatabases(databases: BootstrapProgressPollerContext['databases']): readonly string[] {
  return databases.names().filter((name) => {
    const replication = databases.replication(name);
    return usesPullReplication(replication) && replication.reference !== undefined && name !== '_replicator';
  });
}

export class BootstrapProgressPoller {
  readonly #context: BootstrapProgressPollerContext;
  /** The feed positions that each member named first. A copy might never reach the latest ones while clients write. */
  readonly #goals = new Map<string, { readonly isReady: boolean; readonly places: ReadonlyMap<string, number> }>();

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
    const { copyProgress, databases } = this.#context;
    const peerProgress = response && (await copyProgress.progressFrom(name));
    if (response === undefined || peerProgress === undefined) {
      const advice = `if it is gone for good, take it out with "tercet node remove ${name}"`;
      return { progress: 'silent', awaited: `${name}, which does not answer: ${advice}` };
    }
    const wanted = listMultiLeaderDatabases(databases);
    if (this.#goals.get(name)?.isReady !== response.isWhole) {
      const unknown = wanted.find((database) => !peerProgress.has(database));
      if (unknown !== undefined) return { progress: 'failing', awaited: `${name}, which lacks ${unknown}` };
      const places = new Map([...peerProgress].map(([database, { place }]) => [database, place]));
      this.#goals.set(name, { isReady: response.isWhole, places });
    }
    for (const database of wanted) {
      const { copied = 0, error, place = 0 } = peerProgress.get(database) ?? {};
      // The position falls when the member has got another replica.
      const missing = Math.min(place, this.#goals.get(name)?.places.get(database) ?? 0) - copied;
      if (missing <= 0) continue;
      const awaited = `${missing} changes of ${database} from ${name}`;
      return error === undefined
        ? { progress: 'behind', awaited }
        : { progress: 'failing', awaited: `${awaited} (${error})` };
    }
    return { progress: 'copied', awaited: name };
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

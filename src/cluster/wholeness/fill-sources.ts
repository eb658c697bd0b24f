/** Asks the other members how far a node that had an empty disk has copied their multi-leader databases, and whether they are whole. */

import { isPulled } from '../../config/strategies.ts';
import type { Databases } from '../../database/databases.ts';
import type { Inbox } from '../../peers/inbox.ts';
import { json, type ValueOf } from '../../peers/json-shapes.ts';
import { declareRequest, type PeerRequester, tryRequestPeer } from '../../peers/typed-requests.ts';
import { awaitedSource, isFilling, type RegionPlace, type Source } from '../../replication/wholeness.ts';
import type { ClusterMember, LeaderServices } from '../../services/services.ts';
import type { NodeCopyProgress } from '../copy-progress.ts';
import type { NodeStage } from './stage.ts';

const wholenessMessage = declareRequest('wholeness', {
  request: json.object({}),
  /** `regions`: the region that each node has named last, also one that is silent now; null: it has named none. */
  response: json.object({ isWhole: json.boolean, regions: json.record(json.string.nullable()) }),
  timeoutMs: 2_000,
});

type Answer = ValueOf<typeof wholenessMessage.response>;

interface Standing {
  readonly region: string | undefined;
  readonly members: readonly string[];
}

export interface FillSourcesContext {
  readonly self: string;
  readonly stage: NodeStage;
  readonly databases: Pick<Databases, 'names' | 'replication'>;
  readonly copyProgress: Pick<NodeCopyProgress, 'progressFrom'>;
  readonly inbox: Pick<Inbox, 'answer'>;
  readonly transport: PeerRequester;
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
  readonly region: {
    readonly place: RegionPlace;
    readonly leadership: Pick<LeaderServices, 'readBarrier'>;
    knowsPlace(): boolean;
    regionOf(node: string): string | undefined;
    /** The last answer of each other node; undefined: it has not answered yet. */
    others(): ReadonlyMap<string, Standing | undefined>;
  };
}

interface Progress extends Pick<Source, 'progress'> {
  /** Continues "this node waits for". */
  readonly awaited: string;
}

/** The cluster's multi-leader databases. No node copies `_replicator`, whatever its strategy. */
export function pulledDatabases(databases: FillSourcesContext['databases']): readonly string[] {
  return databases.names().filter((name) => {
    const replication = databases.replication(name);
    return isPulled(replication) && replication.reference !== undefined && name !== '_replicator';
  });
}

export class FillSources {
  readonly #context: FillSourcesContext;
  /** The places that each member named first. A copy might never reach the latest ones while clients write. */
  readonly #goals = new Map<string, { readonly isWhole: boolean; readonly places: ReadonlyMap<string, number> }>();

  constructor(context: FillSourcesContext) {
    this.#context = context;
    context.inbox.answer(wholenessMessage, () => this.#ownAnswer());
  }

  /** Undefined while this node does not know the members. */
  async survey(): Promise<{ readonly sources: readonly Source[]; readonly awaited: string | undefined } | undefined> {
    const { members, self, transport } = this.#context;
    if (members().length === 0) return undefined;
    const others = members().filter(({ kind, name }) => name !== self && kind !== 'witness');
    const names = [...new Set(others.map(({ name }) => name))];
    // The places are read after these answers, so that the places of a whole member stand for everything.
    const answers = await Promise.all(names.map((name) => tryRequestPeer(transport, name, wholenessMessage, {})));
    const sources = await Promise.all(
      names.map(async (name, at) => {
        const answer = answers[at];
        const mayHaveGroup = this.#mayHaveGroup(name, answer, answers);
        const progress: Progress =
          mayHaveGroup && answer !== undefined
            ? { progress: 'behind', awaited: 'the data of its region' }
            : await this.#progress(name, answer);
        return { name, mayHaveGroup, isWhole: answer?.isWhole === true, ...progress };
      }),
    );
    return { sources, awaited: awaitedSource(sources)?.awaited };
  }

  async #progress(name: string, answer: Answer | undefined): Promise<Progress> {
    const { copyProgress, databases } = this.#context;
    const told = answer && (await copyProgress.progressFrom(name));
    if (answer === undefined || told === undefined) {
      const advice = `if it is gone for good, take it out with "tercet node remove ${name}"`;
      return { progress: 'silent', awaited: `${name}, which does not answer: ${advice}` };
    }
    const wanted = pulledDatabases(databases);
    if (this.#goals.get(name)?.isWhole !== answer.isWhole) {
      const unknown = wanted.find((database) => !told.has(database));
      if (unknown !== undefined) return { progress: 'failing', awaited: `${name}, which lacks ${unknown}` };
      const places = new Map([...told].map(([database, { place }]) => [database, place]));
      this.#goals.set(name, { isWhole: answer.isWhole, places });
    }
    for (const database of wanted) {
      const { copied = 0, error, place = 0 } = told.get(database) ?? {};
      // The place falls when the member has got another replica.
      const missing = Math.min(place, this.#goals.get(name)?.places.get(database) ?? 0) - copied;
      if (missing <= 0) continue;
      const awaited = `${missing} changes of ${database} from ${name}`;
      return error === undefined
        ? { progress: 'behind', awaited }
        : { progress: 'failing', awaited: `${awaited} (${error})` };
    }
    return { progress: 'copied', awaited: name };
  }

  #mayHaveGroup(name: string, answer: Answer | undefined, all: readonly (Answer | undefined)[]): boolean {
    const { region, self } = this.#context;
    const own = region.regionOf(self);
    if (own === undefined) return false;
    if (answer !== undefined) {
      const standing = region.others().get(name);
      return standing === undefined || (standing.region === own && standing.members.length > 0);
    }
    const heard = [this.#ownAnswer(), ...all].flatMap((each) =>
      each !== undefined && Object.hasOwn(each.regions, name) ? [each.regions[name]] : [],
    );
    return heard.length === 0 || heard.includes(own);
  }

  #ownAnswer(): Answer {
    const { region, stage } = this.#context;
    const regions = [...region.others()].flatMap(([name, standing]) =>
      standing === undefined ? [] : [[name, standing.region ?? null]],
    );
    return { isWhole: !isFilling(stage.now), regions: Object.fromEntries(regions) };
  }
}

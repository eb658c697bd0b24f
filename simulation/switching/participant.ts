/** A node's part in a switch: it gathers or copies, and answers the leader as src/replication/cluster/switching/core/switch-status.ts demands. */

import { usesLogReplication } from '../../src/core/config/strategies.ts';
import type { FeedPosition } from '../../src/core/replication/feed-position.ts';
import type { PreSwitchFeed, PreSwitchSequenceMapping } from '../../src/core/replication/pre-switch-feeds.ts';
import { isReplicaHolder } from '../../src/core/replication/switch-state.ts';
import type {
  FeedEndPosition,
  StrategySwitchNodeStatus,
  StrategySwitchStepRequest,
} from '../../src/replication/cluster/switching/core/switch-status.ts';
import type { SwitchingProcess } from './node.ts';
import { type SwitchingFeedRow, SwitchingReplica } from './replica.ts';

const roundMs = 200;

export interface FetchedFeedRows {
  readonly former: readonly PreSwitchFeed[];
  readonly revisions: readonly SwitchingFeedRow[];
  /** The place of the feed that they reach. */
  readonly through: number;
}

export interface SimulatedSwitchResponse extends StrategySwitchNodeStatus {
  /** Once the feed has ended, at a node that has a copy. */
  readonly landmarks?: readonly PreSwitchSequenceMapping[] | undefined;
}

export class SimulatedSwitchParticipant {
  readonly #life: SwitchingProcess;
  /** By incarnation, how far the base has gathered another feed. */
  readonly #gathered = new Map<string, number>();
  #round: { readonly prepared: number | undefined; readonly until: number } | undefined;

  constructor(life: SwitchingProcess) {
    this.#life = life;
  }

  tend(): void {
    const { node, now } = this.#life;
    const { members, placement, switching } = node.catalog;
    const prepared = switching?.prepared;
    if (usesLogReplication(placement) || (this.#round?.prepared === prepared && now < (this.#round?.until ?? 0)))
      return;
    this.#round = { prepared, until: now + roundMs };
    this.#followRegion(() => undefined);
    if (switching === undefined || switching.closed !== undefined) return;
    if (node.own.incarnation !== switching.base) return this.#copyBase(() => undefined);
    if (node.headOf(node.name) !== node.name) return;
    for (const other of members.filter((name) => name !== node.name && node.headOf(name) === name))
      this.#gather({ node: other, incarnation: node.incarnationOf(other) }, () => undefined);
  }

  answer(
    identity: number,
    request: StrategySwitchStepRequest,
    answer: (status: SimulatedSwitchResponse) => void,
  ): void {
    const life = this.#life;
    const { node } = life;
    const isMeant = () =>
      node.catalog.identity === identity &&
      (request.op === 'standing' || request.closed === node.catalog.switching?.closed);
    const tell = () => {
      const { copy, name, own } = node;
      const isFollower = node.headOf(name) !== name;
      const landmarks = request.op === 'end' ? copy && own.landmarksIn(copy) : undefined;
      if (isMeant()) answer({ own: own.held, copy: copy?.held, isFollower, bytes: own.feed.length, landmarks });
    };
    life.when(
      () => node.applied >= (request.op === 'standing' ? identity : request.closed),
      () => isMeant() && this.#do(request, tell),
    );
  }

  #do(request: StrategySwitchStepRequest, tell: () => void): void {
    const { node, writes } = this.#life;
    switch (request.op) {
      case 'standing':
        return tell();
      case 'shut':
        return this.#life.when(() => writes.isDrained || node.around.bug === 'place-before-gates', tell);
      case 'end':
        return writes.freeze(request.closed, () => this.#followRegion(tell));
      case 'gather': {
        const open = new Set(request.ends);
        if (open.size === 0) tell();
        for (const end of open) this.#gather(end, () => open.delete(end) && open.size === 0 && tell());
        return;
      }
      case 'reach':
        if (usesLogReplication(node.catalog.placement))
          this.#life.when(() => node.own.held.place >= request.at.place, tell);
        else if (node.own.incarnation === request.at.incarnation) this.#followRegion(tell);
        else if (node.copy?.held.place === request.at.place) tell();
        else this.#copyBase(tell);
    }
  }

  /** Without a place the base takes what there is, as long as it is not sealed. */
  #gather(
    { incarnation, node, place }: Omit<FeedEndPosition, 'place'> & { readonly place?: number },
    done: () => void,
  ) {
    const { writes } = this.#life;
    const { identity } = this.#life.node.catalog;
    const since = this.#gathered.get(incarnation) ?? 0;
    if (place !== undefined && since >= place) return done();
    const hear = ({ revisions, through }: FetchedFeedRows) => {
      const stored = () => {
        this.#gathered.set(incarnation, through);
        done();
      };
      if (place === undefined) writes.take(identity, revisions, stored);
      else writes.store(identity, revisions, (isStored) => isStored && stored());
    };
    this.#fetch(node, { incarnation, place: since }, hear, (own) => ({
      revisions: own.changes(since, place),
      through: place ?? own.feed.length,
    }));
  }

  /** Brings a follower of a region as far as its leader is, as a read barrier does. */
  #followRegion(done: () => void): void {
    const { name, own } = this.#life.node;
    const head = this.#life.node.headOf(name);
    if (head === name) return done();
    this.#fetch(head, own.held, (fetched) => {
      copyNews(own, fetched);
      done();
    });
  }

  #copyBase(done: () => void): void {
    const { node } = this.#life;
    const { base, prepared, to } = node.catalog.switching!;
    const source = node.catalog.members.find((name) => node.incarnationOf(name) === base);
    if (source === undefined || !isReplicaHolder(to, node.name)) return;
    this.#fetch(node.headOf(source), node.copy?.held ?? { incarnation: base, place: 0 }, (fetched) =>
      this.#life.after(node.around.delayMs(), () => {
        if (node.catalog.switching?.prepared !== prepared) return;
        node.copy ??= new SwitchingReplica(base, fetched.former);
        copyNews(node.copy, fetched);
        done();
      }),
    );
  }

  /** @param read default: all rows after the place, also those of graves */
  #fetch(
    from: string,
    { incarnation, place }: FeedPosition,
    hear: (fetched: FetchedFeedRows) => void,
    read = ({ feed }: SwitchingReplica): Omit<FetchedFeedRows, 'former'> => ({
      revisions: feed.slice(place),
      through: feed.length,
    }),
  ): void {
    this.#life.request(
      from,
      ['fetch', { incarnation, place }],
      ({ node: { own } }, answer) => {
        if (own.incarnation === incarnation) answer({ former: own.former, ...read(own) });
      },
      hear,
    );
  }
}

/** Answers may overlap. */
function copyNews(replica: SwitchingReplica, { revisions, through }: FetchedFeedRows): void {
  const news = through - replica.feed.length;
  if (news > 0) replica.copy(revisions.slice(-news));
}

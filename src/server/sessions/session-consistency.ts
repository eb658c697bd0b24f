/**
 * Session consistency (read your writes, monotonic reads) for multi-leader and leaderless databases. The HTTP layer calls it to
 * wait until the local replica has the data that a client saw at other nodes. Mostly the replica knows that it has. If not, the
 * node asks all peers, and each one that has the data names a position in its own feed that includes it:
 *
 *     the client has seen Seoul through 42 ─► Paris: "within my 17" ─► the leader here: "within our 90" ─► 90 is applied here
 *
 * So a session position follows its data through any topology, and the node that gave it out may be down. Multi-leader data comes
 * by itself. A leaderless replica compares itself with a peer that has the data.
 */

import { leaderWaitTimeoutMs } from '../../core/config/config.ts';
import type { SessionPosition } from '../../core/replication/session-positions.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { SessionDataReachability } from '../../core/sync/device-visits.ts';
import type { SessionConsistencyService } from '../../replication/services/sessions.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentEdit } from '../../storage/database/model.ts';
import { type SessionAntiEntropyContext, SessionAntiEntropyRounds } from './session-anti-entropy.ts';
import {
  type SessionDataAvailability,
  SessionPeerRequests,
  type SessionPeerRequestsContext,
  sessionLeafRevisionsPeerRequest,
  sessionPositionsPeerRequest,
} from './session-peer-requests.ts';

const writeWaitMs = 1_000;
const pauseMsMax = 200;
const idsPerRequestMax = 500;

type SessionsContext = SessionPeerRequestsContext &
  SessionAntiEntropyContext & { readonly peers: () => readonly string[] };

/** The peers that were asked about one position. A peer has at most one open request, and a silent one delays no other. */
interface Inquiry {
  readonly open: Set<string>;
  readonly responses: Map<string, SessionDataAvailability | undefined>;
}

interface SearchResult {
  readonly where: SessionDataReachability;
  /** See `SessionConsistencyService.reach`. */
  readonly positions?: readonly SessionPosition[];
}

export class SessionConsistencyManager implements SessionConsistencyService {
  readonly #context: SessionsContext;
  readonly #requests: SessionPeerRequests;
  readonly #rounds: SessionAntiEntropyRounds;
  #stamp = 0;
  #isClosed = false;

  constructor(context: SessionsContext) {
    this.#context = context;
    this.#requests = new SessionPeerRequests(context);
    this.#rounds = new SessionAntiEntropyRounds(context);
  }

  close(): void {
    this.#isClosed = true;
    this.#rounds.close();
  }

  readonly stamp = (): number => {
    this.#stamp = Math.max(this.#stamp + 1, this.#context.clock.now() * 100);
    return this.#stamp;
  };

  spread(database: Database, positions: readonly SessionPosition[]): void {
    if (database.leaderless === undefined) return;
    for (const position of positions)
      if (position.kind === 'place' && position.feed === database.incarnation)
        this.#rounds.spread(database, Math.min(position.through, database.place));
  }

  async reach(
    ...args: Parameters<SessionConsistencyService['reach']>
  ): Promise<readonly SessionPosition[] | undefined> {
    return (await this.#search(...args)).positions;
  }

  async locate(database: Database, position: SessionPosition): Promise<SessionDataReachability> {
    return (await this.#search(database, position, 'briefly')).where;
  }

  async #search(...[database, position, wait]: Parameters<SessionConsistencyService['reach']>): Promise<SearchResult> {
    const { databases, leaderless, peers, self } = this.#context;
    if ((await this.#requests.localAvailability(database, [position])).kind === 'holds')
      return { where: 'here', positions: [position] };
    if (leaderless.placementOf(database.name)?.isCaughtUp === false) return { where: 'coming' };
    const inquiry: Inquiry = { open: new Set(), responses: new Map() };
    const { responses } = inquiry;
    for await (const _ of this.#pollWithBackoff(wait === 'briefly' ? writeWaitMs : leaderWaitTimeoutMs)) {
      // Nothing reaches a replica any more that has a successor.
      if (databases.get(database.name) !== database) break;
      const holders = [...responses].flatMap(([peer, response]) =>
        response?.kind === 'holds' ? [{ peer, ...response }] : [],
      );
      if (database.leaderless !== undefined && holders.length > 0) {
        const nodes = [self, ...holders.map(({ peer }) => peer)];
        return { where: 'here', positions: [{ kind: 'holders', nodes }] };
      }
      const equivalent = [position, ...holders.map(({ within }) => within)];
      if ((await this.#requests.localAvailability(database, equivalent)).kind === 'holds')
        return { where: 'here', positions: [position] };
      // The replica of the position exists no more, so no wait would bring anything.
      if (peers().every((peer) => responses.get(peer)?.kind === 'lacks')) return { where: 'nowhere', positions: [] };
      if (wait === 'briefly' && holders.length === 0 && responses.size >= peers().length) break;
      for (const peer of peers()) this.#inquire(inquiry, peer, database, equivalent).catch(this.#context.onDefect);
    }
    // A peer that is in touch and has not answered is only slow.
    const mayHold = (peer: string) => this.#requests.isInTouch(peer) && responses.get(peer)?.kind !== 'lacks';
    return { where: peers().some(mayHold) ? 'coming' : 'out_of_reach' };
  }

  async #inquire(
    { responses, open }: Inquiry,
    peer: string,
    database: Database,
    positions: readonly SessionPosition[],
  ): Promise<void> {
    if (open.has(peer) || responses.get(peer)?.kind === 'holds') return;
    open.add(peer);
    const response = await this.#requests.request(peer, sessionPositionsPeerRequest, database, positions);
    const mustFetch = response?.kind === 'holds' && database.leaderless !== undefined;
    responses.set(peer, mustFetch && !(await this.#rounds.compare(database, peer)) ? undefined : response);
    open.delete(peer);
  }

  async fetchRevisionsOf(
    database: Database,
    edits: readonly Pick<DocumentEdit, 'id' | 'base'>[],
  ): Promise<ReadonlySet<string>> {
    const wanted = new Map(edits.map(({ id }) => [id, [] as string[]]));
    const ids = [...wanted.keys()];
    const requestLeaves = async (peer: string) => {
      for (let at = 0; at < ids.length; at += idsPerRequestMax) {
        const some = ids.slice(at, at + idsPerRequestMax);
        const response = await this.#requests.request(peer, sessionLeafRevisionsPeerRequest, database, some);
        if (response === undefined) return 'silent';
        for (const [id, leaves] of response) wanted.set(id, wanted.get(id)!.concat(leaves));
      }
      return 'answered';
    };
    const peers = await Promise.all(this.#context.peers().map(requestLeaves));
    // A base that no node knows was never made, but a silent node may know it.
    if (peers.includes('silent')) for (const { base, id } of edits) if (base !== undefined) wanted.get(id)!.push(base);
    for await (const _ of this.#pollWithBackoff(writeWaitMs)) {
      const missing = database.revisionsDifference(wanted);
      for (const id of wanted.keys()) if (!missing.has(id)) wanted.delete(id);
      if (wanted.size === 0) break;
    }
    return new Set(wanted.keys());
  }

  /** Yields at once, and then after growing pauses until the time is over. */
  async *#pollWithBackoff(waitMs: number): AsyncIterable<void> {
    const { clock } = this.#context;
    const deadline = clock.monotonic() + waitMs;
    for (let pauseMs = 1; !this.#isClosed; pauseMs = Math.min(1.5 * pauseMs, pauseMsMax)) {
      yield;
      if (clock.monotonic() >= deadline) return;
      await sleepOnClock(clock, pauseMs);
    }
  }
}

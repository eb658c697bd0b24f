/** What the other nodes say of their regions. Each node asks all others again and again. */

import type { CommittedMembership } from '../../log/group/removal.ts';
import type { Inbox } from '../../peers/inbox.ts';
import { messages } from '../../peers/messages.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import { objectIn } from '../../peers/peer-json.ts';
import { isOfEarlierRelease, PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { atNextBeat } from '../../runtime/beat.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { RegionStanding } from '../core/regions.ts';

const answerMsMax = 2_000;
const askMs = 1_000;

/** The standing of a node whose release knows no regions, or that was given none. */
const withoutRegion: RegionStanding = {
  region: undefined,
  group: undefined,
  members: [],
  leader: undefined,
};

type Question = { readonly op: 'standing' } | { readonly op: 'membership' };

export interface StandingsContext {
  readonly inbox: Inbox;
  readonly transport: Pick<PeerTransport, 'request' | 'linkState'>;
  readonly peers: () => readonly { readonly name: string }[];
  readonly own: () => RegionStanding;
  readonly membership: () => CommittedMembership | undefined;
  readonly clock: Clock;
  /** Called after each round of questions. */
  readonly onRound: () => Promise<void>;
  readonly onDefect: (error: unknown) => void;
}

export class Standings {
  readonly #context: StandingsContext;
  /** The last answer of each node. */
  readonly #known = new Map<string, RegionStanding>();
  /** Nodes that answered in the last round. */
  #present: ReadonlySet<string> = new Set();
  /** When each node that does not answer was first asked in vain, by the monotonic clock. */
  #silentSince: ReadonlyMap<string, number> = new Map();
  /** The nodes whose release refuses the marks of sessions (replication/session-marks.ts). */
  readonly #withoutMarks = new Set<string>();
  readonly #readsLimit = new Map<string, boolean>();
  #cancel: () => void = () => {};
  #round: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(context: StandingsContext) {
    this.#context = context;
    context.inbox.answer(messages.regionStanding, (_, bytes) => this.#serve(bytes));
  }

  /** Every other node of the cluster; undefined for one that has not answered yet. */
  others(): ReadonlyMap<string, RegionStanding | undefined> {
    return new Map(this.#context.peers().map(({ name }) => [name, this.#known.get(name)]));
  }

  allReadMarks(region: string | undefined): boolean {
    if (this.#withoutMarks.size === 0) return true;
    return !this.#context
      .peers()
      .some(({ name }) => this.#withoutMarks.has(name) && this.#known.get(name)?.region === region);
  }

  /** Whether the node's release applies the `_revs_limit` that a write names. Undefined: the node has not answered yet. */
  readsLimit(name: string): boolean | undefined {
    return this.#readsLimit.get(name);
  }

  isPresent(name: string): boolean {
    return this.#present.has(name);
  }

  /** For how long the node has left questions unanswered; 0 if it answered the last one. */
  silentMs(name: string): number {
    const since = this.#silentSince.get(name);
    return since === undefined ? 0 : this.#context.clock.monotonic() - since;
  }

  start(): void {
    this.#round = this.#askAll()
      .catch(this.#context.onDefect)
      .then(() => {
        if (this.#isStopped) return;
        this.#cancel = atNextBeat(this.#context.clock, askMs, () => this.start());
      });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancel();
    await this.#round;
  }

  #serve(bytes: Uint8Array): Uint8Array {
    const { membership, own } = this.#context;
    const { op } = objectIn(bytes);
    if (op === 'standing')
      return Buffer.from(JSON.stringify({ ...own(), readsMarks: true, readsLimit: true }));
    if (op === 'membership') return Buffer.from(JSON.stringify({ membership: membership() }));
    throw new PeerRefusal('not a question about regions');
  }

  /** The members of the region's group as that node knows them. Never rejects. */
  async membershipAt(peer: string): Promise<CommittedMembership | undefined> {
    const answer = await this.#ask(peer, { op: 'membership' });
    return answer instanceof PeerRequestError
      ? undefined
      : (answer.membership as CommittedMembership | undefined);
  }

  async #askAll(): Promise<void> {
    const present = new Set<string>();
    const askedAt = this.#context.clock.monotonic();
    await Promise.all(
      this.#context.peers().map(async ({ name }) => {
        const answer = await this.#ask(name, { op: 'standing' });
        if (answer instanceof PeerRequestError && !isOfEarlierRelease(answer)) return;
        this.#known.set(name, answer instanceof PeerRequestError ? withoutRegion : standingIn(answer));
        if (answer instanceof PeerRequestError || answer.readsMarks === true) this.#withoutMarks.delete(name);
        else this.#withoutMarks.add(name);
        this.#readsLimit.set(name, !(answer instanceof PeerRequestError) && answer.readsLimit === true);
        present.add(name);
      }),
    );
    // A silent node may have taken documents since its last answer.
    for (const [name, standing] of this.#known)
      if (!present.has(name) && standing.isEmpty === true)
        this.#known.set(name, { ...standing, isEmpty: false });
    this.#present = present;
    const silent = this.#context.peers().filter(({ name }) => !present.has(name));
    this.#silentSince = new Map(silent.map(({ name }) => [name, this.#silentSince.get(name) ?? askedAt]));
    if (!this.#isStopped) await this.#context.onRound();
  }

  async #ask(
    peer: string,
    question: Question,
  ): Promise<Readonly<Record<string, unknown>> | PeerRequestError> {
    try {
      const bytes = Buffer.from(JSON.stringify(question));
      return objectIn(
        await this.#context.transport.request(peer, messages.regionStanding.kind, bytes, {
          timeoutMs: answerMsMax,
        }),
      );
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      return error;
    }
  }
}

function standingIn(said: Readonly<Record<string, unknown>>): RegionStanding {
  const { group, passesOn, id, leader, members, region, topology } = said;
  return {
    region: textOr(region),
    group: textOr(group),
    id: textOr(id),
    leader: textOr(leader),
    topology: textOr(topology),
    passesOn: passesOn === true,
    isEmpty: said.isEmpty === true,
    members: Array.isArray(members) ? members.filter((name) => typeof name === 'string') : [],
  };
}

function textOr(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}

/** What the other nodes say of their regions. Each node asks all others again and again. */

import type { CommittedMembership } from '../../log/group/removal.ts';
import type { Inbox } from '../../peers/inbox.ts';
import { messages } from '../../peers/messages.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import { askPeer, jsonBytes, objectIn } from '../../peers/peer-json.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { RegionStanding } from '../core/regions.ts';

const answerMsMax = 2_000;
const askMs = 1_000;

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

export class Standings extends BackgroundTask {
  readonly #context: StandingsContext;
  /** The last answer of each node. */
  readonly #known = new Map<string, RegionStanding>();
  /** Nodes that answered in the last round. */
  #present: ReadonlySet<string> = new Set();
  /** When each node that does not answer was first asked in vain, by the monotonic clock. */
  #silentSince: ReadonlyMap<string, number> = new Map();

  constructor(context: StandingsContext) {
    const { clock, onDefect } = context;
    super({ clock, run: () => this.#askAll(), onFailure: onDefect, pace: { beatMs: askMs } });
    this.#context = context;
    context.inbox.answer(messages.regionStanding, (_, bytes) => this.#serve(bytes));
  }

  /** Every other node of the cluster; undefined for one that has not answered yet. */
  others(): ReadonlyMap<string, RegionStanding | undefined> {
    return new Map(this.#context.peers().map(({ name }) => [name, this.#known.get(name)]));
  }

  isPresent(name: string): boolean {
    return this.#present.has(name);
  }

  /** For how long the node has left questions unanswered; 0 if it answered the last one. */
  silentMs(name: string): number {
    const since = this.#silentSince.get(name);
    return since === undefined ? 0 : this.#context.clock.monotonic() - since;
  }

  #serve(bytes: Uint8Array): Uint8Array {
    const { membership, own } = this.#context;
    const { op } = objectIn(bytes);
    // A node of release 0.3.0 uses the marks of sessions, and `_revs_limit`, only if its whole region says that it reads them.
    if (op === 'standing') return jsonBytes({ ...own(), readsMarks: true, readsLimit: true });
    if (op === 'membership') return jsonBytes({ membership: membership() });
    throw new PeerRefusal('not a question about regions');
  }

  /** The members of the region's group as that node knows them. Never rejects. */
  async membershipAt(peer: string): Promise<CommittedMembership | undefined> {
    const answer = await this.#ask(peer, { op: 'membership' });
    return answer?.membership as CommittedMembership | undefined;
  }

  async #askAll(): Promise<void> {
    const present = new Set<string>();
    const askedAt = this.#context.clock.monotonic();
    await Promise.all(
      this.#context.peers().map(async ({ name }) => {
        const answer = await this.#ask(name, { op: 'standing' });
        if (answer === undefined) return;
        this.#known.set(name, standingIn(answer));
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
    if (!this.isClosed) await this.#context.onRound();
  }

  /** Undefined: the peer does not answer. */
  #ask(peer: string, question: Question) {
    return askPeer(this.#context.transport, peer, messages.regionStanding, question, answerMsMax);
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

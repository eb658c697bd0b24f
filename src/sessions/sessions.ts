/**
 * Brings a replica as far as a client has been at other nodes. Mostly the replica knows that it is that far. If not, the node asks
 * all peers, and each one that has the data names a place in its own feed that includes it:
 *
 *     the client has seen Seoul through 42 ─► Paris: "within my 17" ─► the leader here: "within our 90" ─► 90 is applied here
 *
 * So a mark follows its data through any topology, and the node that gave it out may be down. Multi-leader data comes by itself. A
 * leaderless replica compares itself with a peer that has the data.
 */

import { leaderWaitMs } from '../config/config.ts';
import type { Database } from '../database/database.ts';
import type { DocumentEdit } from '../database/model.ts';
import type { Mark } from '../replication/session-marks.ts';
import type { Whereabouts } from '../replication/visits.ts';
import { pause } from '../runtime/pause.ts';
import type { Sessions } from '../services/sessions.ts';
import {
  type Holding,
  Questions,
  type QuestionsContext,
  sessionLeavesMessage,
  sessionMarksMessage,
} from './questions.ts';
import { SessionRounds, type SessionRoundsContext } from './session-rounds.ts';

const writeWaitMs = 1_000;
const pauseMsMax = 200;
const idsAskedMax = 500;

type SessionsContext = QuestionsContext &
  SessionRoundsContext & {
    readonly peers: () => readonly string[];
  };

/** The peers that were asked about one mark. A peer has at most one open question, and a silent one delays no other. */
interface Inquiry {
  readonly open: Set<string>;
  readonly answers: Map<string, Holding | undefined>;
}

interface Found {
  readonly where: Whereabouts;
  /** See `Sessions.reach`. */
  readonly marks?: readonly Mark[];
}

export class NodeSessions implements Sessions {
  readonly #context: SessionsContext;
  readonly #questions: Questions;
  readonly #rounds: SessionRounds;
  #stamp = 0;
  #isClosed = false;

  constructor(context: SessionsContext) {
    this.#context = context;
    this.#questions = new Questions(context);
    this.#rounds = new SessionRounds(context);
  }

  close(): void {
    this.#isClosed = true;
    this.#rounds.close();
  }

  readonly stamp = (): number => {
    this.#stamp = Math.max(this.#stamp + 1, this.#context.clock.now() * 100);
    return this.#stamp;
  };

  spread(database: Database, marks: readonly Mark[]): void {
    if (database.leaderless === undefined) return;
    for (const mark of marks)
      if (mark.kind === 'place' && mark.feed === database.incarnation)
        this.#rounds.spread(database, Math.min(mark.through, database.place));
  }

  async reach(...asked: Parameters<Sessions['reach']>): Promise<readonly Mark[] | undefined> {
    return (await this.#search(...asked)).marks;
  }

  async locate(database: Database, mark: Mark): Promise<Whereabouts> {
    return (await this.#search(database, mark, 'briefly')).where;
  }

  async #search(...[database, mark, wait]: Parameters<Sessions['reach']>): Promise<Found> {
    const { databases, leaderless, peers, self } = this.#context;
    if ((await this.#questions.holdingHere(database, [mark])).kind === 'holds') return { where: 'here', marks: [mark] };
    if (leaderless.place(database.name)?.isWhole === false) return { where: 'coming' };
    const inquiry: Inquiry = { open: new Set(), answers: new Map() };
    const { answers } = inquiry;
    for await (const _ of this.#moments(wait === 'briefly' ? writeWaitMs : leaderWaitMs)) {
      // Nothing reaches a replica any more that has a successor.
      if (databases.get(database.name) !== database) break;
      const holders = [...answers].flatMap(([peer, told]) => (told?.kind === 'holds' ? [{ peer, ...told }] : []));
      if (database.leaderless !== undefined && holders.length > 0)
        return {
          where: 'here',
          marks: [{ kind: 'holders', nodes: [self, ...holders.map(({ peer }) => peer)] }],
        };
      const alike = [mark, ...holders.map(({ within }) => within)];
      if ((await this.#questions.holdingHere(database, alike)).kind === 'holds')
        return { where: 'here', marks: [mark] };
      // The replica of the mark exists no more, so no wait would bring anything.
      if (peers().every((peer) => answers.get(peer)?.kind === 'lacks')) return { where: 'nowhere', marks: [] };
      if (wait === 'briefly' && holders.length === 0 && answers.size >= peers().length) break;
      for (const peer of peers()) this.#inquire(inquiry, peer, database, alike).catch(this.#context.onDefect);
    }
    // A peer that is in touch and has not answered is only slow.
    const mayHold = (peer: string) => this.#questions.isInTouch(peer) && answers.get(peer)?.kind !== 'lacks';
    return { where: peers().some(mayHold) ? 'coming' : 'out_of_reach' };
  }

  async #inquire({ answers, open }: Inquiry, peer: string, database: Database, marks: readonly Mark[]): Promise<void> {
    if (open.has(peer) || answers.get(peer)?.kind === 'holds') return;
    open.add(peer);
    const told = await this.#questions.ask(peer, sessionMarksMessage, database, marks);
    const mustFetch = told?.kind === 'holds' && database.leaderless !== undefined;
    answers.set(peer, mustFetch && !(await this.#rounds.compare(database, peer)) ? undefined : told);
    open.delete(peer);
  }

  async hearOf(database: Database, edits: readonly Pick<DocumentEdit, 'id' | 'base'>[]): Promise<ReadonlySet<string>> {
    const wanted = new Map(edits.map(({ id }) => [id, [] as string[]]));
    const ids = [...wanted.keys()];
    const askForLeaves = async (peer: string) => {
      for (let at = 0; at < ids.length; at += idsAskedMax) {
        const told = await this.#questions.ask(peer, sessionLeavesMessage, database, ids.slice(at, at + idsAskedMax));
        if (told === undefined) return 'silent';
        for (const [id, leaves] of told) wanted.set(id, wanted.get(id)!.concat(leaves));
      }
      return 'answered';
    };
    const peers = await Promise.all(this.#context.peers().map(askForLeaves));
    // A base that no node knows was never made, but a silent node may know it.
    if (peers.includes('silent')) for (const { base, id } of edits) if (base !== undefined) wanted.get(id)!.push(base);
    for await (const _ of this.#moments(writeWaitMs)) {
      const lacking = database.revisionsDifference(wanted);
      for (const id of wanted.keys()) if (!lacking.has(id)) wanted.delete(id);
      if (wanted.size === 0) break;
    }
    return new Set(wanted.keys());
  }

  /** Yields at once, and then after growing pauses until the time is over. */
  async *#moments(waitMs: number): AsyncIterable<void> {
    const { clock } = this.#context;
    const deadline = clock.monotonic() + waitMs;
    for (let pauseMs = 1; !this.#isClosed; pauseMs = Math.min(1.5 * pauseMs, pauseMsMax)) {
      yield;
      if (clock.monotonic() >= deadline) return;
      await pause(clock, pauseMs);
    }
  }
}

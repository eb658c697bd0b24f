/** The questions with which a node finds out whether another replica has data that a client may have seen, and their answers. */

import type { Database } from '../database/database.ts';
import type { Databases } from '../database/databases.ts';
import type { Inbox } from '../peers/inbox.ts';
import { type JsonShape, json, type ValueOf } from '../peers/json-shapes.ts';
import { PeerRefusal } from '../peers/peer-acceptor.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { declareRequest, type TypedMessage, tryRequestPeer } from '../peers/typed-requests.ts';
import type { Mark } from '../replication/session-marks.ts';
import { markOf } from '../replication/visits.ts';
import type { LeaderlessServices } from '../services/leaderless-services.ts';

export interface QuestionsContext {
  readonly self: string;
  readonly databases: Databases;
  readonly leaderless: Pick<LeaderlessServices, 'place'>;
  readonly inbox: Pick<Inbox, 'answer'>;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
}

export type Holding = ValueOf<typeof sessionMarksMessage.response>;

interface Asked<Question> {
  readonly name: string;
  readonly identity: string | undefined;
  readonly question: Question;
}

function declarationOf<Question, Answer>(question: JsonShape<Question>, response: JsonShape<Answer>) {
  const request = json.objectOf<Asked<Question>>({
    name: json.string,
    identity: json.string.optional(),
    question,
  });
  return { request, response, timeoutMs: 1_000, isRepeatable: true } as const;
}

const inFeed = { feed: json.string, through: json.number, chapter: json.string.optional() };
const mark = json.unionOf<Mark, 'kind'>('kind', {
  place: inFeed,
  entry: inFeed,
  holders: { nodes: json.strings },
});
const holding = json.union('kind', {
  /** The replica has the data within this part of its own feed. */
  holds: { within: json.object({ kind: json.oneOf('place', 'entry'), ...inFeed }) },
  /** The mark names the replica, which is being filled again. */
  filling: {},
  lacks: {},
});
const idsWithLeaves = json.array(json.tuple(json.string, json.strings));

/** The marks all stand for the same data. */
export const sessionMarksMessage = declareRequest('sessionMarks', declarationOf(json.array(mark), holding));
export const sessionLeavesMessage = declareRequest('sessionLeaves', declarationOf(json.strings, idsWithLeaves));

export class Questions {
  readonly #context: QuestionsContext;

  constructor(context: QuestionsContext) {
    this.#context = context;
    this.#answer(sessionMarksMessage, { kind: 'lacks' }, (...asked) => this.holdingHere(...asked));
    this.#answer(sessionLeavesMessage, [], leavesOf);
  }

  isInTouch(peer: string): boolean {
    return this.#context.transport.linkState(peer).kind === 'up';
  }

  /** Undefined: the peer does not answer in time. */
  async ask<Question, Answer>(
    peer: string,
    message: TypedMessage<Asked<Question>, Answer>,
    { name }: Database,
    question: NoInfer<Question>,
  ): Promise<Answer | undefined> {
    if (!this.isInTouch(peer)) return undefined;
    const asked = { name, identity: this.#identityOf(name), question };
    return tryRequestPeer(this.#context.transport, peer, message, asked);
  }

  /** @param marks all stand for the same data @throws TercetError when the region has no leader */
  async holdingHere(database: Database, marks: readonly Mark[]): Promise<Holding> {
    const { databases, leaderless, self } = this.#context;
    const own = marks.find((mark) =>
      mark.kind === 'holders' ? mark.nodes.includes(self) : mark.feed === database.incarnation,
    );
    const place = leaderless.place(database.name);
    if (place?.isOwner === false) return { kind: 'lacks' };
    if (place?.isWhole === false) return { kind: own === undefined ? 'lacks' : 'filling' };
    if (own !== undefined) {
      // A write may be acknowledged before it is applied here, and by stand-ins alone before it is on this disk.
      const isApplied = own.kind === 'holders' ? own.nodes.length > 1 : database.feed.hasReached(own);
      if (!isApplied) await database.ensureFullCommit();
      // The directory was put back, and the feed has given that place to another change.
      if (own.kind !== 'holders' && own.chapter !== undefined && !database.feed.hasReached(own))
        return { kind: 'lacks' };
    } else if (!marks.some((mark) => mark.kind !== 'holders' && database.feed.hasReached(mark)))
      return { kind: 'lacks' };
    // The leader of a region notes a copy once it is committed, and applies it later.
    else if (databases.replication(database.name).region !== undefined) await database.ensureFullCommit();
    const namesChapter = marks.some((mark) => mark.kind !== 'holders' && mark.chapter !== undefined);
    return {
      kind: 'holds',
      within: namesChapter ? markOf(database.feed.visit()) : database.feed.visibleMark(),
    };
  }

  #answer<Question, Answer>(
    message: TypedMessage<Asked<Question>, Answer>,
    withoutReplica: NoInfer<Answer>,
    work: (database: Database, question: Question) => Promise<NoInfer<Answer>>,
  ): void {
    const { databases, inbox } = this.#context;
    inbox.answer(message, (_from, { identity, name, question }) => {
      // The data is in the successor now, and the other node must not take it for lost.
      if (databases.replication(name).past?.some((former) => former.identity === identity))
        throw new PeerRefusal('the database has been switched');
      const isHere = databases.has(name) && this.#identityOf(name) === identity;
      return isHere ? work(databases.get(name), question) : withoutReplica;
    });
  }

  #identityOf(name: string): string | undefined {
    const replication = this.#context.databases.replication(name);
    return 'identity' in replication ? replication.identity : undefined;
  }
}

async function leavesOf(database: Database, ids: readonly string[]): Promise<ValueOf<typeof idsWithLeaves>> {
  // The earlier attempt of a write may still be on its way to the disk.
  await database.ensureFullCommit();
  const leaves = (id: string) => database.preview((turn) => turn.head(id)?.graph.leaves ?? []);
  return ids.map((id) => [id, leaves(id).map(({ revision }) => revision)]);
}

/** Handles the questions of other nodes about leaderless databases. */

import type { Database } from '../../database/database.ts';
import { treeIsBeingBuilt } from '../../database/leaderless/leaderless.ts';
import { purgeInTurn } from '../../database/writing/local-writes.ts';
import { TercetError } from '../../errors/errors.ts';
import type { Answering, Inbox, PeerRequest } from '../../peers/inbox.ts';
import { messages } from '../../peers/messages.ts';
import { asRefusal, PeerRefusal } from '../../peers/peer-acceptor.ts';
import { answerComparison } from '../anti-entropy/comparison.ts';
import { answerRoots } from '../anti-entropy/roots.ts';
import type { ReplicaSets } from '../owners/replica-sets.ts';
import { decodeComparison, encodeComparisonAnswer } from './comparison-codec.ts';
import { type ContentSender, takeContent } from './contents.ts';
import { mustBeMember } from './members-only.ts';
import { type Answer, heardGrave, type Question, replicaQuestionMessage, type ToldStanding } from './questions.ts';
import type { ReplicaServer } from './replica-server.ts';

export interface PeerDeskContext {
  readonly server: ReplicaServer;
  readonly contents: ContentSender;
  readonly sets: ReplicaSets;
  /** @throws TercetError of the store */
  readonly standing: (identity: string) => Promise<ToldStanding>;
}

export class PeerDesk {
  readonly #context: PeerDeskContext;

  constructor(context: PeerDeskContext) {
    this.#context = context;
  }

  listen(inbox: Inbox): void {
    const { server, sets } = this.#context;
    const isMember = (node: string) => sets.isMember(node);
    const answer = (message: PeerRequest, handler: Answering) =>
      inbox.answer(message, (from, bytes, isOldest) => {
        mustBeMember(from, isMember);
        return handler(from, bytes, isOldest);
      });
    answer(messages.replicaInsert, (from, bytes) => server.insert(from, bytes));
    answer(messages.replicaDigests, (from, bytes) => server.digests(from, bytes));
    answer(messages.replicaDocuments, (_, bytes, isOldest) => server.documents(bytes, isOldest));
    answer(messages.replicaRead, (from, bytes, isOldest) => server.read(from, bytes, isOldest));
    answer(messages.replicaPart, (from, bytes, isOldest) => server.part(from, bytes, isOldest));
    answer(messages.replicaContent, (_, bytes) => takeContent(bytes, (identity) => sets.databaseOf(identity)));
    answer(messages.replicaRoots, (_, bytes) => answerRoots(bytes, (identity) => sets.databaseOf(identity)));
    answer(messages.replicaCompare, (_, bytes) => this.#compare(bytes));
    inbox.answer(replicaQuestionMessage, (from, question) => {
      mustBeMember(from, isMember);
      return this.#answer(from, question);
    });
  }

  async #compare(bytes: Uint8Array): Promise<Uint8Array> {
    const { identity, question } = decodeComparison(bytes);
    const database = this.#databaseOf(identity);
    if (database.leaderless?.isTreeStale === true) throw new PeerRefusal(treeIsBeingBuilt);
    return encodeComparisonAnswer(await answerComparison({ database }, question));
  }

  async #answer(from: string, question: Question): Promise<Answer> {
    switch (question.op) {
      case 'contents': {
        const { identity, blobs } = question;
        const database = this.#databaseOf(identity);
        await new Promise<void>((resolve) => {
          this.#context.contents.bring(from, { identity, database }, blobs, resolve);
        });
        return { kind: 'done' };
      }
      case 'bury': {
        const { leaderless } = this.#databaseOf(question.identity);
        await leaderless?.bury(question.graves.map(heardGrave)).catch((error: unknown) => {
          throw asRefusal(error);
        });
        return { kind: 'done' };
      }
      case 'standing':
        return { kind: 'standing', ...(await this.#standing(question.identity)) };
      case 'purge': {
        const database = this.#databaseOf(question.identity);
        const request = new Map(question.request);
        const purged = await database.submit((turn) => purgeInTurn(turn, request, database.inTurn));
        return { kind: 'purged', purged: [...purged] };
      }
    }
  }

  #standing(identity: string): Promise<ToldStanding> {
    return this.#context.standing(identity).catch((error: unknown) => {
      if (error instanceof TercetError) throw new PeerRefusal(error.message);
      throw error;
    });
  }

  #databaseOf(identity: string): Database {
    const database = this.#context.sets.databaseOf(identity);
    if (database === undefined) throw new PeerRefusal('the database is not here');
    return database;
  }
}

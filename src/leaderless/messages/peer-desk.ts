/** Handles the questions of other nodes about leaderless databases. */

import type { Database } from '../../database/database.ts';
import { purgeInTurn } from '../../database/writing/local-writes.ts';
import { TercetError } from '../../errors.ts';
import type { Answering, Inbox, PeerRequest } from '../../peers/inbox.ts';
import { messages } from '../../peers/messages.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import { answerComparison } from '../anti-entropy/comparison.ts';
import { answerRoots } from '../anti-entropy/roots.ts';
import type { ReplicaSets } from '../owners/replica-sets.ts';
import { decodeComparison, encodeComparisonAnswer } from './comparison-codec.ts';
import { type ContentSender, takeContent } from './contents.ts';
import { mustBeMember } from './members-only.ts';
import {
  type Answer,
  decodeQuestion,
  encodeAnswer,
  heardGrave,
  type Question,
  type ToldStanding,
} from './questions.ts';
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
      inbox.answer(message, (from, bytes) => {
        mustBeMember(from, isMember);
        return handler(from, bytes);
      });
    answer(messages.replicaInsert, (from, bytes) => server.insert(from, bytes));
    answer(messages.replicaDigests, (from, bytes) => server.digests(from, bytes));
    answer(messages.replicaDocuments, (_, bytes) => server.documents(bytes));
    answer(messages.replicaRead, (from, bytes) => server.read(from, bytes));
    answer(messages.replicaPart, (from, bytes) => server.part(from, bytes));
    answer(messages.replicaContent, (_, bytes) =>
      takeContent(bytes, (identity) => sets.databaseOf(identity)),
    );
    answer(messages.replicaRoots, (_, bytes) => answerRoots(bytes, (identity) => sets.databaseOf(identity)));
    answer(messages.replicaCompare, (_, bytes) => this.#compare(bytes));
    answer(messages.replicaQuestion, (from, bytes) =>
      this.#answer(from, decodeQuestion(bytes)).then(encodeAnswer),
    );
  }

  async #compare(bytes: Uint8Array): Promise<Uint8Array> {
    const { identity, question } = decodeComparison(bytes);
    return encodeComparisonAnswer(await answerComparison({ database: this.#databaseOf(identity) }, question));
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
      case 'bury':
        await this.#databaseOf(question.identity).leaderless?.bury(question.graves.map(heardGrave));
        return { kind: 'done' };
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

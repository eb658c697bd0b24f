/** Coordinates reads of a simulated replica, as src/replication/leaderless/leaderless-strategy.ts and quorum-reads.ts do in production. */

import {
  canReadFromLocalReplica,
  type QuorumReadDecision,
  type QuorumReadPorts,
  QuorumReadRound,
} from '../../src/replication/leaderless/quorums/read-round.ts';
import type { ReadAnswer, ReadRequest, ToldRevision } from './messages.ts';
import type { PeerRequestHandler } from './peer-request-handler.ts';
import { type LeaderlessProcess, replicaSetOf, type SimulatedDatabase } from './process.ts';
import { readRoundPorts } from './round-ports.ts';

export class QuorumReadHandler {
  readonly #process: LeaderlessProcess;
  readonly #answers: PeerRequestHandler;
  readonly #ports: QuorumReadPorts<ToldRevision, SimulatedDatabase>;

  constructor(process: LeaderlessProcess, answers: PeerRequestHandler) {
    this.#process = process;
    this.#answers = answers;
    this.#ports = readRoundPorts(process, answers);
  }

  read({ id, settings: asked }: ReadRequest, answer: (answer: ReadAnswer) => void): void {
    const { canary, self } = this.#process;
    const own = replicaSetOf(this.#process)!;
    const set = this.#answers.isTakenForWhole() ? { ...own, isCaughtUp: true } : own;
    const isEarly = canary.answersBeforeRepair && asked.readRepair === 'blocking';
    const settings = isEarly ? ({ ...asked, readRepair: 'async' } as const) : asked;
    if (canReadFromLocalReplica(set, settings)) return answer(this.#answerOf(id, { kind: 'agreed', from: [self] }));
    new QuorumReadRound(this.#ports, { set, settings, id }, (decided) => answer(this.#answerOf(id, decided))).begin();
  }

  #answerOf(id: string, decided: QuorumReadDecision<ToldRevision>): ReadAnswer {
    const { canary, store } = this.#process;
    switch (decided.kind) {
      case 'agreed':
        return { kind: 'answered', leaves: store.leaves(id), from: decided.from };
      case 'answered':
        return { kind: 'answered', leaves: decided.leaves, from: decided.from };
      case 'unreached':
        if (canary.answersWithFewer) return { kind: 'answered', leaves: store.leaves(id), from: decided.from };
        return { kind: 'unreached' };
    }
  }
}

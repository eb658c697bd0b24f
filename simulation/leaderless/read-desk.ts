/** Coordinates reads of a simulated replica, as src/leaderless/replicas.ts and quorum-reads.ts do in production. */

import {
  type DecidedRead,
  isReadHere,
  ReadRound,
  type ReadRoundPorts,
} from '../../src/leaderless/quorums/read-round.ts';
import type { AnswerDesk } from './answer-desk.ts';
import type { ReadAnswer, ReadRequest, ToldRevision } from './messages.ts';
import { type Process, replicaSetOf, type SimulatedDatabase } from './process.ts';
import { readRoundPorts } from './round-ports.ts';

export class ReadDesk {
  readonly #process: Process;
  readonly #answers: AnswerDesk;
  readonly #ports: ReadRoundPorts<ToldRevision, SimulatedDatabase>;

  constructor(process: Process, answers: AnswerDesk) {
    this.#process = process;
    this.#answers = answers;
    this.#ports = readRoundPorts(process, answers);
  }

  read({ id, settings: asked }: ReadRequest, answer: (answer: ReadAnswer) => void): void {
    const { canary, self } = this.#process;
    const own = replicaSetOf(this.#process)!;
    const set = this.#answers.isTakenForWhole() ? { ...own, isWhole: true } : own;
    const isEarly = canary.answersBeforeRepair && asked.readRepair === 'blocking';
    const settings = isEarly ? ({ ...asked, readRepair: 'async' } as const) : asked;
    if (isReadHere(set, settings)) return answer(this.#answerOf(id, { kind: 'agreed', from: [self] }));
    new ReadRound(this.#ports, { set, settings, id }, (decided) => answer(this.#answerOf(id, decided))).begin();
  }

  #answerOf(id: string, decided: DecidedRead<ToldRevision>): ReadAnswer {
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

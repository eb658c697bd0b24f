/**
 * A client that reads some documents at any node, and then sends a transaction that writes some, which need not be the same. It
 * repeats the transaction until it gets an answer, and some answers are lost on purpose.
 */

import type { SimulatedTransaction, TransactionRecord } from './history.ts';
import type { SeededRandom } from './random.ts';
import type { SimulatedNode } from './simulated-node.ts';
import type { SingleLeaderWorkload } from './workload.ts';
import { microsecondsOf } from './world.ts';

const documents = ['t1', 't2', 't3', 't4'];
const lossChance = 0.1;
const retryIntervalMs = 150;

export class TransactionClient {
  readonly records: TransactionRecord[] = [];
  readonly #name: string;
  readonly #shared: ReturnType<SingleLeaderWorkload['shared']>;
  readonly #random: SeededRandom;
  #leader: string | undefined;

  constructor(name: string, workload: SingleLeaderWorkload) {
    this.#name = name;
    this.#shared = workload.shared();
    this.#random = this.#shared.world.random.fork(name);
  }

  think(): void {
    const { newValue, thinkMsMax, world } = this.#shared;
    const reads = new Map<string, number>();
    for (const document of documents.filter(() => this.#random.chance(0.6))) {
      this.#node().read({ document, level: 'eventual', after: 0, staleMsMax: 0 }, (told) => {
        if (told.kind === 'answered') reads.set(document, told.value);
      });
    }
    this.#within(thinkMsMax, () => {
      const writes = documents.filter(() => this.#random.chance(0.35));
      const transaction: SimulatedTransaction = { reads: new Map(reads), writes, value: newValue() };
      world.note(this.#name, 'transacts', { ...transaction, reads: [...reads] });
      this.records.push({ ...transaction, client: this.#name, invokedAt: world.now(), result: undefined });
      this.#send(this.records.length - 1);
    });
  }

  #send(place: number): void {
    const { isRunning, world } = this.#shared;
    const record = this.records[place]!;
    if (record.result !== undefined || !isRunning()) return;
    this.#within(2 * retryIntervalMs, () => this.#send(place));
    this.#node().transact(record, (told) =>
      this.#within(1, () => {
        if (told.kind === 'try_again') this.#leader = told.leader;
        else if (this.records[place] === record && !this.#random.chance(lossChance)) {
          world.note(this.#name, told.kind, { value: record.value });
          this.records[place] = { ...record, result: { ...told, at: world.now() } };
          this.think();
        }
      }),
    );
  }

  #node(): SimulatedNode {
    const { cluster } = this.#shared;
    return this.#leader !== undefined && this.#random.chance(0.8)
      ? cluster.node(this.#leader)
      : this.#random.pick(cluster.nodes);
  }

  #within(msMax: number, then: () => void): void {
    this.#shared.world.after(microsecondsOf(this.#random.next() * msMax), then);
  }
}

/**
 * Clients: each reads and writes a few documents, one call after the other, at random nodes, and records the answers.
 *
 * A write is a compare-and-set on the value that the client saw last, with a new value. A refused write is tried again at the
 * leader that the answer names. A call without an answer in time has an unknown outcome. The client then continues under
 * another name, because a client makes one call at a time.
 */

import type { AckPolicy, AckPolicyWithTimeout } from '../src/replication/log/group/raft/ack-policy.ts';
import type { SimulatedCluster } from './cluster.ts';
import { type AckPromise, absent, type ClientRecord, type ReadLevel, type WriteRecord } from './history.ts';
import type { SeededRandom } from './random.ts';
import type { ReadAnswer, ReadRequest, WriteAnswer } from './requests.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { microsecondsOf, type SimulatedWorld } from './world.ts';

export interface SingleLeaderWorkloadOptions {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly clients: number;
  readonly documents: number;
  readonly thinkMsMax: number;
}

/** The probe must try enough writes in its time, however slow the other clients are. */
const probeThinkMsMax = 200;
const timeoutMsMin = 300;
const timeoutMsMax = 2_000;
const retriesMax = 4;
const retryMs = 20;
const hopMsMax = 1;
/** Clocks may differ a little, so bounds are checked with this tolerance. */
const staleSlackMs = 10;

const policies: readonly [AckPolicy, ...AckPolicy[]] = [
  { kind: 'semi_sync', followers: 'majority' },
  { kind: 'semi_sync', followers: 'majority' },
  { kind: 'semi_sync', followers: 1 },
  { kind: 'async' },
  { kind: 'sync' },
];
const levels: readonly ReadLevel[] = ['linearizable', 'linearizable', 'session', 'bounded', 'eventual'];

export class SingleLeaderWorkload {
  readonly #options: SingleLeaderWorkloadOptions;
  readonly #records: ClientRecord[] = [];
  #isRunning = true;
  #lastValue = absent;

  constructor(options: SingleLeaderWorkloadOptions) {
    this.#options = options;
  }

  start(): void {
    for (let number = 1; number <= this.#options.clients; number += 1) {
      const random = this.#options.world.random.fork(`client ${number}`);
      new Client(`c${number}`, random, this).think();
    }
  }

  /** Starts another client, which asks only these nodes and their leader, to see whether a majority makes progress. */
  probe(nodes: readonly SimulatedNode[]): void {
    new Client('probe', this.#options.world.random.fork('probe'), this, nodes).think();
  }

  /** From now on no client begins another call. */
  stop(): void {
    this.#isRunning = false;
  }

  records(): readonly ClientRecord[] {
    return this.#records;
  }

  /** @internal the data that clients share */
  shared() {
    return {
      ...this.#options,
      isRunning: () => this.#isRunning,
      keep: (record: ClientRecord) => {
        this.#records.push(record);
      },
      newValue: () => {
        this.#lastValue += 1;
        return this.#lastValue;
      },
    };
  }
}

class Client {
  readonly #name: string;
  readonly #isProbe: boolean;
  readonly #nodes: readonly SimulatedNode[];
  readonly #random: SeededRandom;
  readonly #shared: ReturnType<SingleLeaderWorkload['shared']>;
  readonly #known = new Map<string, number>();
  #calls = 0;
  /** The client's session token: the latest state that it has seen. */
  #seen = 0;
  #leader: string | undefined;

  constructor(name: string, random: SeededRandom, workload: SingleLeaderWorkload, nodes?: readonly SimulatedNode[]) {
    this.#name = name;
    this.#isProbe = nodes !== undefined;
    this.#nodes = nodes ?? workload.shared().cluster.nodes;
    this.#random = random;
    this.#shared = workload.shared();
  }

  think(): void {
    const thinkMsMax = Math.min(this.#shared.thinkMsMax, this.#isProbe ? probeThinkMsMax : Infinity);
    const delay = microsecondsOf(this.#random.next() * thinkMsMax);
    this.#shared.world.after(delay, () => {
      if (!this.#shared.isRunning()) return;
      this.#calls += 1;
      const document = this.#isProbe ? 'probed' : `d${this.#random.between(1, this.#shared.documents)}`;
      const expected = this.#known.get(document);
      if (expected !== undefined && this.#random.chance(0.6)) this.#write(document, expected);
      else this.#read(document);
    });
  }

  #write(document: string, expected: number): void {
    const { world, newValue } = this.#shared;
    const ack = this.#ackRule();
    const request = { document, expected, value: newValue(), ack };
    const call = { kind: 'write', client: this.#caller(), document, expected, value: request.value } as const;
    const invokedAt = world.now();
    world.note(call.client, 'writes', { document, expected, value: request.value, ack: ack.policy.kind });
    const promise = promiseOf(ack.policy);
    const finish = this.#once((told: WriteAnswer | undefined) => {
      const record = writeRecord({ ...call, ack: promise, invokedAt }, told, world.now());
      world.note(call.client, record.result.kind, { value: call.value, ...told });
      this.#learnFromWrite(record);
      this.#shared.keep(record);
    });
    this.#try(retriesMax, finish, (node, answer) => node.write(request, answer));
  }

  /** Sends a write, and sends it again to the leader if it was certainly refused. */
  #try(
    retries: number,
    finish: (told: WriteAnswer | undefined) => void,
    send: (node: SimulatedNode, answer: (told: WriteAnswer) => void) => boolean,
  ): void {
    const { world } = this.#shared;
    const refused = (told: WriteAnswer & { kind: 'refused' }) => {
      this.#leader = told.leader;
      if (retries === 0) return finish(told);
      world.after(microsecondsOf(retryMs), () => this.#try(retries - 1, finish, send));
    };
    this.#hop(() => {
      const isSent = send(this.#chooseNode(this.#isProbe ? 0.6 : 0.9), (told) =>
        this.#hop(() => (told.kind === 'refused' ? refused(told) : finish(told))),
      );
      if (!isSent) refused({ kind: 'refused', leader: undefined });
    });
  }

  #read(document: string): void {
    const { world } = this.#shared;
    const level = this.#isProbe ? 'linearizable' : this.#random.pick(levels);
    const node = this.#chooseNode(0.3);
    const request: ReadRequest = {
      document,
      level,
      after: this.#seen,
      staleMsMax: this.#random.pick([50, 500]),
    };
    const call = {
      kind: 'read',
      client: this.#caller(),
      document,
      level,
      node: node.id,
      after: request.after,
      staleMicrosecondsMax: microsecondsOf(request.staleMsMax + staleSlackMs),
      invokedAt: world.now(),
    } as const;
    world.note(call.client, 'reads', { document, level, node: node.id, after: request.after });
    const finish = this.#once((told: ReadAnswer | undefined) => {
      world.note(call.client, told?.kind ?? 'unknown', { document, ...told });
      const result = told?.kind === 'answered' ? { ...told, at: world.now() } : (told ?? { kind: 'unknown' as const });
      this.#shared.keep({ ...call, result });
      if (told?.kind !== 'answered') return;
      this.#known.set(document, told.value);
      if (level === 'session' || level === 'linearizable') this.#seen = Math.max(this.#seen, told.index);
    });
    this.#hop(() => {
      if (!node.read(request, (told) => this.#hop(() => finish(told)))) finish({ kind: 'refused' });
    });
  }

  /** Takes the first of answer and time-out. Then the client continues. */
  #once<Told>(finish: (told: Told | undefined) => void): (told: Told | undefined) => void {
    let isFinished = false;
    const complete = (told: Told | undefined) => {
      if (isFinished) return;
      isFinished = true;
      finish(told);
      this.think();
    };
    const timeoutMs = this.#isProbe ? timeoutMsMin : this.#random.between(timeoutMsMin, timeoutMsMax);
    this.#shared.world.after(microsecondsOf(timeoutMs), () => complete(undefined));
    return complete;
  }

  #learnFromWrite({ document, value, ack, result }: WriteRecord): void {
    if (result.kind === 'acknowledged') {
      this.#known.set(document, value);
      this.#leader = result.leader;
      if (ack.kind !== 'async') this.#seen = Math.max(this.#seen, result.index);
    }
    if (result.kind === 'conflict') this.#known.delete(document);
  }

  #ackRule(): AckPolicyWithTimeout {
    if (this.#isProbe) return { policy: policies[0], onTimeout: 'block', timeoutTicks: 1 };
    const onTimeout = this.#random.pick(['block', 'degrade', 'fail'] as const);
    return { policy: this.#random.pick(policies), onTimeout, timeoutTicks: this.#random.between(4, 40) };
  }

  #chooseNode(leaderChance: number): SimulatedNode {
    const leader = this.#leader;
    if (leader !== undefined && this.#random.chance(leaderChance)) return this.#shared.cluster.node(leader);
    return this.#random.pick(this.#nodes);
  }

  #hop(then: () => void): void {
    this.#shared.world.after(microsecondsOf(this.#random.next() * hopMsMax), then);
  }

  #caller(): string {
    return `${this.#name}.${this.#calls}`;
  }
}

function promiseOf(policy: AckPolicy): AckPromise {
  if (policy.kind === 'semi_sync') return { kind: 'semi-sync', disksMin: 1 };
  return { kind: policy.kind, disksMin: 1 };
}

function writeRecord(call: Omit<WriteRecord, 'result'>, told: WriteAnswer | undefined, at: number): WriteRecord {
  switch (told?.kind) {
    case 'acknowledged': {
      const { ack, ...result } = told;
      return { ...call, ack, result: { ...result, at } };
    }
    case 'conflict':
      return { ...call, result: { ...told, at } };
    case 'refused':
      return { ...call, result: { kind: 'refused', at } };
    case 'unknown':
    case undefined:
      return { ...call, result: { kind: 'unknown' } };
  }
}

/** A phone that can be switched off and put to sleep. Its replica outlives both. */

import { SimulatedClock } from '../../../clock.ts';
import { ReplicatingPhone } from '../../../regions/phone.ts';
import type { NodeProcess } from '../../../simulated-node.ts';
import type { Callback, SimulatedWorld } from '../../../world.ts';
import type { LabMachine } from '../../engine/stage.ts';

export class PhoneMachine implements LabMachine {
  readonly clock: SimulatedClock;
  readonly replica: ReplicatingPhone;
  readonly #world: SimulatedWorld;
  readonly #onStart: Callback<[NodeProcess, ReplicatingPhone]>;
  #process: NodeProcess | undefined;
  #lives = 0;
  /** Undefined: the phone is awake. */
  #backlog: Callback[] | undefined;

  constructor(name: string, world: SimulatedWorld, onStart: Callback<[NodeProcess, ReplicatingPhone]>) {
    this.clock = new SimulatedClock(world, 1, name);
    this.replica = new ReplicatingPhone(name, world);
    this.#world = world;
    this.#onStart = onStart;
  }

  process(): NodeProcess | undefined {
    return this.#process;
  }

  start(): void {
    this.#lives += 1;
    const life = this.#lives;
    const run = (event: Callback) => {
      if (this.#process?.life !== life) return;
      if (this.#backlog === undefined) event();
      else this.#backlog.push(this.#world.carry(event));
    };
    const after = (delayMs: number, event: Callback) => this.clock.after(delayMs, () => run(event));
    this.#process = {
      life,
      run,
      clock: { now: () => this.clock.now(), monotonic: () => this.clock.monotonic(), after },
    };
    this.#onStart(this.#process, this.replica);
  }

  crash(): void {
    this.#process = undefined;
    this.#backlog = undefined;
  }

  pause(): void {
    this.#backlog = [];
  }

  resume(): void {
    const backlog = this.#backlog ?? [];
    this.#backlog = undefined;
    for (const event of backlog) event();
  }
}

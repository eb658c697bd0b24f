/** A phone that can be switched off and put to sleep. Its replica outlives both. */

import { SimulatedClock } from '../../../clock.ts';
import { Phone } from '../../../regions/phone.ts';
import type { NodeProcess } from '../../../simulated-node.ts';
import type { Callback, World } from '../../../world.ts';
import type { Machine } from '../../engine/stage.ts';

export class PhoneMachine implements Machine {
  readonly clock: SimulatedClock;
  readonly replica: Phone;
  readonly #world: World;
  readonly #onStart: Callback<[NodeProcess, Phone]>;
  #process: NodeProcess | undefined;
  #lives = 0;
  /** Undefined: the phone is awake. */
  #backlog: Callback[] | undefined;

  constructor(name: string, world: World, onStart: Callback<[NodeProcess, Phone]>) {
    this.clock = new SimulatedClock(world, 1, name);
    this.replica = new Phone(name, world);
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

/**
 * The replications into one node. The production core chooses their sources by the topology. In a ring or a star the nodes
 * greet each other, which tells the core whether changes still pass through all of them.
 */

import { SourceRegionChooser } from '../../../../src/replication/multi-leader/core/topology.ts';
import type { SimulatedReplication } from '../../../regions/replication.ts';
import type { NodeProcess } from '../../../simulated-node.ts';
import type { LabStrategySettings } from '../../setup.ts';

const greetingMs = 250;
const silenceMsMax = 600;
const fallbackDelayMs = 1_500;

interface LinksOptions {
  readonly self: string;
  readonly others: readonly string[];
  readonly topology: NonNullable<LabStrategySettings['topology']>;
  readonly process: NodeProcess;
  /** Starts a replication. */
  readonly pull: (from: string) => SimulatedReplication;
  readonly greet: (to: string, hearsAll: boolean) => void;
}

export class InboundReplications {
  readonly #options: LinksOptions;
  readonly #sources: SourceRegionChooser;
  readonly #pulls = new Map<string, SimulatedReplication>();
  readonly #greetings = new Map<string, { readonly atMs: number; readonly hearsAll: boolean }>();
  #cancelTimer = () => {};

  constructor(options: LinksOptions) {
    this.#options = options;
    this.#sources = new SourceRegionChooser(options.topology, fallbackDelayMs);
    this.#tend();
  }

  sources(): string[] {
    return [...this.#pulls.keys()].sort();
  }

  greeted(from: string, hearsAll: boolean): void {
    const { clock, run } = this.#options.process;
    run(() => this.#greetings.set(from, { atMs: clock.monotonic(), hearsAll }));
  }

  stop(): void {
    this.#cancelTimer();
    this.#pullFrom([]);
  }

  #tend(): void {
    const { greet, others, process, self, topology } = this.#options;
    const now = process.clock.monotonic();
    const isHeard = (name: string) => now - (this.#greetings.get(name)?.atMs ?? -Infinity) <= silenceMsMax;
    const passesOn = (name: string) => isHeard(name) && this.#greetings.get(name)!.hearsAll;
    const inTouch = others.map((name) => ({ name, topology, passesOn: passesOn(name) }));
    this.#pullFrom(this.#sources.choose(self, inTouch, now).names);
    if (topology === 'all') return;
    for (const to of others) greet(to, others.every(isHeard));
    this.#cancelTimer = process.clock.after(greetingMs, () => this.#tend());
  }

  #pullFrom(names: readonly string[]): void {
    for (const [from, replication] of this.#pulls) {
      if (names.includes(from)) continue;
      replication.stop();
      this.#pulls.delete(from);
    }
    for (const from of names) if (!this.#pulls.has(from)) this.#pulls.set(from, this.#options.pull(from));
  }
}

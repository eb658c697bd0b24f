/** Breaks the lines between regions: long cuts of one line, whole regions that are cut off, and lines that lose messages. */

import { badLink, calmLink } from '../network.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { RegionsProfile } from './profiles.ts';
import type { SimulatedRegions } from './regions.ts';

const cutMsMin = 200;

export class RegionPartitions {
  readonly #world: SimulatedWorld;
  readonly #regions: SimulatedRegions;
  readonly #profile: RegionsProfile;
  readonly #random: SeededRandom;
  #isActive = true;

  constructor(world: SimulatedWorld, regions: SimulatedRegions, profile: RegionsProfile) {
    this.#world = world;
    this.#regions = regions;
    this.#profile = profile;
    this.#random = world.random.fork('cuts');
  }

  start(): void {
    const { cutGapMsMax } = this.#profile;
    if (cutGapMsMax === undefined) return;
    this.#world.after(microsecondsOf(this.#random.between(50, cutGapMsMax)), () => {
      if (!this.#isActive) return;
      this.#strike();
      this.start();
    });
  }

  /** Cuts all regions apart, for good or until {@link healAll}. */
  cutAll(): void {
    this.#isActive = false;
    this.#set(this.#names, true);
  }

  healAll(): void {
    this.#isActive = false;
    this.#set(this.#names, false);
    this.#regions.lines.setCondition(calmLink);
  }

  get #names(): readonly string[] {
    return this.#regions.regions.map(({ name }) => name);
  }

  #strike(): void {
    const dice = this.#random.next();
    if (dice < 0.25) {
      this.#world.note('cuts', 'worsens the lines');
      this.#regions.lines.setCondition(badLink(this.#random));
      return this.#later(() => this.#regions.lines.setCondition(calmLink));
    }
    const some = dice < 0.5 ? this.#names : this.#random.sample(this.#names, 2);
    this.#world.note('cuts', 'parts', some);
    this.#set(some, true);
    this.#later(() => this.#set(some, false));
  }

  #set(names: readonly string[], isCut: boolean): void {
    for (const [index, some] of names.entries())
      for (const other of names.slice(index + 1)) this.#regions.setCut(some, other, isCut);
  }

  #later(heal: () => void): void {
    this.#world.after(microsecondsOf(this.#random.between(cutMsMin, this.#profile.cutMsMax)), () => {
      if (this.#isActive) heal();
    });
  }
}

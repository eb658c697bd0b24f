/** The moment that the page shows, and its movement. A simulated run and a recorded write are played alike. */

import { batch, computed, type ReadonlySignal, signal } from '@preact/signals';
import type { Chart } from '../../diagram/chart.ts';
import { countUpTo, foldedScale } from '../../diagram/scale.ts';

/** Playing rests at a stop, so that the person can read. After an infinite rest the person has to go on. */
export interface Stop {
  readonly at: number;
  readonly restMs: number;
}

type Goal = 'next-stop' | 'end';

const flightMs = 750;
/** Text costs a layout, so it follows the moving picture only this often. */
const textPeriodMs = 100;
/** A tab that was hidden goes on where it was. */
const frameMsMax = 250;

export class Player {
  readonly chart: ReadonlySignal<Chart>;
  readonly stops: ReadonlySignal<readonly Stop[]>;
  readonly scale = computed(() => foldedScale(this.chart.value));
  readonly allEvents = computed(() => {
    const { arrows, marks } = this.chart.value;
    return [...arrows, ...marks].sort((left, right) => left.at - right.at || left.id - right.id);
  });
  /** The events that deserve a step, by time. */
  readonly events = computed(() =>
    this.allEvents.value.filter(({ at, weight }) => weight !== 'quiet' && at >= this.chart.value.from),
  );
  /** Changes with every frame. */
  readonly frameTime = signal(0);
  /** Whole microseconds. Equal to `frameTime` whenever the picture stands still. */
  readonly time = signal(0);
  /** The index of the last stop that was reached, or -1. */
  readonly stop = computed(() => countUpTo(this.stops.value, this.time.value, ({ at }) => at) - 1);
  /** The time of the question that lies ahead and has no answer yet. The diagram hides everything after it. */
  readonly secretFrom = computed(
    () => this.stops.value.find(({ at, restMs }) => restMs === Infinity && this.time.value <= at)?.at,
  );
  readonly isAtEnd = computed(() => this.time.value >= Math.floor(this.chart.value.to));
  readonly isPlaying = signal(false);
  /** The length of the present rest, or 0. */
  readonly restMs = signal(0);
  /** Counts how often the person has set time going. */
  readonly starts = signal(0);
  readonly speed = signal(1);
  /** The id of the event whose causes the page shows. */
  readonly chosen = signal<number | undefined>(undefined);
  #goal: Goal = 'next-stop';
  #frame = 0;
  #rest: ReturnType<typeof setTimeout> | undefined;

  constructor(chart: ReadonlySignal<Chart>, stops: ReadonlySignal<readonly Stop[]> = signal([])) {
    this.chart = chart;
    this.stops = stops;
    this.seek(chart.peek().from);
  }

  seek(at: number): void {
    const { from, to } = this.chart.peek();
    cancelAnimationFrame(this.#frame);
    clearTimeout(this.#rest);
    batch(() => {
      this.time.value = Math.floor(Math.max(from, Math.min(to, at)));
      this.frameTime.value = this.time.peek();
      this.isPlaying.value = false;
      this.restMs.value = 0;
    });
  }

  pause(): void {
    this.seek(this.frameTime.peek());
  }

  toggle(): void {
    if (this.isPlaying.value) return this.pause();
    if (this.isAtEnd.value) this.seek(this.chart.value.from);
    this.play('end');
  }

  /** Plays on in the way that the person chose last. */
  resume(): void {
    this.play(this.#goal);
  }

  play(goal: Goal): void {
    this.#goal = goal;
    this.starts.value++;
    this.chosen.value = undefined;
    this.#playToStop();
  }

  #playToStop(): void {
    this.pause();
    this.isPlaying.value = true;
    const stop = this.stops.value[this.stop.value + 1] ?? { at: this.chart.value.to, restMs: Infinity };
    let drawnAt: number | undefined;
    let writtenAt = 0;
    const advance = (now: number) => {
      const at = this.#after(Math.min(frameMsMax, now - (drawnAt ?? now)));
      drawnAt = now;
      if (at >= Math.min(stop.at, this.chart.value.to)) {
        return this.#arrive(this.#goal === 'end' || stop.restMs === 0 ? stop : { at: stop.at, restMs: Infinity });
      }
      this.#frame = requestAnimationFrame(advance);
      this.frameTime.value = at;
      if (now - writtenAt < textPeriodMs) return;
      writtenAt = now;
      this.time.value = Math.floor(at);
    };
    this.#frame = requestAnimationFrame(advance);
  }

  /** Goes to the next or the previous moment at which something happens. */
  step(direction: 1 | -1): void {
    const now = this.frameTime.value;
    const distances = [...this.events.value, ...this.stops.value]
      .flatMap((event) => ('endsAt' in event ? [event.at, event.endsAt] : [event.at]))
      .map((at) => (Math.ceil(at) - now) * direction)
      .filter((distance) => distance > 0);
    this.seek(Math.round(now + direction * distances.reduce((least, one) => Math.min(least, one), Infinity)));
  }

  choose(id: number | undefined): void {
    this.pause();
    this.chosen.value = id;
  }

  /** Chooses an event and goes to it. A message is shown halfway. */
  visit(id: number): void {
    const event = this.allEvents.value.find((one) => one.id === id)!;
    this.seek('endsAt' in event ? (event.at + event.endsAt) / 2 : event.at);
    this.chosen.value = id;
  }

  #after(elapsedMs: number): number {
    const { shareOf, timeOf, units } = this.scale.value;
    const now = this.frameTime.value;
    return Math.max(now, timeOf(shareOf(now) + (elapsedMs * this.speed.value) / flightMs / units));
  }

  #arrive({ at, restMs }: Stop): void {
    this.seek(at);
    if (restMs === Infinity || this.isAtEnd.value) return;
    this.isPlaying.value = true;
    this.restMs.value = restMs / Math.max(1, this.speed.value);
    this.#rest = setTimeout(() => this.#playToStop(), this.restMs.value);
  }
}

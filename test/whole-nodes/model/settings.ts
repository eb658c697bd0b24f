/**
 * The replication settings that a database may have had at each time, for documents.ts. Settings count from the moment at which
 * somebody asks for them, until a later change has succeeded.
 */

import type { Replication } from './documents.ts';

interface Period {
  readonly replication: Replication;
  readonly fromMs: number;
  /** Infinity while the outcome of the change is unknown. Such a change may still overtake a later one. */
  confirmedAtMs: number;
  replacedAtMs: number;
}

export class SettingsHistory {
  readonly #nowMs: () => number;
  #periods: Period[];

  constructor(replication: Replication, nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#periods = [{ replication, fromMs: -Infinity, confirmedAtMs: -Infinity, replacedAtMs: Infinity }];
  }

  /** Begins a change to one of these settings. @returns a function for the outcome, if that becomes known */
  change(...candidates: readonly Replication[]): (outcome: 'succeeded' | 'refused') => void {
    const fromMs = this.#nowMs();
    const earlier = this.#periods.filter(({ confirmedAtMs }) => confirmedAtMs <= fromMs);
    const added = candidates.map((replication) => ({
      replication,
      fromMs,
      confirmedAtMs: Infinity,
      replacedAtMs: Infinity,
    }));
    this.#periods.push(...added);
    return (outcome) => {
      if (outcome === 'refused') {
        this.#periods = this.#periods.filter((period) => !added.includes(period));
        return;
      }
      for (const period of added) period.confirmedAtMs = this.#nowMs();
      for (const period of earlier) period.replacedAtMs = Math.min(period.replacedAtMs, this.#nowMs());
    };
  }

  between(sinceMs: number, untilMs = Infinity): Replication[] {
    return this.#periods
      .filter(({ fromMs, replacedAtMs }) => fromMs <= untilMs && replacedAtMs >= sinceMs)
      .map(({ replication }) => replication);
  }

  /** The settings that may have come into force after that moment. */
  newSince(sinceMs: number): Replication[] {
    return this.#periods.filter(({ confirmedAtMs }) => confirmedAtMs >= sinceMs).map(({ replication }) => replication);
  }
}

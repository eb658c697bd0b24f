/**
 * One scale for drawing and for playing. An election waits 300 ms and a message flies for 10, and a reader must see both.
 * So a usual flight is one unit long, and a longer pause between two events grows only with its logarithm.
 */

import type { Chart } from './chart.ts';

export interface Scale {
  /** The length of the whole, in usual flights. */
  readonly units: number;
  /** The pauses that are drawn much shorter than they are. */
  readonly folds: readonly { readonly from: number; readonly to: number }[];
  /** The place of a time on the axis, from 0 to 1. */
  shareOf(at: number): number;
  timeOf(share: number): number;
}

const linearUnits = 20;
const flightUnitsMin = 0.5;
const foldFlightsMin = 4;

export function linearScale({ from, to }: Pick<Chart, 'from' | 'to'>): Scale {
  return scaleThrough([from, Math.max(to, from + 1)], [linearUnits], []);
}

export function foldedScale({ arrows, marks, from, to }: Chart): Scale {
  const flights = arrows.filter(({ weight, at, endsAt }) => weight !== 'quiet' && endsAt > Math.max(at, from));
  if (flights.length === 0 || to <= from) return linearScale({ from, to });
  const eventTimes = [
    ...flights.flatMap(({ at, endsAt }) => [at, endsAt]),
    ...marks.filter(({ weight }) => weight !== 'quiet').map(({ at }) => at),
  ];
  const times = [...new Set([from, to, ...eventTimes.filter((at) => at > from && at < to)])].sort(ascending);
  const usual = flights.map(({ at, endsAt }) => endsAt - at).sort(ascending)[flights.length >> 1]!;
  const gaps = times.slice(1).map((end, index) => ({ from: times[index]!, to: end }));
  const lengths = gaps
    .map((gap) => (gap.to - gap.from) / usual)
    .map((length) => (length <= 1 ? length : 1 + Math.log(length) / 3));
  // A hop within one city stays visible among flights over an ocean.
  for (const { at, endsAt } of flights) {
    if (endsAt - at >= usual * flightUnitsMin) continue;
    for (let index = Math.max(0, countUpTo(times, at, Number) - 1); times[index + 1]! <= endsAt; index++) {
      const part = (times[index + 1]! - times[index]!) / (endsAt - at);
      lengths[index] = Math.max(lengths[index]!, part * flightUnitsMin);
    }
  }
  const folds = gaps.filter((gap) => gap.to - gap.from >= usual * foldFlightsMin);
  return scaleThrough(times, lengths, folds);
}

function scaleThrough(times: readonly number[], lengths: readonly number[], folds: Scale['folds']): Scale {
  const places = [0];
  for (const length of lengths) places.push(places.at(-1)! + length);
  const units = places.at(-1)!;
  return {
    units,
    folds,
    shareOf: (at) => interpolate(at, { from: times, to: places }) / units,
    timeOf: (share) => interpolate(share * units, { from: places, to: times }),
  };
}

function interpolate(value: number, { from, to }: Record<'from' | 'to', readonly number[]>): number {
  const next = countUpTo(from, value, Number);
  if (next === 0) return to[0]!;
  if (next === from.length) return to.at(-1)!;
  const part = (value - from[next - 1]!) / (from[next]! - from[next - 1]!);
  return to[next - 1]! + part * (to[next]! - to[next - 1]!);
}

/** The number of sorted items whose key is at most `limit`. */
export function countUpTo<T>(items: readonly T[], limit: number, keyOf: (item: T) => number): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (keyOf(items[middle]!) <= limit) low = middle + 1;
    else high = middle;
  }
  return low;
}

const ascending = (left: number, right: number) => left - right;

export function durationText(microseconds: number): string {
  const ms = microseconds / 1_000;
  if (ms >= 1_000) return `${Number((ms / 1_000).toFixed(1))} s`;
  return `${ms >= 10 ? Math.round(ms) : Number(ms.toPrecision(2))} ms`;
}

/** Times on the cluster page. They follow the clock of the asked node, because that of the browser may be wrong. */

import { language } from '../../examples/shared/language.ts';
import { shortMoment } from '../../src/overview/short-moment.ts';
import { overview } from './watch.ts';

const units = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1_000],
] as const;

export function clusterNow(): number {
  return overview.value ? Date.parse(overview.value.at) : Date.now();
}

export function timeBefore(milliseconds: number): string {
  return shortMoment(clusterNow() - milliseconds, language.value);
}

export function exactTime(atMs: number): string {
  return shortMoment(atMs, language.value, '2-digit');
}

export function shownSpan(milliseconds: number): string {
  const [unit, size] = units.find(([, ms]) => milliseconds >= 2 * ms) ?? ['millisecond', 1];
  return Math.round(Math.max(0, milliseconds) / size).toLocaleString(language.value, { style: 'unit', unit });
}

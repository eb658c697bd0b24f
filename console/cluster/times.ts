/** Times on the cluster page. They follow the clock of the asked node, because that of the browser may be wrong. */

import { language } from '../../examples/shared/language.ts';
import { formatTimeOfDay } from '../../src/server/overview/short-time.ts';
import { overview } from './watch.ts';

export function clusterNow(): number {
  return overview.value ? Date.parse(overview.value.at) : Date.now();
}

export function timeBefore(milliseconds: number): string {
  return formatTimeOfDay(clusterNow() - milliseconds, language.value);
}

export function exactTime(atMs: number): string {
  return formatTimeOfDay(atMs, language.value, '2-digit');
}

/** Numbers, sizes and times in the person's language. */

import { language } from '../../examples/shared/language.ts';

const units = ['B', 'kB', 'MB', 'GB', 'TB'];

export function shownCount(count: number | null | undefined): string {
  return count?.toLocaleString(language.value) ?? '–';
}

export function shownBytes(bytes: number): string {
  const step = Math.min(units.length - 1, Math.floor(Math.log10(Math.max(bytes, 1)) / 3));
  return `${Number((bytes / 1000 ** step).toPrecision(3))} ${units[step]}`;
}

export function shownTime(time: string): string {
  return new Date(time).toLocaleString(language.value, {
    dateStyle: 'medium',
    timeStyle: 'medium',
    hourCycle: 'h23',
  });
}

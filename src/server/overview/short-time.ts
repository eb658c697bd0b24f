/** Formats times for `tercet status` and the console's cluster page. */

/** A time of day, with the date unless that is today. */
export function formatTimeOfDay(atMs: number, locale: string, second?: '2-digit'): string {
  const at = new Date(atMs);
  const day = at.toDateString() === new Date().toDateString() ? {} : ({ month: 'short', day: 'numeric' } as const);
  return at.toLocaleString(locale, { ...day, hour: '2-digit', minute: '2-digit', second, hourCycle: 'h23' });
}

/** `40 seconds ago`, `3 hours ago`: in the largest unit of which two have passed. */
export function formatAge(ageMs: number, locale: string): string {
  const units = [
    ['day', 86_400_000],
    ['hour', 3_600_000],
    ['minute', 60_000],
  ] as const;
  const [unit, unitMs] = units.find(([, ms]) => ageMs >= 2 * ms) ?? ['second', 1_000];
  return new Intl.RelativeTimeFormat(locale).format(-Math.floor(ageMs / unitMs), unit);
}

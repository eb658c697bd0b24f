/** Formats a time of day for `tercet status` and the console's cluster page, with the date unless that is today. */
export function formatTimeOfDay(atMs: number, locale: string, second?: '2-digit'): string {
  const at = new Date(atMs);
  const day = at.toDateString() === new Date().toDateString() ? {} : ({ month: 'short', day: 'numeric' } as const);
  return at.toLocaleString(locale, { ...day, hour: '2-digit', minute: '2-digit', second, hourCycle: 'h23' });
}

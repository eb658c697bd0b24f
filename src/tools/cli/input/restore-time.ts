/**
 * Reads the value of `tercet restore --at`, in the forms in which people and logs write a time:
 *
 *     2027-01-05T09:30:12.345Z    2027-01-05 18:30+09:00    2027-01-05 09:30 UTC    2027-01-05 18:30    18:30    10m ago
 *
 * A time without a zone is local. Where that leaves a doubt, the operator has to decide, because the wrong hour deletes good writes.
 */

import { OptionsError } from '../../../core/config/config.ts';

export interface RestoreTime {
  readonly atMs: number;
  /** A sentence that says how the text was read, unless the text names its date and its zone. */
  readonly reading: string | undefined;
}

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
const units: readonly (readonly [name: RegExp, ms: number])[] = [
  [/^s(ec(ond)?s?)?$/, 1_000],
  [/^m(in(ute)?s?)?$/, minuteMs],
  [/^h(ours?|rs?)?$/, hourMs],
  [/^d(ays?)?$/, dayMs],
  [/^w(eeks?)?$/, 7 * dayMs],
];
const amountPattern = /(\d+(?:\.\d+)?) ?([a-z]+) ?/g;
const clockPattern =
  /^(?:(?<date>\d{4}-\d\d-\d\d)[t ])?(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)? ?(?<zone>z|utc|gmt|[+-]\d\d(?::?\d\d)?)?$/;

/**
 * The caller refuses a date in the future, because a node's clock may be ahead of this one.
 * @param timeZone default: that of this machine
 * @throws OptionsError
 */
export function parseRestoreTime(text: string, nowMs: number, timeZone?: string): RestoreTime {
  const local = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
  const words = text.trim().replace(/\s+/g, ' ').toLowerCase();
  const refuse = (reason: string) => new OptionsError(`--at ${JSON.stringify(text)} ${reason}`);
  const agoMs = words === 'now' ? 0 : parseAgo(words);
  if (agoMs !== undefined) {
    if (agoMs > nowMs) throw refuse('is before 1970.');
    return { atMs: nowMs - agoMs, reading: `--at ${text} is ${new Date(nowMs - agoMs).toISOString()}.` };
  }
  if (/^\d{4}-\d\d-\d\d$/.test(words)) throw refuse(`lacks the time of day: write "${words} 14:02".`);
  const { date, fraction = '', hour, minute, second = '00', zone } = clockPattern.exec(words)?.groups ?? {};
  if (hour === undefined)
    throw refuse('is no time: write 2027-01-05T09:30Z, "2027-01-05 18:30+09:00", 14:02 or "10m ago".');

  const zoneOffsetMs = zone === undefined ? undefined : parseOffset(zone);
  if (Number.isNaN(zoneOffsetMs)) throw refuse('has an offset that no zone has.');
  const day = date ?? new Date(nowMs + (zoneOffsetMs ?? offsetAt(local, nowMs))).toISOString().slice(0, 10);
  const wall = `${day}T${hour.padStart(2, '0')}:${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}Z`;
  const wallMs = Date.parse(wall);
  // JavaScript takes 30 February for a day in March.
  if (Number.isNaN(wallMs) || new Date(wallMs).toISOString() !== wall)
    throw refuse('is no day and time of the calendar.');

  const place = local.resolvedOptions().timeZone ?? 'the local zone';
  const offsets = zoneOffsetMs === undefined ? offsetsOfWallTime(local, wallMs) : [zoneOffsetMs];
  const spelled = offsets.map((offsetMs) => `${wall.slice(0, 19)}${formatOffset(offsetMs)}`);
  if (offsets.length === 0)
    throw refuse(`did not exist in ${place}, because the clocks were put forward: add an offset.`);
  if (offsets.length > 1)
    throw refuse(`came twice in ${place}, because the clocks were put back: write ${spelled.join(' or ')}.`);
  const atMs = wallMs - offsets[0]!;
  if (date === undefined && atMs > nowMs)
    throw refuse(`is in the future today (${spelled[0]}): add the date, if you mean an earlier day.`);
  const how = zone === undefined ? `local time in ${place}` : 'today';
  const isPlain = date !== undefined && zone !== undefined;
  return {
    atMs,
    reading: isPlain
      ? undefined
      : `--at ${text} is read as ${spelled[0]} (${how}), which is ${new Date(atMs).toISOString()}.`,
  };
}

/** `10m ago`, `1 hour 30 minutes ago`. Undefined for any other text. */
function parseAgo(words: string): number | undefined {
  if (words === 'ago' || words.replace(amountPattern, '') !== 'ago' || !words.endsWith('ago')) return undefined;
  let sumMs = 0;
  for (const [, amount, unit] of words.matchAll(amountPattern))
    sumMs += Number(amount) * (units.find(([name]) => name.test(unit!))?.[1] ?? Number.NaN);
  return Number.isNaN(sumMs) ? undefined : Math.round(sumMs);
}

/** NaN for an impossible offset. */
function parseOffset(zone: string): number {
  const [, sign, hours = 0, minutes = 0] = /^([+-])(\d\d):?(\d\d)?$/.exec(zone) ?? [];
  if (Number(hours) > 14 || Number(minutes) > 59) return Number.NaN;
  return (sign === '-' ? -1 : 1) * (Number(hours) * hourMs + Number(minutes) * minuteMs);
}

function formatOffset(offsetMs: number): string {
  return `${offsetMs < 0 ? '-' : '+'}${new Date(Math.abs(offsetMs)).toISOString().slice(11, 16)}`;
}

function offsetAt(local: Intl.DateTimeFormat, atMs: number): number {
  return parseOffset(/[+-]\d\d:\d\d/.exec(local.format(atMs))?.[0] ?? 'z');
}

/** The offsets under which local clocks showed this time. Around a change of the clocks there are none, or two. */
function offsetsOfWallTime(local: Intl.DateTimeFormat, wallMs: number): readonly number[] {
  const nearby = new Set([wallMs - dayMs, wallMs + dayMs].map((atMs) => offsetAt(local, atMs)));
  return [...nearby].filter((offsetMs) => offsetAt(local, wallMs - offsetMs) === offsetMs);
}

/** Time zones in .ics files. Google and Apple use the names that browsers know. Outlook uses those of Windows, or invents one. */

import ICAL from 'ical.js';
import { Temporal } from 'temporal-polyfill';
import { findIana } from 'windows-iana';
import { addDays, deviceZone } from '../events/times.ts';
import { blocksOf, Unreadable } from './text.ts';

/** Gives the browser's name for a zone of the file, as it was in a year. @throws Unreadable */
export type ZoneFinder = (name: string, year: string) => string;

export function zonesOf(text: string): ZoneFinder {
  const found = new Map<string, string | undefined>();
  const plain = (name = '') => name.replace(/["\\]/g, '').trim();
  const definitions = new Map(
    blocksOf(text, 'VTIMEZONE').map((block) => [plain(/^TZID.*?:(.*)/im.exec(block)?.[1]), block]),
  );
  return (name, year) => {
    const key = `${year} ${name}`;
    if (!found.has(key)) found.set(key, zoneOf(plain(name), definitions.get(plain(name)), year));
    const zone = found.get(key);
    if (zone === undefined) throw new Unreadable('zone', name);
    return zone;
  };
}

/**
 * The browser knows the history of a place, and most files define only its present rule. So the name of a place counts. For a
 * name like `EST` the definition counts: the zone is one whose clocks agree with it on each day. Cities in the name are tried first.
 */
function zoneOf(name: string, definition: string | undefined, year: string): string | undefined {
  const known = byName(name);
  if (known?.includes('/')) return known;
  const all = Intl.supportedValuesOf('timeZone');
  const cities = name.split(/[,)]/).map((city) => city.trim().replaceAll(' ', '_'));
  const named = known ? [known] : cities.flatMap((city) => all.filter((zone) => zone.endsWith(`/${city}`)));
  if (!definition?.includes('TZOFFSETTO')) return named[0];
  const lines = definition.match(/^(BEGIN|END|TZOFFSET\w+|DTSTART|RRULE|RDATE)[;:].*/gim)!;
  const defined = new ICAL.Timezone(ICAL.Component.fromString(lines.join('\n')));
  // Steps of 100 days reach each day once, and most zones fail at the first ones.
  const noons = Array.from({ length: 367 }, (_, index) => addDays(`${year}-01-01T12:00:00`, (index * 100) % 367));
  const agrees = (zone: string, time: string) =>
    Temporal.PlainDateTime.from(time).toZonedDateTime(zone).offsetNanoseconds / 1e9 ===
    defined.utcOffset(ICAL.Time.fromDateTimeString(time));
  return [...named, deviceZone, ...all].find((zone) => noons.every((time) => agrees(zone, time)));
}

export function byName(name: string): string | undefined {
  const [, sign, hours, minutes = '00'] = /^\(?(?:UTC|GMT) ?([+-])(\d\d?):?(\d\d)?\)?$/.exec(name) ?? [];
  // Outlook on the web writes "(UTC-05:00) Eastern Time (US & Canada)".
  const [ofWindows] = findIana(name.replace(/.*\b(\w+) Time \(US.*/, '$1 Standard Time'), '001');
  // Thunderbird and Evolution put a path before the name.
  const tails = name.split('/').map((_, index, steps) => steps.slice(index).join('/'));
  for (const zone of hours ? [`${sign}${hours.padStart(2, '0')}:${minutes}`] : ofWindows ? [ofWindows] : tails) {
    try {
      return Temporal.Now.zonedDateTimeISO(zone).timeZoneId;
    } catch {
      // The browser does not know this name.
    }
  }
  return undefined;
}

const yearsAhead = 20;

/** The definition that a file must have for each of its zones, in jCal: all changes of the clocks from a day on. */
export function definitionOf(zone: string, firstDay: string): unknown[] {
  const periods = [];
  const lastYear = Math.max(new Date().getFullYear(), Number(firstDay.slice(0, 4))) + yearsAhead;
  let before = Temporal.PlainDate.from(firstDay).with({ month: 1, day: 1 }).toZonedDateTime(zone);
  for (let at: typeof before | null = before; at && at.year <= lastYear; at = at.getTimeZoneTransition('next')) {
    const start = at.withTimeZone('UTC').add({ nanoseconds: before.offsetNanoseconds }).toPlainDateTime();
    const properties = [
      ['dtstart', {}, 'date-time', start.toString()],
      ['tzoffsetfrom', {}, 'utc-offset', before.offset],
      ['tzoffsetto', {}, 'utc-offset', at.offset],
    ];
    periods.push([at.offsetNanoseconds > before.offsetNanoseconds ? 'daylight' : 'standard', properties, []]);
    before = at;
  }
  return ['vtimezone', [['tzid', {}, 'text', zone]], periods];
}

/**
 * The lunar calendars of Korea and China. A month begins on the day of a new moon, and the 11th month has the winter solstice.
 * When 13 months lie between two solstices, the first one in which the sun enters no new sign is a leap month.
 *
 * Devices must agree on a birthday, so this file does not ask `Intl`: some engines put China's New Year of 2027 on the wrong day.
 * The figures are the largest terms in Jean Meeus's "Astronomical Algorithms", chapters 25 and 49.
 */

import type { Parts } from './rules.ts';
import { addDays, dayMinutes, minutesBetween } from './times.ts';

interface Month {
  readonly year: number;
  /** `6`, or `6L` for the leap month after it. */
  readonly name: string;
  readonly first: string;
  readonly days: number;
}

/** By the calendar's name in RFC 7529: the hours by which its days begin before those of UTC. */
const hoursAhead: Readonly<Record<string, (year: number) => number>> = {
  DANGI: (year) => (year < 1912 ? 8 : year >= 1954 && year <= 1961 ? 8.5 : 9),
  CHINESE: (year) => (year < 1929 ? 7.76 : 8),
};

export const isLunar = ({ RSCALE = '' }: Parts) => Object.hasOwn(hoursAhead, RSCALE);

/** Times in this file are days since this day began in UTC. */
const epoch = '2000-01-01';
const sine = (degrees: number) => Math.sin((degrees * Math.PI) / 180);

function newMoon(count: number): number {
  const sun = 2.5534 + 29.1053567 * count;
  const moon = 201.5643 + 385.81693528 * count;
  const node = 2 * (160.7108 + 390.67050284 * count);
  const mean = 5.59686 + 29.530588861 * count;
  const ofMoon = -0.4072 * sine(moon) + 0.01608 * sine(2 * moon) + 0.01039 * sine(node);
  const ofSun = 0.17241 * sine(sun) + 0.00208 * sine(2 * sun);
  const ofBoth = 0.00739 * sine(moon - sun) - 0.00514 * sine(moon + sun) + 0.00056 * sine(2 * moon + sun);
  return mean + ofMoon + ofSun + ofBoth - 0.00111 * sine(moon - node) - 0.00057 * sine(moon + node);
}

/** Counts the signs of 30 degrees that the sun has entered since the winter solstice of 1999. */
function signAt(time: number): number {
  const anomaly = 357.0363 + 0.98560028 * time;
  return Math.floor((9.96795 + 0.98564736 * time + 1.9146 * sine(anomaly) + 0.02 * sine(2 * anomaly)) / 30);
}

/** From the 11th month of the year before to the 10th month of this year. */
function monthsOf(scale: string, year: number): readonly Month[] {
  const ahead = hoursAhead[scale]!(year) / 24;
  const firstOf = (moon: number) => Math.floor(newMoon(moon) + ahead);
  const signOf = (moon: number) => signAt(firstOf(moon) - ahead);
  const [from, to] = [year - 2000, year - 1999].map((years) => {
    let moon = Math.floor(years * 12.36827) - 3;
    while (signOf(moon + 1) < years * 12) moon += 1;
    return moon;
  }) as [number, number];
  const moons = Array.from({ length: to - from }, (_, index) => from + index);
  const leap = moons.length > 12 ? moons.find((moon) => signOf(moon) === signOf(moon + 1))! : to;
  return moons.map((moon) => {
    const number = ((moon - from + (moon < leap ? 10 : 9)) % 12) + 1;
    return {
      year: number > 10 ? year - 1 : year,
      name: number + (moon === leap ? 'L' : ''),
      first: addDays(epoch, firstOf(moon)),
      days: firstOf(moon + 1) - firstOf(moon),
    };
  });
}

const known = new Map<string, readonly Month[]>();

/** The months around these days, with some more at both ends. */
function monthsAround(scale: string, first: string, last: string): readonly Month[] {
  const [from, to] = [Number.parseInt(first, 10), Math.min(Number.parseInt(last, 10) + 1, 9999)];
  return Array.from({ length: to - from + 1 }, (_, index) => {
    const key = scale + (from + index);
    return known.get(key) ?? known.set(key, monthsOf(scale, from + index)).get(key)!;
  }).flat();
}

/** The parts of a yearly or monthly rule that name this day. They keep the 30th when a series is split at a 29th. */
export function lunarDateOf({ RSCALE, FREQ }: Parts, day: string): Parts {
  const { name, first } = monthsAround(RSCALE!, day, day).findLast((month) => month.first <= day)!;
  const BYMONTHDAY = String(minutesBetween(first, day) / dayMinutes + 1);
  return FREQ === 'YEARLY' ? { BYMONTH: name, BYMONTHDAY } : { BYMONTHDAY };
}

/** The days of a rule from its start to a last day. `SKIP` says what replaces a missing leap month or a missing 30th. */
export function lunarDays(parts: Parts, start: string, last: string): readonly string[] {
  const { RSCALE, FREQ, INTERVAL = '1', SKIP, BYMONTH, BYMONTHDAY } = { ...lunarDateOf(parts, start), ...parts };
  const instead = <T>(BACKWARD: T, FORWARD: T) => ({ BACKWARD, FORWARD })[SKIP!];
  const months = monthsAround(RSCALE!, start, last);
  const own = months.findLastIndex(({ first }) => first <= start);
  const chosen = months.map((month, index) => {
    if (FREQ === 'MONTHLY') return (index - own) % Number(INTERVAL) === 0 ? month : undefined;
    if ((month.year - months[own]!.year) % Number(INTERVAL) !== 0) return undefined;
    const next = months[index + 1];
    if (month.name === BYMONTH) return month;
    return `${month.name}L` === BYMONTH && next?.name !== BYMONTH ? instead(month, next) : undefined;
  });
  return chosen
    .filter((month) => month !== undefined)
    .flatMap(({ first, days }) => {
      const date = BYMONTHDAY === '-1' ? days : Number(BYMONTHDAY);
      const found = date <= days ? date : instead(days, days + 1);
      return found ? [addDays(first, found - 1)] : [];
    })
    .filter((day) => day >= start && day <= last);
}

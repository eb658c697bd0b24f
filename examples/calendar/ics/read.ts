/** Reads what an .ics file (RFC 5545) says about each UID. An event that cannot be read is named, and costs no other event. */

import type { CalendarEvent, Details } from '../events/event.ts';
import { deviceZone } from '../events/times.ts';
import { type Component, componentOf } from './component.ts';
import { type IcsTime, readIcsTimes } from './ics-times.ts';
import { atHome, detailsOf, readEvent, type Source } from './read-event.ts';
import { blocksOf, type Doubt, textOf, Unreadable } from './text.ts';
import { byName, zonesOf } from './zones.ts';

/** A version of one occurrence. */
export interface Change {
  /** The start that the series gives the occurrence. */
  readonly usual: IcsTime;
  readonly sequence: number;
  readonly details: Details | 'deleted';
}

export interface Message {
  readonly uid: string;
  /** A mail about one occurrence comes without its series. */
  readonly series?: CalendarEvent;
  /** By the UID that an occurrence has here while its series is missing. */
  readonly changes: ReadonlyMap<string, Change>;
}

export interface Entry {
  readonly title: string;
  /** @throws Error */
  read(doubt: Doubt): readonly Message[];
}

interface Block extends Omit<Source, 'doubt'> {
  readonly text: string;
  readonly method: string;
}

/** Remains of a cancelled event, so that an older mail does not bring the event back. */
export const cancelledEvent = {
  kind: 'event',
  title: '',
  when: '1970-01-01/1970-01-01',
  cancelled: true,
} as const;

/** Gives one entry for each UID. @throws Unreadable when the file is no calendar */
export async function entriesIn(file: Blob): Promise<readonly Entry[]> {
  const groups = new Map<string, Block[]>();
  for (const calendar of (await textOf(file)).split(/^(?:END:VCALENDAR\W*)?BEGIN:VCALENDAR$/m)) {
    const zoneName = lineOf(calendar, 'X-WR-TIMEZONE') || undefined;
    const method = lineOf(calendar, 'METHOD').toUpperCase();
    const around = {
      findZone: zonesOf(calendar),
      zoneName,
      home: byName(zoneName ?? '') ?? deviceZone,
      method,
    };
    for (const text of blocksOf(calendar, 'VEVENT')) {
      const uid = uidOf(text);
      if (!groups.has(uid)) groups.set(uid, []);
      groups.get(uid)!.push({ ...around, text });
    }
  }
  return [...groups].map(([uid, blocks]) => ({
    title: lineOf(withoutAlarms(blocks[0]!.text), 'SUMMARY').replace(/\\([\\;,])/g, '$1') || uid,
    read: (doubt) => messagesOf(uid, blocks, doubt),
  }));
}

function lineOf(text: string, name: string): string {
  return new RegExp(`^${name}(?:;.*?)?:(.*)`, 'im').exec(text)?.[1]?.trim() ?? '';
}

/** Apple gives alarms a UID, too. */
const withoutAlarms = (text: string) => text.replace(/^BEGIN:VALARM$.*?^END:VALARM$/gms, '');

function uidOf(text: string): string {
  const own = withoutAlarms(text);
  const identifyingLines = () => ['DTSTART', 'SUMMARY', 'LOCATION'].map((name) => lineOf(own, name));
  return lineOf(own, 'UID') || identifyingLines().join(' ').trim();
}

function versionOf({ text, method, ...around }: Block, doubt: Doubt) {
  // These mails are answers of guests, or need the event to be understood.
  if (/^(REPLY|REFRESH|COUNTER|DECLINECOUNTER|ADD)$/.test(method)) throw new Unreadable('method', method);
  const component = componentOf(text, doubt);
  const [usual] = readIcsTimes(component, 'RECURRENCE-ID', around.findZone);
  const sequence = Number(component.raw('SEQUENCE')) || 0;
  const isCancelled = method === 'CANCEL' || /CANCELL?ED/i.test(component.raw('STATUS'));
  return { component, usual, sequence, isCancelled, source: { ...around, doubt } };
}

const timeAsText = (component: Component, name: string) =>
  component
    .raw(name)
    .replace(/^(\d{4})(\d\d)/, '$1-$2-')
    .replace(/T(\d\d)(\d\d)/, 'T$1:$2:');

/**
 * Usually a UID has one series, and the highest sequence is its present version. But some programs give many events one UID.
 * Those become events of their own, with a suffix to the UID.
 */
function messagesOf(uid: string, blocks: readonly Block[], doubt: Doubt): readonly Message[] {
  type Version = ReturnType<typeof versionOf>;
  const versions = blocks.map((block) => versionOf(block, doubt)).sort((one, other) => one.sequence - other.sequence);
  const mains = versions.filter(({ usual }) => !usual);
  const latest = mains.at(-1);
  const seriesOf = ({ component, source, sequence, isCancelled }: Version) => ({
    ...(isCancelled ? cancelledEvent : readEvent(component, source)),
    sequence,
  });
  const changes = new Map<string, Change>();
  for (const { component, usual, sequence, isCancelled, source } of versions) {
    if (!usual || latest?.isCancelled) continue;
    const details = isCancelled ? 'deleted' : detailsOf(component, source);
    changes.set(`${uid} ${timeAsText(component, 'RECURRENCE-ID')}`, {
      usual,
      // The file has the occurrence together with this version of its series.
      sequence: Math.max(sequence, latest?.sequence ?? 0),
      details: latest || details === 'deleted' ? details : atHome(details, source.home),
    });
  }
  const suffixOf = ({ component }: Version) => ` ${timeAsText(component, 'DTSTART')} ${component.text('SUMMARY')}`;
  const others = mains
    .filter(
      (each) => !latest!.isCancelled && each.sequence === latest!.sequence && suffixOf(each) !== suffixOf(latest!),
    )
    .map((each) => ({ uid: uid + suffixOf(each), series: seriesOf(each), changes: new Map() }));
  return [...others, { uid, series: latest && seriesOf(latest), changes }];
}

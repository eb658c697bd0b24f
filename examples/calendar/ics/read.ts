/** Reads an .ics file (RFC 5545). Events that cannot be read are named, and the others come in. */

import ICAL from 'ical.js';
import type { CalendarEvent } from '../events/event.ts';
import { deviceZone } from '../events/times.ts';
import { type Component, isCancelled, readEvent, valueIn } from './read-event.ts';
import { blocksOf, textOf, Unreadable } from './text.ts';
import { byName, zonesOf } from './zones.ts';

export interface Reading {
  /** By UID. */
  readonly events: Map<string, CalendarEvent>;
  readonly skipped: { readonly title: string; readonly error: Unreadable }[];
}

const eventsAtOnce = 200;

/** @throws Unreadable when the file is no calendar */
export async function readIcs(file: Blob): Promise<Reading> {
  const text = await textOf(file);
  const home = byName(/^X-WR-TIMEZONE:(\S+)/im.exec(text)?.[1] ?? '') ?? deviceZone;
  const zones = { find: zonesOf(text), home };
  const { events, skipped }: Reading = { events: new Map(), skipped: [] };
  for (const [index, [uid, blocks]] of [...byUid(blocksOf(text, 'VEVENT'))].entries()) {
    // The page stays usable during a long file.
    if ((index + 1) % eventsAtOnce === 0) await new Promise((resolve) => setTimeout(resolve));
    try {
      for (const [suffix, [main, ...changed]] of seriesIn(blocks.map(ICAL.Component.fromString))) {
        if (!isCancelled(main)) events.set(uid + suffix, readEvent(main, changed, zones));
      }
    } catch (thrown) {
      const error =
        thrown instanceof Unreadable ? thrown : new Unreadable('damaged', (thrown as Error).message);
      skipped.push({ title: lineOf(blocks[0]!, 'SUMMARY') || uid, error });
    }
  }
  return { events, skipped };
}

function lineOf(block: string, name: string): string {
  return new RegExp(`^${name}\\b.*?:(.*)`, 'im').exec(block)?.[1]?.trim() ?? '';
}

function byUid(blocks: readonly string[]): ReadonlyMap<string, readonly string[]> {
  const groups = new Map<string, string[]>();
  for (const block of blocks) {
    // Apple gives alarms a UID, too.
    const own = block.replace(/^BEGIN:VALARM$.*?^END:VALARM$/gms, '');
    const uid =
      lineOf(own, 'UID') ||
      ['DTSTART', 'SUMMARY', 'LOCATION']
        .map((name) => lineOf(own, name))
        .join(' ')
        .trim();
    if (!groups.has(uid)) groups.set(uid, []);
    groups.get(uid)!.push(block);
  }
  return groups;
}

/**
 * Usually a UID has one series, and the highest sequence is its present version. But a guest gets single occurrences without
 * their series, and some programs give many events one UID. Those become events of their own, with a suffix to the UID.
 */
function seriesIn(
  components: readonly Component[],
): ReadonlyMap<string, readonly [Component, ...Component[]]> {
  const sequenceOf = (component: Component) => Number(valueIn(component, 'sequence'));
  const sorted = components.toSorted((one, other) => sequenceOf(one) - sequenceOf(other));
  const changed = sorted.filter((each) => each.hasProperty('recurrence-id'));
  const mains = sorted.filter((each) => !each.hasProperty('recurrence-id'));
  const latest = mains.at(-1);
  if (latest === undefined)
    return new Map(changed.map((each) => [` ${valueIn(each, 'recurrence-id')}`, [each]]));
  const suffixOf = (each: Component) => ` ${valueIn(each, 'dtstart')} ${valueIn(each, 'summary')}`;
  const others = mains.filter(
    (each) => sequenceOf(each) === sequenceOf(latest) && suffixOf(each) !== suffixOf(latest),
  );
  return new Map<string, [Component, ...Component[]]>(others.map((each) => [suffixOf(each), [each]])).set(
    '',
    [latest, ...changed],
  );
}

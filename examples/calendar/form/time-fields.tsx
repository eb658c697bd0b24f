import { useMemo } from 'preact/hooks';
import { describeReminder, describeWhen } from '../describe.ts';
import type { Details } from '../events/event.ts';
import type { Changes } from '../events/series.ts';
import { dayOf, deviceZone, endsOf, isAllDay, movedTo } from '../events/times.ts';
import { words } from '../words.ts';
import { Choice, Input } from './fields.tsx';

interface TimeProps {
  readonly value: Details;
  readonly onChange: (changes: Changes) => void;
}

export function WhenFields({ value: { when, zone }, onChange }: TimeProps) {
  const [start, end] = endsOf(when);
  const allDay = isAllDay(when);
  const kind = allDay
    ? ({ type: 'date', max: '2999-12-31' } as const)
    : ({ type: 'datetime-local', max: '2999-12-31T23:59' } as const);
  const [first, last] = [dayOf(start), dayOf(end)];
  const switched = allDay
    ? { when: `${first}T09:00/${last}T10:00`, zone: zone || deviceZone }
    : { when: `${first}/${last}` };
  const zones = useMemo(() => zonesWith(zone || deviceZone), [zone]);
  return (
    <>
      <label class="check">
        <input type="checkbox" checked={allDay} onChange={() => onChange(switched)} />
        {words().allDay}
      </label>
      <div class="times" key={kind.type}>
        <Input
          required
          {...kind}
          label={words().start}
          value={start}
          onChange={(time) => time && onChange({ when: movedTo(when, time) })}
        />
        <Input
          required
          {...kind}
          label={words().end}
          value={end}
          onChange={(time) => time && onChange({ when: `${start}/${time}` })}
        />
      </div>
      {end < start && (
        <p class="error" role="alert">
          {words().endsBefore}
        </p>
      )}
      {!allDay && (
        <Choice label={words().zone} value={zone} options={zones} onChange={(next) => onChange({ zone: next })} />
      )}
      {!allDay && zone && zone !== deviceZone && (
        <small>
          {words().here} {describeWhen({ when, zone })}
        </small>
      )}
    </>
  );
}

/** The city comes first, so that typing its name finds it. */
function zonesWith(present: string): (readonly [string, string])[] {
  const named = (zone: string) => [zone, zone.replaceAll('_', ' ').split('/').reverse().join(', ')] as const;
  const all = Intl.supportedValuesOf('timeZone')
    .map(named)
    .sort(([, one], [, other]) => one.localeCompare(other));
  return [named(deviceZone), ['', words().noZone], named('UTC'), ...all, named(present)];
}

const beforeTimes = [0, 5, 10, 15, 30, 60, 120, 1_440, 10_080];
/** At 9:00 on the day, on the day before, and a week before. */
const beforeDays = [-540, 900, 9_540];

export function ReminderFields({ value: { when, reminders = [] }, onChange }: TimeProps) {
  const offered = [...(isAllDay(when) ? beforeDays : beforeTimes), ...reminders];
  const options = offered.map((minutes) => [String(minutes), describeReminder(minutes, when)] as const);
  const chosen = [...reminders.map(String), ''];
  const choose = (index: number, minutes: string) => {
    onChange({ reminders: [...new Set(chosen.with(index, minutes))].filter(Boolean).map(Number) });
    if (minutes !== '') void globalThis.Notification?.requestPermission();
  };
  return [...chosen.keys()].map((place) => (
    <Choice
      key={place}
      label={place === 0 ? words().reminder : words().oneMore}
      value={chosen[place]}
      options={[['', words().none], ...options]}
      onChange={(minutes) => choose(place, minutes)}
    />
  ));
}

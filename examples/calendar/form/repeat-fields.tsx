import { describeRule, describeWeekday } from '../describe.ts';
import {
  endingOn,
  lastDayOf,
  type Parts,
  partsOf,
  placesInMonth,
  weekdays,
  withParts,
} from '../events/rules.ts';
import { weekdayOf } from '../events/times.ts';
import { words } from '../words.ts';
import { Choice, Input } from './fields.tsx';

interface RepeatProps {
  readonly rule: string | undefined;
  readonly day: string;
  /** The earliest last day that a person may choose. */
  readonly earliestEnd: string | undefined;
  readonly onChange: (rule: string) => void;
}

export function RepeatFields(props: RepeatProps) {
  const { rule, onChange } = props;
  const { FREQ, INTERVAL, UNTIL, COUNT } = partsOf(rule);
  const change = (parts: Parts) => onChange(withParts(rule, parts));
  const number = { type: 'number', min: '1', max: '9999' } as const;
  return (
    <>
      <Choice
        label={words().repeat}
        value={FREQ}
        options={Object.entries({ '': words().never, ...words().frequencies })}
        onChange={(next) => onChange(next && withParts('', { FREQ: next, UNTIL, COUNT }))}
      />
      {rule && (
        <details onInvalidCapture={({ currentTarget }) => currentTarget.setAttribute('open', '')}>
          <summary>{describeRule(rule)}</summary>
          {FREQ === 'WEEKLY' && <Weekdays {...props} />}
          {FREQ === 'MONTHLY' && <DayOfMonth {...props} />}
          <div class="ending">
            <Input
              {...number}
              placeholder="1"
              label={words().interval}
              value={INTERVAL}
              onChange={(next) => change({ INTERVAL: next })}
            />
            <Input
              type="date"
              min={props.earliestEnd}
              max="9999-12-31"
              label={words().lastDay}
              value={lastDayOf(rule)}
              onChange={(last) => onChange(endingOn(rule, last))}
            />
            <Input
              {...number}
              label={words().count}
              value={COUNT}
              onChange={(next) => change({ COUNT: next, UNTIL: '' })}
            />
          </div>
        </details>
      )}
    </>
  );
}

function Weekdays({ rule, day, onChange }: RepeatProps) {
  const chosen = partsOf(rule).BYDAY ?? weekdays[weekdayOf(day)]!;
  const toggled = (code: string) =>
    weekdays.filter((each) => chosen.includes(each) !== (each === code)).join();
  return (
    <fieldset class="views">
      <legend>{words().on}</legend>
      {weekdays.map((code) => (
        <button
          key={code}
          type="button"
          aria-pressed={chosen.includes(code)}
          onClick={() => onChange(withParts(rule, { BYDAY: toggled(code) }))}
        >
          {describeWeekday(code, 'short')}
        </button>
      ))}
    </fieldset>
  );
}

function DayOfMonth({ rule, day, onChange }: RepeatProps) {
  const places = placesInMonth(day).map((code) => [code, describeWeekday(code)] as const);
  return (
    <Choice
      label={words().on}
      value={partsOf(rule).BYDAY}
      options={[['', words().onDate(Number(day.slice(8)))], ...places]}
      onChange={(BYDAY) => onChange(withParts(rule, { BYDAY, BYMONTHDAY: '', BYSETPOS: '' }))}
    />
  );
}

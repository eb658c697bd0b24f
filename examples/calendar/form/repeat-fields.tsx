import { describeRule, describeWeekday } from '../describe.ts';
import { isLunar } from '../events/lunar.ts';
import {
  endingOn,
  lastDayOf,
  type Parts,
  partsOf,
  placesInMonth,
  ruleFrom,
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

/** As is the custom in Korea, a missing leap month becomes the usual month, and a missing 30th the 29th. */
const lunarBirthday = 'RSCALE=DANGI;FREQ=YEARLY;SKIP=BACKWARD';

export function RepeatFields(props: RepeatProps) {
  const { rule, day, onChange } = props;
  const { FREQ, INTERVAL, UNTIL, COUNT } = partsOf(rule);
  const hasLunarDays = isLunar(partsOf(rule));
  const ruleFor = (choice: string) => (choice === 'lunar' ? ruleFrom(lunarBirthday, day) : `FREQ=${choice}`);
  const change = (parts: Parts) => onChange(withParts(rule, parts));
  const number = { type: 'number', min: '1', max: '9999' } as const;
  return (
    <>
      <Choice
        label={words().repeat}
        value={hasLunarDays && FREQ === 'YEARLY' ? 'lunar' : FREQ}
        options={Object.entries({ '': words().never, ...words().frequencies, lunar: words().lunarYearly })}
        onChange={(next) => onChange(next && withParts(ruleFor(next), { UNTIL, COUNT }))}
      />
      {rule && (
        <details onInvalidCapture={({ currentTarget }) => currentTarget.setAttribute('open', '')}>
          <summary>{describeRule(rule)}</summary>
          {FREQ === 'WEEKLY' && <Weekdays {...props} />}
          {FREQ === 'MONTHLY' && !hasLunarDays && <DayOfMonth {...props} />}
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
  const toggled = (code: string) => weekdays.filter((each) => chosen.includes(each) !== (each === code)).join();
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

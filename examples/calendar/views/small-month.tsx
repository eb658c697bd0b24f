/** A month that fits a phone: each day has dots for its events. Arrow keys move through the days. */

import './small-month.css';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { chooseDay, chosenDay, type Item, keyOf, today, toneOf } from '../agenda.ts';
import { describeWeekday, format } from '../describe.ts';
import { touches } from '../events/occurrences.ts';
import { weekdays } from '../events/rules.ts';
import { addDays, eachDay, monthOf, wholeWeeks } from '../events/times.ts';
import { words } from '../words.ts';

const dotsMax = 3;
const steps: Readonly<Record<string, number>> = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -7, ArrowDown: 7 };

export function SmallMonth({ items }: { readonly items: readonly Item[] }) {
  const chosen = chosenDay.value;
  const place = useRef<HTMLDivElement>(null);
  const hasFocus = place.current?.contains(document.activeElement);
  useLayoutEffect(() => {
    if (hasFocus) place.current?.querySelector<HTMLElement>('[aria-pressed=true]')?.focus();
  }, [chosen]);
  const step = (pressed: KeyboardEvent) => {
    if (!(pressed.key in steps)) return;
    pressed.preventDefault();
    chooseDay(addDays(chosen, steps[pressed.key]!));
  };
  return (
    <div ref={place} class="small-month">
      {weekdays.map((code) => (
        <small key={code} aria-hidden="true">
          {describeWeekday(code, 'narrow')}
        </small>
      ))}
      {eachDay(wholeWeeks(monthOf(chosen))).map((day) => {
        const own = items.filter(({ local }) => touches(local, [day, day]));
        return (
          <button
            key={day}
            type="button"
            class={day.slice(0, 7) === chosen.slice(0, 7) ? '' : 'other'}
            tabIndex={day === chosen ? 0 : -1}
            aria-pressed={day === chosen}
            aria-current={day === today.value && 'date'}
            onClick={() => chooseDay(day)}
            onKeyDown={step}
          >
            <b aria-hidden="true">{Number(day.slice(8))}</b>
            <small>
              {format(day, { dateStyle: 'full' })}, {words().events(own.length)}
            </small>
            <span>
              {own.slice(0, dotsMax).map((item) => (
                <i key={keyOf(item)} class={toneOf(item)} />
              ))}
            </span>
          </button>
        );
      })}
    </div>
  );
}

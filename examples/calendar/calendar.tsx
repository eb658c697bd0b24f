/** Events that people write, among the public holidays of one country. */

import '../shared/style.css';
import './calendar.css';
import { computed, signal } from '@preact/signals';
import { CalendarDays, ChevronLeft, ChevronRight, Plus } from 'lucide-preact';
import { Frame, startApp } from '../shared/frame.tsx';
import { IconButton } from '../shared/icon-button.tsx';
import { language } from '../shared/language.ts';
import { SearchField } from '../shared/search.tsx';
import { chooseDay, chosenDay, itemsWithin, now, search, today } from './agenda.ts';
import { chooseCountry, countriesIn, country } from './countries.ts';
import { chosen, places } from './database.ts';
import { format, shown } from './describe.ts';
import { touches } from './events/occurrences.ts';
import { addDays, addMinutes, addMonths, type Days, monthOf, wholeWeeks } from './events/times.ts';
import { EventDialog, UnsavedForms } from './form/event-dialog.tsx';
import { Choice } from './form/fields.tsx';
import { openForm, openNew } from './form/forms.ts';
import { IcsFiles } from './ics/files.tsx';
import { Reminders } from './reminders.tsx';
import { DayList } from './views/day-list.tsx';
import { Grid } from './views/grid.tsx';
import { SmallMonth } from './views/small-month.tsx';
import { words } from './words.ts';

const views = ['month', 'week', 'list'] as const;
const view = signal<(typeof views)[number]>('month');
const query = signal('');
const countries = computed(() => countriesIn(language.value));

const narrow = matchMedia('(max-width: 860px)');
const isNarrow = signal(narrow.matches);
narrow.addEventListener('change', ({ matches }) => {
  isNarrow.value = matches;
});

const firstOfMonth = computed(() => monthOf(chosenDay.value)[0]);
const reader = computed(() => itemsWithin(wholeWeeks(monthOf(firstOfMonth.value))));
const items = computed(() => reader.value());

/** The next full hour today, and the morning of any other day. */
function suggestedTime(): string {
  const day = chosenDay.peek();
  const start = day === today.peek() ? addMinutes(`${now.peek().slice(0, 14)}00`, 60) : `${day}T09:00`;
  return `${start}/${addMinutes(start, 60)}`;
}

function App() {
  const settings = (
    <>
      <Choice label={words().holidays} value={country} options={countries.value} onChange={chooseCountry} />
      <IcsFiles />
    </>
  );
  return (
    <Frame
      title={words().app}
      icon={CalendarDays}
      places={places}
      place={chosen.value}
      shown={shown()}
      settings={settings}
    >
      <div class="calendar">
        <div class="notices">
          <Reminders />
          <UnsavedForms />
        </div>
        <Tools />
        <div class="days">
          <View />
        </div>
      </div>
      <OpenEvent />
    </Frame>
  );
}

function OpenEvent() {
  return openForm.value && <EventDialog key={openForm.value.key} form={openForm.value} />;
}

function Tools() {
  const day = chosenDay.value;
  const moveBy = (step: number) => chooseDay(view.value === 'week' ? addDays(day, 7 * step) : addMonths(day, step));
  return (
    <div class="tools">
      <div>
        <h2 aria-live="polite">{format(day, { year: 'numeric', month: 'long' })}</h2>
        <IconButton icon={ChevronLeft} label={words().previous} onClick={() => moveBy(-1)} />
        <IconButton icon={ChevronRight} label={words().next} onClick={() => moveBy(1)} />
        <button type="button" onClick={() => chooseDay(today.value)}>
          {words().today}
        </button>
      </div>
      <div>
        <fieldset class="views">
          <legend>{words().view}</legend>
          {views.map((name) => (
            <button
              key={name}
              type="button"
              aria-pressed={name === view.value}
              onClick={() => {
                view.value = name;
                query.value = '';
              }}
            >
              {words().views[name]}
            </button>
          ))}
        </fieldset>
        <SearchField label={words().search} text={query} />
        <button type="button" class="main" onClick={() => openNew(suggestedTime())}>
          <Plus aria-hidden="true" /> {words().add}
        </button>
      </div>
    </div>
  );
}

function View() {
  const day = chosenDay.value;
  const listOf = (days: Days) => (
    <DayList
      key={days[0]}
      items={items.value.filter(({ local }) => touches(local, days))}
      from={days[0]}
      shownDay={days[1] >= today.value ? today.value : undefined}
      empty={places.isLoaded.value ? words().nothing : ''}
    />
  );
  if (query.value.trim() !== '') return <DayList items={search(query.value)} empty={words().notFound} />;
  if (view.value === 'list') return listOf(monthOf(day));
  // A phone has room for one of the two.
  return (
    <>
      {(!isNarrow.value || view.value === 'month') && (
        <div class="side">
          <SmallMonth items={items.value} />
          {listOf([day, day])}
        </div>
      )}
      {(!isNarrow.value || view.value === 'week') && (
        <Grid
          view={view.value}
          day={view.value === 'week' ? wholeWeeks([day, day])[0] : firstOfMonth.value}
          items={items.value}
        />
      )}
    </>
  );
}

startApp(App, () => words().app);

/** Events that people write, among the public holidays of one country. */

import '../shared/style.css';
import './calendar.css';
import { computed, signal } from '@preact/signals';
import { CalendarDays, Plus } from 'lucide-preact';
import { useRef } from 'preact/hooks';
import { openCollection, type Stored } from '../shared/collection.ts';
import { Dialog } from '../shared/dialog.tsx';
import { Frame, startApp } from '../shared/frame.tsx';
import { language } from '../shared/language.ts';
import { SearchField } from '../shared/search.tsx';
import type { Shown } from '../shared/shown.ts';
import { chooseCountry, countriesIn, country } from './countries.ts';
import {
  type Colour,
  describeWhen,
  type Entry,
  endsOf,
  type Holiday,
  isEvent,
  localTime,
  titleOf,
} from './entries.ts';
import { EventDialog, type OpenEvent } from './event-dialog.tsx';
import { Grid } from './grid.tsx';
import { words } from './words.ts';

// The database has ten thousand holidays. This browser needs those of one country.
const selector = { $or: [{ kind: 'event' }, { kind: 'holiday', country }] };
const replica = openCollection<Entry>('calendar', { selector });
const entries = computed(() =>
  [...replica.documents.value.values()].filter(
    (entry) => entry.kind === 'event' || entry.country === country,
  ),
);
const search = signal('');
const openEvent = signal<OpenEvent | undefined>(undefined);
const openHoliday = signal<Holiday | undefined>(undefined);
const foundMax = 50;

function startEvent(when: string): void {
  openEvent.value = { kind: 'event', title: '', when };
}

function open(id: string): void {
  const entry = replica.documents.value.find(({ _id }) => _id === id);
  if (entry === undefined) return;
  if (isEvent(entry)) openEvent.value = entry;
  else openHoliday.value = entry as Stored<Holiday>;
}

async function move(id: string, when: string): Promise<void> {
  const entry = replica.documents.value.find(({ _id }) => _id === id);
  if (entry !== undefined) await replica.save(entry, { when });
}

function startNow(): void {
  const start = new Date();
  start.setHours(start.getHours() + 1, 0);
  const end = new Date(start);
  end.setHours(end.getHours() + 1);
  startEvent(`${localTime(start)}/${localTime(end)}`);
}

function shown(): Shown<Entry> {
  const { title, when, place, note, colour, colours } = words();
  return {
    title: titleOf,
    fields: {
      title: { label: title, input: 'text' },
      when: { label: when, input: 'choice', text: (value) => (value ? describeWhen(String(value)) : '') },
      place: { label: place, input: 'text' },
      note: { label: note, input: 'long' },
      colour: { label: colour, input: 'choice', text: (value) => colours[(value ?? 'blue') as Colour] },
    },
  };
}

function App() {
  return (
    <Frame
      title={words().app}
      icon={CalendarDays}
      collections={[replica]}
      shown={shown()}
      settings={<CountryChoice />}
    >
      <div class="calendar">
        <div class="find">
          <SearchField label={words().search} text={search} />
          <button type="button" class="main" onClick={startNow}>
            <Plus aria-hidden="true" /> {words().add}
          </button>
        </div>
        {search.value.trim() !== '' && <Found />}
        <Grid
          entries={entries.value}
          onNew={startEvent}
          onOpen={open}
          onMove={(id, when) => void move(id, when)}
        />
      </div>
      {openEvent.value !== undefined && (
        <EventDialog
          replica={replica}
          event={openEvent.value}
          onClose={() => {
            openEvent.value = undefined;
          }}
        />
      )}
      {openHoliday.value !== undefined && <HolidayDialog holiday={openHoliday.value} />}
    </Frame>
  );
}

function Found() {
  const wanted = search.value.normalize().toLowerCase().trim();
  const textOf = (entry: Entry) =>
    entry.kind === 'event'
      ? `${entry.title} ${entry.place ?? ''} ${entry.note ?? ''}`
      : Object.values(entry.name).join(' ');
  const found = entries.value
    .filter((entry) => textOf(entry).normalize().toLowerCase().includes(wanted))
    .toSorted((one, other) => endsOf(one)[0].localeCompare(endsOf(other)[0]))
    .slice(0, foundMax);
  return (
    <ul class="found">
      {found.length === 0 && <li class="quiet">{words().notFound}</li>}
      {found.map((entry) => (
        <li key={entry._id}>
          <button type="button" class="plain" onClick={() => open(entry._id)}>
            <strong>{titleOf(entry)}</strong> <small>{describeWhen(endsOf(entry).join('/'))}</small>
          </button>
        </li>
      ))}
    </ul>
  );
}

function HolidayDialog({ holiday }: { readonly holiday: Holiday }) {
  const dialog = useRef<HTMLDialogElement>(null);
  return (
    <Dialog
      title={titleOf(holiday)}
      reference={dialog}
      isOpen
      onClose={() => {
        openHoliday.value = undefined;
      }}
    >
      <p>{describeWhen(endsOf(holiday).join('/'))}</p>
      <p class="quiet">
        {words().holiday}: {new Intl.DisplayNames(language.value, { type: 'region' }).of(holiday.country)}
      </p>
    </Dialog>
  );
}

function CountryChoice() {
  return (
    <label>
      {words().holidays}
      <select value={country} onChange={({ currentTarget }) => chooseCountry(currentTarget.value)}>
        {countriesIn(language.value).map(([code, name]) => (
          <option key={code} value={code}>
            {name}
          </option>
        ))}
      </select>
    </label>
  );
}

startApp(App, () => words().app);

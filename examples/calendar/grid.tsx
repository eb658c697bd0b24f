/** The days with their entries, drawn by FullCalendar. */

import { Calendar, type EventInput } from '@fullcalendar/core';
import ko from '@fullcalendar/core/locales/ko';
import dayGridPlugin from '@fullcalendar/daygrid';
import interactionPlugin from '@fullcalendar/interaction';
import listPlugin from '@fullcalendar/list';
import timeGridPlugin from '@fullcalendar/timegrid';
import { ChevronLeft, ChevronRight } from 'lucide-preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Stored } from '../shared/collection.ts';
import { language } from '../shared/language.ts';
import { addDays, type Entry, endsOf, isAllDay, isEvent, localTime, titleOf } from './entries.ts';
import { words } from './words.ts';

const views = ['dayGridMonth', 'timeGridWeek', 'listMonth'] as const;
type View = (typeof views)[number];

interface GridProps {
  readonly entries: readonly Stored<Entry>[];
  /** A day or a range was chosen for a new event. */
  readonly onNew: (when: string) => void;
  readonly onOpen: (id: string) => void;
  /** An event was dragged. */
  readonly onMove: (id: string, when: string) => void;
}

export function Grid({ entries, ...handlers }: GridProps) {
  const place = useRef<HTMLDivElement>(null);
  const calendar = useRef<Calendar>(null);
  const latest = useRef(handlers);
  latest.current = handlers;
  const [view, setView] = useState<View>('dayGridMonth');
  const [title, setTitle] = useState('');

  useEffect(() => {
    const made = new Calendar(place.current!, {
      plugins: [dayGridPlugin, timeGridPlugin, listPlugin, interactionPlugin],
      locales: [ko],
      headerToolbar: false,
      height: '100%',
      dayMaxEvents: true,
      fixedWeekCount: false,
      nowIndicator: true,
      selectable: true,
      eventInteractive: true,
      scrollTime: '08:00',
      // Screen readers read what is in the day, not only its date.
      dayCellDidMount: ({ el }) => el.removeAttribute('aria-labelledby'),
      datesSet: ({ view }) => {
        setTitle(view.title);
        // A keyboard scrolls the hours of a week when something among them has the focus.
        place.current?.querySelector('.fc-timegrid-col[role=gridcell]')?.setAttribute('tabindex', '0');
      },
      select: ({ start, end, allDay }) => latest.current.onNew(whenOf(start, end, allDay)),
      eventClick: ({ event, jsEvent }) => {
        jsEvent.preventDefault();
        latest.current.onOpen(event.id);
      },
      eventChange: ({ event: { id, start, end, allDay } }) =>
        latest.current.onMove(id, whenOf(start!, end, allDay)),
    });
    made.render();
    calendar.current = made;
    return () => made.destroy();
  }, []);
  useEffect(() => {
    calendar.current?.setOption('locale', language.value);
    calendar.current?.setOption('noEventsText', words().nothing);
    calendar.current?.setOption('moreLinkContent', ({ num }) => words().more(num));
  }, [language.value]);
  useEffect(() => {
    calendar.current?.setOption('events', entries.map(inputOf));
  }, [entries]);

  return (
    <div class="grid">
      <div class="tools">
        <h2 aria-live="polite">{title}</h2>
        <button
          type="button"
          class="icon"
          aria-label={words().previous}
          onClick={() => calendar.current?.prev()}
        >
          <ChevronLeft aria-hidden="true" />
        </button>
        <button type="button" class="icon" aria-label={words().next} onClick={() => calendar.current?.next()}>
          <ChevronRight aria-hidden="true" />
        </button>
        <button type="button" onClick={() => calendar.current?.today()}>
          {words().today}
        </button>
        <fieldset class="views">
          <legend>{words().view}</legend>
          {views.map((name) => (
            <button
              key={name}
              type="button"
              aria-pressed={name === view}
              onClick={() => {
                setView(name);
                calendar.current?.changeView(name);
              }}
            >
              {words().views[name]}
            </button>
          ))}
        </fieldset>
      </div>
      <div ref={place} class="days" />
    </div>
  );
}

function inputOf(entry: Stored<Entry>): EventInput {
  const [start, end] = endsOf(entry);
  const allDay = !isEvent(entry) || isAllDay(entry.when);
  const kind = isEvent(entry) ? (entry.colour ?? 'blue') : `holiday ${entry.type}`;
  return {
    id: entry._id,
    title: titleOf(entry),
    start,
    // FullCalendar names the first day after the event.
    end: allDay ? addDays(end, 1) : end,
    allDay,
    editable: isEvent(entry),
    classNames: kind.split(' '),
  };
}

function whenOf(start: Date, end: Date | null, allDay: boolean): string {
  const first = localTime(start);
  const last = localTime(end ?? start);
  if (!allDay) return `${first}/${last}`;
  const [firstDay, lastDay] = [first.slice(0, 10), last.slice(0, 10)];
  return `${firstDay}/${end === null ? firstDay : addDays(lastDay, -1)}`;
}

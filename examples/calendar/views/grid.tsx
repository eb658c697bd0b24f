/** A month or a week, drawn by FullCalendar. People drag events in it. */

import 'fullcalendar/skeleton.css';
import 'fullcalendar/themes/classic/theme.css';
import './grid.css';
import { Calendar, type CalendarOptions, type EventChangeInfo, type EventInput } from 'fullcalendar';
import dayGridPlugin from 'fullcalendar/daygrid';
import interactionPlugin from 'fullcalendar/interaction';
import ko from 'fullcalendar/locales/ko';
import classicTheme from 'fullcalendar/themes/classic';
import timeGridPlugin from 'fullcalendar/timegrid';
import { useEffect, useRef } from 'preact/hooks';
import { mayWriteIn } from '../../shared/collection.ts';
import { language } from '../../shared/language.ts';
import { chooseDay, type Item, toneOf } from '../agenda.ts';
import { calendarOf, isStored, saveEvent } from '../database.ts';
import { clock, format } from '../describe.ts';
import { isSeries } from '../events/occurrences.ts';
import { addDays, convert, dayOf, deviceZone, endsOf, isAllDay, localTime } from '../events/times.ts';
import { open, openNew } from '../form/forms.ts';
import { words } from '../words.ts';

/** A day of the month has no room for more. The list of the day has all. */
const rowsMax = 3;

/** FullCalendar's own class names change with its releases, so the style sheet uses these. */
const classes: CalendarOptions = {
  scopeClass: 'grid-theme',
  viewClass: 'grid-view',
  dayHeaderInnerClass: ({ inPopover }) => !inPopover && 'grid-weekday',
  dayCellTopInnerClass: ({ isToday }) => isToday && 'grid-today',
  allDayHeaderInnerClass: 'grid-hour',
  slotHeaderInnerClass: 'grid-hour',
  eventClass: 'grid-event',
  blockEventClass: 'grid-block',
  rowEventClass: ({ isStart }) => !isStart && 'grid-continued',
  eventInnerClass: 'grid-text',
  eventTimeClass: 'grid-time',
  rowEventTitleClass: 'grid-title',
  listItemEventTitleClass: 'grid-title',
  columnEventTitleClass: ({ isShort }) => !isShort && 'grid-lines',
  moreLinkClass: 'grid-more',
};

interface GridProps {
  readonly view: 'month' | 'week';
  readonly day: string;
  readonly items: readonly Item[];
}

export function Grid({ view, day, items }: GridProps) {
  const place = useRef<HTMLDivElement>(null);
  const calendar = useRef<Calendar>(null);
  useEffect(() => {
    const made = makeCalendar(place.current!, view);
    calendar.current = made;
    return () => made.destroy();
  }, [view, language.value]);
  useEffect(() => {
    const startOf = (index: number) => dayOf(items[index]?.local ?? '');
    // One event too many makes the link "More". Long events are needed on their other days.
    const drawn = items.filter(
      ({ local }, index) =>
        view === 'week' || dayOf(endsOf(local)[1]) > startOf(index) || startOf(index - rowsMax - 1) !== startOf(index),
    );
    const made = calendar.current!;
    made.batchRendering(() => {
      made.gotoDate(day);
      made.setOption('events', drawn.map(inputOf));
      if (!made.el.hasChildNodes()) made.render();
    });
  }, [view, language.value, day, items]);
  return (
    <div class="grid">
      <div ref={place} />
    </div>
  );
}

function makeCalendar(place: HTMLElement, view: GridProps['view']): Calendar {
  // FullCalendar gives the time on the clock as if it were UTC.
  const timeOf = (marker: Date) => marker.toISOString().slice(0, 16);
  return new Calendar(place, {
    ...classes,
    plugins: [dayGridPlugin, timeGridPlugin, interactionPlugin, classicTheme],
    initialView: view === 'month' ? 'dayGridMonth' : 'timeGridWeek',
    locales: [ko],
    locale: language.value,
    headerToolbar: false,
    height: '100%',
    dayMaxEvents: rowsMax,
    fixedWeekCount: false,
    nowIndicator: true,
    selectable: true,
    eventInteractive: true,
    displayEventEnd: false,
    longPressDelay: 400,
    scrollTime: '07:45',
    scrollTimeReset: false,
    slotMinHeight: 19,
    eventColor: 'var(--tone)',
    allDayText: words().allDay,
    timedText: words().timed,
    closeHint: words().close,
    eventTimeFormat: ({ date }) => format(timeOf(date.marker), date.minute ? clock : { hour: 'numeric' }),
    slotHeaderFormat: ({ date }) => format(timeOf(date.marker), { hour: 'numeric' }),
    views: {
      week: {
        // A mere format would not do: FullCalendar drops the date from a narrow column.
        dayHeaderContent: ({ date, inPopover, text }) =>
          inPopover ? text : `${format(localTime(date), { weekday: 'short' })} ${date.getDate()}`,
      },
      month: {
        moreLinkContent: words().more,
        moreLinkHint: words().more,
        moreLinkClick: ({ date }) => {
          chooseDay(dayOf(localTime(date)));
          return 'dayGridMonth';
        },
        // The link chooses the day, and opens no window.
        moreLinkDidMount: ({ el }) => el.removeAttribute('aria-haspopup'),
      },
    },
    // A keyboard scrolls the hours of a week when something among them has the focus.
    dayLaneDidMount: ({ el, dow }) => dow === 0 && el.setAttribute('tabindex', '0'),
    // The click that ends the choice is still to come. It would count as a click beside the form, and close it.
    select: (range) => setTimeout(openNew, 0, whenOf(range)),
    eventClick: ({ event }) => {
      const item: Item = event.extendedProps.item;
      if (isStored(item.event)) open(item);
      else chooseDay(item.day);
    },
    eventChange: move,
  });
}

function inputOf(item: Item): EventInput {
  const [start, end] = endsOf(item.local);
  const allDay = isAllDay(start);
  return {
    item,
    title: item.title || words().untitled,
    start,
    // FullCalendar names the first day after the event.
    end: allDay ? addDays(end, 1) : end,
    allDay,
    className: toneOf(item),
    editable: isStored(item.event) && mayWriteIn(calendarOf(item.event)),
  };
}

async function move({ event: dragged, revert }: EventChangeInfo): Promise<void> {
  const { event, day, zone }: Item = dragged.extendedProps.item;
  const when = convert(whenOf(dragged), { from: deviceZone, to: zone });
  try {
    await saveEvent(calendarOf(event), { event, day, changes: { when } }, isSeries(event) ? 'this' : 'all');
  } catch (error) {
    revert();
    throw error;
  }
}

function whenOf({ start, end, allDay }: { start: Date | null; end: Date | null; allDay: boolean }): string {
  const [first, last] = [localTime(start!), localTime(end ?? start!)];
  return allDay ? `${dayOf(first)}/${addDays(dayOf(last), end ? -1 : 0)}` : `${first}/${last}`;
}

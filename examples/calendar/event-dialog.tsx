/** Makes, changes and deletes one event. */

import { useRef, useState } from 'preact/hooks';
import type { Collection } from '../shared/collection.ts';
import { Dialog } from '../shared/dialog.tsx';
import { type CalendarEvent, colours, type Entry, isAllDay, type StoredEvent } from './entries.ts';
import { words } from './words.ts';

/** An event that exists, or the beginning of a new one. */
export type OpenEvent = StoredEvent | CalendarEvent;

interface EventDialogProps {
  readonly replica: Collection<Entry>;
  readonly event: OpenEvent;
  readonly onClose: () => void;
}

export function EventDialog({ replica, event, onClose }: EventDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [draft, setDraft] = useState<CalendarEvent>(event);
  const [hasWrongOrder, setWrongOrder] = useState(false);

  const change = (fields: Partial<CalendarEvent>) => setDraft({ ...draft, ...fields });
  const save = async () => {
    const [start = '', end = ''] = draft.when.split('/');
    if (end < start) return setWrongOrder(true);
    if ('_id' in event) await replica.save(event, changesOf(event, draft));
    else await replica.add(draft);
    dialog.current?.close();
  };
  return (
    <Dialog title={'_id' in event ? event.title : words().add} reference={dialog} isOpen onClose={onClose}>
      <form
        onSubmit={(submitted) => {
          submitted.preventDefault();
          void save();
        }}
      >
        <label>
          {words().title}
          <input
            required
            value={draft.title}
            onInput={({ currentTarget }) => change({ title: currentTarget.value })}
          />
        </label>
        <WhenFields when={draft.when} onChange={(when) => change({ when })} />
        {hasWrongOrder && (
          <p class="error" role="alert">
            {words().endsBefore}
          </p>
        )}
        <label>
          {words().place}
          <input
            value={draft.place ?? ''}
            onInput={({ currentTarget }) => change({ place: currentTarget.value })}
          />
        </label>
        <label>
          {words().note}
          <textarea
            rows={3}
            value={draft.note ?? ''}
            onInput={({ currentTarget }) => change({ note: currentTarget.value })}
          />
        </label>
        <label>
          {words().colour}
          <select
            value={draft.colour ?? 'blue'}
            onChange={({ currentTarget }) =>
              change({ colour: colours[currentTarget.selectedIndex] ?? 'blue' })
            }
          >
            {colours.map((colour) => (
              <option key={colour} value={colour}>
                {words().colours[colour]}
              </option>
            ))}
          </select>
        </label>
        <footer>
          <button type="submit" class="main">
            {words().save}
          </button>
          {'_id' in event && (
            <button
              type="button"
              class="danger"
              onClick={() => void replica.database.remove(event).then(() => dialog.current?.close())}
            >
              {words().remove}
            </button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}

function changesOf(event: CalendarEvent, draft: CalendarEvent): Partial<CalendarEvent> {
  const names = Object.keys(draft) as (keyof CalendarEvent)[];
  return Object.fromEntries(
    names.filter((name) => draft[name] !== event[name]).map((name) => [name, draft[name]]),
  );
}

interface WhenProps {
  readonly when: string;
  readonly onChange: (when: string) => void;
}

function WhenFields({ when, onChange }: WhenProps) {
  const [start = '', end = ''] = when.split('/');
  const allDay = isAllDay(when);
  const type = allDay ? 'date' : 'datetime-local';
  const day = (text: string) => text.slice(0, 10);
  const switchTo = (isWhole: boolean) =>
    onChange(isWhole ? `${day(start)}/${day(end)}` : `${day(start)}T09:00/${day(end)}T10:00`);
  return (
    <>
      <label class="check">
        <input
          type="checkbox"
          checked={allDay}
          onChange={({ currentTarget }) => switchTo(currentTarget.checked)}
        />
        {words().allDay}
      </label>
      <div class="pair">
        <label>
          {words().start}
          <input
            required
            type={type}
            value={start}
            onInput={({ currentTarget: { value } }) => onChange(`${value}/${end < value ? value : end}`)}
          />
        </label>
        <label>
          {words().end}
          <input
            required
            type={type}
            value={end}
            onInput={({ currentTarget }) => onChange(`${start}/${currentTarget.value}`)}
          />
        </label>
      </div>
      {!allDay && <p class="quiet">{words().noZone}</p>}
    </>
  );
}

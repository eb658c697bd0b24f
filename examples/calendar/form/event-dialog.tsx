/** Makes, changes and deletes one event, or a part of a series. */

import './form.css';
import type { RenderableProps } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { mayWriteIn, usePermission } from '../../shared/collection.ts';
import { Dialog } from '../../shared/dialog.tsx';
import { ReadOnly } from '../../shared/notices.tsx';
import { PlaceChoice } from '../../shared/places/sharing.tsx';
import { toast } from '../../shared/toast.tsx';
import { inNewTab, webLink } from '../../shared/web-links.ts';
import { chooseDay } from '../agenda.ts';
import { common, isStored, places, removeEvent, saveEvent } from '../database.ts';
import { type Colour, differences } from '../events/event.ts';
import { isSeries } from '../events/occurrences.ts';
import { ruleFrom } from '../events/rules.ts';
import { detailsAt, firstKeyOf, usualAt } from '../events/segments.ts';
import { type Changes, ruleOf, type Scope, scopesOf } from '../events/series.ts';
import { convert, dayOf, deviceZone, endsOf } from '../events/times.ts';
import { words } from '../words.ts';
import { Choice, Input } from './fields.tsx';
import { type Form, forget, keep, openForm, show, unsavedForms } from './forms.ts';
import { RepeatFields } from './repeat-fields.tsx';
import { ReminderFields, WhenFields } from './time-fields.tsx';

/** An invitation has the link to its meeting first, and many others behind it. */
const linksMax = 3;

const valueIn = ({ event, day, changes }: Form) => ({ ...detailsAt(event, day), ...changes });

function change(fields: Changes): void {
  const form = openForm.value!;
  const next = { ...form.changes, ...fields };
  if (fields.when && next.repeat && dayOf(fields.when) !== dayOf(valueIn(form).when)) {
    next.repeat = ruleFrom(next.repeat, dayOf(fields.when));
  }
  const changes = differences<Changes>(
    { ...detailsAt(form.event, form.day), repeat: ruleOf({ ...form, changes: { when: next.when } }) },
    next,
  );
  const changed = { ...form, changes, version: form.version + 1 };
  show(changed);
  void (Object.keys(changes).length > 0 ? keep(changed) : forget(form));
}

function chooseCalendar(calendar: string): void {
  places.choose(calendar);
  show({ ...openForm.value!, calendar });
  change({});
}

export function EventDialog({ form }: { readonly form: Form }) {
  const { event, day } = form;
  const dialog = useRef<HTMLDialogElement>(null);
  const isWriting = useRef(false);
  const [wanted, setWanted] = useState('');
  const [failure, setFailure] = useState('');
  // The person may have lost the calendar since the form was begun.
  const calendar = places.find(form.calendar ?? common.key) ?? places.own;
  const refusal = usePermission(calendar, isStored(event) ? event : { ...event, title: words().add });
  const scopes = scopesOf(form);
  const scope: Scope = scopes.find((each) => each === wanted) ?? scopes[0]!;

  const finish = async (write: typeof saveEvent) => {
    if (isWriting.current) return;
    isWriting.current = true;
    try {
      await write(calendar, form, scope);
      await forget(form);
      dialog.current?.close();
    } catch (error) {
      isWriting.current = false;
      setFailure((error as Error).message);
    }
  };
  const submit = (submitted: Event) => {
    submitted.preventDefault();
    const { when, zone } = valueIn(form);
    const [start, end] = endsOf(when);
    if (end < start) return dialog.current?.querySelector<HTMLElement>('.times label + label input')?.focus();
    chooseDay(dayOf(convert(start, { from: zone, to: deviceZone })));
    void finish(saveEvent);
  };
  const title = isStored(event) ? detailsAt(event, day).title || words().untitled : words().add;
  return (
    <Dialog title={title} reference={dialog} isOpen onClose={() => openForm.value?.key === form.key && show(undefined)}>
      {/* A person who opens an event wants to read it, and a focused field would bring up the phone's keyboard. */}
      <form class="event" tabIndex={-1} autofocus={isStored(event)} onSubmit={submit}>
        <ReadOnly reason={refusal} />
        <Fields form={form} readOnly={refusal !== undefined}>
          <PlaceChoice
            label={words().app}
            among={places.all.value.filter(mayWriteIn)}
            place={calendar}
            disabled={isStored(event)}
            onChange={chooseCalendar}
          />
        </Fields>
        {refusal === undefined && (
          <footer>
            {failure && (
              <p class="error" role="alert">
                {failure}
              </p>
            )}
            {isSeries(event) && (
              <Choice
                label={words().scope}
                value={scope}
                options={scopes.map((each) => [each, words().scopes[each]] as const)}
                onChange={setWanted}
              />
            )}
            <button type="submit" class="main">
              {words().save}
            </button>
            {isStored(event) && (
              <button type="button" class="danger" onClick={() => finish(removeEvent)}>
                {words().remove}
              </button>
            )}
          </footer>
        )}
      </form>
    </Dialog>
  );
}

function Fields({ form, readOnly, children }: RenderableProps<{ readonly form: Form; readonly readOnly: boolean }>) {
  const value = valueIn(form);
  return (
    <>
      <Input
        required
        readOnly={readOnly}
        label={words().title}
        value={value.title}
        onChange={(title) => change({ title })}
      />
      {children}
      <fieldset disabled={readOnly}>
        <WhenFields value={value} onChange={change} />
        <RepeatFields
          rule={ruleOf(form)}
          day={dayOf(value.when)}
          earliestEnd={
            form.changes.repeat &&
            dayOf((isSeries(form.event) ? usualAt(form.event, firstKeyOf(form.event)) : value).when)
          }
          onChange={(repeat) => change({ repeat })}
        />
      </fieldset>
      <Input readOnly={readOnly} label={words().place} value={value.place} onChange={(place) => change({ place })} />
      <label>
        {words().note}
        <textarea
          readOnly={readOnly}
          value={value.note ?? ''}
          onInput={({ currentTarget }) => change({ note: currentTarget.value })}
        />
      </label>
      {[...new Set(`${value.place} ${value.note}`.match(webLink))].slice(0, linksMax).map((href) => (
        <a key={href} href={href} {...inNewTab}>
          {href}
        </a>
      ))}
      <fieldset disabled={readOnly}>
        <Choice
          label={words().colour}
          value={value.colour ?? 'blue'}
          options={Object.entries(words().colours)}
          onChange={(colour) => change({ colour: colour as Colour })}
        />
        <ReminderFields value={value} onChange={change} />
      </fieldset>
      {Boolean(value.reminders?.length) && <small>{words().reminderHint}</small>}
    </>
  );
}

export function UnsavedForms() {
  const discard = (form: Form) => forget(form).then(() => toast(words().deleted, () => keep(form)));
  return unsavedForms.value
    .filter(({ key }) => key !== openForm.value?.key)
    .map((form) => (
      <div key={form.key} class="notice" role="status">
        <p>
          {words().unsaved} <strong>{valueIn(form).title || words().untitled}</strong>
        </p>
        <button type="button" onClick={() => show(form)}>
          {words().resume}
        </button>
        <button type="button" onClick={() => discard(form)}>
          {words().discard}
        </button>
      </div>
    ));
}

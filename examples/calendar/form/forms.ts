/**
 * The open form, and those that a person left without saving. Others see an event after "Save", so a form stays on this device.
 * Each letter goes to two places: localStorage has it at once, which a closing tab needs, but writes to the disk seconds later.
 * IndexedDB outlives a killed browser.
 */

import { signal } from '@preact/signals';
import { createStore, del, set, values } from 'idb-keyval';
import { user } from '../../shared/device.ts';
import { newId } from '../../shared/person.ts';
import type { Item } from '../agenda.ts';
import { calendarOf, common, isStored } from '../database.ts';
import type { Edit } from '../events/series.ts';
import { dayOf, deviceZone } from '../events/times.ts';

export interface Form extends Edit {
  readonly key: string;
  readonly user: string | undefined;
  /** The key of the event's place. A form without one is for the common calendar. */
  readonly calendar?: string;
  /** Counts the changes, to tell the newer of two copies. */
  readonly version: number;
}

const prefix = 'calendar.form ';
const store = createStore('calendar-forms', 'forms');

export const openForm = signal<Form>();
export const unsavedForms = signal<readonly Form[]>([]);

export function open({ event, day }: Pick<Item, 'event' | 'day'>): void {
  const calendar = calendarOf(event).key;
  const isSame = (form: Form) =>
    (form.calendar ?? common.key) === calendar &&
    isStored(event) &&
    isStored(form.event) &&
    form.event._id === event._id &&
    form.day === day;
  show(
    unsavedForms.value.find(isSame) ?? {
      event,
      day,
      changes: {},
      key: prefix + newId(),
      user,
      calendar,
      version: 0,
    },
  );
}

export function openNew(when: string): void {
  open({ event: { kind: 'event', title: '', when, zone: deviceZone }, day: dayOf(when) });
}

export function show(form: Form | undefined): void {
  openForm.value = form;
}

/** @throws AggregateError when neither place has room */
export async function keep(form: Form): Promise<void> {
  unsavedForms.value = [...unsavedForms.value.filter(({ key }) => key !== form.key), form];
  const atOnce = async () => localStorage.setItem(form.key, JSON.stringify(form));
  await Promise.any([atOnce(), set(form.key, form, store)]);
}

export async function forget({ key }: Form): Promise<void> {
  unsavedForms.value = unsavedForms.value.filter((form) => form.key !== key);
  await del(key, store);
  localStorage.removeItem(key);
}

async function load(): Promise<void> {
  const copies = await values<Form>(store);
  for (const [key, text] of Object.entries(localStorage)) if (key.startsWith(prefix)) copies.push(JSON.parse(text));
  const latest = new Map(copies.sort((one, other) => one.version - other.version).map((form) => [form.key, form]));
  unsavedForms.value = [...latest.values()].filter((form) => (form.user ?? user) === user);
}

void load();
addEventListener('storage', ({ key }) => key?.startsWith(prefix) && load());

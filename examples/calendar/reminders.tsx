/** Reminds of events while the page is open. A reminder that came due earlier shows at the next start, until its event is over. */

import { computed, effect, signal } from '@preact/signals';
import { Bell } from 'lucide-preact';
import { type Item, itemsWithin, keyOf, now, today } from './agenda.ts';
import { describeWhen } from './describe.ts';
import { addDays, addMinutes, endsOf, isAllDay, minutesBetween } from './events/times.ts';
import { words } from './words.ts';

const daysAhead = 31;
const lateMinutes = 15;
const shownMax = 3;
const rememberedMax = 500;
const storageKey = 'calendar.reminded';

type Reminded = Readonly<Record<string, 'rung' | 'dismissed'>>;
const read = (): Reminded => JSON.parse(localStorage.getItem(storageKey) ?? '{}');
const reminded = signal(read());
addEventListener('storage', ({ key }) => {
  if (key === storageKey) reminded.value = read();
});

function remember(key: string, state: Reminded[string]): void {
  reminded.value = Object.fromEntries([...Object.entries(read()).slice(-rememberedMax), [key, state]]);
  localStorage.setItem(storageKey, JSON.stringify(reminded.peek()));
}

const reader = computed(() =>
  itemsWithin([today.value, addDays(today.value, daysAhead)], ({ reminders, exceptions }) =>
    Boolean(reminders?.length || exceptions),
  ),
);
const coming = computed(() => reader.value());
const due = computed(() =>
  coming.value.flatMap((item) => {
    const [start, end] = endsOf(item.local);
    const passed = item.reminders?.filter((minutes) => minutes >= minutesBetween(now.value, start)) ?? [];
    if (passed.length === 0 || (!isAllDay(end) && addMinutes(end, lateMinutes) < now.value)) return [];
    // A moved event, and each further reminder, rings again.
    return [{ item, key: `${keyOf(item)} ${item.when} ${Math.min(...passed)}` }];
  }),
);

effect(() => {
  for (const { item, key } of due.value.slice(0, rememberedMax)) {
    if (key in reminded.peek()) continue;
    remember(key, 'rung');
    void notify(item, key);
  }
});

/** Phones allow notifications only through a service worker. The tag makes those of several tabs one. */
async function notify(item: Item, tag: string): Promise<void> {
  if (globalThis.Notification?.permission !== 'granted') return;
  const worker = await navigator.serviceWorker?.getRegistration();
  if (worker?.active) await worker.showNotification(item.title, { body: describeWhen(item), icon: 'icon.svg', tag });
}

export function Reminders() {
  const open = due.value.filter(({ key }) => reminded.value[key] !== 'dismissed');
  return open.slice(0, shownMax).map(({ item, key }) => (
    <div key={key} class="notice" role="alert">
      <Bell aria-hidden="true" />
      <p>
        <strong>{item.title}</strong> {describeWhen(item)}
      </p>
      <button type="button" onClick={() => remember(key, 'dismissed')}>
        {words().ok}
      </button>
    </div>
  ));
}

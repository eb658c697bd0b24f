/**
 * Plays a random story of mounts, changes of props, keystrokes, writes and sign-ins. The laws:
 *
 * 1. No render shows data of another id, database or person, or a revoked URL.
 * 2. No change of a draft is lost.
 * 3. At the end the screen equals the database.
 * 4. Nothing stays open when the components have gone.
 */

import { memo, useLayoutEffect } from 'react';
import {
  useAttachment,
  useDocument,
  useDraft,
  useLive,
  usePresence,
  useSharedText,
} from '../../src/sdk/react/react.ts';
import { client, database, device, held, type Row, render, signIn } from './page.tsx';
import type { CardProps, Step } from './story-steps.ts';

const ids = ['x', 'y'];
export const violations: string[] = [];
/** The last of the databases is on no node, so each person has other documents in it. */
let names: readonly string[];
let people: readonly string[];
let remote: ReturnType<typeof client>;
const cards = new Map<number, CardProps>();
const changers = new Map<number, (field: string) => void>();
const typed: { readonly field: string; readonly id: string; readonly name: string; readonly user: string }[] = [];
const firstPlaces = new Map<unknown, string>();

const stampOf = (name: string) => (name === names.at(-1) ? `${name} ${device.user}` : name);

const Card = memo(function Card({ slot, ...props }: CardProps & { slot: number }) {
  const [name, id] = [names[props.database]!, ids[props.id]!];
  const rows = useLive(database(name), { selector: { column: props.column }, sort: ['_id'] }, { keep: props.keep });
  const { document } = useDocument(database(name), id);
  const { change, value } = useDraft(database(name), id);
  const { text } = useSharedText(database(name), id);
  const { url } = useAttachment(database(name), document, 'file');
  usePresence(device, database(name), { id });

  const place = `${name} ${id} ${device.user}`;
  const check = (holds: boolean, what: string) => holds || violations.push(`${what} at ${place}`);
  for (const each of [...(rows.documents ?? []), document, value])
    check((each?.stamp ?? stampOf(name)) === stampOf(name), `a document of ${each?.stamp}`);
  for (const each of [document, value]) check((each?._id ?? id) === id, 'another document');
  check(
    rows.isStale ? props.keep : (rows.documents ?? []).every(({ column }) => column === props.column),
    'other rows',
  );
  check(!url || held.urls.has(url), 'a revoked URL');
  check(!text?.doc.isDestroyed, 'a closed text');
  for (const each of [url, text]) {
    if (each && !firstPlaces.has(each)) firstPlaces.set(each, place);
    check(!each || firstPlaces.get(each) === place, 'the URL or text of another place');
  }
  useLayoutEffect(() => {
    const user = device.user!;
    changers.set(slot, (field) => {
      // The screen of the former person goes before the next keystroke can come.
      if (user !== device.user) return;
      change({ [field]: true });
      typed.push({ field, id, name, user });
    });
    return () => void changers.delete(slot);
  });
  const shown = [rows.documents?.map(({ _rev }) => _rev), rows.isStale, document?._rev, value?._rev, Boolean(text)];
  return (
    <p data-slot={slot} data-url={url}>
      {JSON.stringify(shown)}
    </p>
  );
});

const show = () => render([...cards].map(([slot, props]) => <Card key={slot} slot={slot} {...props} />));
const synced = () => Promise.all(names.slice(0, -1).map((name) => database(name).synced()));

export async function begin(urls: readonly string[], databases: readonly string[], subjects: readonly string[]) {
  [names, people, remote] = [databases, subjects, client(urls)];
  for (const person of people) {
    await signIn(person);
    for (const name of names)
      for (const _id of person === people[0] || name === names.at(-1) ? ids : [])
        await database(name).put({ _id, column: 0, stamp: stampOf(name) });
    await synced();
  }
}

let numbers = 0;

async function take(step: Step): Promise<unknown> {
  switch (step.kind) {
    case 'show':
      cards.set(step.slot, step.props);
      return show();
    case 'hide':
      cards.delete(step.slot);
      return show();
    case 'type':
      return changers.get(step.slot)?.(`typed${++numbers}`);
    case 'move':
    case 'attach': {
      const [name, id] = [names[step.database]!, ids[step.id]!];
      if (step.kind === 'attach') {
        const content = new Blob([`${++numbers}`], { type: 'text/plain' });
        await database(name).unsentEdits();
        return database(name)
          .attach((await database(name).get(id))!, 'file', content)
          .catch((error) => {
            if (error.status !== 409) throw error;
          });
      }
      const writer = name === names.at(-1) ? database(name) : remote.database<Row>(name);
      return writer.update(id, (now) => ({ ...now, column: step.column }));
    }
    case 'switch':
      return signIn(people.find((person) => !device.user!.endsWith(`:${person}`))!);
    case 'pause':
      return new Promise((resolve) => setTimeout(resolve, step.ms));
  }
}

export async function play(steps: readonly Step[]): Promise<void> {
  for (const step of steps) await take(step);
}

/** The cards as they are, and as they should be. */
export async function screenAndDatabase() {
  await synced();
  const [screen, stored]: [unknown[], unknown[]] = [[], []];
  for (const [slot, props] of cards) {
    const name = names[props.database]!;
    const source = name === names.at(-1) ? database(name) : remote.database<Row>(name);
    const all = await Promise.all(ids.map(async (id) => (await source.get(id, { conflicts: true }))!));
    const rows = all.filter(({ column }) => column === props.column).map(({ _rev }) => _rev);
    const { _id, _rev, _conflicts = [] } = all[props.id]!;
    const { dataset, textContent } = document.querySelector<HTMLElement>(`[data-slot="${slot}"]`)!;
    // Two attachments of one name are a conflict, in which a draft stays at its person's side.
    const side = _conflicts.find((rev) => textContent!.includes(rev)) ?? _rev;
    stored.push([[rows, null, _rev, side, true], await (await source.attachment(_id, 'file'))?.text()]);
    const content = dataset.url && (await fetch(dataset.url).then((response) => response.text(), String));
    screen.push([JSON.parse(textContent!), content]);
  }
  return { screen, stored };
}

export function hideAll(): void {
  cards.clear();
  show();
}

export async function lostChanges() {
  const lost = [];
  for (const person of people) {
    await signIn(person);
    await synced();
    for (const each of typed)
      if (each.user === device.user && !(await database(each.name).get(each.id))?.[each.field]) lost.push(each);
  }
  return lost;
}

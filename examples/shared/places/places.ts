/**
 * The places in which a person keeps the documents of an app. Each is a database: a private one, and one for each group of people.
 * All are open, because a device sends only the edits of open databases.
 */

import { computed, effect, signal } from '@preact/signals';
import type { DatabaseOptions, SharedDatabase } from 'tercet/device';
import { placeKey, setPlace } from '../address.ts';
import { type Collection, type Edited, openCollection } from '../collection.ts';
import { tercet, user } from '../device.ts';
import { takeOver } from '../take-over.ts';
import { toast } from '../toast.tsx';
import { words } from './words.ts';

export interface Place<T extends object> extends Collection<T> {
  /** The name of the database, or `private`: a sign-in changes the name of that one. */
  readonly key: string;
  /** `common` is a database of the operator, for all people whom the operator lets in. `userdb` is from `--per-user`. */
  readonly kind: 'private' | 'shared' | 'common' | 'userdb';
}

export type Places<T extends object> = ReturnType<typeof openPlaces<T>>;

/** @param fixed databases that are made without the template */
export function openPlaces<T extends object>(
  template: string,
  options: DatabaseOptions<Edited<T>>,
  fixed: readonly Place<T>[] = [],
) {
  // The same id gives the same database on all devices of a person. Until the sign-in it stays on this device.
  const ownName = tercet.newDatabase(template, 'main');
  const own: Place<T> = { ...openCollection(ownName, options), key: 'private', kind: 'private' };
  const opened = new Map<string, Place<T>>();
  const shared = signal<readonly Place<T>[]>();
  const gone = signal<{ readonly key: string }>();
  // Only a new tab starts at the last choice. Otherwise another tab could turn a private page into a public one.
  if (placeKey.value === null) setPlace(localStorage.getItem(`${template}.place`) ?? '');

  function placeFor({ name, right, title }: SharedDatabase): Place<T> {
    const place = opened.get(name) ?? { ...openCollection(name, options), key: name, kind: 'shared' };
    opened.set(name, place);
    place.right.value = right;
    place.title.value = title;
    return place;
  }

  async function follow() {
    for await (const databases of tercet.shared(template)) {
      const before = shared.value ?? [];
      shared.value = databases.filter(({ name }) => name !== own.database.name).map(placeFor);
      // The page is about to start again for another person.
      if (tercet.user !== user) continue;
      for (const place of before.filter(({ key }) => !find(key))) {
        // With the right `none`, the notice of the refused edits has said it.
        if (place.right.value !== 'none') toast(words().gone(labelOf(place)));
        gone.value = { key: place.key };
      }
    }
  }

  function choose(key: string): void {
    setPlace(key);
    localStorage.setItem(`${template}.place`, key);
  }

  // A computed value tells of a change only when there is one, and `sync` changes with each edit.
  const inUse = fixed.map((place) => computed(() => isInUse(place)));
  const all = computed(() => [own, ...fixed.filter((_, at) => inUse[at]!.value), ...(shared.value ?? [])]);
  const find = (key: string | null) => all.value.find((place) => place.key === key);
  const isLoaded = signal(false);
  effect(() => {
    if (shared.value && [...fixed, ...all.value].every((place) => place.isLoaded.value)) isLoaded.value = true;
  });
  void follow();
  return {
    own,
    all,
    find,
    /** Undefined until the person has chosen a place, and when that place is gone. */
    chosen: computed(() => find(placeKey.value)),
    /** The shared place that the person has lost last. */
    gone,
    /** Whether the device has read the places from its disk. */
    isLoaded,
    /** The places whose sync counts. A lost place has a notice of its own, and a person need not use the private one. */
    syncing: computed(() => {
      const others = [
        ...all.value.filter((place) => place !== own && place.right.value !== 'none'),
        ...fixed.filter((place) => place.sync.value.state === 'connecting' && !find(place.key)),
      ];
      const { state, unsent } = own.sync.value;
      const isUnused = unsent === 0 && (state === 'signed-out' || state === 'denied');
      return isUnused && others.length > 0 ? others : [own, ...others];
    }),
    choose,
    async create(title: string): Promise<void> {
      const name = tercet.newDatabase(template);
      await placeFor({ name, template, right: 'manage', title }).database.setTitle(title);
      choose(name);
    },
  };
}

/** Nodes need not have a fixed database, or may keep the person out. Its documents on this device stay in sight. */
function isInUse<T extends object>({ kind, documents, sync }: Place<T>): boolean {
  const { isFilled, refused, state, unsent } = sync.value;
  if (documents.value.length + refused.length + unsent > 0) return true;
  return kind === 'common' && state !== 'denied' && (isFilled || state === 'syncing');
}

export function commonPlace<T extends object>(name: string, options: DatabaseOptions<Edited<T>>): Place<T> {
  const create = { strategy: 'multi-leader', resolver: options.resolver } as const;
  const collection = openCollection<T>(name, { create, ...options });
  void takeOver(name, collection.database);
  return { ...collection, key: name, kind: 'common' };
}

export function labelOf<T extends object>({ kind, label, title }: Place<T>): string {
  return (kind === 'shared' && (title.value ?? label.value)) || words().kinds[kind];
}

/** The memos of all places. The first line is the title. */

import { computed } from '@preact/signals';
import { userDatabase } from 'tercet/device';
import { openCollection, type Stored } from '../shared/collection.ts';
import { user } from '../shared/device.ts';
import { latestEdit } from '../shared/person.ts';
import { commonPlace, openPlaces, type Place } from '../shared/places/places.ts';
import type { Trashable } from '../shared/text/trash.ts';
import { words } from './words.ts';

export const colours = ['none', 'yellow', 'green', 'blue', 'pink'] as const;
export type Colour = (typeof colours)[number];

export interface Memo extends Trashable {
  readonly colour?: Colour;
  readonly pinned?: boolean;
}

export interface PlacedMemo {
  readonly place: Place<Memo>;
  readonly memo: Stored<Memo>;
}

const options = { resolver: 'text', upgrade } as const;
const fixed = [commonPlace<Memo>('notes', options)];
// Private memos may also be in the database of `--per-user`, among the documents of other apps.
if (user !== undefined) {
  const selector = { _id: { $beginsWith: 'private-memo~' } };
  fixed.push({
    ...openCollection(userDatabase(user), { ...options, selector }),
    key: 'userdb',
    kind: 'userdb',
  });
}

export const places = openPlaces<Memo>('memo', options, fixed);
/** New memos go here. */
export const chosen = computed(() => places.chosen.value ?? places.own);

/** Pinned ones first, then the latest. */
export const memos = computed((): readonly PlacedMemo[] =>
  places.all.value
    .flatMap((place) => place.documents.value.map((memo) => ({ place, memo, rank: rankOf(memo) })))
    .sort((one, other) => Number(one.rank < other.rank) - Number(one.rank > other.rank)),
);

function rankOf({ pinned, edited }: Stored<Memo>): string {
  return `${pinned ? 1 : 0}${latestEdit(edited)?.at ?? ''}`;
}

/** Some stored memos have their title in a member of its own. */
function upgrade({ title, ...memo }: Stored<Memo> & { readonly title?: string }): Stored<Memo> {
  return { ...memo, text: [title, memo.text].filter(Boolean).join('\n') };
}

/** Two places can have one id: an edit that was not sent before a move brings the memo back. */
export function addressOf(place: Place<Memo>, id: string): string {
  return `${id}~in~${place.key}`;
}

/** The place that has this memo, or will have it. An address without a place means the chosen one first. */
export function memoAt(address: string) {
  const [, id = address, key] = /^(.+)~in~(.+)$/.exec(address) ?? [];
  const named = key === undefined ? chosen.value : places.find(key);
  const home = [named, ...places.all.value].find((place) => place?.documents.value.some(({ _id }) => _id === id));
  const place = home ?? named;
  return place && { place, id, isStored: home !== undefined };
}

/** The first lines that have words, with boxes in place of the marks of a checklist. */
export function linesOf({ text = '' }: Memo): readonly string[] {
  const start = text.trimStart().slice(0, 400);
  return start
    .replace(/^- \[ +\] /gm, '☐\u00a0')
    .replace(/^- \[[ x]+\] /gim, '✓\u00a0')
    .split(/\s*\n\s*/);
}

export function titleOf(memo: Memo): string {
  return linesOf(memo)[0] || words().untitled;
}

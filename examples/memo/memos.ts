/** Shared memos are in the database `notes`, and private ones in the person's own database. The first line is the title. */

import { computed } from '@preact/signals';
import { userDatabase } from 'tercet/device';
import { type Collection, openCollection, type Stored } from '../shared/collection.ts';
import { user } from '../shared/device.ts';
import { latestEdit, newId, withEdit } from '../shared/person.ts';
import type { Trashable } from '../shared/text/trash.ts';
import { words } from './words.ts';

export const colours = ['none', 'yellow', 'green', 'blue', 'pink'] as const;
export type Colour = (typeof colours)[number];

export interface Memo extends Trashable {
  readonly colour?: Colour;
  readonly pinned?: boolean;
}

export const shared = openCollection<Memo>('notes', { resolver: 'text', upgrade });

/** Other apps may use the person's database, too. The prefix also tells from an address where its memo is. */
const privatePrefix = 'private-memo~';
const own =
  user === undefined
    ? undefined
    : openCollection<Memo>(userDatabase(user), {
        resolver: 'text',
        selector: { _id: { $beginsWith: privatePrefix } },
        create: undefined,
      });

/** Nodes without `--per-user` have no place for private memos. */
export const hasPrivate = computed(
  () => own !== undefined && (own.sync.value.state !== 'denied' || own.documents.value.length > 0),
);
export const collections = computed(() => (own && hasPrivate.value ? [shared, own] : [shared]));

/** Pinned ones first, then the latest. */
export const memos = computed(() =>
  collections.value
    .flatMap(({ documents }) => documents.value)
    .map((memo) => ({ memo, rank: `${memo.pinned ? 1 : 0}${latestEdit(memo.edited)?.at ?? ''}` }))
    .sort((one, other) => Number(one.rank < other.rank) - Number(one.rank > other.rank))
    .map(({ memo }) => memo),
);

/** Some stored memos have their title in a member of its own. */
function upgrade({ title, ...memo }: Stored<Memo> & { readonly title?: string }): Stored<Memo> {
  return { ...memo, text: [title, memo.text].filter(Boolean).join('\n') };
}

export function isPrivate(id: string): boolean {
  return id.startsWith(privatePrefix);
}

export function collectionOf(id: string): Collection<Memo> | undefined {
  return isPrivate(id) ? own : shared;
}

export function newMemoId(place: 'private' | 'shared'): string {
  return (place === 'private' ? privatePrefix : '') + newId();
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

/** Shares a private memo, or makes a shared one private. Its history stays behind: it has deleted words. @returns the new id */
export async function move(id: string): Promise<string> {
  const _id = newMemoId(isPrivate(id) ? 'shared' : 'private');
  const from = collectionOf(id)!.database;
  const memo = await from.get(id);
  if (memo === undefined) return _id;
  const { text, colour, pinned } = memo;
  // In this order a tab that closes in between leaves two memos, and never none.
  await collectionOf(_id)!.database.put({ _id, text, colour, pinned, edited: withEdit(undefined) });
  await from.remove(memo);
  return _id;
}

export async function removeForGood(trashed: readonly Stored<Memo>[]): Promise<void> {
  await Promise.all(trashed.map((memo) => collectionOf(memo._id)!.database.remove(memo)));
}

/**
 * The pages of the wiki, by their names. A page keeps its id `page~FIRST NAME` when it is renamed. So its history stays, and
 * the words of somebody who writes offline at that moment still reach it.
 */

import { computed, effect } from '@preact/signals';
import { go, placeKey } from '../shared/address.ts';
import type { Stored } from '../shared/collection.ts';
import { personName, withEdit } from '../shared/person.ts';
import { commonPlace, openPlaces } from '../shared/places/places.ts';
import type { OpenText } from '../shared/text/open-text.ts';
import type { Trashable } from '../shared/text/trash.ts';
import { linksIn, withLinksRenamed } from './markdown.ts';
import { words } from './words.ts';

export interface Page extends Trashable {
  /** Absent while the id has the name. */
  readonly name?: string;
  /** Bookmarks, and links that were written offline, may still use these. */
  readonly formerNames?: Readonly<Record<string, true>>;
}

const prefix = 'page~';
/** The address of the list on a phone. No page has this name, because a link cannot contain it. */
export const listAddress = '[]';

const options = { resolver: 'text', attachments: 'all' } as const;
const common = commonPlace<Page>('wiki', options);
export const places = openPlaces('wiki', options, [common]);
/** Each place is a wiki of its own, and a person is in one of them. An address of a place that the person lacks never leads into the common one. */
export const wiki = computed(
  () => places.chosen.value ?? (placeKey.value ? undefined : places.find(common.key)) ?? places.own,
);

effect(() => {
  const { key } = places.gone.value ?? {};
  if (key !== placeKey.peek()) return;
  go('', 'replace');
  places.choose('');
});

/** A new device has to ask a node whether there is a common wiki. */
export const isReady = computed(
  () =>
    places.isLoaded.value &&
    (places.chosen.value !== undefined ||
      wiki.value.documents.value.length > 0 ||
      common.sync.value.state !== 'connecting'),
);

export const pages = computed(() =>
  wiki.value.documents.value
    .filter(
      ({ _id, text = '', name = '' }) => _id.startsWith(prefix) && typeof text === 'string' && typeof name === 'string',
    )
    .sort((one, other) => nameOf(one).localeCompare(nameOf(other))),
);

/** A later entry takes the place of an earlier one, so a present name counts before a former one, and the trash counts last. */
const byAddress = computed(() => {
  const all = pages.value;
  return new Map([
    ...all.flatMap((page) => Object.keys(page.formerNames ?? {}).map((name) => [name, page] as const)),
    ...[...all, ...all.filter(({ trashed }) => !trashed)].map((page) => [nameOf(page), page] as const),
    ...all.map((page) => [page._id, page] as const),
  ]);
});

/** People with different languages share the first page, unless each language has its own. */
export const homeId = computed(() => idAt([words().home, 'Home', '대문'].find(findPage) ?? words().home));

export function nameOf({ _id, name }: Page & { readonly _id: string }): string {
  return (name ?? _id.slice(prefix.length).replace(/~+$/, '')).normalize();
}

/** @param address a name, a former name or an id */
export function findPage(address: string): Stored<Page> | undefined {
  return byAddress.value.get(address.normalize());
}

/** The name, unless it leads to another page: two people may have chosen it while they were offline. */
export function addressOf(page: Stored<Page>): string {
  return findPage(nameOf(page)) === page ? nameOf(page) : page._id;
}

export function isTaken(name: string): boolean {
  return pages.value.some((page) => !page.trashed && nameOf(page) === name);
}

/** Two people who begin the same page get the same id, and their texts merge. */
export function freeId(name: string): string {
  let id = prefix + name.normalize();
  while (byAddress.value.has(id)) id += '~';
  return id;
}

export function pagesLinkingTo(id: string): readonly Stored<Page>[] {
  return pages.value.filter(
    ({ text = '', trashed }) => !trashed && linksIn(text).some((name) => findPage(name)?._id === id),
  );
}

export async function renamePage(open: OpenText<Page>, name: string): Promise<void> {
  const page = open.document!;
  const { database } = wiki.value;
  const linking = pagesLinkingTo(page._id);
  open.change({ name, formerNames: { ...page.formerNames, [nameOf(page)]: true } });
  const { SharedText } = await import('tercet/text');
  for (const other of linking) {
    // A link that the person may not change still leads here by the former name.
    if (!(await database.mayWrite(other)).allowed) continue;
    const draft = database.draft(other._id);
    await draft.ready;
    const onVersion = () => draft.change({ edited: withEdit(draft.value) });
    const text = new SharedText(draft, { author: () => personName.value, onVersion });
    text.replace(withLinksRenamed(text.shared.toString(), nameOf(page), name));
    text.close();
    await draft.close();
  }
}

/** The id of the page at this address, which need not exist yet. */
export function idAt(address: string): string {
  return findPage(address)?._id ?? (address.startsWith(prefix) ? address : freeId(address));
}

import { computed, effect, signal } from '@preact/signals';
import { Lock, Pin, Plus, Users } from 'lucide-preact';
import { address, go, linkTo } from '../shared/address.ts';
import { mayWriteIn, usePermission } from '../shared/collection.ts';
import { shortTime } from '../shared/language.ts';
import { LongList } from '../shared/long-list.tsx';
import { latestEdit, newId } from '../shared/person.ts';
import { labelOf } from '../shared/places/places.ts';
import { matcher, SearchField } from '../shared/search.tsx';
import { trashNote } from '../shared/text/trash.ts';
import { addressOf, chosen, linesOf, type Memo, memos, type PlacedMemo, places, titleOf } from './memos.ts';
import { words } from './words.ts';

const search = signal('');
/** `all`, `trash`, a tag such as `#trip`, or `place` for the chosen place. */
const folder = signal('all');

// A new memo is private, unless the person is looking at another place.
effect(() => {
  if (chosen.value !== places.own) folder.value = 'place';
});

function show(name: string, place = places.own): void {
  places.choose(place.key);
  folder.value = name;
}

const tags = computed(() => [...new Set(memos.value.flatMap(({ memo }) => (memo.trashed ? [] : tagsOf(memo))))].sort());
const found = computed(() => {
  const matches = matcher(search.value);
  return memos.value.filter((each) => isIn(folder.value, each) && matches(each.memo.text ?? ''));
});

function tagsOf({ text }: Memo): readonly string[] {
  return text?.match(/(?<!\S)#\p{L}[\p{L}\p{N}_-]*/gu) ?? [];
}

function isIn(name: string, { place, memo }: PlacedMemo): boolean {
  if (memo.trashed) return name === 'trash' && mayWriteIn(place);
  return name === 'all' || (name === 'place' && place === chosen.value) || tagsOf(memo).includes(name);
}

export function MemoList() {
  const mayAdd = usePermission(chosen.value, { text: '' }) === undefined;
  const chip = (name: string, label: string, place = places.own) => (
    <button
      key={name + place.key}
      type="button"
      aria-pressed={name === folder.value && place === chosen.value}
      onClick={() => show(name, place)}
    >
      {label}
    </button>
  );
  // The first letter creates the document, so no empty memo is left behind.
  const add = () => {
    search.value = '';
    if (folder.value !== 'place') folder.value = 'all';
    go(newId());
  };
  const emptyTrash = async () => {
    if (!confirm(words().forGood(found.value.length))) return;
    go('', 'replace');
    await Promise.all(found.value.map(({ place, memo }) => place.database.remove(memo)));
  };
  return (
    <nav aria-label={words().back}>
      <div class="find">
        <SearchField label={words().search} text={search} />
        <button type="button" class="main" disabled={!mayAdd} onClick={add}>
          <Plus aria-hidden="true" /> {words().add}
        </button>
      </div>
      <div class="chips">
        {chip('all', words().folders.all)}
        {places.all.value.map((place) => chip('place', labelOf(place), place))}
        {chip('trash', words().folders.trash)}
        {tags.value.map((tag) => chip(tag, tag))}
      </div>
      {folder.value === 'trash' && found.value.length > 0 && (
        <button type="button" class="plain danger" onClick={emptyTrash}>
          {words().emptyTrash}
        </button>
      )}
      {found.value.length === 0 && places.isLoaded.value && (
        <p class="nothing">{memos.value.length === 0 ? words().none : words().notFound}</p>
      )}
      <LongList key={folder.value + chosen.value.key + search.value} items={found.value}>
        {({ place, memo }) => <Card key={place.key + memo._id} place={place} memo={memo} />}
      </LongList>
    </nav>
  );
}

function Card({ place, memo }: PlacedMemo) {
  const Icon = place.kind === 'private' || place.kind === 'userdb' ? Lock : Users;
  const edit = latestEdit(memo.edited);
  const edited = edit && [shortTime(edit.at), edit.by].filter(Boolean).join(' · ');
  return (
    <li>
      <a
        class="card"
        data-colour={memo.colour}
        href={linkTo(addressOf(place, memo._id))}
        aria-current={addressOf(place, memo._id) === address.value ? 'page' : undefined}
      >
        <strong>{titleOf(memo)}</strong>
        <p>{linesOf(memo).slice(1).join('\u2002')}</p>
        <small>
          {memo.pinned && <Pin role="img" aria-label={words().pin} />}
          <Icon aria-hidden="true" />
          {[labelOf(place), trashNote(memo.trashed) || edited].filter(Boolean).join(' · ')}
        </small>
      </a>
    </li>
  );
}

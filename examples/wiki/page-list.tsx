import { signal } from '@preact/signals';
import { Plus } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { address, go, linkTo } from '../shared/address.ts';
import { type Stored, usePermission } from '../shared/collection.ts';
import { shortTime } from '../shared/language.ts';
import { LongList } from '../shared/long-list.tsx';
import { latestEdit, withEdit } from '../shared/person.ts';
import { PlaceChoice } from '../shared/places/sharing.tsx';
import { matcher, SearchField } from '../shared/search.tsx';
import { trashNote } from '../shared/text/trash.ts';
import { NameDialog } from './name-dialog.tsx';
import { addressOf, freeId, homeId, listAddress, nameOf, type Page, pages, places, wiki } from './pages.ts';
import { words } from './words.ts';

const lists = ['all', 'recent', 'trash'] as const;
const search = signal('');

async function addPage(name: string): Promise<void> {
  const { id } = await wiki.value.database.put({ _id: freeId(name), text: '', edited: withEdit() });
  go(id);
}

function enter(key: string): void {
  // In this order "back" leads to the page in its own place.
  if (address.value !== listAddress) go('');
  places.choose(key);
}

export function PageList({ openId }: { openId: string | undefined }) {
  const [list, setList] = useState<(typeof lists)[number]>('all');
  const [isAdding, setAdding] = useState(false);
  const mayAdd = usePermission(wiki.value, { _id: freeId(words().add), text: '' }) === undefined;
  const matches = matcher(search.value);
  const rankOf = (page: Stored<Page>) =>
    list === 'all' ? Number(page._id === homeId.value) : Date.parse(latestEdit(page.edited)?.at ?? '') || 0;
  const found = pages.value
    .filter((page) => Boolean(page.trashed) === (list === 'trash') && matches(`${nameOf(page)}\n${page.text ?? ''}`))
    .sort((one, other) => rankOf(other) - rankOf(one));
  const noteOf = ({ text, edited, trashed }: Stored<Page>) => {
    if (search.value !== '') return text?.split('\n').find(matches);
    const edit = list === 'recent' && latestEdit(edited);
    return edit ? `${shortTime(edit.at)} ${edit.by}` : trashNote(trashed);
  };
  return (
    <nav aria-label={words().back}>
      <PlaceChoice among={places.all.value} place={wiki.value} onChange={enter} />
      <div class="find">
        <SearchField label={words().search} text={search} />
        <button type="button" class="main" disabled={!mayAdd} onClick={() => setAdding(true)}>
          <Plus aria-hidden="true" /> {words().add}
        </button>
      </div>
      <div class="chips">
        {lists.map((each) => (
          <button key={each} type="button" aria-pressed={each === list} onClick={() => setList(each)}>
            {words().lists[each]}
          </button>
        ))}
      </div>
      {found.length === 0 && places.isLoaded.value && <p class="nothing">{words().notFound}</p>}
      <LongList key={list + search.value} items={found}>
        {(page) => (
          <li key={page._id}>
            <a href={linkTo(addressOf(page))} aria-current={page._id === openId ? 'page' : undefined}>
              {nameOf(page)} <small>{noteOf(page)}</small>
            </a>
          </li>
        )}
      </LongList>
      {isAdding && <NameDialog title={words().add} onChosen={addPage} onClose={() => setAdding(false)} />}
    </nav>
  );
}

import { computed, signal } from '@preact/signals';
import { Lock, Pin, Plus } from 'lucide-preact';
import { address, go, linkTo } from '../shared/address.ts';
import { type Stored, usePermission } from '../shared/collection.ts';
import { shortTime } from '../shared/language.ts';
import { LongList } from '../shared/long-list.tsx';
import { latestEdit } from '../shared/person.ts';
import { matcher, SearchField } from '../shared/search.tsx';
import { trashNote } from '../shared/text/trash.ts';
import {
  hasPrivate,
  isPrivate,
  linesOf,
  type Memo,
  memos,
  newMemoId,
  removeForGood,
  shared,
  titleOf,
} from './memos.ts';
import { words } from './words.ts';

const search = signal('');
/** `all`, `private`, `shared`, `trash`, or a tag such as `#trip`. */
const folder = signal('all');

const tags = computed(() =>
  [...new Set(memos.value.flatMap((memo) => (memo.trashed ? [] : tagsOf(memo))))].sort(),
);
const found = computed(() => {
  const matches = matcher(search.value);
  return memos.value.filter((memo) => isIn(folder.value, memo) && matches(memo.text ?? ''));
});

function tagsOf({ text }: Memo): readonly string[] {
  return text?.match(/(?<!\S)#\p{L}[\p{L}\p{N}_-]*/gu) ?? [];
}

function isIn(name: string, memo: Stored<Memo>): boolean {
  if (memo.trashed) return name === 'trash';
  return (
    name === 'all' || name === (isPrivate(memo._id) ? 'private' : 'shared') || tagsOf(memo).includes(name)
  );
}

export function MemoList() {
  const mayShare = usePermission(shared, { text: '' }) === undefined;
  const place = hasPrivate.value && folder.value !== 'shared' ? 'private' : 'shared';
  const folders = ['all', ...(hasPrivate.value ? ['private', 'shared'] : []), 'trash', ...tags.value];
  const labels: Record<string, string> = words().folders;
  // The first letter creates the document, so no empty memo is left behind.
  const add = () => {
    search.value = '';
    if (folder.value !== place) folder.value = 'all';
    go(newMemoId(place));
  };
  const emptyTrash = async () => {
    if (!confirm(words().forGood(found.value.length))) return;
    go('', 'replace');
    await removeForGood(found.value);
  };
  return (
    <nav aria-label={words().back}>
      <div class="find">
        <SearchField label={words().search} text={search} />
        <button type="button" class="main" disabled={place === 'shared' && !mayShare} onClick={add}>
          <Plus aria-hidden="true" /> {words().add}
        </button>
      </div>
      <div class="chips">
        {folders.map((name) => (
          <button
            key={name}
            type="button"
            aria-pressed={name === folder.value}
            onClick={() => {
              folder.value = name;
            }}
          >
            {labels[name] ?? name}
          </button>
        ))}
      </div>
      {folder.value === 'trash' && found.value.length > 0 && (
        <button type="button" class="plain danger" onClick={emptyTrash}>
          {words().emptyTrash}
        </button>
      )}
      {found.value.length === 0 && shared.isLoaded.value && (
        <p class="nothing">{memos.value.length === 0 ? words().none : words().notFound}</p>
      )}
      <LongList key={folder.value + search.value} items={found.value}>
        {(memo) => <Card key={memo._id} memo={memo} />}
      </LongList>
    </nav>
  );
}

function Card({ memo }: { memo: Stored<Memo> }) {
  const edit = latestEdit(memo.edited);
  const edited = edit && [shortTime(edit.at), edit.by].filter(Boolean).join(' · ');
  return (
    <li>
      <a
        class="card"
        data-colour={memo.colour}
        href={linkTo(memo._id)}
        aria-current={memo._id === address.value ? 'page' : undefined}
      >
        <strong>{titleOf(memo)}</strong>
        <p>{linesOf(memo).slice(1).join('\u2002')}</p>
        <small>
          {memo.pinned && <Pin role="img" aria-label={words().pin} />}
          {isPrivate(memo._id) && <Lock role="img" aria-label={words().folders.private} />}
          {trashNote(memo.trashed) || edited}
        </small>
      </a>
    </li>
  );
}

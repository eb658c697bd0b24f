/** Memos and checklists, for one person or for all. */

import '../shared/style.css';
import '../shared/text/text.css';
import './memo.css';
import { StickyNote } from 'lucide-preact';
import { address } from '../shared/address.ts';
import { Frame, startApp } from '../shared/frame.tsx';
import type { Shown } from '../shared/shown.ts';
import { trashNote } from '../shared/text/trash.ts';
import { MemoList } from './memo-list.tsx';
import { type Colour, collectionOf, collections, type Memo, titleOf } from './memos.ts';
import { OpenMemo } from './open-memo.tsx';
import { words } from './words.ts';

function shown(): Shown<Memo> {
  const { colours, text, colour, pin, folders, yes, no } = words();
  return {
    title: titleOf,
    fields: {
      text: { label: text, input: 'long' },
      colour: { label: colour, input: 'choice', text: (value) => colours[(value ?? 'none') as Colour] },
      pinned: { label: pin, input: 'choice', text: (value) => (value ? yes : no) },
      trashed: { label: folders.trash, input: 'choice', text: (value) => trashNote(value) || no },
    },
  };
}

function App() {
  const id = address.value;
  // Bookmarks of the list may end in "#all".
  const collection = /^(all$|_|$)/.test(id) ? undefined : collectionOf(id);
  return (
    <Frame title={words().app} icon={StickyNote} collections={collections.value} shown={shown()}>
      <div class={collection ? 'split open' : 'split'}>
        <MemoList />
        {collection ? (
          <OpenMemo key={id} collection={collection} id={id} />
        ) : (
          <p class="nothing">{words().choose}</p>
        )}
      </div>
    </Frame>
  );
}

startApp(App, () => words().app);

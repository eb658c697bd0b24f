/** Memos and checklists, private or shared. */

import '../shared/style.css';
import '../shared/text/text.css';
import './memo.css';
import { StickyNote } from 'lucide-preact';
import { useLayoutEffect } from 'preact/hooks';
import { useSharedText } from 'tercet/react';
import { address, go } from '../shared/address.ts';
import { Frame, startApp } from '../shared/frame.tsx';
import type { Shown } from '../shared/shown.ts';
import { trashNote } from '../shared/text/trash.ts';
import { MemoList } from './memo-list.tsx';
import { addressOf, type Colour, chosen, type Memo, memoAt, places, titleOf } from './memos.ts';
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
  // Loads Yjs before the first memo opens.
  useSharedText(places.own.database, undefined);
  // Bookmarks of the list may end in "#all".
  const open = /^(all$|_|$)/.test(address.value) || !places.isLoaded.value ? undefined : memoAt(address.value);
  const full = open?.isStored ? addressOf(open.place, open.id) : address.value;
  // The address follows the memo, so the editor stays with it when another place gets the same id.
  useLayoutEffect(() => {
    if (full !== address.value) go(full, 'replace');
  });
  return (
    <Frame title={words().app} icon={StickyNote} places={places} place={chosen.value} shown={shown()}>
      <div class={open ? 'split open' : 'split'}>
        <MemoList />
        {open ? (
          <OpenMemo key={open.place.key + open.id} place={open.place} id={open.id} />
        ) : (
          <p class="nothing">{words().choose}</p>
        )}
      </div>
    </Frame>
  );
}

startApp(App, () => words().app);

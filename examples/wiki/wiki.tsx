/** Pages that people write together, online and offline. */

import '../shared/style.css';
import '../shared/text/text.css';
import './wiki.css';
import { computed } from '@preact/signals';
import { BookOpen } from 'lucide-preact';
import { useSharedText } from 'tercet/react';
import { address } from '../shared/address.ts';
import { Frame, startApp } from '../shared/frame.tsx';
import type { Shown } from '../shared/shown.ts';
import { trashNote } from '../shared/text/trash.ts';
import { OpenPage } from './open-page.tsx';
import { PageList } from './page-list.tsx';
import { homeId, idAt, isReady, listAddress, nameOf, type Page, places, wiki } from './pages.ts';
import { words } from './words.ts';

const openId = computed(() =>
  isReady.value && address.value !== listAddress ? idAt(address.value || homeId.value) : undefined,
);

function shown(): Shown<Page> {
  const { name, text, lists } = words();
  return {
    title: nameOf,
    fields: {
      name: { label: name, input: 'choice' },
      text: { label: text, input: 'long' },
      trashed: { label: lists.trash, input: 'choice', text: trashNote },
    },
  };
}

function App() {
  // Loads Yjs before the first page opens.
  useSharedText(places.own.database, undefined);
  const id = openId.value;
  return (
    <Frame title={words().app} icon={BookOpen} places={places} place={wiki.value} shown={shown()}>
      <div class={address.value === listAddress ? 'split' : 'split open'}>
        <PageList openId={id} />
        {id !== undefined && <OpenPage key={wiki.value.key + id} id={id} />}
      </div>
    </Frame>
  );
}

startApp(App, () => words().app);

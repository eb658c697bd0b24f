/** Pages that people write together. Documents are named `page~NAME`. */

import '../shared/style.css';
import './wiki.css';
import { signal } from '@preact/signals';
import { ArrowLeft, BookOpen, Plus } from 'lucide-preact';
import { render } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Dialog } from '../shared/dialog.tsx';
import { Frame, installApp } from '../shared/frame.tsx';
import { openReplica } from '../shared/replica.ts';
import { SearchField } from '../shared/search-field.tsx';
import { History } from './history.tsx';
import { type Clash, type LivePage, openLivePage, type Person } from './live-page.ts';
import { addressOf, htmlOf, linksIn } from './markdown.ts';
import { words } from './words.ts';

interface Page {
  readonly text?: string;
}

const prefix = 'page~';
const views = ['read', 'edit', 'history'] as const;
type View = (typeof views)[number];

// The replica is for the list, the search and reading offline. Edits go through `live-page.ts`.
const replica = openReplica<Page>({
  database: 'wiki',
  resolver: 'text',
  selector: { _id: { $beginsWith: prefix } },
});
const search = signal('');
/** The name of the open page, from the address. On a phone, `''` shows the list. */
const openName = signal(nameInAddress());
const view = signal<View>('read');

/** The editor is large: people can read before it has come. */
const editor = signal<typeof import('./editor.tsx') | undefined>(undefined);
void import('./editor.tsx').then((loaded) => {
  editor.value = loaded;
});

function nameInAddress(): string {
  return decodeURIComponent(location.hash.slice(1)) || words().home;
}

addEventListener('hashchange', () => {
  openName.value = nameInAddress();
  view.value = 'read';
});

function textOf(name: string): string {
  return replica.documents.value.get(prefix + name)?.text ?? '';
}

function pageNames(): readonly string[] {
  const names = [...replica.documents.value.keys()].map((id) => id.slice(prefix.length));
  const { home } = words();
  return names.toSorted(
    (one, other) => Number(other === home) - Number(one === home) || one.localeCompare(other),
  );
}

function App() {
  const name = openName.value;
  return (
    <Frame title={words().app} icon={BookOpen} state={replica.state.value}>
      <div class={`wiki ${name === listName ? 'list' : ''}`}>
        <PageList />
        {name !== listName && <OpenPage key={name} name={name} />}
      </div>
    </Frame>
  );
}

/** No page has this name, because a link cannot contain it. */
const listName = '[]';

function PageList() {
  const dialog = useRef<HTMLDialogElement>(null);
  const wanted = search.value.normalize().toLowerCase().trim();
  const found = pageNames().filter((name) =>
    `${name}\n${textOf(name)}`.normalize().toLowerCase().includes(wanted),
  );
  return (
    <nav aria-label={words().pages}>
      <div class="find">
        <SearchField label={words().search} text={search} />
        <button
          type="button"
          class="icon"
          aria-label={words().add}
          onClick={() => dialog.current?.showModal()}
        >
          <Plus aria-hidden="true" />
        </button>
      </div>
      <ul>
        {found.length === 0 && <li class="quiet">{words().notFound}</li>}
        {found.map((name) => (
          <li key={name}>
            <a href={addressOf(name)} aria-current={name === openName.value ? 'page' : undefined}>
              {name}
              {wanted !== '' && <small>{lineWith(textOf(name), wanted)}</small>}
            </a>
          </li>
        ))}
      </ul>
      <Dialog title={words().add} reference={dialog}>
        <form
          onSubmit={(event) => {
            event.preventDefault();
            const name = String(new FormData(event.currentTarget).get('name')).normalize().trim();
            dialog.current?.close();
            location.hash = addressOf(name);
          }}
        >
          <label>
            {words().name}
            <input name="name" required pattern="[^\[\]\|~]+" maxLength={100} />
          </label>
          <button type="submit" class="main">
            {words().create}
          </button>
        </form>
      </Dialog>
    </nav>
  );
}

function lineWith(text: string, wanted: string): string {
  return text.split('\n').find((line) => line.normalize().toLowerCase().includes(wanted)) ?? '';
}

function OpenPage({ name }: { readonly name: string }) {
  const [page, setPage] = useState<LivePage>();
  useEffect(() => {
    const opened = openLivePage(prefix + name);
    setPage(opened);
    return () => opened.close();
  }, [name]);
  // What this browser has is there at once, and without a network.
  const text = page?.text.value || (page?.isConnected.value ? '' : textOf(name));
  const Editor = editor.value?.Editor;
  return (
    <article class="page">
      <header>
        <a class="back" href={addressOf(listName)} aria-label={words().back}>
          <ArrowLeft aria-hidden="true" />
        </a>
        <h2>{name}</h2>
        {page !== undefined && <People people={page.people.value} />}
        <fieldset class="views">
          <legend>{words().view}</legend>
          {views.map((each) => (
            <button
              key={each}
              type="button"
              aria-pressed={each === view.value}
              disabled={page === undefined}
              onClick={() => {
                view.value = each;
              }}
            >
              {words().views[each]}
            </button>
          ))}
        </fieldset>
      </header>
      {view.value === 'edit' && page?.isConnected.value === false && !page.isReadOnly.value && (
        <p class="notice" role="status">
          {words().offline}
        </p>
      )}
      {page?.refusal.value !== undefined && (
        <section class="notice" role="alert">
          <p>
            {words().refused} {page.refusal.value}
          </p>
          {page.isReadOnly.value && (
            <button type="button" onClick={() => location.reload()}>
              {words().reopen}
            </button>
          )}
        </section>
      )}
      {page?.clashes.value.map((clash) => (
        <ClashNote key={clash.key} clash={clash} onSettled={() => page.forget(clash)} />
      ))}
      {view.value === 'read' && <Reading name={name} text={text} />}
      {view.value === 'edit' && page !== undefined && Editor !== undefined && <Editor page={page} />}
      {view.value === 'history' && page !== undefined && (
        <History
          replica={replica}
          id={prefix + name}
          page={page}
          onRestored={() => {
            view.value = 'read';
          }}
        />
      )}
    </article>
  );
}

interface ClashNoteProps {
  readonly clash: Clash;
  readonly onSettled: () => void;
}

function ClashNote({ clash, onSettled }: ClashNoteProps) {
  return (
    <section class="notice" aria-label={words().clash}>
      <p>{words().clash}</p>
      <ul>
        {clash.sides.map((side) => (
          <li key={side}>{side}</li>
        ))}
      </ul>
      <button type="button" onClick={onSettled}>
        {words().settled}
      </button>
    </section>
  );
}

function Reading({ name, text }: { readonly name: string; readonly text: string }) {
  const names = pageNames();
  const linking = names.filter((other) => linksIn(textOf(other)).includes(name));
  // During the first sync nobody knows yet which pages are missing.
  const isWhole = ['synced', 'offline'].includes(replica.state.value.kind);
  const html = htmlOf(text, (page) => !isWhole || names.includes(page));
  if (text.trim() === '') return <p class="quiet">{words().empty}</p>;
  return (
    <>
      {/* markdown-it passes no HTML of the text on. */}
      <div class="text" dangerouslySetInnerHTML={{ __html: html }} />
      {linking.length > 0 && (
        <footer class="quiet">
          {words().linksHere}:{' '}
          {linking.map((other) => (
            <a key={other} href={addressOf(other)}>
              {other}
            </a>
          ))}
        </footer>
      )}
    </>
  );
}

function People({ people }: { readonly people: readonly Person[] }) {
  return (
    <ul class="people" aria-label={words().here}>
      {people.map(({ name, color }) => (
        <li key={name + color} style={{ background: color }} title={name || words().somebody}>
          <span aria-hidden="true">{(name || '?').slice(0, 1)}</span>
          <span class="hidden">{name || words().somebody}</span>
        </li>
      ))}
    </ul>
  );
}

installApp(() => words().app);
render(<App />, document.querySelector('#app')!);

import { signal } from '@preact/signals';
import { ArrowLeft, TextCursorInput, Trash2 } from 'lucide-preact';
import { useEffect, useState } from 'preact/hooks';
import type { Peer } from 'tercet/react';
import { go, linkTo, setPlace } from '../shared/address.ts';
import { usePermission } from '../shared/collection.ts';
import { IconButton } from '../shared/icon-button.tsx';
import { labelOf } from '../shared/places/places.ts';
import { History } from '../shared/text/history.tsx';
import { type OpenText, useText } from '../shared/text/open-text.ts';
import { TextNotices } from '../shared/text/text-notices.tsx';
import { moveToTrash } from '../shared/text/trash.ts';
import { useImages } from './images.tsx';
import { type Person, useLivePage } from './live-page.ts';
import { htmlOf } from './markdown.ts';
import { NameDialog } from './name-dialog.tsx';
import { addressOf, findPage, listAddress, nameOf, type Page, pagesLinkingTo, renamePage, wiki } from './pages.ts';
import { words } from './words.ts';

const views = ['read', 'edit', 'history'] as const;

/** The editor is large: people can read before it has come. */
const editor = signal<typeof import('./writing.tsx')>();
void import('./writing.tsx').then((loaded) => {
  editor.value = loaded;
});

export function OpenPage({ id }: { id: string }) {
  const open = useText(wiki.value, id);
  return <article>{open && <PageViews id={id} open={open} />}</article>;
}

function PageViews({ id, open }: { id: string; open: OpenText<Page> }) {
  const { document, text } = open;
  const page = document ?? { _id: id, text: '' };
  const { awareness, others } = useLivePage(id, text);
  const refusal = usePermission(wiki.value, page);
  const [wanted, setView] = useState<(typeof views)[number]>(document?.text === '' ? 'edit' : 'read');
  const isReadOnly = refusal !== undefined || document?.trashed !== undefined;
  const view = wanted === 'edit' && isReadOnly ? 'read' : wanted;
  // A person who has chosen no place stays where they write, also when a sign-in brings the common wiki.
  useEffect(() => void (view === 'edit' && setPlace(wiki.value.key)), [view]);
  const Writing = editor.value?.Writing;
  return (
    <>
      <header>
        <IconButton class="icon back" icon={ArrowLeft} label={words().back} onClick={() => go(listAddress)} />
        <h2>{nameOf(page)}</h2>
        <small>{labelOf(wiki.value)}</small>
        <People people={others} />
        <div class="row">
          <fieldset class="views">
            <legend>{words().view}</legend>
            {views.map((each) => (
              <button
                key={each}
                type="button"
                aria-pressed={each === view}
                disabled={each === 'edit' && isReadOnly}
                onClick={() => setView(each)}
              >
                {words().views[each]}
              </button>
            ))}
          </fieldset>
          {document && !isReadOnly && <PageActions open={open} />}
        </div>
      </header>
      <TextNotices open={open} refusal={refusal} />
      {view === 'read' && <Reading id={id} text={text.shared.toString()} />}
      {view === 'edit' && Writing && <Writing shared={text.shared} awareness={awareness} />}
      {view === 'history' && <History open={open} isReadOnly={isReadOnly} onRestored={() => setView('read')} />}
    </>
  );
}

function PageActions({ open }: { open: OpenText<Page> }) {
  const [isRenaming, setRenaming] = useState(false);
  const page = open.document!;
  const remove = () => {
    const linking = pagesLinkingTo(page._id).map(nameOf);
    if (linking.length === 0 || confirm(words().linksBreak(linking.join(', ')))) moveToTrash(wiki.value, open);
  };
  return (
    <div class="actions">
      <IconButton icon={TextCursorInput} label={words().rename} onClick={() => setRenaming(true)} />
      <IconButton icon={Trash2} label={words().remove} onClick={remove} />
      {isRenaming && (
        <NameDialog
          title={words().rename}
          name={nameOf(page)}
          onChosen={(name) => renamePage(open, name)}
          onClose={() => setRenaming(false)}
        />
      )}
    </div>
  );
}

function Reading({ id, text }: { id: string; text: string }) {
  const linking = pagesLinkingTo(id);
  const { imageUrl, loaders } = useImages(text);
  // During the first sync nobody knows yet which pages are missing.
  const sync = wiki.value.sync.value;
  const isFilled = sync.isFilled || sync.state === 'signed-out';
  const exists = (name: string) => {
    const page = findPage(name);
    return page === undefined ? !isFilled : !page.trashed;
  };
  return (
    <>
      {isFilled && text.trim() === '' && <p class="quiet">{words().empty}</p>}
      {loaders}
      {/* markdown-it passes no HTML of the text on. */}
      <div class="text" dangerouslySetInnerHTML={{ __html: htmlOf(text, { exists, imageUrl }) }} />
      {linking.length > 0 && (
        <footer class="quiet">
          {words().linksHere}
          {linking.map((other) => (
            <a key={other._id} href={linkTo(addressOf(other))}>
              {nameOf(other)}
            </a>
          ))}
        </footer>
      )}
    </>
  );
}

function People({ people }: { people: readonly Peer<Person>[] }) {
  return (
    <ul class="people" aria-label={words().here}>
      {people.map(({ key, state: { name, color } }) => (
        <li key={key} style={{ backgroundColor: color }} title={name} aria-label={name}>
          {[...String(name)][0]}
        </li>
      ))}
    </ul>
  );
}

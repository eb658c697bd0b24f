import type { EditorView } from '@codemirror/view';
import { ArrowLeft, HistoryIcon, ListChecks, Pin, Trash2 } from 'lucide-preact';
import { useRef, useState } from 'preact/hooks';
import { go } from '../shared/address.ts';
import { mayWriteIn, usePermission } from '../shared/collection.ts';
import { IconButton } from '../shared/icon-button.tsx';
import { labelOf, type Place } from '../shared/places/places.ts';
import { PlaceChoice } from '../shared/places/sharing.tsx';
import { useRequest } from '../shared/request.tsx';
import { Editor } from '../shared/text/editor.tsx';
import { History } from '../shared/text/history.tsx';
import { type OpenText, useText } from '../shared/text/open-text.ts';
import { TextNotices } from '../shared/text/text-notices.tsx';
import { moveToTrash } from '../shared/text/trash.ts';
import { checklist, toggleChecklist } from './checklist.ts';
import { links } from './links.ts';
import { colours, type Memo, places } from './memos.ts';
import { words } from './words.ts';

/** The memo is read-only while it moves, and a person without a connection should not wait long. */
const movingMs = 5_000;

export function OpenMemo({ place, id }: { place: Place<Memo>; id: string }) {
  const open = useText(place, id);
  const view = useRef<EditorView>(null);
  const [showsHistory, showHistory] = useState(false);
  const stored = place.documents.value.find(({ _id }) => _id === id);
  const refusal = usePermission(place, stored ?? { _id: id, text: '' });
  const { run, problem, isBusy: isMoving } = useRequest();
  if (open === undefined) return <article />;
  const memo = open.document;
  const isReadOnly = refusal !== undefined || memo?.trashed !== undefined || isMoving;
  const remove = () => {
    if (memo !== undefined) moveToTrash(place, open);
    go('', 'replace');
  };
  const targets = places.all.value.filter((each) => each.kind !== 'userdb' && mayWriteIn(each));
  const moveTo = (key: string) =>
    run(
      async () => {
        const target = places.find(key)!;
        if (memo === undefined) places.choose(key);
        else if (confirm(words().move(labelOf(target))))
          await place.database.move(id, target.database, { deadlineMs: movingMs });
      },
      { 401: words().signInToMove, 409: words().isThere },
    );
  return (
    <article data-colour={memo?.colour}>
      <div class="tools">
        <IconButton class="icon back" icon={ArrowLeft} label={words().back} onClick={() => go('')} />
        <PlaceChoice among={targets} place={place} disabled={isReadOnly && memo !== undefined} onChange={moveTo} />
        <span class="actions">
          <IconButton
            icon={ListChecks}
            label={words().checklist}
            disabled={isReadOnly || showsHistory}
            onClick={() => toggleChecklist(view.current!)}
          />
          <IconButton
            icon={Pin}
            label={words().pin}
            disabled={isReadOnly}
            aria-pressed={Boolean(memo?.pinned)}
            onClick={() => open.change({ pinned: !memo?.pinned })}
          />
          <IconButton
            icon={HistoryIcon}
            label={words().history}
            aria-pressed={showsHistory}
            onClick={() => showHistory(!showsHistory)}
          />
          <IconButton icon={Trash2} label={words().remove} disabled={isReadOnly} onClick={remove} />
        </span>
      </div>
      {problem}
      <TextNotices open={open} refusal={refusal} />
      {showsHistory ? (
        <History open={open} isReadOnly={isReadOnly} onRestored={() => showHistory(false)} />
      ) : (
        <Editor
          shared={open.text.shared}
          view={view}
          label={words().text}
          hint={words().hint}
          isReadOnly={isReadOnly}
          takesFocus={memo === undefined}
          extension={[checklist, links]}
        />
      )}
      {!isReadOnly && !showsHistory && <Colours open={open} />}
    </article>
  );
}

function Colours({ open }: { open: OpenText<Memo> }) {
  const chosen = open.document?.colour ?? 'none';
  return (
    <div class="colours" role="radiogroup" aria-label={words().colour}>
      {colours.map((colour) => (
        <input
          key={colour}
          type="radio"
          name="colour"
          data-colour={colour}
          aria-label={words().colours[colour]}
          checked={colour === chosen}
          onChange={() => open.change({ colour })}
        />
      ))}
    </div>
  );
}

import type { EditorView } from '@codemirror/view';
import { ArrowLeft, HistoryIcon, ListChecks, Lock, Pin, Trash2, Users } from 'lucide-preact';
import { useRef, useState } from 'preact/hooks';
import { go } from '../shared/address.ts';
import { type Collection, usePermission } from '../shared/collection.ts';
import { IconButton } from '../shared/icon-button.tsx';
import { Editor } from '../shared/text/editor.tsx';
import { History } from '../shared/text/history.tsx';
import { type OpenText, useText } from '../shared/text/open-text.ts';
import { TextNotices } from '../shared/text/text-notices.tsx';
import { moveToTrash } from '../shared/text/trash.ts';
import { checklist, toggleChecklist } from './checklist.ts';
import { links } from './links.ts';
import { colours, hasPrivate, isPrivate, type Memo, move, shared } from './memos.ts';
import { words } from './words.ts';

export function OpenMemo({ collection, id }: { collection: Collection<Memo>; id: string }) {
  const open = useText(collection, id);
  const view = useRef<EditorView>(null);
  const [showsHistory, showHistory] = useState(false);
  const stored = collection.documents.value.find(({ _id }) => _id === id);
  const refusal = usePermission(collection, stored ?? { _id: id, text: '' });
  if (open === undefined) return <article />;
  const memo = open.state.value.document;
  const isReadOnly = refusal !== undefined || memo?.trashed !== undefined;
  const remove = async () => {
    if (memo !== undefined) await moveToTrash(collection, open);
    go('', 'replace');
  };
  return (
    <article data-colour={memo?.colour}>
      <div class="tools">
        <IconButton class="icon back" icon={ArrowLeft} label={words().back} onClick={() => go('')} />
        {hasPrivate.value && !isReadOnly && <Sharing id={id} open={open} />}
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

function Sharing({ id, open }: { id: string; open: OpenText<Memo> }) {
  const mayShare = usePermission(shared, { text: '' }) === undefined;
  const [place, Icon] = isPrivate(id) ? (['private', Lock] as const) : (['shared', Users] as const);
  const change = async () => {
    if (open.state.value.document !== undefined && !confirm(words().moveFrom[place])) return;
    await open.flush();
    go(await move(id), 'replace');
  };
  return (
    <button type="button" class="sharing" disabled={!mayShare} onClick={change}>
      <Icon aria-hidden="true" /> {words().seenBy[place]}
    </button>
  );
}

function Colours({ open }: { open: OpenText<Memo> }) {
  const chosen = open.state.value.document?.colour ?? 'none';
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

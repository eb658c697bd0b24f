import { useState } from 'preact/hooks';
import { draftOf, type Typed } from '../json/drafts.ts';
import { indented } from '../json/text.ts';
import { useAction } from '../parts/answers.ts';
import { lazy } from '../parts/lazy.tsx';
import { Problem } from '../parts/problem.tsx';
import { type Conflict, proposalFor } from './conflict.ts';
import { words } from './words.ts';

const Editor = lazy(async () => (await import('../json/editor.tsx')).Editor);

interface HandMergeProps {
  readonly conflict: Conflict;
  readonly onMerge: (text: string) => Promise<void>;
}

export function HandMerge({ conflict, onMerge }: HandMergeProps) {
  const draft = draftOf('merge', conflict.db, conflict.id);
  const [start, setStart] = useState(draft.peek());
  const action = useAction();
  const base = conflict.revisions.join();
  if (start === undefined) {
    const begin = () => setStart({ text: indented(proposalFor(conflict).body), base });
    return conflict.revisions.length < 2 ? null : (
      <p>
        <button type="button" onClick={begin}>
          {words().byHand}
        </button>
      </p>
    );
  }
  const type = (text: Typed) => {
    draft.value = { ...start, text };
  };
  const end = () => {
    draft.value = undefined;
    setStart(undefined);
  };
  const save = () => action.run(() => onMerge(String((draft.value ?? start).text)).then(end));
  return (
    <section class="card">
      <h3>{words().byHand}</h3>
      {start.base === base ? <p class="quiet">{words().proposal}</p> : <p class="note warn">{words().staleDraft}</p>}
      <Editor start={start} onChange={type} onSave={save} />
      <Problem of={action} />
      <p class="row">
        <button type="button" class="main" aria-busy={action.isBusy} onClick={save}>
          {words().saveMerge}
        </button>
        <button type="button" class="plain" onClick={end}>
          {words().discard}
        </button>
      </p>
    </section>
  );
}

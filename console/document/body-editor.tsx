import { useMemo, useState } from 'preact/hooks';
import { deleteStored } from '../documents/stored.ts';
import { words } from '../documents/words.ts';
import { ChangedFields } from '../json/changed-fields.tsx';
import { Editor } from '../json/editor.tsx';
import { readObject } from '../json/reading.ts';
import { DeleteButton } from '../parts/delete-button.tsx';
import { Problem } from '../parts/problem.tsx';
import { changesBetween } from './comparison.tsx';
import type { OpenDocument } from './open-document.ts';

export function BodyEditor({ open }: { readonly open: OpenDocument }) {
  const [error, setError] = useState<Error | undefined>(undefined);
  const [draft, written] = [open.draft.value, open.written.value];
  const { id, body, isDeleted } = open.stored.value;
  // A save during another one waits for its turn, so this is no action that runs once.
  const save = () => open.save().then(() => setError(undefined), setError);
  const overwrite = () => {
    open.insist();
    void save();
  };
  const discard = () => {
    open.discard();
    setError(undefined);
  };
  return (
    <>
      <div class="heading">
        <h2>{id}</h2>
        <p role="status">
          {draft ? (
            <span class="badge warn">{words().unsaved}</span>
          ) : (
            written && <span class="badge good">{words().saved}</span>
          )}
        </p>
        {draft && (
          <button type="button" class="plain" onClick={discard}>
            {words().discard}
          </button>
        )}
        <button type="button" class="main" title="Ctrl+S" aria-disabled={!draft || open.isOvertaken} onClick={save}>
          {words().save}
        </button>
        {!isDeleted && (
          <DeleteButton name={id} onDelete={() => open.change(deleteStored)}>
            <p>{words().deleting}</p>
          </DeleteButton>
        )}
      </div>
      <Problem of={{ error }} />
      {written?.hasFewCopies && (
        <p class="note warn" role="alert">
          {words().fewCopies}
        </p>
      )}
      {draft && open.isOvertaken && <Overtaken base={draft.base} body={body} onOverwrite={overwrite} />}
      <Editor start={open.start.value} onChange={(text) => open.type(text)} onSave={save} />
    </>
  );
}

interface OvertakenProps {
  readonly base: string;
  readonly body: string;
  readonly onOverwrite: () => void;
}

function Overtaken({ base, body, onOverwrite }: OvertakenProps) {
  const fields = useMemo(() => changesBetween(readObject(base), readObject(body)), [base, body]);
  return (
    <>
      <p class="note warn" role="alert">
        {words().overtaken}
        <button type="button" onClick={onOverwrite}>
          {words().overwrite}
        </button>
      </p>
      <ChangedFields fields={fields} />
    </>
  );
}

/** The functions of one view beside its result. */

import './views.css';
import { javascript } from '@codemirror/lang-javascript';
import { useState } from 'preact/hooks';
import { useIsAdminOf } from '../access/own-right.ts';
import { sampleFields } from '../documents/finding.ts';
import { words as documentWords } from '../documents/words.ts';
import { draftOf } from '../json/drafts.ts';
import { Editor } from '../json/editor.tsx';
import { useAction, useAnswer } from '../parts/answers.ts';
import { DeleteButton } from '../parts/delete-button.tsx';
import { Field } from '../parts/field.tsx';
import { Loading } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { go, linkTo } from '../shell/place.ts';
import { ViewResult } from './view-result.tsx';
import { changeView, designPrefix, isSameSource, listViews, type View, type ViewSource } from './views.ts';
import { words } from './words.ts';

const ownReduce = 'function (keys, values, rereduce) {\n  return sum(values);\n}';

interface ViewPageProps {
  readonly db: string;
  readonly id: string;
  /** Undefined: a new view. */
  readonly name: string | undefined;
}

/** A new view begins with a function that works on the documents of this database. */
async function firstSource(db: string, signal: AbortSignal): Promise<ViewSource> {
  const field = (await sampleFields(db, signal)).find((each) => /^[\p{L}_][\p{L}\w]*$/u.test(each)) ?? '_id';
  return { map: `function (doc) {\n  emit(doc.${field}, 1);\n}`, reduce: '' };
}

export function ViewPage(view: ViewPageProps) {
  const { db, id, name } = view;
  const answer = useAnswer(async (signal) => {
    const all = await listViews(db, signal);
    const first =
      name === undefined ? await firstSource(db, signal) : all.find((each) => each.id === id && each.name === name);
    if (first === undefined) throw new Error(words().missing);
    return { all, first: { map: first.map, reduce: first.reduce } };
  }, []);
  if (answer.isLoading) return <Loading />;
  return answer.value ? <Opened {...view} {...answer.value} onDiscard={answer.reload} /> : <Problem of={answer} />;
}

interface OpenedProps extends ViewPageProps {
  readonly all: readonly View[];
  readonly first: ViewSource;
  readonly onDiscard: () => void;
}

function Opened({ db, id, name, all, first, onDiscard }: OpenedProps) {
  const mayChange = useIsAdminOf(db);
  const draft = draftOf('view', db, id, name ?? '');
  const [stored, setStored] = useState(first);
  const [names, setNames] = useState({ design: id.slice(designPrefix.length), name: name ?? '' });
  const sources = () => {
    const { text, base } = draft.value ?? {};
    const parsed = (json: string | undefined): ViewSource => (json === undefined ? stored : JSON.parse(json));
    return { before: parsed(base), after: parsed(text?.toString()) };
  };
  const type = (change: Partial<ViewSource>) => {
    const { before, after } = sources();
    draft.value = { text: JSON.stringify({ ...after, ...change }), base: JSON.stringify(before) };
  };
  const action = useAction();
  const write = async () => {
    const { before, after } = sources();
    const target =
      name === undefined ? { id: designPrefix + names.design.trim(), name: names.name.trim() } : { id, name };
    if (target.name === '' || target.id === designPrefix) throw new Error(words().unnamed);
    if (name === undefined || draft.value)
      await changeView(db, target, { before: name === undefined ? undefined : before, after });
    // The person may have typed on meanwhile.
    const latest = sources().after;
    draft.value = undefined;
    if (!isSameSource(latest, after))
      draftOf('view', db, target.id, target.name).value = {
        text: JSON.stringify(latest),
        base: JSON.stringify(after),
      };
    setStored({ ...after });
    if (name === undefined) go(linkTo('views', { db, id: target.id, view: target.name }));
  };
  const save = () => action.run(write);
  const discard = () => {
    draft.value = undefined;
    onDiscard();
  };
  const remove = async (deleted: string) => {
    await changeView(db, { id, name: deleted }, { before: stored, after: undefined });
    draft.value = undefined;
    go(linkTo('views', { db }));
  };
  return (
    <div class="view">
      <section class="card">
        <div class="heading">
          <h2>{name === undefined ? words().add : `${names.design} / ${name}`}</h2>
          <p role="status">{draft.value && <span class="badge warn">{documentWords().unsaved}</span>}</p>
          {mayChange && name !== undefined && (
            <DeleteButton name={name} onDelete={() => remove(name)}>
              <p>{words().deleting}</p>
            </DeleteButton>
          )}
        </div>
        {name === undefined && (
          <div class="inline">
            <Field
              label={words().name}
              value={names.name}
              onInput={(event) => setNames({ ...names, name: event.currentTarget.value })}
            />
            <Field
              label={words().design}
              value={names.design}
              suggestions={[...new Set(all.map((each) => each.id.slice(designPrefix.length)))]}
              onInput={(event) => setNames({ ...names, design: event.currentTarget.value })}
            />
          </div>
        )}
        <Functions source={sources().after} isReadOnly={!mayChange} onChange={type} onSave={save} />
        <Problem of={action} />
        {mayChange && (
          <p class="row">
            <button type="button" class="main" title="Ctrl+S" aria-busy={action.isBusy} onClick={save}>
              {words().run}
            </button>
            {draft.value && (
              <button type="button" class="plain" onClick={discard}>
                {documentWords().discard}
              </button>
            )}
          </p>
        )}
      </section>
      {name !== undefined && <ViewResult db={db} id={id} name={name} source={stored} />}
    </div>
  );
}

interface FunctionsProps {
  readonly source: ViewSource;
  readonly isReadOnly: boolean;
  readonly onChange: (change: Partial<ViewSource>) => void;
  readonly onSave: () => void;
}

function Functions({ source, isReadOnly, onChange, onSave }: FunctionsProps) {
  const [map] = useState({ text: source.map });
  const isBuiltIn = (reduce: string) => Object.hasOwn(words().reduces, reduce);
  const [own, setOwn] = useState(isBuiltIn(source.reduce) ? undefined : { text: source.reduce });
  const choose = (choice: string) => {
    setOwn(choice === 'own' ? { text: ownReduce } : undefined);
    onChange({ reduce: choice === 'own' ? ownReduce : choice });
  };
  const editor = { language: javascript, isReadOnly, onSave };
  return (
    <>
      <p>
        <b>{words().map}</b> <small>{words().mapping}</small>
      </p>
      <Editor {...editor} label={words().map} start={map} onChange={(text) => onChange({ map: String(text) })} />
      <label>
        {words().reduce}
        <select
          disabled={isReadOnly}
          value={own ? 'own' : source.reduce}
          onChange={(event) => choose(event.currentTarget.value)}
        >
          {Object.entries(words().reduces).map(([value, title]) => (
            <option key={value} value={value}>
              {title}
            </option>
          ))}
        </select>
      </label>
      {own && (
        <Editor
          {...editor}
          label={words().ownReduce}
          start={own}
          onChange={(text) => onChange({ reduce: String(text) })}
        />
      )}
    </>
  );
}

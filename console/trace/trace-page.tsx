/** Makes a traced write, or shows the trace of another one: `#/trace?db=orders&trace=ID`. */

import { pathOf, rangeOf } from '../api/paths.ts';
import { ask, Refusal, request } from '../api/requests.ts';
import { readOwners } from '../databases/infos.ts';
import { useAction, useAnswer } from '../parts/answers.ts';
import { Field, submitted } from '../parts/field.tsx';
import { Problem } from '../parts/problem.tsx';
import { amendPlace, go, linkTo, linkWith, place } from '../shell/place.ts';
import { TraceView } from './trace-view.tsx';
import { words } from './words.ts';
import './trace.css';

const suggestionsMax = 20;

export function TracePage() {
  const { trace } = place.value.query;
  return (
    <>
      <h1>{words().title}</h1>
      <WriteForm />
      {trace && <TraceView key={trace} id={trace} />}
      <details class="trace-own">
        <summary>{words().own}</summary>
        <p>
          <code>Tercet-Trace: on</code> · {words().ownStory}
        </p>
        <form class="inline" onSubmit={(event) => go(linkWith({ trace: submitted(event)('id').trim() }))}>
          <Field label={words().id} name="id" required />
          <button type="submit">{words().show}</button>
        </form>
      </details>
    </>
  );
}

function WriteForm() {
  const { db = '', wait = '' } = place.value.query;
  const action = useAction();
  const found = useAnswer((signal) => findDatabase(db, signal), [db]);
  const { names, settings } = found.value ?? {};
  const waits = waitsFor(settings);
  const submit = (event: Event) => {
    const field = submitted(event);
    void action.run(() => writeTraced(field('db').trim(), field('wait')));
  };
  return (
    <form class="card" onSubmit={submit}>
      <div class="inline">
        <Field
          label={words().database}
          name="db"
          list="trace-databases"
          placeholder={names?.slice(0, 3).join(', ')}
          value={db}
          onInput={({ currentTarget }) => amendPlace({ db: currentTarget.value, wait: undefined })}
          required
        />
        <datalist id="trace-databases">
          {names?.map((name) => (
            <option key={name} value={name} label={labelOf(name, found.value?.owners.get(name))} />
          ))}
        </datalist>
        <label>
          {words().waitFor}
          <select name="wait" onChange={({ currentTarget }) => amendPlace({ wait: currentTarget.value })}>
            {[['', words().asSet], ...waits].map(([value, label]) => (
              <option key={value} value={value} selected={value === wait}>
                {label}
              </option>
            ))}
          </select>
        </label>
        <button type="submit" class="main" aria-busy={action.isBusy}>
          {words().write}
        </button>
      </div>
      <small>
        {words().story} {db === '' && names?.length === 0 && <a href={linkTo('databases')}>{words().noDatabase}</a>}
      </small>
      <Problem of={action.error ? action : found} />
    </form>
  );
}

/** Firefox shows and searches a label in place of the value, so the label has the database's name too. */
function labelOf(name: string, owner: string | undefined): string | undefined {
  return owner && `${name} · ${owner}`;
}

/** The part of `GET /{db}/_replication` that says what a write may wait for. */
interface Settings {
  readonly ack?: string;
  readonly n?: number;
}

async function findDatabase(prefix: string, signal: AbortSignal) {
  const all = await ask<string[]>('_all_dbs', {
    query: { ...rangeOf(prefix), limit: suggestionsMax },
    signal,
  });
  const settings = all.includes(prefix) ? await ask<Settings>(pathOf(prefix, '_replication'), { signal }) : undefined;
  const names = all.filter((name) => !name.startsWith('_'));
  return { names, owners: await readOwners(names, signal), settings };
}

/** Each choice as the query of the write, with its label. */
function waitsFor({ ack, n = 0 }: Settings = {}): readonly (readonly [string, string])[] {
  if (ack !== undefined) return Object.entries(words().acks).map(([name, label]) => [`ack=${name}`, label]);
  return Array.from({ length: n }, (_, at) => [`w=${at + 1}`, words().replicas(at + 1)]);
}

async function writeTraced(db: string, wait: string): Promise<void> {
  const show = (headers?: Headers) => go(linkWith({ trace: headers?.get('tercet-trace') ?? undefined }));
  const asking = {
    method: 'PUT',
    query: Object.fromEntries(new URLSearchParams(wait)),
    headers: { 'tercet-trace': 'on' },
    body: { traced_at: new Date().toISOString() },
  } as const;
  const { headers } = await request(pathOf(db, `trace-${Date.now().toString(36)}`), asking).catch((error) => {
    // The trace of a write that failed shows what it waited for.
    show(error instanceof Refusal && error.status >= 500 ? error.headers : undefined);
    throw error;
  });
  show(headers);
  if (!headers.has('tercet-trace')) throw new Error(words().untraced);
}

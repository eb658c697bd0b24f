import { useLayoutEffect, useRef } from 'preact/hooks';
import { writeJsonText } from '../../src/document/json/json-text.ts';
import { useAnswer } from '../parts/answers.ts';
import { Field, submitted } from '../parts/field.tsx';
import { Listing, PrefixField, refreshMs } from '../parts/listing.tsx';
import { go, linkTo, linkWith, place } from '../shell/place.ts';
import { findDocuments, isQuery } from './finding.ts';
import { RevisionName } from './revision-name.tsx';
import { words } from './words.ts';

const cellCharactersMax = 120;

export function DocumentsPage({ db }: { readonly db: string }) {
  const { prefix = '', selector = '', fields = '', from } = place.value.query;
  const search = { db, prefix, selector, from, fields: fields.split(/\s*,\s*/).filter(Boolean) };
  // A query may read the whole database, so only a person starts it.
  const answer = useAnswer(
    (signal) => findDocuments(search, signal),
    [search],
    isQuery(search) ? undefined : refreshMs,
  );
  const shown = answer.value?.fields ?? [];
  return (
    <>
      <div class="heading">
        <PrefixField label={words().prefix} />
        <button type="button" class="main" onClick={() => go(linkTo('document', { db }))}>
          {words().add}
        </button>
      </div>
      <QueryForm selector={selector} fields={fields} onFind={answer.reload} />
      <Listing
        of={answer}
        empty={words().none}
        columns={[[words().id], ...shown.map((field) => [field] as const), [words().revision, 'number']]}
      >
        {({ id, rev, values }) => (
          <tr key={id}>
            <th scope="row">
              <a href={linkTo('document', { db, id })}>{id}</a>
            </th>
            {shown.map((field, at) => (
              <td key={field} class="mono">
                {cellOf(values[at])}
              </td>
            ))}
            <td class="number quiet">
              <RevisionName rev={rev} />
            </td>
          </tr>
        )}
      </Listing>
      {answer.value?.warning && <p class="quiet">{answer.value.warning}</p>}
    </>
  );
}

interface QueryFormProps {
  readonly selector: string;
  readonly fields: string;
  readonly onFind: () => void;
}

function QueryForm({ selector, fields, onFind }: QueryFormProps) {
  const form = useRef<HTMLFormElement>(null);
  // The fields follow the address when the person goes back.
  useLayoutEffect(() => form.current?.reset(), [selector, fields]);
  const find = (event: SubmitEvent) => {
    const field = submitted(event);
    go(linkWith({ selector: field('selector').trim(), fields: field('fields').trim(), from: undefined }));
    onFind();
  };
  return (
    <form class="inline" ref={form} onSubmit={find}>
      <Field
        label={words().selector}
        name="selector"
        class="mono"
        placeholder={`${words().example} {"total": {"$gt": 100}}`}
        defaultValue={selector}
      />
      <Field
        label={words().columns}
        name="fields"
        class="mono"
        placeholder={`${words().example} total, address.city`}
        defaultValue={fields}
      />
      <button type="submit">{words().find}</button>
    </form>
  );
}

function cellOf(value: unknown): string {
  const text = value === undefined ? '' : writeJsonText(value);
  return text.length > cellCharactersMax ? `${text.slice(0, cellCharactersMax)}…` : text;
}

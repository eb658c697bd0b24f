import { useState } from 'preact/hooks';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { useIsAdminOf } from '../access/own-right.ts';
import { fieldsInList, listCompletions } from '../documents/completions.ts';
import { sampleFields } from '../documents/finding.ts';
import { words as documentWords } from '../documents/words.ts';
import { readObject } from '../json/reading.ts';
import { useAnswer } from '../parts/answers.ts';
import { DeleteButton } from '../parts/delete-button.tsx';
import { Field } from '../parts/field.tsx';
import { shownBytes, shownCount } from '../parts/figures.ts';
import { FormButton } from '../parts/form-dialog.tsx';
import { Listing, pageAmong, refreshMs } from '../parts/listing.tsx';
import { didYouMean } from '../parts/name-field.tsx';
import { Problem } from '../parts/problem.tsx';
import { go, linkTo, place } from '../shell/place.ts';
import {
  createIndex,
  deleteIndex,
  fieldsOfIndex,
  type Index,
  type IndexState,
  listIndexes,
  readIndexState,
} from './indexes.ts';
import { words } from './words.ts';

async function readPage(db: string, signal: AbortSignal) {
  const page = pageAmong(await listIndexes(db, signal));
  const rows = page.rows.map(async (index) => ({
    index,
    state: await readIndexState(db, index.ddoc, signal),
  }));
  return { ...page, rows: await Promise.all(rows) };
}

export function IndexesPage({ db }: { readonly db: string }) {
  const answer = useAnswer((signal) => readPage(db, signal), [place.value.query.from], refreshMs);
  const mayChange = useIsAdminOf(db);
  const create = async (field: (name: string) => string) => {
    const filter = field('filter').trim() === '' ? undefined : readObject(field('filter'));
    await createIndex(db, { fields: fieldsInList(field('fields')), name: field('name').trim(), filter });
    answer.reload();
  };
  return (
    <>
      <div class="heading">
        <p class="quiet">{words().about}</p>
        {mayChange && (
          <FormButton title={words().add} verb={words().create} look="main" onSubmit={create}>
            <IndexFields db={db} />
          </FormButton>
        )}
      </div>
      <Listing
        of={answer}
        empty={words().none}
        columns={[[words().name], [words().fields], [words().state, 'wide-only'], [words().actions, 'number']]}
      >
        {({ index, state }) => (
          <tr key={`${index.ddoc}/${index.name}`}>
            <th scope="row">
              <a href={linkTo('document', { db, id: index.ddoc })}>{index.name}</a>
            </th>
            <td class="mono">
              {fieldsOfIndex(index).join(', ')}
              {index.def.partial_filter_selector && (
                <small class="owner">
                  {words().only} {stringifyLosslessJson(index.def.partial_filter_selector)}
                </small>
              )}
            </td>
            <td class="wide-only">
              <State state={state} />
            </td>
            <td>
              <div class="row-actions">
                <button type="button" aria-label={words().using(index.name)} onClick={() => go(linkThrough(db, index))}>
                  {words().use}
                </button>
                {mayChange && (
                  <DeleteButton name={index.name} onDelete={() => deleteIndex(db, index).finally(answer.reload)}>
                    <p>{words().deleting}</p>
                  </DeleteButton>
                )}
              </div>
            </td>
          </tr>
        )}
      </Listing>
    </>
  );
}

/** Lists the documents in the order of the index. */
function linkThrough(db: string, index: Index): string {
  const query = { selector: {}, sort: fieldsOfIndex(index), use_index: [index.ddoc, index.name] };
  return linkTo('documents', { db, selector: JSON.stringify(query) });
}

function State({
  state: { updater_running: isBuilding, updates_pending: pending, sizes },
}: {
  readonly state: IndexState;
}) {
  const changes = words().changes(shownCount(pending.total));
  return (
    <>
      {pending.total === 0 ? (
        <span class="badge good">{words().ready}</span>
      ) : (
        <span class="badge">{isBuilding ? words().building(changes) : words().behind(changes)}</span>
      )}{' '}
      {sizes.file > 0 && <small>{shownBytes(sizes.file)}</small>}
    </>
  );
}

function IndexFields({ db }: { readonly db: string }) {
  const sample = useAnswer((signal) => sampleFields(db, signal), []);
  const known = sample.value ?? [];
  const [text, setText] = useState('');
  const unknown = fieldsInList(text).find((field) => known.length > 0 && !known.includes(field));
  return (
    <>
      <div class="explained">
        <Field
          label={words().fieldList}
          name="fields"
          class="mono"
          required
          value={text}
          suggestions={listCompletions(text, known)}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <small>{words().order}</small>
        <small class="warn" role="status">
          {unknown && `${documentWords().unknownField(unknown)} ${didYouMean(unknown, known)}`}
        </small>
      </div>
      <Problem of={sample} />
      <Field label={words().optionalName} name="name" />
      <div class="explained">
        <Field label={words().filter} name="filter" class="mono" />
        <small>{words().filtering}</small>
      </div>
    </>
  );
}

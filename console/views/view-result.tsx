/** Runs a view. The address has the range of keys and the grouping. */

import { useEffect, useRef } from 'preact/hooks';
import { documentPath, pathOf, queryText } from '../api/paths.ts';
import { request } from '../api/requests.ts';
import { readIndexState } from '../indexes/indexes.ts';
import { readObject } from '../json/reading.ts';
import { useAnswer } from '../parts/answers.ts';
import { Field, useTyped } from '../parts/field.tsx';
import { shownCount } from '../parts/figures.ts';
import { Listing, pageOf, rowsPerPage } from '../parts/listing.tsx';
import { ValueCell } from '../parts/value-cell.tsx';
import { go, linkTo, linkWith, place } from '../shell/place.ts';
import type { ViewName, ViewSource } from './views.ts';
import { words } from './words.ts';

interface Row {
  /** A reduction has none. */
  readonly id?: string;
  readonly key: unknown;
  readonly value: unknown;
  readonly error?: string;
  readonly reason?: string;
}

interface ViewResultProps extends ViewName {
  readonly db: string;
  /** As it is stored. Another object runs the view again. */
  readonly source: ViewSource;
}

/** A key that is not JSON is a text, so a person may leave out the quotes. */
function keyText(typed: string): string | undefined {
  if (typed === '') return undefined;
  try {
    JSON.parse(typed);
    return typed;
  } catch {
    // A list or an object with a fault goes to the node, which names the fault.
    return /^[[{"]/.test(typed) ? typed : JSON.stringify(typed);
  }
}

export function ViewResult({ db, id, name, source }: ViewResultProps) {
  const { start = '', end = '', descending = '', from, group: chosen = 'key' } = place.value.query;
  const group = source.reduce === '' ? 'rows' : chosen;
  const skip = Number(from) || 0;
  const path = `${documentPath(db, id)}/_view/`;
  const query = {
    ...(group === 'rows'
      ? { reduce: source.reduce && 'false' }
      : group === 'key'
        ? { group: true }
        : { group_level: group }),
    startkey: keyText((descending ? end : start).trim()),
    endkey: keyText((descending ? start : end).trim()),
    descending,
  };
  const answer = useAnswer(
    async (signal) => {
      const sent = await request(path + pathOf(name), {
        query: { ...query, skip, limit: rowsPerPage + 1 },
        signal,
      });
      const { rows, total_rows: count } = readObject(await sent.text()) as {
        rows: Row[];
        total_rows?: number;
      };
      const { failures } = await readIndexState(db, id, signal);
      const failure = failures?.find(({ view }) => view === name);
      return { ...pageOf(rows, () => String(skip + rowsPerPage)), count, failure };
    },
    [query, skip],
  );
  const ran = useRef(source);
  useEffect(() => {
    if (ran.current !== source) answer.reload();
    ran.current = source;
  });
  const [typed, read] = useTyped({ start, end, descending });
  const run = (event: Event, changes = {}) => {
    event.preventDefault();
    go(linkWith({ ...typed, ...changes, from: undefined }));
    answer.reload();
  };
  const { count, failure, rows = [] } = answer.value ?? {};
  const hasIds = rows.some((row) => row.id !== undefined);
  const levels = ['1', '2', '3'].map((level) => [level, words().byLevel(Number(level))]);
  return (
    <section aria-label={words().result}>
      <form class="inline" onInput={read} onSubmit={run}>
        {source.reduce !== '' && (
          <label>
            {words().show}
            <select name="group" value={group} onInput={(event) => run(event, { group: event.currentTarget.value })}>
              {[['key', words().byKey], ...levels, ['0', words().total], ['rows', words().rows]].map(
                ([value, title]) => (
                  <option key={value} value={value}>
                    {title}
                  </option>
                ),
              )}
            </select>
          </label>
        )}
        <Field label={words().start} name="start" class="mono" value={typed.start} />
        <Field label={words().end} name="end" class="mono" value={typed.end} />
        <label class="check">
          <input type="checkbox" name="descending" value="true" checked={Boolean(typed.descending)} />{' '}
          {words().descending}
        </label>
        <button type="submit">{words().apply}</button>
      </form>
      {failure && (
        <p class="note warn" role="alert">
          <span>
            {words().failures(shownCount(failure.count))}{' '}
            <a href={linkTo('document', { db, id: failure.last.id })}>{failure.last.id}</a>{' '}
            <code>{failure.last.reason}</code>
          </span>
        </p>
      )}
      <p class="quiet breaking" role="status">
        {answer.isLoading && `${words().running} · `}
        {!answer.isLoading && count !== undefined && `${words().rowCount(shownCount(count))} · `}
        <code>GET /{path + encodeURIComponent(name) + queryText(query)}</code>
      </p>
      <Listing
        of={answer}
        empty={words().noRows}
        columns={[[words().key], [words().value], ...(hasIds ? [[words().document] as const] : [])]}
      >
        {(row) => (
          <tr key={row}>
            <ValueCell value={row.key} />
            {row.error ? <td class="error">{row.reason ?? row.error}</td> : <ValueCell value={row.value} />}
            {row.id !== undefined && (
              <th scope="row" class="id">
                <a href={linkTo('document', { db, id: row.id })}>{row.id}</a>
              </th>
            )}
          </tr>
        )}
      </Listing>
    </section>
  );
}

/** The databases that have conflicts, and the conflicts of one. */

import { useState } from 'preact/hooks';
import { pathOf, rangeOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { DatabaseTable } from '../databases/database-table.tsx';
import { type DatabaseRow, listDatabases } from '../databases/infos.ts';
import { useAnswer } from '../parts/answers.ts';
import { shownCount } from '../parts/figures.ts';
import { lazy } from '../parts/lazy.tsx';
import { Listing, pageOf, type Rows, refreshMs, rowsPerPage } from '../parts/listing.tsx';
import { linkTo, place } from '../shell/place.ts';
import { words } from './words.ts';

const ConflictPage = lazy(async () => (await import('./conflict-page.tsx')).ConflictPage);
const databasesAtOnce = 500;

async function withConflicts(first: string, signal: AbortSignal, onProgress: (searched: number) => void) {
  const found: DatabaseRow[] = [];
  let searched = 0;
  for (let from: string | undefined = first; from !== undefined && found.length <= rowsPerPage;) {
    const rows = await listDatabases({ ...rangeOf('', from), limit: databasesAtOnce + 1 }, signal);
    const known = rows.slice(0, databasesAtOnce);
    // A database whose figures are unknown may have conflicts.
    found.push(...known.filter(({ info }) => info?.open_conflicts !== 0));
    searched += known.length;
    onProgress(searched);
    from = rows[databasesAtOnce]?.key;
  }
  return pageOf(found, ({ key }) => key);
}

export function AllConflictsPage() {
  const { from = '' } = place.value.query;
  const [searched, setSearched] = useState(0);
  const answer = useAnswer((signal) => withConflicts(from, signal, setSearched), [from]);
  return (
    <>
      <div class="heading">
        <h1>{words().conflicts}</h1>
        <small>{words().searched(shownCount(searched))}</small>
        <button type="button" aria-busy={answer.isLoading} onClick={answer.reload}>
          {words().again}
        </button>
      </div>
      <p class="quiet">{words().about}</p>
      <DatabaseTable of={answer} empty={words().none} opens="conflicts" />
    </>
  );
}

export function ConflictsPage({ db }: { readonly db: string }) {
  const { id } = place.value.query;
  return id === undefined ? <ConflictList db={db} /> : <ConflictPage key={id} db={db} id={id} />;
}

interface ConflictRow {
  readonly id: string;
  readonly sides: readonly string[];
  readonly side_count?: number;
}

function ConflictList({ db }: { readonly db: string }) {
  const query = { limit: rowsPerPage, after: place.value.query.from };
  const answer = useAnswer(
    (signal) => ask<Rows<ConflictRow>>(pathOf(db, '_conflicts'), { query, signal }),
    [query],
    refreshMs,
  );
  return (
    <Listing of={answer} empty={words().none} columns={[[words().document], [words().sides, 'number']]}>
      {({ id, sides, side_count: count = sides.length }) => (
        <tr key={id}>
          <th scope="row">
            <a href={linkTo('conflicts', { db, id })}>{id}</a>
          </th>
          <td class="number">{shownCount(count)}</td>
        </tr>
      )}
    </Listing>
  );
}

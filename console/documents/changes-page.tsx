/** Asks for the latest changes every second. A feed would bring every write of a busy database, and hold a connection. */

import { useRef, useState } from 'preact/hooks';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { useAnswer } from '../parts/answers.ts';
import { Listing, type Rows, rowsPerPage } from '../parts/listing.tsx';
import { linkTo } from '../shell/place.ts';
import { RevisionName } from './revision-name.tsx';
import { words } from './words.ts';

interface Change {
  readonly seq: string;
  readonly id: string;
  readonly deleted?: true;
  readonly changes: readonly [{ readonly rev: string }];
}

async function latestChanges(db: string, signal: AbortSignal): Promise<Rows<Change>> {
  const query = { descending: true, limit: rowsPerPage };
  return { rows: (await ask<{ results: Change[] }>(pathOf(db, '_changes'), { query, signal })).results };
}

export function ChangesPage({ db }: { readonly db: string }) {
  const answer = useAnswer((signal) => latestChanges(db, signal), [db], 1_000);
  const [held, hold] = useState<typeof answer | undefined>(undefined);
  const atFirst = useRef<readonly string[]>(undefined);
  atFirst.current ??= answer.value?.rows.map(({ seq }) => seq);
  return (
    <>
      <div class="heading">
        <p class="quiet">{words().watching}</p>
        <label class="check">
          <input type="checkbox" onChange={(event) => hold(event.currentTarget.checked ? answer : undefined)} />{' '}
          {words().hold}
        </label>
      </div>
      <Listing
        of={held ?? answer}
        empty={words().noChanges}
        columns={[[words().id], [words().revision, 'number'], [words().sequence, 'number']]}
      >
        {({ seq, id, deleted, changes: [{ rev }] }) => (
          <tr key={`${rev} ${id}`} class={atFirst.current?.includes(seq) ? '' : 'arriving'}>
            <th scope="row">
              <a href={linkTo('document', { db, id })}>{id}</a>{' '}
              {deleted && <span class="badge bad">{words().deleted}</span>}
            </th>
            <td class="number quiet">
              <RevisionName rev={rev} />
            </td>
            <td class="number">{seq.split('-')[0]}</td>
          </tr>
        )}
      </Listing>
    </>
  );
}

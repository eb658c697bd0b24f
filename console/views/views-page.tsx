/** The list of views, and one of them: `#/views?db=orders&id=_design/orders&view=by_city`. Without `view` it is a new one. */

import { useIsAdminOf } from '../access/own-right.ts';
import { useAnswer } from '../parts/answers.ts';
import { lazy } from '../parts/lazy.tsx';
import { Listing, pageAmong, refreshMs } from '../parts/listing.tsx';
import { go, linkTo, place } from '../shell/place.ts';
import { designPrefix, listViews } from './views.ts';
import { words } from './words.ts';

const ViewPage = lazy(async () => (await import('./view-page.tsx')).ViewPage);

export function ViewsPage({ db }: { readonly db: string }) {
  const { id, view } = place.value.query;
  if (id === undefined) return <AllViews db={db} />;
  return <ViewPage key={JSON.stringify([id, view])} db={db} id={id} name={view} />;
}

function AllViews({ db }: { readonly db: string }) {
  const answer = useAnswer((signal) => listViews(db, signal), [], refreshMs);
  const mayChange = useIsAdminOf(db);
  return (
    <>
      <div class="heading">
        <p class="quiet">{words().about}</p>
        {mayChange && (
          <button type="button" class="main" onClick={() => go(linkTo('views', { db, id: designPrefix + db }))}>
            {words().add}
          </button>
        )}
      </div>
      <Listing
        of={{ ...answer, value: answer.value && pageAmong(answer.value) }}
        empty={words().none}
        columns={[[words().name], [words().design], [words().reduce]]}
      >
        {({ id, name, reduce }) => (
          <tr key={JSON.stringify([id, name])}>
            <th scope="row">
              <a href={linkTo('views', { db, id, view: name })}>{name}</a>
            </th>
            <td class="breaking">
              <a href={linkTo('document', { db, id })}>{id.slice(designPrefix.length)}</a>
            </td>
            <td class="mono">{/^_\w+$/.test(reduce) ? reduce : reduce ? 'JavaScript' : '–'}</td>
          </tr>
        )}
      </Listing>
    </>
  );
}

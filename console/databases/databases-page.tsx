import { rangeOf } from '../api/paths.ts';
import { isAdmin } from '../api/session.ts';
import { useAnswer } from '../parts/answers.ts';
import { Field, submitted } from '../parts/field.tsx';
import { PrefixField, pageOf, refreshMs, rowsPerPage } from '../parts/listing.tsx';
import { go, linkTo, place } from '../shell/place.ts';
import { DatabaseTable } from './database-table.tsx';
import { listDatabases } from './infos.ts';
import { NewDatabase } from './new-database.tsx';
import { words } from './words.ts';

export function DatabasesPage() {
  return isAdmin.value ? <AllDatabases /> : <DatabaseByName />;
}

function AllDatabases() {
  const { prefix = '', from } = place.value.query;
  const range = { ...rangeOf('', from), search: prefix.trim(), limit: rowsPerPage + 1 };
  const answer = useAnswer(
    async (signal) => pageOf(await listDatabases(range, signal), ({ key }) => key),
    [range],
    refreshMs,
  );
  return (
    <>
      <div class="heading">
        <h1>{words().databases}</h1>
        <PrefixField label={words().find} />
        <NewDatabase />
      </div>
      <DatabaseTable of={answer} empty={words().none} opens="documents" />
    </>
  );
}

function DatabaseByName() {
  return (
    <>
      <h1>{words().databases}</h1>
      <p>{words().byName}</p>
      <form class="inline" onSubmit={(event) => go(linkTo('documents', { db: submitted(event)('db').trim() }))}>
        <Field label={words().name} name="db" required />
        <button type="submit" class="main">
          {words().open}
        </button>
      </form>
    </>
  );
}

/** The name, figures and tabs above each page of one database. */

import type { ComponentChildren } from 'preact';
import { pathOf } from '../api/paths.ts';
import { ask, Refusal } from '../api/requests.ts';
import { isAdmin } from '../api/session.ts';
import { useAnswer } from '../parts/answers.ts';
import { DeleteButton } from '../parts/delete-button.tsx';
import { Field } from '../parts/field.tsx';
import { shownBytes, shownCount } from '../parts/figures.ts';
import { refreshMs } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { go, linkBack, linkTo, place } from '../shell/place.ts';
import { Strategy } from './database-table.tsx';
import { readInfo } from './infos.ts';
import { words } from './words.ts';

export function DatabaseFrame({
  db,
  children,
}: {
  readonly db: string;
  readonly children: ComponentChildren;
}) {
  const { page } = place.value;
  const answer = useAnswer((signal) => readInfo(db, signal), [db, page], refreshMs);
  const { value: info, error } = answer;
  const isClosed = info === undefined && error instanceof Refusal && [400, 403, 404].includes(error.status);
  const current = page === 'document' ? 'documents' : page;
  return (
    <>
      <div class="heading">
        <h1>
          <a class="above" href={linkBack('databases')}>
            {words().databases}
          </a>{' '}
          {db}
        </h1>
        {info?.sizes && (
          <p class="facts">
            <Strategy db={db} replication={info.replication} />
            <small>{words().documents(shownCount(info.doc_count))}</small>
            <small>{shownBytes(info.sizes.external)}</small>
          </p>
        )}
      </div>
      <div class="tabs">
        <nav aria-label={db}>
          {Object.entries(words().tabs).map(([tab, title]) => (
            <a key={tab} href={linkBack(tab, db)} aria-current={tab === current && 'page'}>
              {title}
              {tab === 'conflicts' && Boolean(info?.open_conflicts) && (
                <span class="badge warn">{shownCount(info?.open_conflicts)}</span>
              )}
            </a>
          ))}
        </nav>
        {info && isAdmin.value && page === 'documents' && !db.startsWith('_') && <DeleteDatabase db={db} />}
      </div>
      {isClosed ? <Problem of={answer} /> : children}
    </>
  );
}

function DeleteDatabase({ db }: { readonly db: string }) {
  const remove = async (field: (name: string) => string) => {
    if (field('db').trim() !== db) throw new Error(words().otherName);
    await ask(pathOf(db), { method: 'DELETE' });
    go(linkTo('databases'));
  };
  return (
    <DeleteButton name={db} onDelete={remove}>
      <p>{words().deleting}</p>
      <Field label={words().repeat} name="db" required />
    </DeleteButton>
  );
}

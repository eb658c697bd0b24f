/** The title, figures and tabs above each page of one database. */

import type { ComponentChildren } from 'preact';
import { Refusal } from '../api/requests.ts';
import { useAnswer } from '../parts/answers.ts';
import { shownBytes, shownCount } from '../parts/figures.ts';
import { refreshMs } from '../parts/listing.tsx';
import { usePresentLinkInView } from '../parts/present-link.ts';
import { Problem } from '../parts/problem.tsx';
import { linkBack, place } from '../shell/place.ts';
import { Owner, Strategy } from './database-table.tsx';
import { readInfo } from './infos.ts';
import { Quota, Refusals, useRefusals } from './refusals.tsx';
import { words } from './words.ts';

export function DatabaseFrame({ db, children }: { readonly db: string; readonly children: ComponentChildren }) {
  const { page } = place.value;
  const answer = useAnswer((signal) => readInfo(db, signal), [db, page], refreshMs);
  const { value: info, error } = answer;
  const refusals = useRefusals(db);
  const isClosed = info === undefined && error instanceof Refusal && [400, 403, 404].includes(error.status);
  const current = ['document', 'import'].includes(page) ? 'documents' : page;
  const tabs = usePresentLinkInView(current);
  return (
    <>
      <div class="heading">
        <h1>
          <a class="above" href={linkBack('databases')}>
            {words().databases}
          </a>{' '}
          {info?.title === undefined ? db : <bdi>{info.title}</bdi>}
        </h1>
        {info?.sizes && (
          <p class="facts">
            {/* Users choose titles, so only the name tells which database this is. */}
            {info.title !== undefined && (
              <small class="breaking">
                {words().name}: <b>{db}</b>
              </small>
            )}
            <Owner name={info.owner} />
            <Strategy db={db} replication={info.replication} />
            <small>{words().documents(shownCount(info.doc_count))}</small>
            {refusals?.quota ? <Quota usage={refusals.quota} /> : <small>{shownBytes(info.sizes.external)}</small>}
          </p>
        )}
      </div>
      {refusals && <Refusals db={db} of={refusals} />}
      <div class="tabs">
        <nav aria-label={db} ref={tabs}>
          {Object.entries(words().tabs).map(([tab, title]) => (
            <a key={tab} href={linkBack(tab, db)} aria-current={tab === current && 'page'}>
              {title}
              {tab === 'conflicts' && Boolean(info?.open_conflicts) && (
                <span class="badge warn">{shownCount(info?.open_conflicts)}</span>
              )}
            </a>
          ))}
        </nav>
      </div>
      {isClosed ? <Problem of={answer} /> : children}
    </>
  );
}

import './document.css';
import { useState } from 'preact/hooks';
import type { Address } from '../documents/stored.ts';
import { words } from '../documents/words.ts';
import { useAnswer } from '../parts/answers.ts';
import { Loading } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { Concealed } from '../replications/concealed.tsx';
import { linkTo, place } from '../shell/place.ts';
import { Attachments } from './attachments.tsx';
import { BodyEditor } from './body-editor.tsx';
import { Comparison } from './comparison.tsx';
import { readHistory } from './history.ts';
import { NewDocument } from './new-document.tsx';
import { OpenDocument, readPresent } from './open-document.ts';
import { RevisionGraph } from './revision-graph.tsx';

export function DocumentPage({ db }: { readonly db: string }) {
  const { id } = place.value.query;
  return id === undefined ? <NewDocument db={db} /> : <Opening key={id} db={db} id={id} />;
}

function Opening(address: Address) {
  const answer = useAnswer(async () => new OpenDocument(await readPresent(address)), []);
  if (answer.value)
    return (
      <Concealed stored={answer.value.stored.peek()}>
        <Opened open={answer.value} />
      </Concealed>
    );
  return answer.isLoading ? <Loading /> : <Problem of={answer} />;
}

function Opened({ open }: { readonly open: OpenDocument }) {
  const { db, id, rev, isDeleted, conflicts } = open.stored.value;
  const [limit, setLimit] = useState(50);
  const answer = useAnswer(() => readHistory({ db, id }, limit), [rev, limit]);
  const history = answer.value;
  const compared = place.value.query.rev;
  return (
    <>
      {isDeleted && (
        <p class="note bad" role="status">
          {words().isDeleted}
        </p>
      )}
      {conflicts.length > 0 && (
        <p class="note warn">
          {words().inConflict} <a href={linkTo('conflicts', { db, id })}>{words().resolve}</a>
        </p>
      )}
      <div class="document">
        <div>
          {compared && history && (
            <Comparison db={db} id={id} rev={compared} history={history} onCopy={(body) => open.replace(body)} />
          )}
          <section class="card" hidden={compared !== undefined}>
            <BodyEditor open={open} />
          </section>
        </div>
        <div>
          <section class="card">
            <h3>{words().revisions}</h3>
            <Problem of={answer} />
            {history && <RevisionGraph history={history} />}
            {history?.revisions.some(({ available }) => !available) && <small>{words().goneWhy}</small>}
            {history && history.total > limit && (
              <button type="button" onClick={() => setLimit(limit * 4)}>
                {words().more}
              </button>
            )}
          </section>
          {!isDeleted && <Attachments open={open} />}
        </div>
      </div>
    </>
  );
}

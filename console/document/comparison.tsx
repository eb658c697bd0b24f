/** One revision, with what it changed in another one. */

import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { diffDocumentFields } from '../../src/core/document/merge/field-differences.ts';
import { shortRevision } from '../documents/revision-name.tsx';
import { type Address, contentOf, readStored } from '../documents/stored.ts';
import { words } from '../documents/words.ts';
import { type ChangedField, ChangedFields } from '../json/changed-fields.tsx';
import { useAnswer } from '../parts/answers.ts';
import { Loading } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { amendPlace, go, linkTo, place } from '../shell/place.ts';
import type { History } from './history.ts';

const nothing = 'nothing';

export function changesBetween(before: JsonObject, after: JsonObject): readonly ChangedField[] {
  return Array.from(diffDocumentFields({}, [before, after]), ({ path, values }) => ({
    path,
    before: values[0]!,
    after: values[1]!,
  }));
}

interface ComparisonProps extends Address {
  readonly rev: string;
  readonly history: History;
  readonly onCopy: (body: string) => void;
}

export function Comparison({ rev, history: { revisions }, onCopy, db, id }: ComparisonProps) {
  const others = revisions.filter((each) => each.available && each.rev !== rev).map((each) => each.rev);
  const parent = revisions.find((each) => each.rev === rev)?.parents.find((each) => others.includes(each));
  const other = place.value.query.with ?? parent ?? nothing;
  const answer = useAnswer(async () => {
    const [after, before] = await Promise.all([
      readStored({ db, id }, rev),
      other === nothing ? undefined : readStored({ db, id }, other),
    ]);
    return { body: after.body, fields: changesBetween(contentOf(before), contentOf(after)) };
  }, [rev, other]);
  const shown = answer.isLoading ? undefined : answer.value;
  const editor = linkTo('document', { db, id });
  const copy = () => {
    onCopy(shown!.body);
    go(editor);
  };
  return (
    <section class="card">
      <div class="heading">
        <h2>
          {id} <code class="quiet">{rev}</code>
        </h2>
        <a href={editor}>{words().close}</a>
      </div>
      <div class="inline">
        <label>
          {words().compare}
          <select value={other} onChange={(event) => amendPlace({ with: event.currentTarget.value })}>
            {others.map((each) => (
              <option key={each} value={each}>
                {shortRevision(each)}
              </option>
            ))}
            <option value={nothing}>{words().nothing}</option>
          </select>
        </label>
        <button type="button" disabled={shown === undefined} onClick={copy}>
          {words().copy}
        </button>
      </div>
      <Problem of={answer} />
      {answer.isLoading && <Loading />}
      {shown && <ChangedFields fields={shown.fields} />}
    </section>
  );
}

/** Says which index a query read and how much, and offers to create the index that it lacks. */

import { dictionary } from '../../examples/shared/language.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { useIsAdminOf } from '../access/own-right.ts';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { createIndex, fieldsOfIndex, type Index } from '../indexes/indexes.ts';
import { useAction } from '../parts/answers.ts';
import { shownCount } from '../parts/figures.ts';
import { Problem } from '../parts/problem.tsx';
import { linkTo } from '../shell/place.ts';
import { type Effort, queryOf, type Search } from './finding.ts';

const words = dictionary({
  en: {
    searching: 'Searching… The first query through an index builds it, which may take a while.',
    used: 'Index:',
    byId: 'Read in the order of ids.',
    without: 'No index fits, so the node reads document after document.',
    unsorted: 'Sorting needs an index.',
    effort: (read: string, found: string, ms: string) => `${read} read, ${found} found, in ${ms} ms`,
    create: (fields: string) => `Create the index on ${fields}`,
    askAdmin: (fields: string) => `An admin of this database can create the index on ${fields}.`,
  },
  ko: {
    searching: '찾는 중… 인덱스를 처음 쓸 때는 만드느라 시간이 걸릴 수 있습니다.',
    used: '사용한 인덱스:',
    byId: 'ID 순서로 읽었습니다.',
    without: '맞는 인덱스가 없어 문서를 하나씩 읽습니다.',
    unsorted: '정렬하려면 인덱스가 필요합니다.',
    effort: (read, found, ms) => `${read}개를 읽어 ${found}개 찾음, ${ms}ms`,
    create: (fields) => `인덱스 만들기: ${fields}`,
    askAdmin: (fields) => `데이터베이스 관리자가 인덱스를 만들 수 있습니다: ${fields}`,
  },
});

export interface Plan {
  /** False: the query has a sort for which no index exists. */
  readonly canRun: boolean;
  /** Several where each alternative of `$or` reads its own. */
  readonly used: readonly Index[];
  /** The fields of each index that would help. */
  readonly missing: readonly (readonly string[])[];
}

interface Explained {
  readonly index: Index | null;
  readonly index_candidates: readonly { readonly index: Index }[];
  readonly ranges?: readonly { readonly index: string }[];
  /** Each is a request, with its body at the end. */
  readonly missing_indexes?: readonly string[];
}

export async function explain(search: Search, signal: AbortSignal): Promise<Plan> {
  const body = stringifyLosslessJson({ ...queryOf(search), bookmark: search.from });
  const asking = { method: 'POST', isRead: true, body, signal } as const;
  const explained = await ask<Explained>(pathOf(search.db, '_explain'), asking);
  const { index, index_candidates: others, ranges = [], missing_indexes: missing = [] } = explained;
  const all = [index ?? [], others.map((other) => other.index)].flat();
  const read = [...new Set(ranges.map((range) => range.index))];
  return {
    canRun: index !== null,
    used: read.flatMap((path) => all.find(({ ddoc, name }) => `${ddoc}/${name}` === path) ?? []),
    missing: missing.map((text) => JSON.parse(text.slice(text.indexOf('{'))).index.fields),
  };
}

interface QueryPlanProps {
  readonly db: string;
  readonly plan: Plan;
  readonly effort: Effort | undefined;
  /** The plan is that of the query before. */
  readonly isLoading: boolean;
  readonly onCreated: () => void;
}

export function QueryPlan({ db, plan: { canRun, used, missing }, effort, isLoading, onCreated }: QueryPlanProps) {
  const mayCreate = useIsAdminOf(db);
  const action = useAction();
  const create = async () => {
    for (const fields of missing) await createIndex(db, { fields });
    onCreated();
  };
  const wanted = missing.map((fields) => fields.join(', ')).join('; ');
  const story = !canRun ? words().unsorted : missing.length > 0 ? words().without : words().byId;
  if (isLoading)
    return (
      <div class="note">
        <p role="status">{words().searching}</p>
      </div>
    );
  return (
    <>
      <div class={`note ${missing.length > 0 || !canRun ? 'warn' : ''}`}>
        <p role="status">
          {used.length > 0 ? words().used : story}{' '}
          {used.map((index) => (
            <span key={`${index.ddoc}/${index.name}`}>
              <a href={linkTo('indexes', { db })}>{index.name}</a> ({fieldsOfIndex(index).join(', ')}){' '}
            </span>
          ))}
          {missing.length > 0 && !mayCreate && `${words().askAdmin(wanted)} `}
          {effort && <small>{shownEffort(effort)}</small>}
        </p>
        {missing.length > 0 && mayCreate && (
          <button type="button" aria-busy={action.isBusy} onClick={() => action.run(create)}>
            {words().create(wanted)}
          </button>
        )}
      </div>
      <Problem of={action} />
    </>
  );
}

function shownEffort(effort: Effort): string {
  return words().effort(
    shownCount(effort.total_docs_examined + effort.total_quorum_docs_examined),
    shownCount(effort.results_returned),
    shownCount(Math.ceil(effort.execution_time_ms)),
  );
}

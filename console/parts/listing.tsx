/** A table that asks for one page at a time. The parameter `from` of the address says where the page begins. */

import type { ComponentChildren } from 'preact';
import { dictionary } from '../../examples/shared/language.ts';
import { amendPlace, linkWith, place } from '../shell/place.ts';
import type { Answer } from './answers.ts';
import { Problem } from './problem.tsx';

const words = dictionary({
  en: { loading: 'Loading…', first: 'First page', previous: 'Previous', next: 'Next' },
  ko: { loading: '불러오는 중…', first: '첫 페이지', previous: '이전', next: '다음' },
});

export const rowsPerPage = 25;
export const refreshMs = 3_000;

export interface Rows<Row> {
  readonly rows: readonly Row[];
  /** Where the next page begins. */
  readonly next?: string | undefined;
}

/** @param rows one more than a page has, if there is a next page */
export function pageOf<Row>(rows: readonly Row[], keyOf: (row: Row) => string): Rows<Row> {
  const beyond = rows[rowsPerPage];
  return { rows: rows.slice(0, rowsPerPage), next: beyond === undefined ? undefined : keyOf(beyond) };
}

/** The present page of a list that is loaded as a whole. */
export function pageAmong<Row>(all: readonly Row[]): Rows<Row> {
  const start = Number(place.value.query.from) || 0;
  return pageOf(all.slice(start), () => String(start + rowsPerPage));
}

interface ListingProps<Row> {
  readonly of: Omit<Answer<Rows<Row>>, 'reload'> & { readonly reload?: () => void };
  /** Titles, each with its classes. */
  readonly columns: readonly (readonly [title: ComponentChildren, classes?: string])[];
  readonly empty: string;
  readonly children: (row: Row) => ComponentChildren;
  /** In place of `from`, for the second table of a page. */
  readonly parameter?: string;
}

export function Listing<Row>({ of: answer, columns, empty, children, parameter = 'from' }: ListingProps<Row>) {
  const { value, isLoading } = answer;
  return (
    <>
      <Problem of={answer} />
      {value === undefined && isLoading && <Loading />}
      {value?.rows.length === 0 && <p class="card empty">{empty}</p>}
      {value !== undefined && value.rows.length > 0 && (
        <Table rows={value.rows} columns={columns} isBusy={isLoading}>
          {children}
        </Table>
      )}
      <Pager parameter={parameter} next={value?.next} />
    </>
  );
}

interface TableProps<Row> extends Pick<ListingProps<Row>, 'columns' | 'children'> {
  readonly rows: readonly Row[];
  readonly isBusy?: boolean;
}

export function Table<Row>({ rows, columns, isBusy = false, children }: TableProps<Row>) {
  return (
    <div class="scrolling" ref={makeReachable}>
      <table class="list" aria-busy={isBusy}>
        <thead>
          <tr>
            {columns.map(([title, classes], at) => (
              <th key={at} class={classes}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{rows.map(children)}</tbody>
      </table>
    </div>
  );
}

/** The keyboard must be able to scroll a table that has no links. */
function makeReachable(box: HTMLElement | null): void {
  if (box?.querySelector('a, button') === null) box.tabIndex = 0;
}

export function Loading() {
  return (
    <p class="loading" aria-busy="true">
      {words().loading}
    </p>
  );
}

/** Bookmarks of queries lead only forward, so the way back is remembered. */
const pageBefore = new Map<string, string>();

function Pager({ parameter, next }: { readonly parameter: string; readonly next: string | undefined }) {
  const isFirst = place.value.query[parameter] === undefined;
  if (isFirst && next === undefined) return null;
  const [here, onward] = [linkWith({}), linkWith({ [parameter]: next })];
  const previous = pageBefore.get(here);
  const goOn = () => {
    if (onward !== here) pageBefore.set(onward, here);
    document.querySelector('main')?.scrollTo(0, 0);
  };
  return (
    <p class="pager">
      {!isFirst && <a href={linkWith({ [parameter]: undefined })}>{words().first}</a>}
      {previous !== undefined && <a href={previous}>{words().previous}</a>}
      {next !== undefined && (
        <a href={onward} onClick={goOn}>
          {words().next}
        </a>
      )}
    </p>
  );
}

/** Writes the parameter `prefix` of the address. */
export function PrefixField({ label }: { readonly label: string }) {
  return (
    <input
      type="search"
      class="prefix"
      aria-label={label}
      placeholder={label}
      autocapitalize="none"
      spellcheck={false}
      value={place.value.query.prefix ?? ''}
      onInput={(event) => amendPlace({ prefix: event.currentTarget.value, from: undefined })}
    />
  );
}

import { ArrowDown, ArrowUp, ChevronsUpDown } from 'lucide-preact';
import { useRef, useState } from 'preact/hooks';
import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { ExportButton } from '../files/export-button.tsx';
import { words as fileWords } from '../files/words.ts';
import { useAnswer } from '../parts/answers.ts';
import { Listing, PrefixField, refreshMs } from '../parts/listing.tsx';
import { didYouMean } from '../parts/name-field.tsx';
import { Problem } from '../parts/problem.tsx';
import { ValueCell } from '../parts/value-cell.tsx';
import { go, linkTo, linkWith, place } from '../shell/place.ts';
import { fieldsAskedBy } from './columns.ts';
import { fieldsInList } from './completions.ts';
import { type Found, findDocuments, isQuery, queryOf, type Search, sampleFields } from './finding.ts';
import { QueryForm } from './query-form.tsx';
import { explain, type Plan, QueryPlan } from './query-plan.tsx';
import { RevisionName } from './revision-name.tsx';
import { DeleteTicked, Tick, useSelection } from './selection.tsx';
import { words } from './words.ts';

interface Result {
  /** Undefined: the query cannot run. */
  readonly found: Found | undefined;
  readonly plan: Plan | undefined;
  /** Undefined: all documents. */
  readonly selector: JsonObject | undefined;
}

async function findWithPlan(search: Search, signal: AbortSignal): Promise<Result> {
  const plan = search.selector || search.sort ? await explain(search, signal) : undefined;
  const found = plan?.canRun === false ? undefined : await findDocuments(search, signal);
  const selector = search.selector || search.prefix ? (queryOf(search).selector as JsonObject) : undefined;
  return { found, plan, selector };
}

export function DocumentsPage({ db }: { readonly db: string }) {
  const { prefix = '', selector = '', fields = '', from, sort, direction, all } = place.value.query;
  const search: Search = {
    db,
    prefix,
    selector,
    from,
    fields: fieldsInList(fields),
    showsAll: all !== undefined,
    sort: sort ? { field: sort, direction: direction === 'desc' ? 'desc' : 'asc' } : undefined,
  };
  // A query may read the whole database, so only a person starts it.
  const answer = useAnswer((signal) => findWithPlan(search, signal), [search], isQuery(search) ? undefined : refreshMs);
  const { found, plan } = answer.value ?? {};
  const shown = found?.fields ?? [];
  const sample = useAnswer((signal) => sampleFields(db, signal), [db, found?.rows.length === 0]);
  const known = [...new Set([...(sample.value ?? []), ...shown])];
  const selection = useSelection(found?.rows ?? []);
  const [refusal, setRefusal] = useState<Error>();
  const form = useRef<HTMLFormElement>(null);
  const findAgain = () => {
    answer.reload();
    // The button that has the focus goes away with its cause.
    document.querySelector<HTMLDialogElement>('dialog[open]')?.close();
    form.current?.querySelector('button')?.focus();
  };
  const findByNewIndex = () => {
    // A bookmark belongs to the index that was read before.
    go(linkWith({ from: undefined }));
    findAgain();
  };
  const noteDeletion = (error: Error | undefined) => {
    setRefusal(error);
    findAgain();
  };
  return (
    <>
      <div class="heading">
        <PrefixField label={words().prefix} />
        {selection.ticked.length > 0 && <DeleteTicked db={db} rows={selection.ticked} onDone={noteDeletion} />}
        <button type="button" onClick={() => go(linkTo('import', { db }))}>
          {fileWords().start}
        </button>
        <ExportButton
          db={db}
          selector={answer.value?.selector}
          fields={search.fields}
          known={known}
          isDisabled={answer.isLoading || answer.value === undefined}
        />
        <button type="button" class="main" onClick={() => go(linkTo('document', { db }))}>
          {words().add}
        </button>
      </div>
      <QueryForm db={db} form={form} selector={selector} fields={fields} known={known} onFind={answer.reload} />
      <Problem of={{ error: refusal }} />
      {answer.error === undefined && <Problem of={sample} />}
      {plan && (
        <QueryPlan db={db} plan={plan} effort={found?.effort} isLoading={answer.isLoading} onCreated={findByNewIndex} />
      )}
      {sort && (
        <p class="facts quiet breaking">
          {words().sorted(sort)}
          <a href={linkWith({ sort: undefined, direction: undefined, from: undefined })}>{words().unsort}</a>
        </p>
      )}
      {found?.hidden !== undefined && (found.hidden > 0 || all) && (
        <a class="quiet all-fields" href={linkWith({ all: all ? undefined : true })}>
          {all ? words().fewerFields : words().allFields(found.hidden)}
        </a>
      )}
      <Listing
        of={{ ...answer, value: found }}
        empty={[words().none, ...typosIn(answer.value?.selector, known)].join(' ')}
        columns={[
          [<Tick key="all" label={words().tickAll} rows={found?.rows ?? []} selection={selection} />, 'narrow'],
          [words().id],
          ...shown.map((field) => [<SortLink key={field} field={field} sort={search.sort} />] as const),
          [words().revision, 'number wide-only'],
        ]}
      >
        {(row) => (
          <tr key={row.id}>
            <td>
              <Tick label={words().tick(row.id)} rows={[row]} selection={selection} />
            </td>
            <th scope="row" class="id">
              <a href={linkTo('document', { db, id: row.id })}>{row.id}</a>
            </th>
            {shown.map((field, at) => (
              <ValueCell key={field} value={row.values[at]} />
            ))}
            <td class="number quiet wide-only">
              <RevisionName rev={row.rev} />
            </td>
          </tr>
        )}
      </Listing>
      {found?.warning && <p class="quiet">{found.warning}</p>}
    </>
  );
}

/** A mistyped name of a field is no error for a node: it finds nothing. */
function typosIn(selector: unknown, known: readonly string[]): readonly string[] {
  return fieldsAskedBy(selector)
    .filter((field) => !field.startsWith('_') && !known.includes(field) && didYouMean(field, known) !== '')
    .map((field) => `${words().unknownField(field)} ${didYouMean(field, known)}`);
}

function SortLink({ field, sort }: { readonly field: string; readonly sort: Search['sort'] }) {
  const present = sort?.field === field ? sort.direction : undefined;
  const direction = present === 'asc' ? 'desc' : 'asc';
  return (
    <a class="sort" href={linkWith({ sort: field, direction, from: undefined })} title={words().sort[direction]}>
      {field}
      {present === undefined && <ChevronsUpDown aria-hidden="true" opacity={0.5} />}
      {present === 'asc' && <ArrowUp role="img" aria-label={words().order.asc} />}
      {present === 'desc' && <ArrowDown role="img" aria-label={words().order.desc} />}
    </a>
  );
}

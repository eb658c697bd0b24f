import { ask } from '../api/requests.ts';
import { overview } from '../cluster/watch.ts';
import { readOwners } from '../databases/infos.ts';
import { type Answer, useAnswer } from '../parts/answers.ts';
import { Listing, type Rows, refreshMs, rowsPerPage } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { amendPlace, place } from '../shell/place.ts';
import { type Job, JobRow } from './job-row.tsx';
import { NewReplication } from './replication-form.tsx';
import { words } from './words.ts';

type List = 'docs' | 'jobs';

function useJobs(list: List, everyMs: number): Answer<Rows<Job>> {
  const { [list]: skip = '0', waiting } = place.value.query;
  const query = { skip, waiting, limit: rowsPerPage };
  const load = async (signal: AbortSignal) => {
    const page = await ask<Record<List, Job[]> & { total_rows: number }>(`_scheduler/${list}`, {
      query,
      signal,
    });
    const end = Number(skip) + rowsPerPage;
    return { rows: page[list], next: end < page.total_rows ? String(end) : undefined };
  };
  return useAnswer(load, [query], everyMs);
}

export function ReplicationsPage() {
  const lasting = useJobs('docs', 1_000);
  const jobs = useJobs('jobs', refreshMs);
  const others = jobs.value && { ...jobs.value, rows: jobs.value.rows.filter((job) => job.doc_id === null) };
  const isFiltered = place.value.query.waiting !== undefined;
  return (
    <>
      <div class="heading">
        <h1>{words().title}</h1>
        <NewReplication onDone={lasting.reload} />
      </div>
      <h2>{words().lasting}</h2>
      <p class="quiet">{words().aboutLasting}</p>
      <JobTable of={lasting} parameter="docs" empty={words().none} />
      <div class="heading">
        <h2>{words().others}</h2>
        <label class="check">
          <input
            type="checkbox"
            checked={isFiltered}
            onChange={() => amendPlace({ waiting: isFiltered ? undefined : true, jobs: undefined })}
          />{' '}
          {words().onlyWaiting}
        </label>
      </div>
      <Nodes />
      <JobTable
        of={{ ...jobs, value: others }}
        parameter="jobs"
        empty={others?.next ? words().later : isFiltered ? words().noneWaits : words().none}
      />
    </>
  );
}

function Nodes() {
  const { node, nodes = [] } = overview.value ?? {};
  const others = nodes.filter(({ name, url }) => url && name !== node);
  return (
    <p class="facts quiet">
      <span>
        {words().about} <b>{node ?? words().here}</b>.
      </span>
      {others.map(({ name, url }) => (
        <a key={name} href={`${url}/_console/#/replications`}>
          {words().openAt(name)}
        </a>
      ))}
    </p>
  );
}

function JobTable(listing: { readonly of: Answer<Rows<Job>>; readonly parameter: List; readonly empty: string }) {
  const { way, state, waiting, written, actions } = words();
  const ends = listing.of.value?.rows.flatMap(({ source, target }) => [source, target]) ?? [];
  const names = [...new Set(ends)].filter((name) => name !== null);
  const owners = useAnswer((signal) => readOwners(names, signal), [names]);
  return (
    <>
      <Problem of={owners} />
      <Listing
        {...listing}
        columns={[
          [way, 'half'],
          [state],
          [waiting, 'number wide-only'],
          [written, 'number wide-only'],
          [actions, 'number'],
        ]}
      >
        {(job) => <JobRow key={job.doc_id ?? job.id} job={job} owners={owners.value} onChange={listing.of.reload} />}
      </Listing>
    </>
  );
}

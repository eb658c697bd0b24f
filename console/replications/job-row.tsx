import { ask } from '../api/requests.ts';
import { Owner } from '../databases/database-table.tsx';
import { changeFields, deleteStored, readStored } from '../documents/stored.ts';
import { useAction } from '../parts/answers.ts';
import { DeleteButton } from '../parts/delete-button.tsx';
import { shownCount } from '../parts/figures.ts';
import { Problem } from '../parts/problem.tsx';
import { linkTo } from '../shell/place.ts';
import { EditReplication, withoutEnd } from './replication-form.tsx';
import { words } from './words.ts';

const tones = {
  current: 'good',
  completed: 'good',
  running: '',
  initializing: '',
  incomplete: 'warn',
  pending: 'warn',
  paused: 'warn',
  crashing: 'bad',
  failed: 'bad',
};
type State = keyof typeof tones;

type SkippedDocuments = readonly { readonly id: string; readonly reason: string }[];

/** A row of `/_scheduler/docs` or `/_scheduler/jobs`. */
export interface Job {
  readonly id: string | null;
  readonly doc_id: string | null;
  readonly source: string | null;
  readonly target: string | null;
  readonly node: string | null;
  readonly peer?: string;
  readonly pid?: string | null;
  readonly state?: State;
  readonly info: {
    readonly error?: string;
    readonly changes_pending?: number | null;
    readonly docs_written?: number;
    readonly missing?: { readonly count: number; readonly documents: SkippedDocuments };
  } | null;
}

interface JobProps {
  readonly job: Job;
  readonly onChange: () => void;
}

function stateOf({ state, info, pid }: Job): State {
  if (state === 'completed' && info?.missing) return 'incomplete';
  if (state !== undefined && state !== 'running') return state;
  if (info?.error !== undefined) return 'crashing';
  if (pid === null) return 'pending';
  if (info?.changes_pending !== 0) return 'running';
  return info.missing ? 'incomplete' : 'current';
}

export function JobRow({
  job,
  owners,
  onChange,
}: JobProps & { readonly owners: ReadonlyMap<string, string | undefined> | undefined }) {
  const { doc_id: id, source, target, peer, info } = job;
  const state = stateOf(job);
  return (
    <tr>
      <th scope="row">
        {id !== null && <a href={linkTo('document', { db: '_replicator', id })}>{id}</a>}
        <p>{peer === undefined ? `${source ?? '?'} → ${target ?? '?'}` : `${target}: ${peer} → ${words().here}`}</p>
        {[...new Set([source, target].map((db) => owners?.get(db ?? '')))].map((owner) => (
          <Owner key={owner} name={owner} />
        ))}
        {info?.error && <p class="error">{info.error}</p>}
        <Skipped job={job} />
      </th>
      <td>
        <span class={`badge ${tones[state]}`}>{words().states[state]}</span>
        {id !== null && job.id !== null && <p class="quiet">{words().at(job.node ?? '')}</p>}
      </td>
      <td class="number wide-only">{shownCount(info?.changes_pending)}</td>
      <td class="number wide-only">{shownCount(info?.docs_written)}</td>
      <td>{peer === undefined && <JobActions job={job} onChange={onChange} />}</td>
    </tr>
  );
}

function Skipped({ job: { info } }: Pick<JobProps, 'job'>) {
  if (!info?.missing) return null;
  return (
    <details>
      <summary class="error">
        {words().missing}: {shownCount(info.missing.count)}
      </summary>
      {info.missing.documents.map(({ id, reason }) => (
        <p key={id}>
          <code>{id}</code> {reason}
        </p>
      ))}
      <p class="quiet">{words().aboutMissing}</p>
    </details>
  );
}

function JobActions({ job, onChange }: JobProps) {
  const action = useAction();
  const address = job.doc_id === null ? undefined : { db: '_replicator', id: job.doc_id };
  const verb = verbOf(job);
  const act = () =>
    address === undefined
      ? ask('_replicate', { method: 'POST', body: { replication_id: job.id, cancel: true } })
      : changeFields(address, { ...withoutEnd, ...(verb === 'pause' && { _replication_state: 'paused' }) });
  return (
    <div class="row-actions">
      <button type="button" aria-busy={action.isBusy} onClick={() => action.run(() => act().then(onChange))}>
        {words()[verb]}
      </button>
      {address && <EditReplication id={address.id} onDone={onChange} />}
      {address && (
        <DeleteButton name={address.id} onDelete={() => readStored(address).then(deleteStored).then(onChange)}>
          <p>{words().deleting}</p>
        </DeleteButton>
      )}
      <Problem of={action} />
    </div>
  );
}

function verbOf({ doc_id: id, state }: Job) {
  if (id === null) return 'stop';
  if (state === 'paused') return 'resume';
  return state === 'completed' || state === 'failed' ? 'again' : 'pause';
}

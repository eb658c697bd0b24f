import { useState } from 'preact/hooks';
import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { rangeOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { overview } from '../cluster/watch.ts';
import { changeFields, createStored, readStored } from '../documents/stored.ts';
import { useAnswer } from '../parts/answers.ts';
import { Field } from '../parts/field.tsx';
import { FormButton } from '../parts/form-dialog.tsx';
import { Loading } from '../parts/listing.tsx';
import { NameField, type NameList, suggestionsMax } from '../parts/name-field.tsx';
import { Problem } from '../parts/problem.tsx';
import { isRemote, readEnd, writeEnd } from './ends.ts';
import { words } from './words.ts';

type End = 'source' | 'target';
type Fields = (name: string) => string;
type Trial = Partial<Record<End, { readonly reason: string }>>;

const db = '_replicator';

/** The members that ask a replication to run again. */
export const withoutEnd = {
  _replication_state: undefined,
  _replication_state_reason: undefined,
  _replication_state_time: undefined,
  _replication_stats: undefined,
};

/** Only members without numbers are used, so `JSON.parse` does no harm. */
async function readFields(id: string): Promise<JsonObject> {
  return JSON.parse((await readStored({ db, id })).body);
}

/** Gives the members of the document, once the node that would run it has opened both ends. */
async function tried(field: Fields, before: JsonObject): Promise<JsonObject> {
  const endOf = (end: End) =>
    writeEnd(
      { address: field(end).trim(), user: field(`${end}-user`), password: field(`${end}-password`) },
      before[end],
    );
  const body = {
    source: endOf('source'),
    target: endOf('target'),
    continuous: field('continuous') !== '',
    create_target: field('create') !== '',
    tercet_node: field('node') || undefined,
  };
  if (field('trial') === '') return body;
  const trial = await ask<Trial>('_scheduler/trial', { method: 'POST', body, isRead: true });
  const faults = (['source', 'target'] as const).flatMap((end) =>
    trial[end] ? `${words()[end]}: ${trial[end].reason}` : [],
  );
  if (faults.length > 0) throw new Error(faults.join(' · '));
  return body;
}

export function NewReplication({ onDone }: { readonly onDone: () => void }) {
  const create = async (field: Fields) =>
    createStored({ db, id: field('id').trim() }, JSON.stringify(await tried(field, {})));
  return (
    <FormButton title={words().add} verb={words().start} look="main" onSubmit={(field) => create(field).then(onDone)}>
      <Field label={words().name} name="id" required />
      <ReplicationFields stored={{ continuous: true }} />
    </FormButton>
  );
}

export function EditReplication({ id, onDone }: { readonly id: string; readonly onDone: () => void }) {
  const save = async (field: Fields) => {
    const before = await readFields(id);
    const isPaused = before._replication_state === 'paused';
    await changeFields({ db, id }, { ...(await tried(field, before)), ...(!isPaused && withoutEnd) });
  };
  return (
    <FormButton
      title={words().editOne(id)}
      label={words().edit}
      verb={words().save}
      onSubmit={(field) => save(field).then(onDone)}
    >
      <StoredFields id={id} />
    </FormButton>
  );
}

function StoredFields({ id }: { readonly id: string }) {
  const answer = useAnswer(() => readFields(id), [id]);
  if (answer.value) return <ReplicationFields stored={answer.value} />;
  return answer.isLoading ? <Loading /> : <Problem of={answer} />;
}

function ReplicationFields({ stored }: { readonly stored: JsonObject }) {
  const [node, setNode] = useState(typeof stored.tercet_node === 'string' ? stored.tercet_node : '');
  const names = overview.value?.nodes.map(({ name }) => name) ?? [];
  const nodes = [...new Set([...names, node])].filter((name) => name !== '');
  const checks = { continuous: stored.continuous, create: stored.create_target, trial: true };
  return (
    <>
      <EndFields end="source" stored={stored.source} />
      <EndFields end="target" stored={stored.target} />
      <label>
        {words().runsAt}
        <select name="node" value={node} onChange={(event) => setNode(event.currentTarget.value)}>
          <option value="">{words().anyNode}</option>
          {nodes.map((name) => (
            <option key={name} value={name}>
              {words().onlyAt(name)}
            </option>
          ))}
        </select>
      </label>
      {(['continuous', 'create', 'trial'] as const).map((name) => (
        <label key={name} class="check">
          <input type="checkbox" name={name} defaultChecked={checks[name] === true} /> {words()[name]}
        </label>
      ))}
    </>
  );
}

/** A URL may have a password, which must not get into the address of a request. */
const databaseNames: NameList = async (prefix, signal) =>
  /[:@]/.test(prefix) ? [] : ask('_all_dbs', { query: { ...rangeOf(prefix), limit: suggestionsMax }, signal });

function EndFields({ end, stored }: { readonly end: End; readonly stored: unknown }) {
  const { address, password, user } = readEnd(stored);
  const [hasLogin, setLogin] = useState(isRemote(address));
  return (
    <>
      <div onInput={(event) => setLogin(isRemote((event.target as HTMLInputElement).value))}>
        <NameField
          label={words()[end]}
          name={end}
          first={address}
          placeholder={words().end}
          required
          names={databaseNames}
          unknown={(name) => (name.includes(':') ? undefined : words().unknown)}
        />
      </div>
      {hasLogin && (
        <div class="inline">
          <Field label={words().user} name={`${end}-user`} defaultValue={user} />
          <Field
            label={words().password}
            name={`${end}-password`}
            type="password"
            autocomplete="new-password"
            placeholder={password === '' ? '' : words().unchanged}
          />
        </div>
      )}
    </>
  );
}

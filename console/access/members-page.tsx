/** Who may open a database: its `_security`. */

import { useState } from 'preact/hooks';
import { writeJsonText } from '../../src/document/json/json-text.ts';
import { pathOf } from '../api/paths.ts';
import { request } from '../api/requests.ts';
import { isAdmin, person } from '../api/session.ts';
import { readObject } from '../json/reading.ts';
import { useAction, useAnswer } from '../parts/answers.ts';
import { LinesField, linesOf, submitted } from '../parts/field.tsx';
import { Loading } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { words } from './words.ts';

interface Group {
  readonly names?: readonly string[];
  readonly roles?: readonly string[];
}

const groups = ['members', 'admins'] as const;
type Security = { readonly [group in (typeof groups)[number]]?: Group };

async function readSecurity(db: string): Promise<Security> {
  return readObject(await (await request(pathOf(db, '_security'))).text());
}

function typedOver(security: Security, field: (name: string) => string): Security {
  const typed = (group: keyof Security) => ({
    ...security[group],
    names: linesOf(field(`${group}-names`), security[group]?.names),
    roles: linesOf(field(`${group}-roles`), security[group]?.roles),
  });
  return { ...security, members: typed('members'), admins: typed('admins') };
}

function mayChange({ admins: { names = [], roles = [] } = {} }: Security): boolean {
  const { name, roles: own } = person.value!;
  return isAdmin.value || names.some((each) => each === name) || roles.some((role) => own.includes(role));
}

export function MembersPage({ db }: { readonly db: string }) {
  const answer = useAnswer(() => readSecurity(db), []);
  if (answer.value) return <SecurityForm db={db} first={answer.value} />;
  return answer.isLoading ? <Loading /> : <Problem of={answer} />;
}

function SecurityForm({ db, first }: { readonly db: string; readonly first: Security }) {
  const [stored, setStored] = useState(first);
  const [typed, setTyped] = useState(first);
  const [saved, setSaved] = useState<Security>();
  const action = useAction();
  const save = async () => {
    // `_security` has no revision, so the node would let an old page undo the changes of others.
    if (writeJsonText(await readSecurity(db)) !== writeJsonText(stored)) throw new Error(words().changed);
    await request(pathOf(db, '_security'), { method: 'PUT', body: writeJsonText(typed) });
    setStored(await readSecurity(db));
    setSaved(typed);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    void action.run(save);
  };
  const isPublic = !typed.members?.names?.length && !typed.members?.roles?.length;
  return (
    <form class="card" onSubmit={submit} onInput={(event) => setTyped(typedOver(stored, submitted(event)))}>
      {groups.map((group) => (
        <fieldset key={group} class="inline" disabled={!mayChange(stored)}>
          <legend>
            {words()[group]} <small>{words().may[group]}</small>
          </legend>
          <LinesField label={words().nameLines} name={`${group}-names`} lines={first[group]?.names} />
          <LinesField label={words().roleLines} name={`${group}-roles`} lines={first[group]?.roles} />
        </fieldset>
      ))}
      {isPublic && db !== '_users' && (
        <p class="note warn" role="alert">
          {words().isPublic}
        </p>
      )}
      <Problem of={action} />
      <div class="facts">
        {mayChange(stored) && (
          <button type="submit" class="main" aria-busy={action.isBusy}>
            {words().save}
          </button>
        )}
        <p role="status">{saved === typed && <span class="badge good">{words().saved}</span>}</p>
      </div>
    </form>
  );
}

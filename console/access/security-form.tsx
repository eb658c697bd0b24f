/** The members and admins of a `_security` as lists of lines. All else in the object stays as it is. */

import { useState } from 'preact/hooks';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { isAdmin } from '../api/session.ts';
import { useAction, useAnswer } from '../parts/answers.ts';
import { LinesField, linesOf, submitted } from '../parts/field.tsx';
import { Loading } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { namesWithoutUser } from './names.ts';
import { isAdminBy, isPublic, readSecurity, type Security, writeSecurity } from './rights.ts';
import { words } from './words.ts';

const groups = ['members', 'admins'] as const;

/** The part of the object that the form shows. */
function listsOf({ members = {}, admins = {} }: Security) {
  return { members, admins };
}

function typedOver(security: Security, field: (name: string) => string): Security {
  const typed = (group: keyof Security) => ({
    ...security[group],
    names: linesOf(field(`${group}-names`), security[group]?.names),
    roles: linesOf(field(`${group}-roles`), security[group]?.roles),
  });
  return { members: typed('members'), admins: typed('admins') };
}

interface SecurityFormProps {
  readonly db: string;
  readonly onSaved?: () => void;
}

export function SecurityForm(form: SecurityFormProps) {
  const answer = useAnswer(() => readSecurity(form.db), []);
  if (answer.value) return <Lists {...form} first={answer.value} />;
  return answer.isLoading ? <Loading /> : <Problem of={answer} />;
}

function Lists({ db, first, onSaved }: SecurityFormProps & { readonly first: Security }) {
  const [stored, setStored] = useState(first);
  const [typed, setTyped] = useState(first);
  const [saved, setSaved] = useState<Security>();
  const action = useAction();
  const names = [...new Set(groups.flatMap((group) => typed[group]?.names ?? []))];
  const unknown = useAnswer(async (signal) => (isAdmin.value ? namesWithoutUser(names, signal) : []), names);
  const save = async () => {
    // `_security` has no revision, so the node would let an old page undo the changes of others.
    const latest = await readSecurity(db);
    if (stringifyLosslessJson(listsOf(latest)) !== stringifyLosslessJson(listsOf(stored)))
      throw new Error(words().changed);
    await writeSecurity(db, { ...latest, ...listsOf(typed) });
    onSaved?.();
    setStored(await readSecurity(db));
    setSaved(typed);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    void action.run(save);
  };
  return (
    <form class="card" onSubmit={submit} onInput={(event) => setTyped(typedOver(stored, submitted(event)))}>
      {groups.map((group) => (
        <fieldset key={group} class="inline" disabled={!isAdminBy(stored)}>
          <legend>
            {words()[group]} <small>{words().may[group]}</small>
          </legend>
          <LinesField label={words().nameLines} name={`${group}-names`} lines={first[group]?.names} />
          <LinesField label={words().roleLines} name={`${group}-roles`} lines={first[group]?.roles} />
        </fieldset>
      ))}
      {isPublic(typed) && db !== '_users' && (
        <p class="note warn" role="alert">
          {words().isPublic}
        </p>
      )}
      <Problem of={action} />
      <div class="facts">
        {isAdminBy(stored) && (
          <button type="submit" class="main" aria-busy={action.isBusy}>
            {words().save}
          </button>
        )}
        <p role="status">{saved === typed && <span class="badge good">{words().saved}</span>}</p>
      </div>
      <Problem of={unknown} />
      {unknown.value !== undefined && unknown.value.length > 0 && (
        <p class="note warn" role="status">
          {words().unknownUsers(unknown.value.join(', '))}
        </p>
      )}
    </form>
  );
}

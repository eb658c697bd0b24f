/** Users and their passwords. A user sees only the own password. */

import { useState } from 'preact/hooks';
import { ask } from '../api/requests.ts';
import { isAdmin, person } from '../api/session.ts';
import { type DocumentRow, findDocuments } from '../documents/finding.ts';
import { changeFields, createStored, deleteStored } from '../documents/stored.ts';
import { useAnswer } from '../parts/answers.ts';
import { DeleteButton } from '../parts/delete-button.tsx';
import { Field, LinesField, linesOf } from '../parts/field.tsx';
import { FormButton } from '../parts/form-dialog.tsx';
import { Listing, PrefixField } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { go, linkTo, place } from '../shell/place.ts';
import { HolderField, PasswordField } from './account-fields.tsx';
import { userIdPrefix } from './names.ts';
import { PersonPage, type PersonRights } from './person-page.tsx';
import { words } from './words.ts';

const db = '_users';

export function AccessPage() {
  const { id } = place.value.query;
  if (!isAdmin.value) return <OwnPassword />;
  return id ? <PersonPage key={id} name={id} /> : <Users />;
}

function createUser(field: (name: string) => string): Promise<unknown> {
  const name = field('name').trim();
  const user = { type: 'user', name, password: field('password'), roles: linesOf(field('roles')) };
  return createStored({ db, id: userIdPrefix + name }, JSON.stringify(user));
}

function Users() {
  const { prefix = '', from } = place.value.query;
  const search = { db, prefix: userIdPrefix + prefix, from, selector: '', fields: ['roles'] };
  const answer = useAnswer((signal) => findDocuments(search, signal), [search]);
  return (
    <>
      <div class="heading">
        <h1>{words().title}</h1>
        <PrefixField label={words().find} />
        <FormButton
          title={words().lookUp}
          verb={words().show}
          onSubmit={async (field) => go(linkTo('access', { id: field('name').trim() }))}
        >
          <HolderField kind="names" />
          <p class="quiet">{words().lookingUp}</p>
        </FormButton>
        <FormButton
          title={words().add}
          verb={words().create}
          look="main"
          onSubmit={(field) => createUser(field).then(answer.reload)}
        >
          <Field label={words().name} name="name" required />
          <PasswordField label={words().password} />
          <LinesField label={words().roleLines} name="roles" lines={[]} />
        </FormButton>
      </div>
      <p class="quiet">{person.value?.name === null ? words().everybody : words().about}</p>
      <Listing
        of={answer}
        empty={words().none}
        columns={[[words().name], [words().roles], [words().actions, 'number']]}
      >
        {(user) => <UserRow key={user.id} user={user} onChange={answer.reload} />}
      </Listing>
    </>
  );
}

function UserRow({
  user: { id, rev, values },
  onChange,
}: {
  readonly user: DocumentRow;
  readonly onChange: () => void;
}) {
  const name = id.slice(userIdPrefix.length);
  const roles = Array.isArray(values[0]) ? values[0].map(String) : [];
  const edit = async (field: (name: string) => string) => {
    const typed = linesOf(field('roles'), roles);
    // A new password must not bring back a role that somebody has taken away meanwhile.
    await changeFields(
      { db, id },
      { password: field('password') || undefined, ...(typed !== roles && { roles: typed }) },
    );
    onChange();
  };
  return (
    <tr>
      <th scope="row">
        <a href={linkTo('access', { id: name })}>{name}</a>
      </th>
      <td>
        <p class="row">
          {roles.map((role) => (
            <span key={role} class="badge">
              {role}
            </span>
          ))}
        </p>
      </td>
      <td>
        <div class="row-actions">
          <FormButton title={words().editing(name)} label={words().edit} verb={words().save} onSubmit={edit}>
            <PasswordField label={words().newPassword} placeholder={words().keepPassword} />
            <LinesField label={words().roleLines} name="roles" lines={roles} />
          </FormButton>
          <DeleteButton name={name} onDelete={() => deleteStored({ db, id, rev }).finally(onChange)}>
            <p>{words().deleting}</p>
            <Leaving name={name} />
          </DeleteButton>
        </div>
      </td>
    </tr>
  );
}

/** What the deletion of an account does to shared databases, and how many it concerns. */
function Leaving({ name }: { readonly name: string }) {
  const answer = useAnswer((signal) => ask<PersonRights>('_shared', { query: { name }, signal }), [name]);
  const shared = answer.value?.databases.filter(({ template }) => template !== undefined);
  return (
    <>
      <p>{words().leaving}</p>
      {shared && <a href={linkTo('access', { id: name })}>{words().takesPart(shared.length)}</a>}
      <Problem of={answer} />
    </>
  );
}

function OwnPassword() {
  const [isSaved, setSaved] = useState(false);
  const change = async (field: (name: string) => string) => {
    await changeFields({ db, id: userIdPrefix + person.value?.name }, { password: field('password') });
    setSaved(true);
  };
  return (
    <>
      <h1>{words().title}</h1>
      <div class="facts">
        <FormButton title={words().ownPassword} verb={words().save} onSubmit={change}>
          <PasswordField label={words().newPassword} />
        </FormButton>
        <p role="status">{isSaved && <span class="badge good">{words().saved}</span>}</p>
      </div>
    </>
  );
}

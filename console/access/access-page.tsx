/** Users and their passwords. A user sees only the own password. */

import { useState } from 'preact/hooks';
import { isAdmin, person } from '../api/session.ts';
import { type DocumentRow, findDocuments } from '../documents/finding.ts';
import { changeMembers, createStored, deleteStored } from '../documents/stored.ts';
import { useAnswer } from '../parts/answers.ts';
import { DeleteButton } from '../parts/delete-button.tsx';
import { Field, LinesField, linesOf } from '../parts/field.tsx';
import { FormButton } from '../parts/form-dialog.tsx';
import { Listing, PrefixField } from '../parts/listing.tsx';
import { place } from '../shell/place.ts';
import { words } from './words.ts';

const db = '_users';
const idPrefix = 'org.couchdb.user:';
const passwordField = { name: 'password', type: 'password', autocomplete: 'new-password' } as const;

export function AccessPage() {
  return isAdmin.value ? <Users /> : <OwnPassword />;
}

function createUser(field: (name: string) => string): Promise<unknown> {
  const name = field('name').trim();
  const user = { type: 'user', name, password: field('password'), roles: linesOf(field('roles')) };
  return createStored({ db, id: idPrefix + name }, JSON.stringify(user));
}

function Users() {
  const { prefix = '', from } = place.value.query;
  const search = { db, prefix: idPrefix + prefix, from, selector: '', fields: ['roles'] };
  const answer = useAnswer((signal) => findDocuments(search, signal), [search]);
  return (
    <>
      <div class="heading">
        <h1>{words().title}</h1>
        <PrefixField label={words().find} />
        <FormButton
          title={words().add}
          verb={words().create}
          look="main"
          onSubmit={(field) => createUser(field).then(answer.reload)}
        >
          <Field label={words().name} name="name" required />
          <Field label={words().password} {...passwordField} required />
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
  const name = id.slice(idPrefix.length);
  const roles = Array.isArray(values[0]) ? values[0].map(String) : [];
  const edit = async (field: (name: string) => string) => {
    const typed = linesOf(field('roles'), roles);
    // A new password must not bring back a role that somebody has taken away meanwhile.
    await changeMembers(
      { db, id },
      { password: field('password') || undefined, ...(typed !== roles && { roles: typed }) },
    );
    onChange();
  };
  return (
    <tr>
      <th scope="row">{name}</th>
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
            <Field label={words().newPassword} {...passwordField} placeholder={words().keepPassword} />
            <LinesField label={words().roleLines} name="roles" lines={roles} />
          </FormButton>
          <DeleteButton name={name} onDelete={() => deleteStored({ db, id, rev }).finally(onChange)}>
            <p>{words().deleting}</p>
          </DeleteButton>
        </div>
      </td>
    </tr>
  );
}

function OwnPassword() {
  const [isSaved, setSaved] = useState(false);
  const change = async (field: (name: string) => string) => {
    await changeMembers({ db, id: idPrefix + person.value?.name }, { password: field('password') });
    setSaved(true);
  };
  return (
    <>
      <h1>{words().title}</h1>
      <div class="facts">
        <FormButton title={words().ownPassword} verb={words().save} onSubmit={change}>
          <Field label={words().newPassword} {...passwordField} required />
        </FormButton>
        <p role="status">{isSaved && <span class="badge good">{words().saved}</span>}</p>
      </div>
    </>
  );
}

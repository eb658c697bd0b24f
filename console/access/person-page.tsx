/** The databases in which one person has a right. The address has the name as `id`, and typed `roles` on lines. */

import { useState } from 'preact/hooks';
import { rangeOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { Owner, Title } from '../databases/database-table.tsx';
import { useAnswer } from '../parts/answers.ts';
import { LinesField, linesOf } from '../parts/field.tsx';
import { FormButton } from '../parts/form-dialog.tsx';
import { Listing, PrefixField, pageOf, rowsPerPage } from '../parts/listing.tsx';
import { amendPlace, linkBack, linkTo, place } from '../shell/place.ts';
import { ChangeRight } from './right-forms.tsx';
import type { Holder, Right } from './rights.ts';
import { words } from './words.ts';

interface Listed {
  readonly name: string;
  readonly template?: string;
  readonly title?: string;
  readonly owner?: string;
  readonly right: Right;
  /** The role that gives the right, unless the person's name gives as much. */
  readonly role?: string;
  readonly public?: true;
}

export interface PersonRights {
  /** Missing for a name without an account, unless the request has roles. */
  readonly roles?: readonly string[];
  readonly databases: readonly Listed[];
}

export function PersonPage({ name }: { readonly name: string }) {
  const { prefix = '', from, roles: typed } = place.value.query;
  const query = {
    name,
    roles: typed && JSON.stringify(typed.split('\n')),
    ...rangeOf(prefix.trim().toLowerCase(), from),
    limit: rowsPerPage + 1,
  };
  const answer = useAnswer(
    async (signal) => {
      const { roles, databases } = await ask<PersonRights>('_shared', { query, signal });
      return { roles, ...pageOf(databases, (database) => database.name) };
    },
    [query],
  );
  const [lastChange, setLastChange] = useState('');
  const noteChange = (db: string, { right }: Holder) => {
    setLastChange(`${db}: ${words().rights[right]}`);
    answer.reload();
  };
  return (
    <>
      <div class="heading">
        <h1>
          <a class="above" href={linkBack('access')}>
            {words().title}
          </a>{' '}
          {name}
        </h1>
        <PrefixField label={words().findDatabase} />
      </div>
      {answer.value && <Roles roles={answer.value.roles} areTyped={Boolean(typed)} />}
      <Listing
        of={answer}
        empty={words().noDatabases}
        columns={[[words().database], [words().right], [words().actions, 'number']]}
      >
        {({ name: db, owner, public: isPublic, right, role, template, title }) => (
          <tr key={db}>
            <th scope="row">
              <a href={linkTo('members', { db })}>{db}</a>
              <Title text={title} />
              <Owner name={owner} />
            </th>
            <td class="breaking">
              {words().rights[right]} {role !== undefined && <small>{words().byRole(role)}</small>}{' '}
              {isPublic && <span class="badge warn">{words().everyone}</span>}
            </td>
            <td>
              <div class="row-actions">
                {role === undefined && !isPublic && (
                  <ChangeRight
                    db={db}
                    isShared={template !== undefined}
                    rightMax="admin"
                    holder={{ kind: 'names', name, right }}
                    onChange={(holder) => noteChange(db, holder)}
                  />
                )}
              </div>
            </td>
          </tr>
        )}
      </Listing>
      <p role="status" class="unseen">
        {lastChange}
      </p>
    </>
  );
}

/** Only the tokens of a provider's person have the roles, so the admin types them. */
function Roles({ roles, areTyped }: { readonly roles: readonly string[] | undefined; readonly areTyped: boolean }) {
  const show = async (field: (name: string) => string) =>
    amendPlace({ roles: linesOf(field('roles'), roles).join('\n'), from: undefined });
  const hasAccount = roles !== undefined && !areTyped;
  return (
    <div class="facts breaking">
      {roles === undefined ? (
        <p class="quiet">{words().noAccount}</p>
      ) : (
        <p>
          <span class="quiet">{areTyped ? words().typedRoles : words().roles}:</span> {roles.join(', ') || '–'}
        </p>
      )}
      {!hasAccount && (
        <FormButton title={words().typeRoles} verb={words().show} onSubmit={show}>
          <LinesField label={words().roleLines} name="roles" lines={roles} />
          <p class="quiet">{words().typingRoles}</p>
        </FormButton>
      )}
    </div>
  );
}

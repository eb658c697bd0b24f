/** Who may do what in one database, and who is invited. */

import { useState } from 'preact/hooks';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { isAdmin } from '../api/session.ts';
import { type Answer, useAnswer } from '../parts/answers.ts';
import { shownCount, shownTime } from '../parts/figures.ts';
import { FormButton } from '../parts/form-dialog.tsx';
import { Listing, pageAmong, refreshMs } from '../parts/listing.tsx';
import { linkTo } from '../shell/place.ts';
import { ChangeRight, GiveRight, shownHolder } from './right-forms.tsx';
import {
  closed,
  type DatabaseRights,
  type Holder,
  type Invitation,
  ownRight,
  readRights,
  readSecurity,
  writeSecurity,
} from './rights.ts';
import { SecurityForm } from './security-form.tsx';
import { words } from './words.ts';

export function MembersPage({ db }: { readonly db: string }) {
  // A system database has rules of its own, which a table of rights would misstate.
  return db.startsWith('_') ? <SecurityForm db={db} /> : <Rights db={db} />;
}

function Rights({ db }: { readonly db: string }) {
  const answer = useAnswer((signal) => readRights(db, signal), [], refreshMs);
  const [changes, setChanges] = useState({ count: 0, last: '' });
  const noteChange = (last: string) => {
    setChanges(({ count }) => ({ count: count + 1, last }));
    answer.reload();
  };
  const { template, invitations } = answer.value ?? {};
  return (
    <>
      <Holders db={db} answer={answer} onChange={noteChange} />
      {template !== undefined && invitations !== undefined && (
        <Invitations db={db} rows={invitations} onChange={answer.reload} />
      )}
      <p role="status" class="unseen">
        {changes.last}
      </p>
      <h2>{words().lists}</h2>
      <SecurityForm key={changes.count} db={db} onSaved={answer.reload} />
    </>
  );
}

interface HoldersProps {
  readonly db: string;
  readonly answer: Answer<DatabaseRights>;
  /** Gets a sentence about the change, for screen readers. */
  readonly onChange: (sentence: string) => void;
}

function Holders({ db, answer, onChange }: HoldersProps) {
  const { value } = answer;
  const { holders = [], public: isPublic, template } = value ?? {};
  const own = value === undefined ? 'none' : ownRight(value);
  const form = {
    db,
    isShared: template !== undefined,
    rightMax: own,
    onChange: (holder: Holder) => onChange(`${shownHolder(holder)}: ${words().rights[holder.right]}`),
  };
  const isManager = form.isShared && own === 'manage';
  const mayChange = ({ kind, right }: Holder) =>
    !isPublic && (own === 'admin' || (isManager && kind === 'names' && right !== 'admin'));
  const close = async () => {
    await writeSecurity(db, closed(await readSecurity(db)));
    onChange(`${words().everyone}: ${words().rights.none}`);
  };

  const all = isPublic ? (['everyone', ...holders] as const) : holders;
  return (
    <>
      <div class="heading">
        <h2>{words().whoMay}</h2>
        {own === 'admin' && !isPublic && <GiveRight {...form} holders={holders} />}
      </div>
      <Listing
        of={{ ...answer, value: value && pageAmong<Holder | 'everyone'>(all) }}
        empty={words().onlyServerAdmins}
        columns={[[words().who], [words().right], [words().actions, 'number']]}
      >
        {(holder) =>
          holder === 'everyone' ? (
            <tr key={holder}>
              <th scope="row">
                <span class="badge warn">{words().everyone}</span>
              </th>
              <td>{words().rights.write}</td>
              <td>
                <div class="row-actions">
                  {own === 'admin' && (
                    <FormButton title={words().makePrivate} verb={words().makePrivate} onSubmit={close}>
                      <p>{words().makingPrivate}</p>
                    </FormButton>
                  )}
                </div>
              </td>
            </tr>
          ) : (
            <tr key={`${holder.kind} ${holder.name}`}>
              <th scope="row">
                <HolderName holder={holder} />
              </th>
              <td>{words().rights[holder.right]}</td>
              <td>
                <div class="row-actions">{mayChange(holder) && <ChangeRight {...form} holder={holder} />}</div>
              </td>
            </tr>
          )
        }
      </Listing>
    </>
  );
}

function HolderName({ holder: { kind, name } }: { readonly holder: Holder }) {
  if (kind === 'names') return isAdmin.value ? <a href={linkTo('access', { id: name })}>{name}</a> : name;
  return (
    <>
      <span class="badge">{words().role}</span> {name}
    </>
  );
}

interface InvitationsProps {
  readonly db: string;
  readonly rows: readonly Invitation[];
  readonly onChange: () => void;
}

function Invitations({ db, rows, onChange }: InvitationsProps) {
  const withdraw = (id: string) => ask(pathOf(db, '_invitations', id), { method: 'DELETE' }).then(onChange);
  return (
    <>
      <h2>{words().invitations}</h2>
      <Listing
        of={{ value: { rows }, isLoading: false, reload: onChange }}
        parameter="invitations"
        empty={words().noInvitations}
        columns={[[words().ends], [words().right], [words().usesLeft, 'number'], [words().actions, 'number']]}
      >
        {({ id, right, uses, expires }) => (
          <tr key={id}>
            <th scope="row">{shownTime(expires)}</th>
            <td>{words().rights[right]}</td>
            <td class="number">{shownCount(uses)}</td>
            <td>
              <div class="row-actions">
                <FormButton
                  title={words().withdrawing(id.slice(0, 8))}
                  label={words().withdraw}
                  verb={words().withdraw}
                  isDangerous
                  onSubmit={() => withdraw(id)}
                >
                  <p>{words().withdrawn}</p>
                </FormButton>
              </div>
            </td>
          </tr>
        )}
      </Listing>
    </>
  );
}

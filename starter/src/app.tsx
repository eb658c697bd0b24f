/** The frame of the page: who is signed in, and which list is shown. */

import { useState } from 'react';
import { useLogin, useShared } from 'tercet/react';
import { Account } from './account.tsx';
import { useAttempt } from './attempt.ts';
import { Invitation, Invite } from './invitations.tsx';
import { List } from './list.tsx';
import { tercet } from './tercet.ts';

export function App() {
  const { user, hasEnded } = useLogin(tercet);
  const { attempt, problem } = useAttempt();
  return (
    <>
      <header className="row">
        <h1>Shopping</h1>
        {user && (
          <button type="button" onClick={() => attempt(() => tercet.signOut())}>
            Sign out {user}
          </button>
        )}
      </header>
      <main>
        <p role="alert">{problem}</p>
        {hasEnded && <p role="alert">Your login has ended. Your edits wait on this device until you sign in.</p>}
        {(!user || hasEnded) && <Account user={user} />}
        {user && <Lists key={user} user={user} />}
      </main>
    </>
  );
}

function Lists({ user }: { user: string }) {
  // A fixed id gives the same database on all devices of this person.
  const [own] = useState(() => tercet.newDatabase('list', 'main'));
  const { databases, error } = useShared(tercet, 'list');
  const [chosen, setChosen] = useState(() => localStorage.getItem(own));
  function choose(name: string) {
    localStorage.setItem(own, name);
    setChosen(name);
  }
  if (!databases) return <p role="status">{error?.message ?? 'Loading…'}</p>;
  const others = databases.filter(({ name }) => name !== own);
  const shown = others.find(({ name }) => name === chosen)?.name ?? own;
  return (
    <>
      <Invitation onJoin={choose} />
      {others.length > 0 && (
        <select aria-label="List" value={shown} onChange={(event) => choose(event.target.value)}>
          <option value={own}>My list</option>
          {others.map(({ name, title = 'A shared list' }) => (
            <option key={name} value={name}>
              {title}
            </option>
          ))}
        </select>
      )}
      <List key={shown} name={shown} />
      {shown === own && <Invite name={own} title={`List of ${user}`} />}
    </>
  );
}

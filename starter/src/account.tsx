/** The form to sign up or in. With `user`, it asks that person to sign in again. */

import type { SubmitEvent } from 'react';
import { useAttempt } from './attempt.ts';
import { tercet } from './tercet.ts';

export function Account({ user }: { user?: string | undefined }) {
  const { attempt, problem } = useAttempt();
  function submit(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault();
    const form = new FormData(event.currentTarget, event.nativeEvent.submitter);
    const [name, password] = [String(form.get('name')), String(form.get('password'))];
    attempt(() => (form.has('new') ? tercet.signUp(name, password) : tercet.signIn(name, password)));
  }
  return (
    <form className="account" onSubmit={submit}>
      <label>
        Name
        <input name="name" autoComplete="username" autoCapitalize="none" defaultValue={user} required />
      </label>
      <label>
        Password
        <input name="password" type="password" autoComplete="current-password" required />
      </label>
      <div className="row">
        <button type="submit">Sign in</button>
        {!user && (
          <button type="submit" name="new">
            Sign up
          </button>
        )}
      </div>
      <p role="alert">{problem}</p>
    </form>
  );
}

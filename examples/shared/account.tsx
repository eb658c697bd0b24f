/** Signing in and out. */

import { signal } from '@preact/signals';
import { LogIn, LogOut } from 'lucide-preact';
import { useRef, useState } from 'preact/hooks';
import { RequestError } from 'tercet/device';
import { signIn, signOut, user } from './device.ts';
import { Dialog } from './dialog.tsx';
import { dictionary } from './language.ts';
import { personName, rename } from './person.ts';

const words = dictionary({
  en: {
    signIn: 'Sign in',
    signOut: 'Sign out',
    signedIn: (name: string) => `Signed in as ${name}`,
    unsent: 'Some changes are not sent yet. If you sign out, they wait here until you sign in again.',
    name: 'Name',
    password: 'Password',
    wrong: 'Name or password is wrong.',
    noAnswer: 'Signing in needs a connection. Try again in a moment.',
    ownName: 'Your name',
    ownNameHint: 'Others see it beside your edits.',
  },
  ko: {
    signIn: '로그인',
    signOut: '로그아웃',
    signedIn: (name: string) => `${name} 님으로 로그인됨`,
    unsent: '아직 보내지 못한 변경이 있습니다. 로그아웃해도 다시 로그인할 때까지 이 기기에 보관됩니다.',
    name: '이름',
    password: '비밀번호',
    wrong: '이름이나 비밀번호가 맞지 않습니다.',
    noAnswer: '연결되지 않아 로그인할 수 없습니다. 잠시 후 다시 시도해 주세요.',
    ownName: '내 이름',
    ownNameHint: '다른 사람에게 편집한 사람으로 표시됩니다.',
  },
});

const isAsking = signal(false);

export function Account({ hasUnsent }: { hasUnsent: boolean }) {
  if (user === undefined) {
    return (
      <>
        <label>
          {words().ownName}
          <input
            value={personName.value}
            maxLength={40}
            onInput={(event) => rename(event.currentTarget.value)}
          />
          <small>{words().ownNameHint}</small>
        </label>
        <SignInButton />
      </>
    );
  }
  return (
    <div class="notice">
      <p>{words().signedIn(user)}</p>
      <button type="button" onClick={signOut}>
        <LogOut aria-hidden="true" /> {words().signOut}
      </button>
      {hasUnsent && <span>{words().unsent}</span>}
    </div>
  );
}

export function SignInButton() {
  return (
    <button
      type="button"
      class="main"
      onClick={() => {
        isAsking.value = true;
      }}
    >
      <LogIn aria-hidden="true" /> {words().signIn}
    </button>
  );
}

export function SignInDialog() {
  const dialog = useRef<HTMLDialogElement>(null);
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const send = async (fields: FormData) => {
    setProblem('');
    setBusy(true);
    try {
      await signIn(String(fields.get('name')).trim(), String(fields.get('password')));
      dialog.current?.close();
    } catch (error) {
      if (error instanceof RequestError) setProblem(error.status === 401 ? words().wrong : error.reason);
      else setProblem(words().noAnswer);
    }
    setBusy(false);
  };
  if (!isAsking.value) return null;
  return (
    <Dialog
      title={words().signIn}
      reference={dialog}
      isOpen
      onClose={() => {
        isAsking.value = false;
      }}
    >
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void send(new FormData(event.currentTarget));
        }}
      >
        <label>
          {words().name}
          <input name="name" defaultValue={user} autocomplete="username" autocapitalize="none" required />
        </label>
        <label>
          {words().password}
          <input name="password" type="password" autocomplete="current-password" required />
        </label>
        {problem !== '' && (
          <p class="error" role="alert">
            {problem}
          </p>
        )}
        <button type="submit" class="main" disabled={isBusy}>
          {words().signIn}
        </button>
      </form>
    </Dialog>
  );
}

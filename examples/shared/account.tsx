/** Signing up, in and out. */

import { signal } from '@preact/signals';
import { LogIn, LogOut } from 'lucide-preact';
import { useRef } from 'preact/hooks';
import { finish, tercet, user } from './device.ts';
import { Dialog } from './dialog.tsx';
import { dictionary } from './language.ts';
import { personName, rename } from './person.ts';
import { useRequest } from './request.tsx';

const words = dictionary({
  en: {
    signIn: 'Sign in',
    signUp: 'Create account',
    signOut: 'Sign out',
    signedIn: (name: string) => `Signed in as ${name}`,
    unsent: 'Some changes are not sent yet. If you sign out, they wait here until you sign in again.',
    name: 'Name',
    password: 'Password',
    wrong: 'Name or password is wrong.',
    taken: 'Another person has this name.',
    closed: 'Ask the person who set this app up for an account.',
    ownName: 'Your name',
    ownNameHint: 'Others see it beside your edits.',
  },
  ko: {
    signIn: '로그인',
    signUp: '계정 만들기',
    signOut: '로그아웃',
    signedIn: (name: string) => `${name} 님으로 로그인됨`,
    unsent: '아직 보내지 못한 변경이 있습니다. 로그아웃해도 다시 로그인할 때까지 이 기기에 보관됩니다.',
    name: '이름',
    password: '비밀번호',
    wrong: '이름이나 비밀번호가 맞지 않습니다.',
    taken: '이미 쓰고 있는 이름입니다.',
    closed: '관리자에게 계정을 요청하세요.',
    ownName: '내 이름',
    ownNameHint: '다른 사람에게 편집한 사람으로 표시됩니다.',
  },
});

const isAsking = signal(false);
const setAsking = (value: boolean) => {
  isAsking.value = value;
};

function signOut(): Promise<void> {
  location.hash = '';
  return finish(tercet.signOut());
}

export function Account({ hasUnsent }: { hasUnsent: boolean }) {
  if (user === undefined) {
    return (
      <>
        <label>
          {words().ownName}
          <input value={personName.value} maxLength={40} onInput={(event) => rename(event.currentTarget.value)} />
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
    <button type="button" class="main" onClick={() => setAsking(true)}>
      <LogIn aria-hidden="true" /> {words().signIn}
    </button>
  );
}

export function SignInDialog() {
  const dialog = useRef<HTMLDialogElement>(null);
  const { run, problem, isBusy } = useRequest();
  const send = (event: SubmitEvent & { currentTarget: HTMLFormElement }) => {
    event.preventDefault();
    const { name, password, call } = Object.fromEntries(new FormData(event.currentTarget, event.submitter));
    const [way, texts] =
      call === 'signUp'
        ? (['signUp', { 401: words().closed, 409: words().taken }] as const)
        : (['signIn', { 401: words().wrong }] as const);
    void run(() => finish(tercet[way](`${name}`.trim(), `${password}`)).then(() => dialog.current?.close()), texts);
  };
  if (!isAsking.value) return null;
  return (
    <Dialog title={words().signIn} reference={dialog} isOpen onClose={() => setAsking(false)}>
      <form onSubmit={send}>
        <label>
          {words().name}
          <input name="name" defaultValue={user} autocomplete="username" autocapitalize="none" required />
        </label>
        <label>
          {words().password}
          <input name="password" type="password" autocomplete="current-password" required />
        </label>
        {problem}
        <button type="submit" class="main" disabled={isBusy}>
          {words().signIn}
        </button>
        <button type="submit" name="call" value="signUp" disabled={isBusy}>
          {words().signUp}
        </button>
      </form>
    </Dialog>
  );
}

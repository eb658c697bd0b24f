/** Tells a person why their changes do not reach the others, and what they can do. */

import { Eye } from 'lucide-preact';
import { useRef } from 'preact/hooks';
import type { SyncState } from 'tercet/device';
import { SignInButton } from './account.tsx';
import type { Collection } from './collection.ts';
import { user } from './device.ts';
import { dictionary } from './language.ts';
import { hasNewVersion } from './new-version.ts';
import { words as placeWords } from './places/words.ts';
import { type Shown, textOf } from './shown.ts';

const words = dictionary({
  en: {
    'signed-out': 'Sign in to sync. Until then your changes stay on this device.',
    denied: `The account ${user ?? ''} has no access here. Ask the person who set this app up. Your changes stay on this device.`,
    full: 'This device is full, so new changes are not saved yet. Keep the app open and free some space.',
    'needs-reload':
      'The browser has cut this page off from its storage, so new changes are not saved. Reload to go on.',
    outdated:
      'This version of the app cannot sync any more. Your changes stay on this device. Reload to get the new one.',
    readOnly: 'You may only read this.',
    refused: (title: string) => `Your change to “${title}” was not accepted:`,
    manyRefused: (count: number) => `${count} of your changes were not accepted:`,
    lost: (count: number) => `The server has lost changes that this device still has (${count}).`,
    delayed: (count: number) => `Some changes could not be sent yet (${count}):`,
    forget: 'Remove from this device',
    reallyForget: 'Remove these documents from this device, also changes that were never sent?',
    restore: 'Bring back',
    yours: 'Your version, to copy',
    retry: 'Try again',
    dismiss: 'Discard',
    newVersion: 'A new version is ready.',
    reload: 'Reload',
  },
  ko: {
    'signed-out': '동기화하려면 로그인하세요. 그때까지 변경 내용은 이 기기에 보관됩니다.',
    denied: `${user ?? '이'} 계정에는 사용 권한이 없습니다. 관리자에게 문의하세요. 변경 내용은 이 기기에 보관됩니다.`,
    full: '저장 공간이 부족해 변경 내용을 아직 저장하지 못했습니다. 앱을 열어 둔 채 공간을 확보해 주세요.',
    'needs-reload': '브라우저가 이 페이지의 저장소 연결을 끊어 변경 내용이 저장되지 않습니다. 새로 고침해 주세요.',
    outdated:
      '이 버전의 앱은 더 이상 동기화할 수 없습니다. 변경 내용은 이 기기에 보관됩니다. 새로 고침해 새 버전을 받으세요.',
    readOnly: '읽기만 할 수 있습니다.',
    refused: (title: string) => `“${title}”의 변경이 거부되었습니다:`,
    manyRefused: (count: number) => `변경 ${count}건이 거부되었습니다:`,
    lost: (count: number) => `서버에서 사라진 변경 ${count}건이 이 기기에 남아 있습니다.`,
    delayed: (count: number) => `변경 ${count}건을 아직 보내지 못했습니다:`,
    forget: '이 기기에서 삭제',
    reallyForget: '보내지 못한 변경을 포함해 이 문서들을 이 기기에서 삭제할까요?',
    restore: '되살리기',
    yours: '내가 쓴 내용(복사용)',
    retry: '다시 시도',
    dismiss: '버리기',
    newVersion: '새 버전이 나왔습니다.',
    reload: '새로 고침',
  },
});

export function SyncNotice({
  state,
  isOutdated,
  forget,
}: {
  state: SyncState;
  isOutdated: boolean;
  forget: () => Promise<unknown>;
}) {
  if (state !== 'signed-out' && state !== 'denied' && state !== 'full' && state !== 'needs-reload') return null;
  return (
    <div class="notice" role={state === 'signed-out' && user === undefined ? 'status' : 'alert'}>
      <p>{words()[isOutdated && state === 'needs-reload' ? 'outdated' : state]}</p>
      {state === 'signed-out' && <SignInButton />}
      {state === 'needs-reload' && <ReloadButton />}
      {state === 'denied' && (
        <button type="button" onClick={() => confirm(words().reallyForget) && forget().then(() => location.reload())}>
          {words().forget}
        </button>
      )}
    </div>
  );
}

/** Edits that fail for now, and versions that the server has lost, as after a restore. */
export function MissingEdits<T extends object>({ collection: { database, sync } }: { collection: Collection<T> }) {
  const { delayed, refused } = sync.value;
  const lost = refused.filter(({ error }) => error === 'lost');
  // A request that fails just before the device is offline is not worth a notice.
  const failing = delayed.filter(({ error }) => error !== 'NoAnswerError');
  return (
    <>
      {failing[0] && (
        <div class="notice" role="alert">
          <p>
            {words().delayed(failing.length)} {failing[0].reason}
          </p>
        </div>
      )}
      {lost.length > 0 && (
        <div class="notice" role="alert">
          <p>{words().lost(lost.length)}</p>
          <button type="button" onClick={() => Promise.all(lost.map((each) => database.retry(each)))}>
            {words().restore}
          </button>
          <button type="button" onClick={() => Promise.all(lost.map((each) => database.dismiss(each)))}>
            {words().dismiss}
          </button>
        </div>
      )}
    </>
  );
}

export function RefusedEdits<T extends object>({ collection, shown }: { collection: Collection<T>; shown: Shown<T> }) {
  const { database, right, sync } = collection;
  const refused = sync.value.refused.filter(({ error }) => error !== 'lost');
  const [first] = refused;
  // An edit keeps the reason of its refusal, also when the person has joined again.
  const wasOut = useRef(false);
  wasOut.current ||= right.value === 'none';
  if (first === undefined) return null;
  const texts = refused.map(({ document }) =>
    Object.keys(shown.fields)
      .filter((field) => field in document)
      .map((field) => textOf(shown, field, document))
      .join('\n'),
  );
  const answer = (action: 'retry' | 'dismiss') => {
    wasOut.current = false;
    return Promise.all(refused.map((each) => database[action](each)));
  };
  const reason = wasOut.current ? placeWords().back : first.reason;
  const text = texts.join('\n\n').trim();
  return (
    <div class="notice" role="alert">
      <p>
        {refused.length > 1 ? words().manyRefused(refused.length) : words().refused(shown.title(first.document))}{' '}
        {{ none: placeWords().removed, read: words().readOnly }[right.value as string] ?? reason}
      </p>
      {text !== '' && <textarea readOnly rows={3} aria-label={words().yours} value={text} />}
      {(['retry', 'dismiss'] as const).map((action) => (
        <button key={action} type="button" onClick={() => answer(action)}>
          {words()[action]}
        </button>
      ))}
    </div>
  );
}

export function NewVersion() {
  if (!hasNewVersion.value) return null;
  return (
    <div class="notice" role="status">
      <p>{words().newVersion}</p>
      <ReloadButton />
    </div>
  );
}

function ReloadButton() {
  return (
    <button type="button" onClick={() => location.reload()}>
      {words().reload}
    </button>
  );
}

export function ReadOnly({ reason }: { reason: string | undefined }) {
  if (reason === undefined) return null;
  return (
    <div class="notice" role="status">
      <Eye aria-hidden="true" />
      <p>
        {words().readOnly} {reason}
      </p>
    </div>
  );
}

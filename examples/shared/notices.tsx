/** Tells a person why their changes do not reach the others, and what they can do. */

import { Eye } from 'lucide-preact';
import type { SyncState } from 'tercet/device';
import { SignInButton } from './account.tsx';
import type { Collection } from './collection.ts';
import { user } from './device.ts';
import { dictionary } from './language.ts';
import { hasNewVersion } from './new-version.ts';
import { type Shown, textOf } from './shown.ts';

const words = dictionary({
  en: {
    'signed-out': 'Sign in to sync. Until then your changes stay on this device.',
    denied: `The account ${user ?? ''} has no access here. Ask the person who set this app up. Your changes stay on this device.`,
    full: 'This device is full, so new changes are not saved yet. Keep the app open and free some space.',
    readOnly: 'You may only read this.',
    refused: (title: string) => `Your change to “${title}” was not accepted:`,
    manyRefused: (count: number) => `${count} of your changes were not accepted:`,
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
    readOnly: '읽기만 할 수 있습니다.',
    refused: (title: string) => `“${title}”의 변경이 거부되었습니다:`,
    manyRefused: (count: number) => `변경 ${count}건이 거부되었습니다:`,
    yours: '내가 쓴 내용(복사용)',
    retry: '다시 시도',
    dismiss: '버리기',
    newVersion: '새 버전이 나왔습니다.',
    reload: '새로 고침',
  },
});

export function SyncNotice({ state }: { state: SyncState }) {
  if (state !== 'signed-out' && state !== 'denied' && state !== 'full') return null;
  return (
    <div class="notice" role="alert">
      <p>{words()[state]}</p>
      {state === 'signed-out' && <SignInButton />}
    </div>
  );
}

export function RefusedEdits<T extends object>({
  collection,
  shown,
}: {
  collection: Collection<T>;
  shown: Shown<T>;
}) {
  const { database, sync } = collection;
  const { refused } = sync.value;
  const [first] = refused;
  if (first === undefined) return null;
  const texts = refused.map(({ document }) =>
    Object.keys(shown.fields)
      .filter((field) => field in document)
      .map((field) => textOf(shown, field, document))
      .join('\n'),
  );
  const text = texts.join('\n\n').trim();
  return (
    <div class="notice" role="alert">
      <p>
        {refused.length > 1
          ? words().manyRefused(refused.length)
          : words().refused(shown.title(first.document))}{' '}
        {first.reason}
      </p>
      {text !== '' && <textarea readOnly rows={3} aria-label={words().yours} value={text} />}
      {(['retry', 'dismiss'] as const).map((action) => (
        <button
          key={action}
          type="button"
          onClick={() => Promise.all(refused.map((each) => database[action](each)))}
        >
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
      <button type="button" onClick={() => location.reload()}>
        {words().reload}
      </button>
    </div>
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

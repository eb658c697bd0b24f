/** What all apps have around their content: the bar with the connection, conflicts, sharing and settings. */

import { effect } from '@preact/signals';
import { Cloud, CloudOff, HardDrive, type LucideIcon, RefreshCw, Settings } from 'lucide-preact';
import { type ComponentChildren, type ComponentType, render } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { SyncState } from 'tercet/device';
import { Account, SignInDialog } from './account.tsx';
import { allApps } from './apps.ts';
import { ConflictInbox } from './conflict-inbox.tsx';
import { user } from './device.ts';
import { Dialog } from './dialog.tsx';
import { IconButton } from './icon-button.tsx';
import { chooseLanguage, dictionary, type Language, language } from './language.ts';
import { MissingEdits, NewVersion, RefusedEdits, SyncNotice } from './notices.tsx';
import { Invitation } from './places/invitation.tsx';
import type { Place, Places } from './places/places.ts';
import { Sharing } from './places/sharing.tsx';
import type { Shown } from './shown.ts';
import { Toast, toast } from './toast.tsx';

const words = dictionary({
  en: {
    connecting: 'Connecting',
    offline: 'Offline',
    syncing: 'Syncing',
    synced: 'Synced',
    local: 'On this device',
    stopped: 'Not synced',
    unsent: (count: number) => `${count} to send`,
    settings: 'Settings',
    failed: 'That did not work:',
    language: 'Language',
    otherApps: 'Other apps',
  },
  ko: {
    connecting: '연결 중',
    offline: '오프라인',
    syncing: '동기화 중',
    synced: '동기화됨',
    local: '이 기기에 보관',
    stopped: '동기화 안 됨',
    unsent: (count: number) => `${count}건 대기`,
    settings: '설정',
    failed: '문제가 생겼습니다:',
    language: '언어',
    otherApps: '다른 앱',
  },
});

/** "Synced" waits this long, or it would flicker between the saves of a person who types. */
const calmMs = 600;
const worstFirst = ['needs-reload', 'full', 'signed-out', 'denied', 'offline', 'connecting', 'syncing'] as const;

interface FrameProps<T extends object> {
  readonly title: string;
  readonly icon: LucideIcon;
  readonly places: Places<T>;
  /** The place that the person is in. */
  readonly place: Place<T>;
  readonly shown: Shown<T>;
  /** Buttons of the app. */
  readonly actions?: ComponentChildren;
  /** Settings of the app. */
  readonly settings?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Frame<T extends object>(props: FrameProps<T>) {
  const { title, icon: Icon, places, place, shown, actions, settings, children } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const collections = places.all.value;
  const syncing = places.syncing.value;
  const syncs = syncing.map(({ sync }) => sync.value);
  const states = worstFirst.filter((each) => syncs.some((sync) => sync.state === each));
  const [state = 'synced'] = states;
  // A person without an account has no trouble, unlike one whose sign-in has expired.
  const isLocal = state === 'signed-out' && user === undefined;
  const badge = isLocal ? (states.find((each) => each === 'denied' || each === 'offline') ?? 'local') : state;
  const unsent = syncs.reduce((sum, sync) => sum + sync.unsent, 0);
  const denied = syncing.filter(({ sync }) => sync.value.state === 'denied');
  const clashes = collections.flatMap(({ conflicts }) => conflicts.value);
  return (
    <>
      <header>
        <div class="bar">
          <h1>
            <Icon aria-hidden="true" /> <span>{title}</span>
          </h1>
          <Status
            state={collections.some(({ sync }) => sync.value.refused.length > 0) ? 'denied' : badge}
            unsent={unsent}
          />
          <div class="actions">
            {actions}
            {clashes.length > 0 && <ConflictInbox clashes={clashes} shown={shown} />}
            <Sharing places={places} place={place} />
            <IconButton icon={Settings} label={words().settings} onClick={() => dialog.current?.showModal()} />
          </div>
        </div>
        <div class="notices">
          <NewVersion />
          <Invitation places={places} />
          <SyncNotice
            state={state}
            isOutdated={syncs.some((sync) => sync.isOutdated)}
            forget={() => Promise.all(denied.map(({ database }) => database.forget()))}
          />
          {collections.map((each) => (
            <MissingEdits key={each} collection={each} />
          ))}
          {collections.map((each) => (
            <RefusedEdits key={each} collection={each} shown={shown} />
          ))}
        </div>
      </header>
      <main>{children}</main>
      <Dialog title={words().settings} reference={dialog}>
        <OtherApps />
        <Account hasUnsent={unsent > 0} />
        <label>
          {words().language}
          <select value={language.value} onChange={(event) => chooseLanguage(event.currentTarget.value as Language)}>
            <option value="en">English</option>
            <option value="ko">한국어</option>
          </select>
        </label>
        {settings}
      </Dialog>
      <SignInDialog />
      <Toast />
    </>
  );
}

function OtherApps() {
  const here = location.pathname.split('/').at(-2);
  return (
    <nav class="row apps" aria-label={words().otherApps}>
      {allApps()
        .filter(({ folder }) => folder !== here)
        .map(({ folder, name, icon }) => (
          <a key={folder} href={`../${folder}/`}>
            <img src={icon} alt="" /> {name}
          </a>
        ))}
    </nav>
  );
}

function Status({ state: present, unsent }: { state: SyncState | 'local'; unsent: number }) {
  const [isCalm, setCalm] = useState(true);
  useLayoutEffect(() => {
    if (present === 'syncing') setCalm(false);
    const timer = setTimeout(setCalm, calmMs, present !== 'syncing');
    return () => clearTimeout(timer);
  }, [present]);
  const state = present === 'synced' && !isCalm ? 'syncing' : present;
  if (state === 'connecting' || state === 'syncing' || state === 'synced' || state === 'local') {
    const Icon = { connecting: RefreshCw, syncing: RefreshCw, synced: Cloud, local: HardDrive }[state];
    return (
      <span class={`status ${state}`}>
        <Icon aria-hidden="true" /> <span>{words()[state]}</span>
      </span>
    );
  }
  return (
    <span class="status offline" role="status">
      <CloudOff aria-hidden="true" /> {state === 'offline' ? words().offline : words().stopped}
      {unsent > 0 && ` · ${words().unsent(unsent)}`}
    </span>
  );
}

/** Draws the app, names the browser's tab, and shows the errors of actions that fail. */
export function startApp(App: ComponentType, title: () => string): void {
  effect(() => {
    document.title = title();
  });
  addEventListener('unhandledrejection', ({ reason }) => toast(`${words().failed} ${reason?.message ?? reason}`));
  render(<App />, document.querySelector('#app')!);
}

/** The page of the hooks' tests: a device, components in StrictMode, and counts of what the hooks hold open. */

import React, { Activity, type ReactNode, StrictMode, useEffect } from 'react';
import { flushSync } from 'react-dom';
import { createRoot, hydrateRoot } from 'react-dom/client';
import { connect } from '../../src/sdk/client/client.ts';
import { type DatabaseOptions, type Device, type DeviceDatabase, openDevice } from '../../src/sdk/device/device.ts';
import * as hooks from '../../src/sdk/react/react.ts';
import { Everything } from './everything.tsx';

declare const tokenFor: (subject: string) => Promise<string>;

export type Row = Record<string, unknown>;

export const held = { drafts: 0, loops: 0, sockets: new Set<WebSocket>(), urls: new Set<string>() };
export const counts = () => ({ ...held, sockets: held.sockets.size, urls: held.urls.size });
/** The latest result of each probe, and all of them. */
export const latest: Record<string, unknown> = {};
export const renders: unknown[] = [];
export let device: Device;
let subject: string;

const { createObjectURL, revokeObjectURL } = URL;
URL.createObjectURL = (blob) => {
  const url = createObjectURL(blob);
  held.urls.add(url);
  return url;
};
URL.revokeObjectURL = (url) => {
  held.urls.delete(url);
  revokeObjectURL(url);
};
globalThis.WebSocket = class extends WebSocket {
  constructor(url: string | URL) {
    super(url);
    held.sockets.add(this);
    this.addEventListener('close', () => held.sockets.delete(this));
  }
};

export function open(urls: readonly string[]): void {
  device = openDevice(urls, { token: () => tokenFor(subject) });
}

export function signIn(person: string): Promise<void> {
  subject = person;
  return device.signIn();
}

export const client = (urls: readonly string[], options = {}) =>
  connect(urls, { ...options, token: () => tokenFor(subject) });

const counted = new WeakSet();

export function database(name: string, options: DatabaseOptions<Row> = { resolver: 'text' }): DeviceDatabase<Row> {
  const opened = device.database<Row>(name, options);
  if (counted.has(opened)) return opened;
  counted.add(opened);
  const { draft, live } = opened;
  opened.draft = (id) => {
    const made = draft(id);
    const close = made.close.bind(made);
    held.drafts++;
    return Object.assign(made, { close: () => close().then(() => void held.drafts--) });
  };
  opened.live = async function* (query: never, call: never) {
    held.loops++;
    try {
      yield* live(query, call);
    } finally {
      held.loops--;
    }
  } as never;
  return opened;
}

const container = document.querySelector('main')!;
let root: ReturnType<typeof createRoot> | undefined;

export function render(children: ReactNode): void {
  root ??= createRoot(container);
  flushSync(() => root!.render(<StrictMode>{children}</StrictMode>));
}

function Probe({ name, use }: { name: string; use: (all: typeof hooks) => unknown }) {
  latest[name] = use(hooks);
  renders.push(latest[name]);
  return null;
}

type Uses = Record<string, (all: typeof hooks) => unknown>;

const probesOf = (uses: Uses) => Object.entries(uses).map(([name, use]) => <Probe key={name} name={name} use={use} />);

/** Mounts a component for each function, which calls hooks. */
export function probe(uses: Uses): void {
  render(probesOf(uses));
}

export function probeInActivity(mode: 'hidden' | 'visible', inside: Uses, outside: Uses): void {
  render(
    <>
      {probesOf(outside)}
      <Activity mode={mode}>{probesOf(inside)}</Activity>
    </>,
  );
}

function Title({ first, id, name }: { first: Row | undefined; id: string; name: string }) {
  const { change, isLoading, value } = hooks.useDraft(database(name), id);
  useEffect(() => first && change(first), [first, change]);
  return (
    <input
      disabled={isLoading}
      value={String(value?.title ?? '')}
      onChange={(event) => change({ title: event.target.value })}
    />
  );
}

/** @param first a change that the component makes as it mounts */
export function showTitle(name: string, id: string, first?: Row): void {
  render(<Title name={name} id={id} first={first} />);
}

export function hydrate(name: string, html: string): void {
  container.innerHTML = html;
  root = hydrateRoot(
    container,
    <StrictMode>
      <Everything device={device} name={name} />
    </StrictMode>,
  );
}

export function actAsReact16(): void {
  Object.assign(React, { useSyncExternalStore: undefined });
}

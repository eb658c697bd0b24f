/** Who uses this browser. Others see the name beside an edit, so that they know whose version they read. */

import { signal } from '@preact/signals';
import { user } from './device.ts';

/** The latest edit of each device: device → who and when. Devices change different members, so these merge by themselves. */
export type Edits = Readonly<Record<string, { readonly by: string; readonly at: string }>>;

const deviceKey = 'device';
const nameKey = 'name';
const idBytes = 10;

export const device = localStorage.getItem(deviceKey) ?? newId();
localStorage.setItem(deviceKey, device);

/** Empty until the person has signed in, or has said it. */
export const personName = signal(user ?? localStorage.getItem(nameKey) ?? '');

export function rename(name: string): void {
  personName.value = name;
  localStorage.setItem(nameKey, name);
}

export function newId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(idBytes));
  return [...bytes].map((byte) => byte.toString(16).padStart(2, '0')).join('');
}

export function withEdit(edits: Edits | undefined): Edits {
  return { ...edits, [device]: { by: personName.value, at: new Date().toISOString() } };
}

export function latestEdit(edits: Edits | undefined): { device: string; by: string; at: string } | undefined {
  return Object.entries(edits ?? {})
    .map(([id, edit]) => ({ device: id, ...edit }))
    .toSorted((one, other) => other.at.localeCompare(one.at))[0];
}

/** Who uses this browser. Others see the name beside an edit, so that they know whose version they read. */

import { signal } from '@preact/signals';
import { user } from './device.ts';
import { type Change, changesOf } from './field-changes.ts';

/** The latest edit of each device: device → who and when. Devices change different members, so these merge by themselves. */
export type Edits = Readonly<Record<string, Edit>>;

interface Edit {
  readonly by: string;
  readonly at: string;
  /**
   * The members that this device changed last, the latest first. All sides of a conflict get all edits, so only the values tell
   * which side is whose.
   */
  readonly wrote?: readonly (Change & { readonly at: string })[];
}

const deviceKey = 'device';
const nameKey = 'name';
const idBytes = 10;
const writesMax = 16;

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

/** The member `edited` of a document after this person has made these changes to it. */
export function withEdit(seen: { readonly edited?: Edits } = {}, changes: object = {}): Edits {
  const edits = Object.fromEntries(editsIn(seen.edited));
  const at = new Date().toISOString();
  const written = changesOf(seen, { ...seen, ...changes }).map((change) => ({ ...change, at }));
  const earlier = edits[device]?.wrote?.filter(({ member: fieldPath }) =>
    written.every((each) => each.member !== fieldPath),
  );
  const wrote = [...written, ...(earlier ?? [])].slice(0, writesMax);
  return { ...edits, [device]: { by: personName.value, at, ...(wrote.length > 0 && { wrote }) } };
}

/** Oldest first. Another program may use the name `edited` for something else. */
export function editsIn(edits: Edits | undefined): readonly (readonly [device: string, edit: Edit])[] {
  return Object.entries(edits ?? {})
    .filter(([, edit]) => typeof edit?.at === 'string')
    .sort(([, one], [, other]) => one.at.localeCompare(other.at));
}

export function latestEdit(edits: Edits | undefined): Edit | undefined {
  return editsIn(edits).at(-1)?.[1];
}

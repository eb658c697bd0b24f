/** Who uses the page, and the requests that wait until somebody signs in. */

import { computed, signal } from '@preact/signals';

export interface Person {
  readonly name: string | null;
  readonly roles: readonly string[];
}

/** Undefined until a node has answered. */
export const person = signal<Person | undefined>(undefined);
export const isAdmin = computed(() => person.value?.roles.includes('_admin') === true);
export const isSigningIn = signal(false);

const waiting: ((isSignedIn: boolean) => void)[] = [];

/** Opens the dialog. Gives false when the person closes it. */
export function untilSignedIn(): Promise<boolean> {
  isSigningIn.value = true;
  return new Promise((resolve) => waiting.push(resolve));
}

export function endSigningIn(signedIn?: Person): void {
  if (signedIn !== undefined) person.value = signedIn;
  isSigningIn.value = false;
  for (const resolve of waiting.splice(0)) resolve(signedIn !== undefined);
}

/** The name of a shared database is `{template}-{maker}-{id}`. It proves its maker, so a device can choose it without a node. */

import { refusal } from './client-errors.ts';
import { ascendingId } from './random-names.ts';
import { digest128 } from './sha256.ts';

/** The maker in a name that a device has chosen while nobody was signed in. No person has the empty name. */
export const nobody = makerFor('');

const sharedName = /^([a-z][a-z\d_-]{0,31})-([\da-f]{32})-[a-z\d_-]{1,64}$/;

/** @throws RequestError 400 */
export function newName(template: string, user: string | undefined, id = ascendingId()): string {
  const name = `${template}-${makerFor(user)}-${id}`;
  if (typeof id !== 'string' || partsOf(name)?.template !== template)
    throw refusal('A template has up to 32 and an id up to 64 of a-z, 0-9, _ and -.', 'illegal_database_name');
  return name;
}

export function makerFor(user = ''): string {
  return digest128(new TextEncoder().encode(user));
}

/** Undefined for a name of another form. */
export function partsOf(name: string): { readonly template: string; readonly maker: string } | undefined {
  const [, template, maker] = sharedName.exec(name) ?? [];
  return template ? { template, maker: maker! } : undefined;
}

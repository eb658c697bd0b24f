/** The account of an admin or user, with its principal and session tag. Logins by password and cookie share it. */

import { failure } from '../../core/errors/errors.ts';
import type { Principal } from '../../replication/services/node-services.ts';
import { type KeyRing, signWithKey } from './key-ring.ts';
import type { PasswordHash } from './password.ts';

export interface LoginAccount {
  readonly name: string;
  readonly roles: readonly string[];
  readonly isAdmin: boolean;
  readonly hash: PasswordHash;
  /** A text that changes whenever anything about the account does. */
  readonly state: string;
  /** The part of a session cookie that changes with the password, for each key of the ring. It is the same on every node. */
  readonly sessionTags: readonly string[];
}

const principals = { basic: new WeakMap<LoginAccount, Principal>(), cookie: new WeakMap<LoginAccount, Principal>() };
/** Kept apart from the principals, which functions of design documents and other nodes get to see. */
const origins = new WeakMap<Principal, { readonly account: LoginAccount; readonly by: 'basic' | 'cookie' }>();

/** Returns the same object as long as the account does not change. */
export function principalOfAccount(account: LoginAccount, by: 'basic' | 'cookie'): Principal {
  const known = principals[by].get(account);
  if (known !== undefined) return known;
  const { name, roles, isAdmin } = account;
  const principal = { name, roles, isAdmin, isPeer: false, by };
  principals[by].set(account, principal);
  origins.set(principal, { account, by });
  return principal;
}

/** See `AccessControl.refreshPrincipal`. */
export function refreshPrincipal(principal: Principal, find: (name: string) => LoginAccount | undefined): Principal {
  const origin = origins.get(principal);
  if (origin === undefined) return principal;
  const account = find(origin.account.name);
  if (account === undefined || !haveSamePassword(account, origin.account))
    throw failure('unauthorized', 'The account is gone, or has a new password.');
  return account.state === origin.account.state ? principal : principalOfAccount(account, origin.by);
}

export function haveSamePassword(left: LoginAccount | undefined, right: LoginAccount | undefined): boolean {
  return left?.sessionTags[0] === right?.sessionTags[0];
}

/** @param text contains the password or its hash */
export function sessionTagsOf(keys: KeyRing, text: string): readonly string[] {
  return keys.map((key) => signWithKey(key, text).slice(0, 22));
}

export function sessionTagsOfHash(keys: KeyRing, { salt, derivedKey }: PasswordHash): readonly string[] {
  return sessionTagsOf(keys, `user ${salt} ${derivedKey.toString('hex')}`);
}

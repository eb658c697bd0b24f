/** Reads and changes who may do what in a database. */

import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { isAddressable, pathOf } from '../api/paths.ts';
import { ask, request } from '../api/requests.ts';
import { isAdmin, person } from '../api/session.ts';
import { readObject } from '../json/reading.ts';

/** In ascending order: each right includes those before it. */
export const rights = ['none', 'read', 'write', 'manage', 'admin'] as const;
export type Right = (typeof rights)[number];

/** The groups of `_security` that name the holder of a right. */
const groupsOf = {
  none: [],
  read: ['tercet_readers'],
  write: ['members'],
  manage: ['members', 'tercet_managers'],
  admin: ['admins'],
} as const;
type GroupName = (typeof groupsOf)[Right][number];

interface Group {
  readonly names?: readonly string[];
  readonly roles?: readonly string[];
}

export type Security = { readonly [name in GroupName]?: Group };

/** A person or a role, with its right. */
export interface Holder {
  readonly kind: keyof Group;
  readonly name: string;
  readonly right: Right;
}

export interface Invitation {
  readonly id: string;
  readonly right: Right;
  readonly uses: number;
  readonly expires: string;
}

/** The answer to `GET /{db}/_people`. */
interface People {
  /** Only a shared database has one. */
  readonly template?: string;
  readonly public: boolean;
  readonly people: readonly { readonly name: string; readonly right: Right }[];
  readonly roles: readonly { readonly role: string; readonly right: Right }[];
  readonly invitations?: readonly Invitation[];
}

export interface DatabaseRights extends Omit<People, 'people' | 'roles'> {
  /** The highest rights come first. */
  readonly holders: readonly Holder[];
}

export async function readRights(db: string, signal: AbortSignal): Promise<DatabaseRights> {
  const { people, roles, ...rest } = await ask<People>(pathOf(db, '_people'), { signal });
  const holders: Holder[] = [
    ...roles.map(({ role, right }) => ({ kind: 'roles' as const, name: role, right })),
    ...people.map((each) => ({ kind: 'names' as const, ...each })),
  ];
  return { ...rest, holders: holders.sort((a, b) => rights.indexOf(b.right) - rights.indexOf(a.right)) };
}

/** The right of the person who uses the console. */
export function ownRight({ holders }: DatabaseRights): Right {
  if (isAdmin.value) return 'admin';
  const own = { names: [person.value?.name], roles: person.value?.roles ?? [] };
  return holders.find(({ kind, name }) => own[kind].includes(name))?.right ?? 'none';
}

/** Whether the person who uses the console is an admin of a database with this `_security`. */
export function isAdminBy({ admins: { names = [], roles = [] } = {} }: Security): boolean {
  const { name, roles: own } = person.value!;
  return isAdmin.value || names.some((each) => each === name) || roles.some((role) => own.includes(role));
}

/** Not by `ask`: an app may keep long numbers of its own in this object. */
export async function readSecurity(db: string): Promise<Security> {
  return readObject(await (await request(pathOf(db, '_security'))).text());
}

export async function writeSecurity(db: string, security: Security): Promise<void> {
  await request(pathOf(db, '_security'), { method: 'PUT', body: stringifyLosslessJson(security) });
}

/**
 * `_people` changes one name without a race, but knows neither roles nor the right of admins. Apart from server admins, only the
 * people of a shared database may use it. All other changes rewrite `_security`.
 */
export async function setRight(
  { db, isShared }: { readonly db: string; readonly isShared: boolean },
  holder: Holder,
  right: Right,
): Promise<void> {
  const { kind, name } = holder;
  const mayAsk = isAdmin.value || (isShared && holder.right !== 'none' && holder.right !== 'admin');
  if (mayAsk && kind === 'names' && right !== 'admin' && isAddressable(name))
    await ask(pathOf(db, '_people', name), { method: 'PUT', body: { right } });
  else await writeSecurity(db, withRight(await readSecurity(db), { kind, name, right }));
}

/** Gives a holder exactly this right, and keeps all else. */
function withRight(security: Security, { kind, name, right }: Holder): Security {
  const wanted: readonly GroupName[] = groupsOf[right];
  const changed = { ...security };
  for (const group of new Set(Object.values(groupsOf).flat())) {
    const list = security[group]?.[kind] ?? [];
    // An admin stays in the other groups, as the owner of a user's database is in `members` too.
    const isIn = wanted.includes(group) || (right === 'admin' && list.includes(name));
    if (isIn === list.includes(name)) continue;
    const next = isIn ? [...list, name] : list.filter((each) => each !== name);
    changed[group] = { ...security[group], [kind]: next };
  }
  return closed(changed);
}

/** A database without members is open to everybody. The role `_admin` prevents that, and lets nobody else in. */
export function closed(security: Security): Security {
  return isPublic(security) ? { ...security, members: { ...security.members, roles: ['_admin'] } } : security;
}

export function isPublic({ members }: Security): boolean {
  return !members?.names?.length && !members?.roles?.length;
}

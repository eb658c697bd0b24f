/**
 * The rules by which people change the `_security` of a shared database, which `LeaderSideSharingCommands` applies. Each is
 * a function from one object to the next. It returns the same object if nothing changes, or throws the refusal.
 *
 *     { members:         { names: ['anna', 'ben'], roles: ['_admin'] },
 *       tercet_managers: { names: ['anna'], roles: [] },
 *       tercet_readers:  { names: ['cleo'], roles: [] },
 *       tercet_invitations: [{ id: '9f86…', right: 'write', uses: 1, expires: '2027-01-02T09:00:00.000Z' }] }
 *
 * 1. No change makes a database public: `members` keeps the role `_admin`.
 * 2. Only a server admin can take the last manager's right away.
 * 3. A person who loses a right against his will may know the secret of an invitation, and a manager may have made one for himself.
 *    So these losses end all invitations.
 * 4. Only a server admin can add a person who has not joined. So nobody finds a stranger's database in his list.
 * 5. A request that comes late or twice does not revive an invitation. So the last ones that have ended stay, with no use left.
 */

import { limits } from '../../core/config/config.ts';
import { failure, type TercetError } from '../../core/errors/errors.ts';
import {
  type DatabaseRight,
  type GrantableRight,
  grantableRights,
  type SharingInvitation,
  type SharingPrincipal,
} from '../../replication/services/sharing.ts';
import type { SecurityGroup, SecurityObject } from '../../storage/database/model.ts';
import { adminsOnlySecurity } from '../../storage/database/settings.ts';
import {
  effectiveDatabaseRight,
  isAccessRightAtLeast,
  isPublicDatabase,
  listGrantedRights,
  toSecurityGroup,
} from '../access/database-security.ts';

/** Invariant 5. One removal can end all open invitations, and must not push out all that ended before. */
const endedMax = 2 * limits.sharedInvitationsMax;

export function isSharedDatabaseSecurity(security: SecurityObject): boolean {
  return security.tercet_managers !== undefined;
}

export function initialSharedDatabaseSecurity(creator: string): SecurityObject {
  requireValidName(creator);
  return withRight(adminsOnlySecurity, creator, 'manage');
}

export function requireManageRight(security: SecurityObject, by: SharingPrincipal): void {
  if (!isAccessRightAtLeast(effectiveDatabaseRight(by, security), 'manage'))
    throw failure('forbidden', 'You do not manage this database.');
}

// --- invitations

/** Open and ended ones. An admin may have written anything into `_security`, so entries of another form are left out. */
export function listAllInvitations({ tercet_invitations: all }: SecurityObject): readonly SharingInvitation[] {
  if (!Array.isArray(all)) return [];
  return all.filter((each): each is SharingInvitation => {
    const { expires, id, right, uses } = Object(each);
    return typeof id === 'string' && grantableRights.includes(right) && uses >= 0 && Date.parse(expires) >= 0;
  });
}

export function listOpenDbInvitations(security: SecurityObject, nowMs: number): readonly SharingInvitation[] {
  return listAllInvitations(security).filter(({ expires, uses }) => uses > 0 && Date.parse(expires) > nowMs);
}

export function addSharingInvitation(
  security: SecurityObject,
  by: SharingPrincipal,
  invitation: SharingInvitation,
  nowMs: number,
): SecurityObject {
  requireManageRight(security, by);
  if (listAllInvitations(security).some(({ id }) => id === invitation.id)) return security;
  const open = listOpenDbInvitations(security, nowMs);
  if (open.length >= limits.sharedInvitationsMax)
    throw limitError('sharedInvitationsMax', 'open invitations. Withdraw one');
  const before = endInvitations(security, (each) => !open.includes(each));
  return { ...security, tercet_invitations: [...listAllInvitations(before), invitation] };
}

export function withdrawSharingInvitation(security: SecurityObject, by: SharingPrincipal, id: string): SecurityObject {
  requireManageRight(security, by);
  return endInvitations(security, (invitation) => invitation.id === id);
}

/** A person whose answer got lost may find the invitation used up by himself. So nobody who takes part is refused. */
export function redeemSharingInvitation(
  security: SecurityObject,
  by: SharingPrincipal,
  id: string,
  nowMs: number,
): SecurityObject {
  const used = listOpenDbInvitations(security, nowMs).find((invitation) => invitation.id === id);
  if (isAccessRightAtLeast(effectiveDatabaseRight(by, security), used?.right ?? 'read')) return security;
  if (used === undefined || by.name === undefined)
    throw failure('forbidden', 'The invitation is wrong, has ended or is used up.');
  requireCapacityFor(security, by.name);
  const after = withRight(security, by.name, used.right);
  if (used.uses <= 1) return endInvitations(after, (each) => each === used);
  const left = listAllInvitations(after).map((each) => (each === used ? { ...each, uses: each.uses - 1 } : each));
  return { ...after, tercet_invitations: left };
}

/** Ends the chosen invitations. The list has the ended ones first, in the order of their ends. */
function endInvitations(
  security: SecurityObject,
  isChosen: (invitation: SharingInvitation) => boolean,
): SecurityObject {
  const all = listAllInvitations(security);
  const chosen = all.filter((each) => each.uses > 0 && isChosen(each));
  if (chosen.length === 0) return security;
  const ended = [...all.filter(({ uses }) => uses === 0), ...chosen.map((each) => ({ ...each, uses: 0 }))];
  const others = all.filter((each) => each.uses > 0 && !chosen.includes(each));
  return { ...security, tercet_invitations: [...ended.slice(-endedMax), ...others] };
}

// --- people

export function changeSharedDatabaseMemberRight(
  security: SecurityObject,
  by: SharingPrincipal,
  { name, right }: { readonly name: string; readonly right: GrantableRight | 'none' },
): SecurityObject {
  const before = listGrantedRights(security, 'names').get(name) ?? 'none';
  const isByChoice = by.name === name && isAccessRightAtLeast(before, right);
  if (!isByChoice) requireManageRight(security, by);
  if (before === right) return isByChoice ? security : withoutInvitationsAbove(security, right);
  if (isPublicDatabase(security))
    throw failure('conflict', 'The database is open to everybody. Give its _security members first.');
  if (!by.isAdmin && before === 'admin')
    throw failure('forbidden', 'Only a server admin can change the right of a database admin.');
  if (!by.isAdmin && before === 'none')
    throw failure('not_found', 'This person has not joined the database. Send an invitation.');
  if (isSharedDatabaseSecurity(security)) requireCapacityFor(security, name);
  const after = withRight(security, name, right);
  if (!by.isAdmin && before === 'manage' && !isManaged(after))
    throw failure('conflict', 'The last manager cannot leave. Make somebody else a manager, or delete the database.');
  const endsInvitations =
    isAccessRightAtLeast(before, right) && (!isByChoice || isAccessRightAtLeast(before, 'manage'));
  return endsInvitations ? withoutInvitations(after) : after;
}

/**
 * Takes out a person whose account is gone. Nobody can be asked for a successor, so the earliest writer follows the last manager.
 * A reader was not trusted to write, and does not follow. Undefined: nobody is left.
 */
export function removeDeletedUserFromSharing(security: SecurityObject, name: string): SecurityObject | undefined {
  const before = listGrantedRights(security, 'names').get(name);
  if (before === undefined) return security;
  const after = withRight(security, name, 'none');
  const others = listGrantedRights(after, 'names');
  if (others.size === 0 && listGrantedRights(after, 'roles').size === 0) return undefined;
  if (!isAccessRightAtLeast(before, 'manage')) return after;
  const successor = isManaged(after) ? undefined : after.members.names[0];
  return withoutInvitations(successor === undefined ? after : withRight(after, successor, 'manage'));
}

function isManaged(security: SecurityObject): boolean {
  const all = [...listGrantedRights(security, 'names').values(), ...listGrantedRights(security, 'roles').values()];
  return all.some((right) => isAccessRightAtLeast(right, 'manage'));
}

/** Gives a name exactly this right. A name that stays in a group keeps its place there. */
function withRight(security: SecurityObject, name: string, right: Exclude<DatabaseRight, 'admin'>): SecurityObject {
  const set = (group: SecurityGroup, isIn: boolean): SecurityGroup => ({
    ...group,
    names: isIn ? [...new Set([...group.names, name])] : group.names.filter((each) => each !== name),
  });
  const optional = (key: 'tercet_managers' | 'tercet_readers', isIn: boolean) =>
    isIn || security[key] !== undefined ? { [key]: set(toSecurityGroup(security[key]), isIn) } : {};
  const members = set(security.members, isAccessRightAtLeast(right, 'write'));
  return {
    ...security,
    admins: set(security.admins, false),
    // Invariant 1.
    members: { ...members, roles: [...new Set([...members.roles, '_admin'])] },
    ...optional('tercet_managers', right === 'manage'),
    ...optional('tercet_readers', right === 'read'),
  };
}

function withoutInvitations(security: SecurityObject): SecurityObject {
  return endInvitations(security, () => true);
}

/** A person may have given up a right just before a manager takes it, in order to come back by an invitation. */
function withoutInvitationsAbove(security: SecurityObject, right: DatabaseRight): SecurityObject {
  return endInvitations(security, (invitation) => !isAccessRightAtLeast(right, invitation.right));
}

function requireCapacityFor(security: SecurityObject, name: string): void {
  const people = listGrantedRights(security, 'names');
  if (people.has(name)) return;
  requireValidName(name);
  if (people.size >= limits.sharedPeopleMax)
    throw limitError('sharedPeopleMax', 'people. Use a role for a larger group');
}

/** Clients take `.` and `..` out of a path, so no manager could remove a person with such a name. */
function requireValidName(name: string): void {
  if (name === '.' || name === '..') throw failure('forbidden', `Nobody can take part under the name "${name}".`);
  if (Buffer.byteLength(name) > limits.sharedNameBytesMax)
    throw limitError('sharedNameBytesMax', "bytes in a person's name");
}

function limitError(limit: keyof typeof limits, what: string): TercetError {
  return failure('forbidden', `A shared database has at most ${limits[limit]} ${what} (${limit}).`, { limit });
}

/** Writes a `_security`, and tells the audit log whose rights that changes. For sharing's commands, and for the embedded API. */

import type { AuditTrail } from '../../core/runtime/audit-trail.ts';
import type { Database } from '../../storage/database/database.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import { isPublicDatabase, listGrantedRights } from '../access/database-security.ts';
import { listAllInvitations } from './rights.ts';
import { sharedDatabaseTitleOf } from './titles.ts';

export type SecurityAuditAction = `security.${'set' | 'right' | 'invite' | 'withdraw' | 'join' | 'leave' | 'title'}`;

export function setSecurityAudited(
  database: Database,
  security: SecurityObject,
  action: SecurityAuditAction,
  audit: AuditTrail | undefined,
): Promise<void> {
  if (audit === undefined) return database.setSecurity(security);
  const change = differenceOf(database.security(), security);
  const isChanged = Object.values(change).some((each) => each !== undefined);
  return audit.run(
    () => database.setSecurity(security),
    () => (isChanged ? [{ action, target: database.name, change }] : []),
  );
}

function differenceOf(before: SecurityObject, after: SecurityObject): object {
  const rights = (kind: 'names' | 'roles') =>
    changedEntries(
      listGrantedRights(before, kind),
      listGrantedRights(after, kind),
      (name, from = 'none', to = 'none') => (from === to ? [] : [{ name, from, to }]),
    );
  const invitationsOf = (security: SecurityObject) =>
    new Map(listAllInvitations(security).map((each) => [each.id, each]));
  return {
    public: isPublicDatabase(before) === isPublicDatabase(after) ? undefined : isPublicDatabase(after),
    // Nobody can erase a line of the log, so it lacks the text.
    title: sharedDatabaseTitleOf(before) === sharedDatabaseTitleOf(after) ? undefined : 'changed',
    people: rights('names'),
    roles: rights('roles'),
    // The id of an invitation is the hash of its secret, so it is left out.
    invitations: changedEntries(invitationsOf(before), invitationsOf(after), (_id, from, to) => {
      const { expires, right } = (to ?? from)!;
      const isSame = from?.uses === to?.uses && from?.right === right && from.expires === expires;
      return isSame ? [] : [{ right, expires, uses: to?.uses ?? 0 }];
    }),
  };
}

/** Undefined: nothing has changed. */
function changedEntries<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
  compare: (key: string, from: Value | undefined, to: Value | undefined) => readonly object[],
): readonly object[] | undefined {
  const keys = new Set([...after.keys(), ...before.keys()]);
  const changed = [...keys].flatMap((key) => compare(key, before.get(key), after.get(key)));
  return changed.length === 0 ? undefined : changed;
}

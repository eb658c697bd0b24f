/** Tells the operator who has access after a restore, and whose rights are not those of the backup. */

import { isPublic, rightsIn } from '../../access/database-security.ts';
import { userIdPrefix } from '../../access/user-documents.ts';
import { securityOf } from '../../admin/database-calls.ts';
import type { RunningNode } from '../../admin/running-node.ts';
import type { SecurityObject } from '../../database/model.ts';
import { formatCount } from '../../reporting/counts.ts';
import { openInvitations } from '../../sharing/rights.ts';
import type { Fate } from './documents.ts';
import type { RightsOutcome } from './rights.ts';

/** About one screen. A new cluster gets thousands of databases and accounts, and nobody would read their names. */
const shownMax = 20;

export class RightsReport {
  readonly #backedUp = new Map<string, SecurityObject>();
  readonly #seen = new Set<string>();
  readonly #given: string[] = [];
  readonly #differing: string[] = [];
  readonly #changedAccounts = new Set<string>();
  readonly #revivedAccounts: string[] = [];

  /** Hears of each database of the backup, also of those that are not restored. */
  noteBackedUp(database: string, security: SecurityObject): void {
    this.#backedUp.set(database, security);
  }

  noteDatabase({ backedUp, database, kind, now }: RightsOutcome): void {
    this.#seen.add(database);
    const access = accessIn(kind === 'closed' ? backedUp : now);
    if (kind === 'kept') this.#compare(database, now, backedUp);
    else if (access === '') return;
    else if (kind === 'given') this.#given.push(`${database} has the rights of the backup: ${access}.`);
    else this.#differing.push(`${database} is a copy that only admins may use. The backup has: ${access}.`);
  }

  /** Hears of each document of `_users`. */
  noteAccount(id: string, fate: Fate): void {
    if (!id.startsWith(userIdPrefix)) return;
    const name = id.slice(userIdPrefix.length);
    if (fate === 'revived') this.#revivedAccounts.push(name);
    else if (fate === 'restored' || fate === 'overwritten' || fate === 'conflict')
      this.#changedAccounts.add(name);
  }

  /** The deletion of an account has taken it out of its shared databases, which a restore of `_users` alone does not read. */
  async lookUpRevived(node: RunningNode): Promise<void> {
    const revived = new Set(this.#revivedAccounts);
    if (revived.size === 0) return;
    for (const [database, backedUp] of this.#backedUp) {
      const names = [...rightsIn(backedUp, 'names').keys()].filter((name) => revived.has(name));
      if (names.length === 0 || this.#seen.has(database)) continue;
      const now = await securityOf(node, database);
      if (now !== undefined) this.#compare(database, now, backedUp);
      else this.#differing.push(`${database} of ${names.join(', ')} is missing: restore it with --database.`);
    }
  }

  sentences(): readonly string[] {
    const given = formatCount(this.#given.length);
    const changed = [...this.#changedAccounts];
    const more = changed.length > shownMax ? ` and ${formatCount(changed.length - shownMax)} more` : '';
    return [
      changed.length > 0 &&
        `The backup has changed the accounts of ${changed.slice(0, shownMax).join(', ')}${more}.`,
      this.#revivedAccounts.length > 0 &&
        `These people can sign in again: ${this.#revivedAccounts.join(', ')}.`,
      ...(this.#given.length > shownMax
        ? [`${given} databases have the rights of the backup.`]
        : this.#given),
      this.#given.length > 0 && 'That includes people who were removed after the backup.',
      ...this.#differing,
      this.#differing.length > 0 && 'PUT /{db}/_people/{name} or PUT /{db}/_security changes a right.',
    ].filter((sentence) => sentence !== false);
  }

  #compare(database: string, now: SecurityObject, backedUp: SecurityObject): void {
    const [present, earlier] = [holdersIn(now), holdersIn(backedUp)];
    const differences = [...new Set([...earlier.keys(), ...present.keys()])].flatMap((who) => {
      const [has, had] = [present.get(who) ?? 'none', earlier.get(who) ?? 'none'];
      return has === had ? [] : [`${who} has ${has}, and had ${had}`];
    });
    if (differences.length > 0)
      this.#differing.push(
        `${database} keeps its _security, unlike that of the backup: ${differences.join('; ')}.`,
      );
  }
}

/** The right of each name and role. Their words have a form that tells them apart. */
function holdersIn(security: SecurityObject): ReadonlyMap<string, string> {
  return new Map<string, string>([
    ...(isPublic(security) ? [['everybody', 'write'] as const] : []),
    ...[...rightsIn(security, 'names')].map(([name, right]) => [JSON.stringify(name), right] as const),
    ...[...rightsIn(security, 'roles')].map(
      ([role, right]) => [`the role ${JSON.stringify(role)}`, right] as const,
    ),
  ]);
}

function accessIn(security: SecurityObject): string {
  const holders = [...holdersIn(security)].map(([who, right]) => `${who} (${right})`);
  const invitations = openInvitations(security, Date.now()).map(
    ({ right }) => `an open invitation (${right})`,
  );
  return [...holders, ...invitations].join(', ');
}

/** Formats the last report of the CLI command `tercet restore`: who has access, and where the backup differs. */

import { isPublicDatabase, listGrantedRights } from '../../../server/access/database-security.ts';
import { listOpenDbInvitations } from '../../../server/sharing/rights.ts';
import type { SecurityObject } from '../../../storage/database/model.ts';
import type { RestoreRightsReport } from '../../backup/restore/rights-report.ts';
import type { RestoredRightsOutcome } from '../../backup/restore/rights-restorer.ts';
import { formatCount } from '../../reporting/counts.ts';

/** About one screen. A new cluster gets thousands of databases and accounts, and nobody would read their names. */
const listedMax = 20;
const listedDifferencesMax = 100;

export function formatRestoreRightsReport(report: RestoreRightsReport): string[] {
  const { changedAccounts, databases, revivedAccounts } = report;
  const given = databases.filter(({ kind }) => kind === 'given').flatMap(sentencesOf);
  const differing = databases.filter(({ kind }) => kind !== 'given').flatMap(sentencesOf);
  const changed = [...changedAccounts];
  const more = changed.length > listedMax ? ` and ${formatCount(changed.length - listedMax)} more` : '';
  return [
    changed.length > 0 && `The backup has changed the accounts of ${changed.slice(0, listedMax).join(', ')}${more}.`,
    revivedAccounts.length > 0 && `These people can sign in again: ${revivedAccounts.join(', ')}.`,
    ...(given.length > listedMax ? [`${formatCount(given.length)} databases have the rights of the backup.`] : given),
    given.length > 0 && 'That includes people who were removed after the backup.',
    ...differing.slice(0, listedDifferencesMax),
    differing.length > listedDifferencesMax &&
      `${formatCount(differing.length - listedDifferencesMax)} more databases have other rights than in the backup.`,
    differing.length > 0 && 'PUT /{db}/_people/{name} or PUT /{db}/_security changes a right.',
  ].filter((sentence) => sentence !== false);
}

/** One sentence, or none when the operator has nothing to check. */
function sentencesOf(outcome: RestoreRightsReport['databases'][number]): string[] {
  const { database, kind } = outcome;
  if (kind === 'missing')
    return [`${database} of ${outcome.people.join(', ')} is missing: restore it with --database.`];
  if (kind === 'kept') return differencesOf(outcome);
  // Its `_security` has no members, but each person reaches only their own account.
  if (database === '_users' && kind === 'given' && isPublicDatabase(outcome.now)) return [];
  const access = formatAccess(kind === 'closed' ? outcome.backedUp : outcome.now);
  if (access === '') return [];
  if (kind === 'given') return [`${database} has the rights of the backup: ${access}.`];
  return [`${database} is a copy that only admins may use. The backup has: ${access}.`];
}

function differencesOf({ backedUp, database, now }: RestoredRightsOutcome): string[] {
  const [present, earlier] = [rightsByHolder(now), rightsByHolder(backedUp)];
  const differences = [...new Set([...earlier.keys(), ...present.keys()])].flatMap((who) => {
    const [has, had] = [present.get(who) ?? 'none', earlier.get(who) ?? 'none'];
    return has === had ? [] : [`${who} has ${has}, and had ${had}`];
  });
  if (differences.length === 0) return [];
  return [`${database} keeps its _security, unlike that of the backup: ${differences.join('; ')}.`];
}

/** The right of each user and role. The keys are worded so that a user and a role never share one. */
function rightsByHolder(security: SecurityObject): ReadonlyMap<string, string> {
  return new Map<string, string>([
    ...(isPublicDatabase(security) ? [['everybody', 'write'] as const] : []),
    ...[...listGrantedRights(security, 'names')].map(([name, right]) => [JSON.stringify(name), right] as const),
    ...[...listGrantedRights(security, 'roles')].map(
      ([role, right]) => [`the role ${JSON.stringify(role)}`, right] as const,
    ),
  ]);
}

function formatAccess(security: SecurityObject): string {
  const holders = [...rightsByHolder(security)].map(([who, right]) => `${who} (${right})`);
  const invitations = listOpenDbInvitations(security, Date.now()).map(({ right }) => `an open invitation (${right})`);
  return [...holders, ...invitations].join(', ');
}

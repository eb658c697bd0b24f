/**
 * Keeps `tercet restore` from giving the data of a backup's account to somebody else who takes its name. Rights belong to names, so the
 * restore would join the two people.
 */

import { OptionsError } from '../../../core/config/config.ts';
import type { ClusterOverview } from '../../../core/overview/overview.ts';
import { userDocumentIdPrefix } from '../../../server/access/user-documents.ts';
import { ignoreNotFound, requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatNameList } from '../../reporting/counts.ts';
import { fetchWinnersOfDocuments } from './documents.ts';
import type { RestoreJournal } from './journal.ts';

const accountsPerRequest = 1_000;

/** The winner of each account and its oldest known ancestor, by id. */
export type BackupAccounts = ReadonlyMap<string, readonly [string, string]>;

interface GuardOptions {
  readonly joinsAccounts: boolean;
  /** Undefined: the restore does not write `_users`, so it would never open sign-up again. */
  readonly journal: RestoreJournal | undefined;
}

/**
 * Closes sign-up if the cluster lacks accounts of the backup.
 * @returns a warning if the restore joins accounts @throws OptionsError if anybody could have made those
 */
export async function guardAccounts(
  node: RunningNodeClient,
  accounts: BackupAccounts,
  { joinsAccounts, journal }: GuardOptions,
): Promise<string | undefined> {
  const { lacksSome, unrelated } = await surveyAccounts(node, accounts);
  const found = `${node.url} has other accounts than the backup under the names ${formatNameList(unrelated)}.`;
  const effect = 'Only one of the two passwords would stay valid, and give the data and rights of both.';
  if (unrelated.length > 0 && !joinsAccounts && (await isSignUpOpen(node)))
    throw new OptionsError(
      `${found} Anybody may have signed up as those, so nothing is restored. ${effect} Delete those accounts and add --revive, or add --join-accounts if they are the same people.`,
    );
  if (!lacksSome || journal === undefined) return unrelated.length > 0 ? `Warning: ${found} ${effect}` : undefined;
  await journal.closeSignUp();
  // Somebody may have signed up since the survey.
  return guardAccounts(node, accounts, { joinsAccounts, journal: undefined });
}

/** A deleted account is neither lacked nor in the way, because its name stays taken and nobody can sign in. */
async function surveyAccounts(node: RunningNodeClient, accounts: BackupAccounts) {
  type Difference = Readonly<Record<string, { readonly missing: readonly string[] }>>;
  const [ids, unrelated] = [[...accounts.keys()], [] as string[]];
  let lacksSome = false;
  for (let at = 0; at < ids.length; at += accountsPerRequest) {
    const some = ids.slice(at, at + accountsPerRequest);
    const winners = [...((await ignoreNotFound(fetchWinnersOfDocuments(node, '/_users', some))) ?? [])];
    lacksSome ||= winners.length < some.length;
    const changed = winners.filter(([id, { deleted, revision }]) => !deleted && revision !== accounts.get(id)![0]);
    if (changed.length === 0) continue;
    const asked = Object.fromEntries(changed.map(([id]) => [id, [...new Set(accounts.get(id))]]));
    const difference = await requestJsonWithRetry<Difference>(node, 'POST', '/_users/_revs_diff', asked);
    for (const [id, { missing }] of Object.entries(difference))
      if (missing.length === asked[id]!.length) unrelated.push(id.slice(userDocumentIdPrefix.length));
  }
  return { lacksSome, unrelated };
}

async function isSignUpOpen(node: RunningNodeClient): Promise<boolean> {
  const { nodes } = await requestJsonWithRetry<ClusterOverview>(node, 'GET', '/_cluster/overview');
  return nodes.some(({ health }) => health?.sign_up === true);
}

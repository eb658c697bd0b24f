/**
 * Finds the accounts and databases of a point that somebody has created anew in the cluster, for `tercet rebuild`. A restore would
 * join the two: a stranger could get the data of the old account, and a database would keep its new settings and rights.
 */

import { isDeepStrictEqual } from 'node:util';
import { OptionsError } from '../../../core/config/config.ts';
import { userDocumentIdPrefix } from '../../../server/access/user-documents.ts';
import { ownerOfPerUserDatabase } from '../../../server/per-user/ownership.ts';
import { isSystemDatabase } from '../../../storage/database/databases.ts';
import {
  adminDatabaseUrlPath,
  fetchDatabaseSecurity,
  ignoreNotFound,
  requestJsonWithRetry,
} from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatNameList } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { mergePieces, type PieceOpener } from '../capture/merge-pieces.ts';
import { readBackupLineContent } from '../format/line-contents.ts';
import { type BackupDatabaseHeader, backupLineKindOf } from '../format/lines.ts';
import { explainPointDamage, type FoundPoint } from '../points/find-point.ts';
import { DamagedPointError, resultOrPointDamage } from '../points/manifest.ts';
import { withSpooledPieces } from '../points/piece-spool.ts';
import { standInRevisionOf } from '../restore/lost-attachments.ts';
import { describeReplicationSettingsDiff } from '../restore/replication.ts';
import { hasDatabaseBeenWritten } from '../restore/target-survey.ts';
import { perUserPrefixInBackup } from '../restore/templates.ts';

const accountsPerRequest = 1_000;

/** The live leaves of each account of a point, by id. The winner comes first. */
export type PointAccounts = ReadonlyMap<string, readonly string[]>;

interface ClashingAccount {
  readonly id: string;
  /** Its live leaves in the cluster. */
  readonly leaves: readonly string[];
}

/**
 * Writes nothing.
 * @param options.hasRestoredDatabases a restore has created databases of the point, so only accounts are looked at
 * @throws OptionsError
 */
export async function refuseNameClashes(
  node: RunningNodeClient,
  { archive, at, manifests }: FoundPoint,
  {
    hasRestoredDatabases,
    progress,
  }: { readonly hasRestoredDatabases: boolean; readonly progress: CliProgressReporter },
): Promise<PointAccounts> {
  const present = hasRestoredDatabases ? [] : await requestJsonWithRetry<string[]>(node, 'GET', '/_all_dbs');
  const databases: string[] = [];
  const accounts = await resultOrPointDamage(
    withSpooledPieces(archive, manifests, { databases: ['_users', ...present], progress }, async (pieces) => {
      for (const [name, own] of pieces) if (await isClashingDatabase(node, name, own)) databases.push(name);
      return readAccounts(pieces.get('_users') ?? []);
    }),
  );
  if (accounts instanceof DamagedPointError)
    throw await explainPointDamage(archive, accounts, { databases: undefined, progress });
  const clashing = await findClashingAccounts(node, accounts);
  if (clashing.length + databases.length === 0) return accounts;
  const found = [
    ...(clashing.length > 0 ? [formatAccounts(clashing)] : []),
    ...(databases.length > 0 ? [formatNamed('database', databases.sort())] : []),
  ];
  // The restore takes a deleted account for an erasure, and leaves its databases out.
  const remedy = clashing.length > 0 ? '' : 'delete what is named here, or ';
  throw new OptionsError(
    `${node.url} has ${found.join(' and ')} already, and so has the point of ${at}. A rebuild would mix their data, settings and rights, so this run has changed nothing. Stop the apps and sign-up. Then ${remedy}start the nodes again with empty directories.`,
  );
}

/** For the accounts that were created between {@link refuseNameClashes} and the closing of sign-up. @throws OptionsError */
export async function refuseLateAccounts(node: RunningNodeClient, accounts: PointAccounts): Promise<void> {
  const clashing = await findClashingAccounts(node, accounts);
  if (clashing.length === 0) return;
  throw new OptionsError(
    `Somebody has just created ${formatAccounts(clashing)}, and would get the data of the old owner. So this run has restored nothing. Stop the apps and sign-up, and start the nodes again with empty directories.`,
  );
}

/** Deletes the revisions of accounts that a replication has brought during the restore. @returns sentences that name these accounts */
export async function takeAccountsBack(node: RunningNodeClient, accounts: PointAccounts): Promise<readonly string[]> {
  const clashing = await findClashingAccounts(node, accounts);
  if (clashing.length === 0) return [];
  for (const { id, leaves } of clashing) {
    const own = accounts.get(id)!;
    if (!leaves.includes(own[0]!)) continue;
    for (const leaf of leaves.filter((each) => !own.includes(each)))
      await requestJsonWithRetry(node, 'DELETE', `/_users/${encodeURIComponent(id)}?rev=${leaf}`);
  }
  const left = await findClashingAccounts(node, accounts);
  return [
    `Somebody has created ${formatAccounts(clashing)} during the rebuild, and may have read or changed the data of the old owner.`,
    left.length === 0
      ? 'Only the passwords of the point are valid now.'
      : `That person may still have ${formatAccounts(left)}: stop what writes to _users, and rebuild again with empty directories.`,
  ];
}

async function isClashingDatabase(node: RunningNodeClient, name: string, pieces: readonly PieceOpener[]) {
  if (isSystemDatabase(name)) return name !== '_users' && hasDatabaseBeenWritten(node, name);
  for await (const line of mergePieces(pieces)) {
    const header = JSON.parse(line) as BackupDatabaseHeader;
    // An online device with the token of an identity provider makes the cluster create its private database.
    return (
      ownerOfPerUserDatabase(perUserPrefixInBackup(header), name) === undefined ||
      !isDeepStrictEqual(await fetchDatabaseSecurity(node, name), header.security) ||
      (await describeReplicationSettingsDiff(node, adminDatabaseUrlPath(name), header.replication ?? {})) !== undefined
    );
  }
  return false;
}

async function readAccounts(pieces: readonly PieceOpener[]): Promise<PointAccounts> {
  const accounts = new Map<string, string[]>();
  for await (const text of mergePieces(pieces)) {
    if (backupLineKindOf(text) !== 'doc') continue;
    const content = readBackupLineContent({ kind: 'doc', number: 0, text });
    if (content.kind !== 'doc') continue;
    const { deleted, id, revision } = content.leaf;
    if (!deleted && id.startsWith(userDocumentIdPrefix)) accounts.set(id, [...(accounts.get(id) ?? []), revision]);
  }
  return accounts;
}

/** Such an account lacks the revision of the point, also if it is deleted, or it has a live leaf more than the point. */
async function findClashingAccounts(node: RunningNodeClient, accounts: PointAccounts): Promise<ClashingAccount[]> {
  type Row = { readonly id?: string; readonly doc?: { readonly _rev: string; readonly _conflicts?: string[] } | null };
  type Difference = Readonly<Record<string, { readonly missing: readonly string[] }>>;
  const [ids, found] = [[...accounts.keys()], [] as ClashingAccount[]];
  // A node catches up with the leader before it gives an admin a `_security`.
  await fetchDatabaseSecurity(node, '_users');
  for (let at = 0; at < ids.length; at += accountsPerRequest) {
    const keys = ids.slice(at, at + accountsPerRequest);
    const path = '/_users/_all_docs?include_docs=true&conflicts=true';
    const listed = await ignoreNotFound(requestJsonWithRetry<{ rows: Row[] }>(node, 'POST', path, { keys }));
    const present = (listed?.rows ?? []).flatMap(({ doc, id }) =>
      id === undefined ? [] : { id, leaves: doc ? [doc._rev, ...(doc._conflicts ?? [])] : [] },
    );
    if (present.length === 0) continue;
    const formsOf = ([winner]: readonly string[]) => [winner!, standInRevisionOf(winner!)];
    const asked = Object.fromEntries(present.map(({ id }) => [id, formsOf(accounts.get(id)!)]));
    const difference = await requestJsonWithRetry<Difference>(node, 'POST', '/_users/_revs_diff', asked);
    const lacksRevision = (id: string) => difference[id]?.missing.length === asked[id]!.length;
    found.push(...present.filter(({ id, leaves }) => lacksRevision(id) || leaves.length > accounts.get(id)!.length));
  }
  return found;
}

function formatAccounts(accounts: readonly ClashingAccount[]): string {
  return formatNamed(
    'account',
    accounts.map(({ id }) => id.slice(userDocumentIdPrefix.length)),
  );
}

function formatNamed(noun: string, names: readonly string[]): string {
  return `the ${noun}${names.length > 1 ? 's' : ''} ${formatNameList(names)}`;
}

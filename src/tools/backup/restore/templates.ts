/**
 * Keeps `tercet restore` from merging conflicts that the validation function of a database's template has kept open. A
 * restored database that lacks this function would merge them. So preconditions.ts refuses such a restore, and a copy
 * that leaves its template gets a resolver that merges nothing.
 */

import { OptionsError } from '../../../core/config/config.ts';
import { perUserSettingDefinitions } from '../../../core/config/per-user-settings.ts';
import {
  isDatabaseNamedAfterUser,
  ownerOfPerUserDatabase,
  perUserDatabaseNameOf,
} from '../../../server/per-user/ownership.ts';
import { perUserDatabaseTemplateName, splitSharedDatabaseName } from '../../../server/sharing/shared-database-names.ts';
import { templatesDatabaseName } from '../../../storage/database/databases.ts';
import { adminDatabaseUrlPath, ignoreNotFound, requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import type { BackupLeafMetadata } from '../format/line-contents.ts';
import type { BackupDatabaseHeader, BackupReplicationSettings } from '../format/lines.ts';

/** A backup does not say which prefix the databases of users had, but the name of such a database ends in that of a member. */
export function perUserPrefixInBackup({ database, security }: BackupDatabaseHeader): string {
  const user = security?.members.names.find((member) => isDatabaseNamedAfterUser(database, member));
  return user
    ? database.slice(0, -perUserDatabaseNameOf('', user).length)
    : perUserSettingDefinitions.database_prefix.defaultValue;
}

/** The template that holds under this name, in the cluster of the original. */
export function sharingTemplateNameInBackup(
  original: BackupDatabaseHeader,
  name = original.database,
): string | undefined {
  const prefix = perUserPrefixInBackup(original);
  return (
    splitSharedDatabaseName(name)?.template ??
    (ownerOfPerUserDatabase(prefix, name) === undefined ? undefined : perUserDatabaseTemplateName)
  );
}

/** Whether a copy under this name lacks the validation function and the quota that a template gives the original. */
export function restoredCopyLosesTemplateRules(original: BackupDatabaseHeader, copy: string): boolean {
  const template = sharingTemplateNameInBackup(original);
  return template !== undefined && template !== sharingTemplateNameInBackup(original, copy);
}

/** For a copy that leaves its template, and would merge the conflicts that the template's function has kept open. */
export function withNonMergingResolver(replication: BackupReplicationSettings): BackupReplicationSettings {
  if (!hasMergingResolver(replication)) return replication;
  return { ...replication, fields: undefined, resolver: replication.n === undefined ? 'keep' : 'siblings' };
}

/** For the same copy. A database merges its shared texts without a resolver once it has field versions (conflict-policy.ts). */
export function withoutFieldVersions({ origin, ...metadata }: BackupLeafMetadata): BackupLeafMetadata {
  return { ...metadata, origin: origin && { ...origin, marks: undefined } };
}

function hasMergingResolver({ resolver }: BackupReplicationSettings): boolean {
  return resolver === 'merge' || resolver === 'text';
}

/**
 * For one database of a backup whose template of users has a validation function. A cluster that never had this template
 * would merge the conflicts that the function keeps open. @throws OptionsError
 */
export async function requirePerUserTemplateForRestore(
  node: RunningNodeClient,
  original: BackupDatabaseHeader,
  name: string,
): Promise<void> {
  if (sharingTemplateNameInBackup(original, name) !== perUserDatabaseTemplateName) return;
  if (!hasMergingResolver(original.replication ?? {})) return;
  // A template that an admin has deleted has a value too.
  const keys = encodeURIComponent(JSON.stringify([`_design/${perUserDatabaseTemplateName}`]));
  type Listed = { readonly rows: readonly { readonly value?: object }[] };
  const listed = await ignoreNotFound(
    requestJsonWithRetry<Listed>(node, 'GET', `/${templatesDatabaseName}/_all_docs?keys=${keys}`),
  );
  if (listed?.rows[0]?.value === undefined)
    throw new OptionsError(
      `Restore ${templatesDatabaseName} first: without the validation function of its template, ${name} would merge conflicts that have to stay open.`,
    );
}

/** For a copy that has an open conflict. A database that exists keeps its resolver, also outside of the template. @throws OptionsError */
export async function requireNonMergingRestoreTarget(
  node: RunningNodeClient,
  original: BackupDatabaseHeader,
  copy: string,
  conflictId: string,
): Promise<void> {
  if (!restoredCopyLosesTemplateRules(original, copy)) return;
  const present = await ignoreNotFound(
    requestJsonWithRetry<BackupReplicationSettings>(node, 'GET', `${adminDatabaseUrlPath(copy)}/_replication`),
  );
  if (present !== undefined && hasMergingResolver(present))
    throw new OptionsError(
      `${copy} would merge the conflict of ${JSON.stringify(conflictId)}, without the rule of the template of ${original.database}: restore under a new name.`,
    );
}

/**
 * The validation function of a template keeps some conflicts open. A restored database that lacks this function would merge them.
 * The check of a restore refuses such a case, and a copy that leaves its template gets a resolver that merges nothing.
 */

import { call, pathOf, unlessMissing } from '../../admin/database-calls.ts';
import type { RunningNode } from '../../admin/running-node.ts';
import { OptionsError } from '../../config/config.ts';
import { perUserSettings } from '../../config/per-user-settings.ts';
import { templatesDatabase } from '../../database/databases.ts';
import { databaseOf, isNamedAfter, userOf } from '../../per-user/ownership.ts';
import { parseSharedName, userTemplate } from '../../sharing/names.ts';
import type { DatabaseSettings, Replication } from '../format/lines.ts';

/** The template that holds under this name, in the cluster of the original. */
export function templateOf({ database, security }: DatabaseSettings, name = database): string | undefined {
  // A backup does not say which prefix the databases of users had, but the name of such a database ends in that of a member.
  const user = security?.members.names.find((member) => isNamedAfter(database, member));
  const prefix = user ? database.slice(0, -databaseOf('', user).length) : perUserSettings.database_prefix.standard;
  return parseSharedName(name)?.template ?? (userOf(prefix, name) === undefined ? undefined : userTemplate);
}

/** Whether a copy under this name lacks the validation function and the quota that a template gives the original. */
export function leavesTemplate(original: DatabaseSettings, copy: string): boolean {
  const template = templateOf(original);
  return template !== undefined && template !== templateOf(original, copy);
}

/** For a copy that leaves its template, and would merge the conflicts that the template's function has kept open. */
export function withoutMerges(replication: Replication): Replication {
  if (!merges(replication)) return replication;
  return { ...replication, resolver: replication.n === undefined ? 'keep' : 'siblings' };
}

function merges({ resolver }: Replication): boolean {
  return resolver === 'merge' || resolver === 'text';
}

/**
 * For one database of a backup whose template of users has a validation function. A cluster that never had this template
 * would merge the conflicts that the function keeps open. @throws OptionsError
 */
export async function requireUserTemplate(node: RunningNode, original: DatabaseSettings, name: string): Promise<void> {
  if (templateOf(original, name) !== userTemplate || !merges(original.replication ?? {})) return;
  // A template that an admin has deleted has a value too.
  const keys = encodeURIComponent(JSON.stringify([`_design/${userTemplate}`]));
  type Listed = { readonly rows: readonly { readonly value?: object }[] };
  const listed = await unlessMissing(call<Listed>(node, 'GET', `/${templatesDatabase}/_all_docs?keys=${keys}`));
  if (listed?.rows[0]?.value === undefined)
    throw new OptionsError(
      `Restore ${templatesDatabase} first: without the validation function of its template, ${name} would merge conflicts that have to stay open.`,
    );
}

/** For a copy that has an open conflict. A database that exists keeps its resolver, also outside of the template. @throws OptionsError */
export async function requireNoMerges(
  node: RunningNode,
  original: DatabaseSettings,
  copy: string,
  conflictId: string,
): Promise<void> {
  if (!leavesTemplate(original, copy)) return;
  const present = await unlessMissing(call<Replication>(node, 'GET', `${pathOf(copy)}/_replication`));
  if (present !== undefined && merges(present))
    throw new OptionsError(
      `${copy} would merge the conflict of ${JSON.stringify(conflictId)}, without the rule of the template of ${original.database}: restore under a new name.`,
    );
}

/** Chooses the replication settings with which a restore creates a database, and tells the operator where these may surprise. */

import { isDeepStrictEqual } from 'node:util';
import { call, pathOf, unlessMissing } from '../../admin/database-calls.ts';
import { patiently, type RunningNode, RunningNodeError, unlessRefused } from '../../admin/running-node.ts';
import { OptionsError } from '../../config/config.ts';
import { perUserSettings } from '../../config/per-user-settings.ts';
import { templatesDatabase } from '../../database/databases.ts';
import type { SecurityObject } from '../../database/model.ts';
import { withOwnerMore } from '../../leaderless/core/changing-owners.ts';
import type { LeaderlessSettings } from '../../leaderless/core/leaderless-settings.ts';
import { replicasDefault } from '../../leaderless/core/presets.ts';
import type { ShownCluster } from '../../overview/core/status-answers.ts';
import { databaseOf, isNamedAfter, userOf } from '../../per-user/ownership.ts';
import { parseSharedName, userTemplate } from '../../sharing/names.ts';

const timeoutMs = 10_000;

type Counts = Pick<LeaderlessSettings, 'n' | 'r' | 'w' | 'pr' | 'pw'>;
type Replication = Readonly<Record<string, unknown>>;

interface BackedUp {
  readonly replication?: Replication;
  /** The number of owners that the database should have. Backups of releases before 0.5.0 lack it. */
  readonly n_wanted?: number;
}

export interface Original {
  readonly database: string;
  readonly security?: SecurityObject;
}

/** A restore into a larger cluster is a way of growing, so the counts are those that the database would have after growing in place. */
export async function grownReplication(
  node: RunningNode,
  { n_wanted: wanted = replicasDefault, replication = {} }: BackedUp,
): Promise<Replication> {
  if (typeof replication.n !== 'number' || replication.n >= wanted) return replication;
  const { nodes } = await patiently(() => node.json<ShownCluster>('GET', '/_cluster?limit=0', { timeoutMs }));
  const voters = nodes.filter(({ kind }) => kind === 'voter').length;
  let grown = replication as Replication & Counts;
  while (grown.n < Math.min(wanted, voters)) grown = withOwnerMore(grown);
  return grown;
}

/**
 * Creates the database with as many of these settings as the cluster takes. One with fewer nodes than the original may refuse the
 * counts. The resolver always stays, because its marks would be lost without it.
 * @returns in `lacks`, a sentence about the settings that were refused
 */
export async function create(node: RunningNode, name: string, { owners: _, ...wished }: Replication) {
  const { n, pr, pw, r, w, ...uncounted } = wished;
  const { resolver, strategy } = wished;
  const attempts: readonly (readonly [Replication, string?])[] = [
    [wished],
    ...(n === undefined ? [] : [[uncounted, 'It has the usual numbers of replicas'] as const]),
    [
      { strategy, resolver },
      `It has its resolver, and otherwise the usual settings of ${String(strategy)} databases`,
    ],
  ];
  let refusal: RunningNodeError | undefined;
  for (const [replication, what] of attempts) {
    try {
      await call(node, 'PUT', pathOf(name), { replication });
      return { isNew: true, lacks: what && `${what}: ${refusal?.message}` };
    } catch (error) {
      if (!(error instanceof RunningNodeError)) throw error;
      if (error.answer?.status === 412) return { isNew: false };
      if (error.answer?.status !== 400 || name.startsWith('_')) throw error;
      refusal = error;
    }
  }
  throw refusal;
}

/** The template that holds under this name, in the cluster of the original. */
export function templateOf({ database, security }: Original, name = database): string | undefined {
  // A backup does not say which prefix the databases of users had, but the name of such a database ends in that of a member.
  const user = security?.members.names.find((member) => isNamedAfter(database, member));
  const prefix = user
    ? database.slice(0, -databaseOf('', user).length)
    : perUserSettings.database_prefix.standard;
  return parseSharedName(name)?.template ?? (userOf(prefix, name) === undefined ? undefined : userTemplate);
}

/** Whether a copy under this name lacks the validation function and the quota that a template gives the original. */
export function leavesTemplate(original: Original, copy: string): boolean {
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
export async function requireUserTemplate(
  node: RunningNode,
  original: Original & BackedUp,
  name: string,
): Promise<void> {
  if (templateOf(original, name) !== userTemplate || !merges(original.replication ?? {})) return;
  // A template that an admin has deleted has a value too.
  const keys = encodeURIComponent(JSON.stringify([`_design/${userTemplate}`]));
  type Listed = { readonly rows: readonly { readonly value?: object }[] };
  const listed = await unlessMissing(
    call<Listed>(node, 'GET', `/${templatesDatabase}/_all_docs?keys=${keys}`),
  );
  if (listed?.rows[0]?.value === undefined)
    throw new OptionsError(
      `Restore ${templatesDatabase} first: without the validation function of its template, ${name} would merge conflicts that have to stay open.`,
    );
}

/** For a copy that has an open conflict. A database that exists keeps its resolver, also outside of the template. @throws OptionsError */
export async function requireNoMerges(
  node: RunningNode,
  original: Original,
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

/** Describes the settings that a replacement changes. Undefined when there are none, or when the database cannot be asked. */
export async function changedSettings(
  node: RunningNode,
  path: string,
  wished: Replication,
): Promise<string | undefined> {
  // A replacement is also the remedy for a database that is missing, or whose owners are.
  const present = await unlessRefused(
    [404, 503],
    node.json<Replication>('GET', `${path}/_replication`, { timeoutMs }),
  );
  if (present === undefined) return undefined;
  const names = present.strategy === wished.strategy ? Object.keys(wished) : ['strategy'];
  const changes = names
    .filter((name) => name !== 'owners' && !isDeepStrictEqual(present[name], wished[name]))
    .map((name) => `${name} ${JSON.stringify(wished[name])} in place of ${JSON.stringify(present[name])}`);
  return changes.length === 0 ? undefined : changes.join(', ');
}

/** Plans the replication settings of databases: their rules, their acknowledgements, and switches. */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { ownerOfPerUserDatabase } from '../../server/per-user/ownership.ts';
import { perUserDatabaseTemplateName, splitSharedDatabaseName } from '../../server/sharing/shared-database-names.ts';
import {
  adminDatabaseUrlPath,
  ignoreNotFound,
  requestJsonWithRetry,
  waitUntilNodeIsCurrent,
} from '../admin/database-requests.ts';
import {
  NodeAdminRequestError,
  type RunningNodeClient,
  undefinedOnHttpStatuses,
} from '../admin/running-node-client.ts';
import { createStrategySwitchClient } from '../admin/strategy-switch-client.ts';
import { formatCountWithNoun } from '../reporting/counts.ts';
import type { TemplateSpec } from './app-spec.ts';
import type { PlanEntry, PushContext } from './plan.ts';
import { chooseReplicationChange, needsSwitch } from './replication-changes.ts';

/** The most that `_dbs_info` takes. */
const namesPerRequest = 1_000;
/** Changes that wait together share the fsyncs of the cluster's log. */
const concurrentChanges = 64;
/** Each switch copies a database. */
const concurrentSwitches = 4;
const conflictsMax = 3;

type SettingsByName = ReadonlyMap<string, JsonObject>;

/** @param onProgress is told the number of databases that have been read, and of all */
export async function planTemplateDatabases(
  context: PushContext,
  templates: readonly TemplateSpec[],
  onProgress: (done: number, all: number) => void,
): Promise<PlanEntry[]> {
  const { node } = context;
  await waitUntilNodeIsCurrent(node);
  const prefix = await requestJsonWithRetry<string>(node, 'GET', '/_node/_local/_config/couch_peruser/database_prefix');
  const templateOf = (database: string) =>
    ownerOfPerUserDatabase(prefix, database) === undefined
      ? splitSharedDatabaseName(database)?.template
      : perUserDatabaseTemplateName;
  const found = new Map(templates.map(({ name }) => [name as string | undefined, new Map<string, JsonObject>()]));
  const names = (await requestJsonWithRetry<string[]>(node, 'GET', '/_all_dbs')).filter((name) =>
    found.has(templateOf(name)),
  );
  for (let done = 0; done < names.length; done += namesPerRequest) {
    if (done > 0) onProgress(done, names.length);
    for (const [name, settings] of await fetchSettings(node, names.slice(done, done + namesPerRequest)))
      found.get(templateOf(name))!.set(name, settings);
  }
  return templates.flatMap(({ name, replication }) =>
    planReplication(
      context,
      replication,
      found.get(name)!,
      (count) => `${formatCountWithNoun(count, 'database')} of ${name}`,
    ),
  );
}

/** Creates a missing database. */
export async function planFixedReplication(
  context: PushContext,
  name: string,
  declared: JsonObject,
): Promise<PlanEntry[]> {
  const { node } = context;
  const present = await readSettings(node, name);
  if (present !== undefined)
    return planReplication(context, declared, new Map([[name, present]]), () => `the database ${name}`);
  const apply = async () => {
    await undefinedOnHttpStatuses(
      [412],
      requestJsonWithRetry(node, 'PUT', adminDatabaseUrlPath(name), { replication: declared }),
    );
    // An attempt that has failed may have created the database without its rules.
    await changeSettings(context, name, declared, await readSettings(node, name));
  };
  return [{ kind: 'change', title: `create the database ${name}`, apply }];
}

/** Leaves out the databases that have been deleted meanwhile. */
async function fetchSettings(node: RunningNodeClient, keys: readonly string[]): Promise<SettingsByName> {
  type Row = { readonly key: string; readonly info?: { readonly replication: JsonObject } };
  const settings = new Map<string, JsonObject>();
  for (const { info, key } of await requestJsonWithRetry<Row[]>(node, 'POST', '/_dbs_info', { keys })) {
    const present = info?.replication ?? (await readSettings(node, key));
    if (present !== undefined) settings.set(key, present);
  }
  return settings;
}

function readSettings(node: RunningNodeClient, database: string) {
  type Settings = JsonObject & { readonly switch?: { readonly id: string } };
  return ignoreNotFound(requestJsonWithRetry<Settings>(node, 'GET', `${adminDatabaseUrlPath(database)}/_replication`));
}

/** Databases with the same settings share an entry. @param subjectOf names so many of the databases */
function planReplication(
  context: PushContext,
  declared: JsonObject,
  databases: SettingsByName,
  subjectOf: (count: number) => string,
): PlanEntry[] {
  const groups = new Map<string, { readonly present: JsonObject; readonly names: string[] }>();
  for (const [name, { owners: _owners, replicas: _replicas, ...present }] of databases) {
    const key = JSON.stringify(present);
    if (!groups.has(key)) groups.set(key, { present, names: [] });
    groups.get(key)!.names.push(name);
  }
  return [...groups.values()].flatMap(({ names, present }): PlanEntry[] => {
    const subject = subjectOf(names.length);
    const { differences, isSwitch } = chooseReplicationChange(declared, present, context.maySwitch === true);
    const change: PlanEntry = {
      kind: 'databases',
      title: `${isSwitch ? 'switch' : 'change'} ${subject}`,
      differences,
      names,
      concurrency: isSwitch ? concurrentSwitches : concurrentChanges,
      apply: (name) => changeSettings(context, name, declared, present),
    };
    const isLeft = !isSwitch && needsSwitch(declared, present);
    const title = `Only "tercet push --switch" makes ${subject} ${strategyOf(declared)}, in place of ${strategyOf(present)}.`;
    return [...(differences.length > 0 ? [change] : []), ...(isLeft ? [{ kind: 'unswitched', title } as const] : [])];
  });
}

function strategyOf({ n, strategy }: JsonObject): string {
  return n === undefined ? `${strategy}` : `${strategy} with n=${n}`;
}

/** A running switch refuses all changes. It may be that of an interrupted push, so this waits for its end, and compares again. */
async function changeSettings(
  context: PushContext,
  database: string,
  declared: JsonObject,
  planned: JsonObject | undefined,
) {
  const { maySwitch = false, node } = context;
  const path = adminDatabaseUrlPath(database);
  const follow = (id: string) => createStrategySwitchClient(node, path).follow(id, () => undefined);
  let present = planned;
  for (let conflictsLeft = conflictsMax; present !== undefined; conflictsLeft -= 1) {
    const { body, differences } = chooseReplicationChange(declared, present, maySwitch);
    if (differences.length === 0) return;
    const sending = requestJsonWithRetry<{ id?: string }>(node, 'PUT', `${path}/_replication`, body);
    const answer = await undefinedOnHttpStatuses(conflictsLeft > 0 ? [404, 409] : [], sending);
    if (answer !== undefined) {
      const end = answer.id === undefined ? undefined : await follow(answer.id);
      if (end === undefined || end.kind === 'succeeded') return;
      throw new NodeAdminRequestError(`The switch has not succeeded: ${end.reason}`);
    }
    await waitUntilNodeIsCurrent(node);
    const running = (await readSettings(node, database))?.switch;
    if (running !== undefined) await follow(running.id);
    present = await readSettings(node, database);
  }
}

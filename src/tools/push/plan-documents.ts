/** Plans the writes of templates, and the design documents and rights of fixed databases. */

import { isDeepStrictEqual } from 'node:util';
import { OptionsError } from '../../core/config/config.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { appDesignId, appIndexesDesignId } from '../../core/query/app-designs.ts';
import { templatesDatabaseName } from '../../storage/database/databases.ts';
import { isDbLockedByRestore } from '../../storage/database/unfinished-restores.ts';
import {
  adminDatabaseUrlPath,
  createDatabaseIfMissing,
  fetchDatabaseSecurity,
  ignoreNotFound,
  requestJsonWithRetry,
} from '../admin/database-requests.ts';
import {
  NodeAdminRequestError,
  type RunningNodeClient,
  undefinedOnHttpStatuses,
} from '../admin/running-node-client.ts';
import { formatNameList } from '../reporting/counts.ts';
import type { AppSpec, DatabaseSpec } from './app-spec.ts';
import { describeDifferences } from './differences.ts';
import type { PlanEntry, PushContext } from './plan.ts';
import { planFixedReplication } from './plan-replication.ts';

const templatesPath = `/${templatesDatabaseName}`;
const writesMax = 5;

export async function planTemplates(context: PushContext, app: AppSpec): Promise<PlanEntry[]> {
  const [{ node }, { templates }] = [context, app];
  const entries: PlanEntry[] = [];
  for (const { document, name } of templates) {
    const path = `${templatesPath}/_design/${name}`;
    const before = () => createDatabaseIfMissing(node, templatesPath);
    entries.push(
      ...(await planDocument(context, app, { path, subject: `the template ${name}`, body: document, before })),
    );
  }
  type Listed = { readonly rows: readonly { readonly id: string }[] };
  const listed = await ignoreNotFound(requestJsonWithRetry<Listed>(node, 'GET', `${templatesPath}/_design_docs`));
  const others = (listed?.rows ?? [])
    .map(({ id }) => id.slice('_design/'.length))
    .filter((other) => templates.every(({ name }) => name !== other));
  if (others.length === 0) return entries;
  return [
    ...entries,
    { kind: 'note', title: `The file lacks these templates, which stay: ${formatNameList(others)}.` },
  ];
}

/** The rights come last, so that nobody writes before the rules and the validation hold. */
export async function planFixedDatabase(context: PushContext, app: AppSpec, spec: DatabaseSpec): Promise<PlanEntry[]> {
  const { node } = context;
  const { access, designs, name, replication } = spec;
  const path = adminDatabaseUrlPath(name);
  const entries = await planFixedReplication(context, name, replication);
  for (const id of [appDesignId, appIndexesDesignId])
    entries.push(
      ...(await planDocument(context, app, { path: `${path}/${id}`, subject: `${id} of ${name}`, body: designs[id] })),
    );
  return [...entries, ...(access ? await planSecurity(node, name, access) : [])];
}

/** Sets some groups of a `_security`, and keeps its other fields. */
export async function planSecurity(
  node: RunningNodeClient,
  database: string,
  groups: JsonObject,
): Promise<PlanEntry[]> {
  const present: JsonObject = { ...(await fetchDatabaseSecurity(node, database)) };
  // A group without a list counts as one with an empty list.
  const shown = Object.keys(groups).map((name) => [name, present[name] && { names: [], roles: [], ...present[name] }]);
  const differences = describeDifferences(Object.fromEntries(shown), groups);
  const apply = async () => {
    const latest = await fetchDatabaseSecurity(node, database);
    if (latest !== undefined && isDbLockedByRestore(latest))
      throw new NodeAdminRequestError(`A restore has locked ${database}: finish it first.`);
    await requestJsonWithRetry(node, 'PUT', `${adminDatabaseUrlPath(database)}/_security`, { ...latest, ...groups });
  };
  if (differences.length === 0) return [];
  const isPublic = isDeepStrictEqual(groups.members, { names: [], roles: [] });
  return [
    {
      kind: 'change',
      title: isPublic ? `open ${database} to everybody` : `change the rights to ${database}`,
      differences,
      apply,
    },
  ];
}

interface WantedDocument {
  readonly path: string;
  readonly subject: string;
  /** Undefined: the document should not exist. */
  readonly body: JsonObject | undefined;
  readonly before?: () => Promise<unknown>;
}

/** A document names the app and the version that have pushed it. So the file of an old checkout, or of another app, is noticed. */
function refuseForeignDocument({ name, version }: AppSpec, pushedBy: unknown, subject: string): void {
  const [owner = name, ownersVersion] = typeof pushedBy === 'string' ? pushedBy.split('.') : [];
  if (owner !== name)
    throw new OptionsError(
      `The app ${owner} has pushed ${subject}. Choose another name, or take it over with --force.`,
    );
  if (Number(ownersVersion) > version)
    throw new OptionsError(
      `The file is of version ${version}, and version ${ownersVersion} has pushed ${subject}. Only --force goes back.`,
    );
}

async function planDocument(
  { isForced, node }: PushContext,
  app: AppSpec,
  { before, body, path, subject }: WantedDocument,
): Promise<PlanEntry[]> {
  const wanted = body && { ...body, app: `${app.name}.${app.version}` };
  const read = async () => {
    const { _id, _rev, ...present } = (await ignoreNotFound(requestJsonWithRetry<JsonObject>(node, 'GET', path))) ?? {};
    if (!isForced) refuseForeignDocument(app, present.app, subject);
    return { _rev, differences: describeDifferences(present, wanted ?? {}) };
  };
  // A conflict may come from this write's own first attempt, whose answer was lost. And a deletion may uncover another side.
  const apply = async () => {
    await before?.();
    for (let writes = 0; ; writes += 1) {
      const { _rev, differences } = await read();
      if (differences.length === 0) return;
      if (writes === writesMax) throw new NodeAdminRequestError(`Somebody else keeps changing ${subject}.`);
      await undefinedOnHttpStatuses(
        [409],
        requestJsonWithRetry(node, 'PUT', path, { ...(wanted ?? { _deleted: true }), _rev }),
      );
    }
  };
  const { _rev, differences } = await read();
  if (differences.length === 0) return [];
  if (_rev !== undefined && wanted !== undefined)
    return [{ kind: 'change', title: `change ${subject}`, differences, apply }];
  return [{ kind: 'change', title: `${wanted === undefined ? 'remove' : 'create'} ${subject}`, apply }];
}

/** Plans the changes of a cluster's written settings: origins, quotas, the users' databases, the sign-up, logins and retired versions. */

import { setTimeout as sleep } from 'node:timers/promises';
import { isLoopbackHost, OptionsError } from '../../core/config/config.ts';
import { type ReplicationStrategyName, usesPullReplication } from '../../core/config/strategies.ts';
import type { ClusterOverview } from '../../core/overview/overview.ts';
import { appVersionMinSection } from '../../core/sync/app-versions.ts';
import { databaseQuotaSection } from '../../server/access/database-quotas.ts';
import { loginDaysSetting } from '../../server/access/login-length.ts';
import { perUserDatabaseTemplateName } from '../../server/sharing/shared-database-names.ts';
import { createDatabaseIfMissing, requestJsonWithRetry } from '../admin/database-requests.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../admin/running-node-client.ts';
import type { AppSpec } from './app-spec.ts';
import { describeDifferences } from './differences.ts';
import type { PlanEntry, PushContext } from './plan.ts';
import { planSecurity } from './plan-documents.ts';

type Sections = Readonly<Record<string, Readonly<Record<string, string>> | undefined>>;
/** Without a value, the setting is deleted. */
type Setting = readonly [section: string, name: string, value: string | undefined];

const configPath = '/_node/_local/_config';
/** A written setting reaches a node that is in touch within this time. */
const spreadMsMax = 5_000;
const pollMs = 50;

/** @returns the entries that go before the databases, and those that need them @throws OptionsError */
export async function planClusterSettings({ isForced, node }: PushContext, app: AppSpec) {
  const sections = await requestJsonWithRetry<Sections>(node, 'GET', configPath);
  const overview = await fetchOverview(node);
  const plan = (title: string, settings: readonly Setting[]) => planSettings(node, sections, title, settings);
  const { databases, loginDays, name, origins, signUp, version, versionMin } = app;
  const oldest = Number(new Map(Object.entries(sections[appVersionMinSection] ?? {})).get(name) ?? 1);
  if (version < oldest && !isForced)
    throw new OptionsError(
      `The file is of version ${version}, and the cluster has retired all of ${name} below ${oldest}. Only --force goes back.`,
    );
  if (app.perUserPrefix !== undefined) await requirePerUserPrefix(node, app.perUserPrefix);
  const ofUsers = app.templates.find((template) => template.name === perUserDatabaseTemplateName);
  const first = [
    ...(origins === undefined ? [] : planOrigins(node, sections, origins)),
    ...plan(
      'set quotas',
      databases.map((each) => [databaseQuotaSection, each.name, each.bytesMax?.toString()]),
    ),
    ...(loginDays === undefined
      ? []
      : plan('set the length of logins', [[loginDaysSetting.section, loginDaysSetting.name, `${loginDays}`]])),
    ...noteOneDisk(app, overview),
  ];
  const last = [
    ...(ofUsers === undefined
      ? []
      : plan('give each user a database', perUserSettings(String(ofUsers.replication.strategy)))),
    ...(signUp === undefined ? [] : await planSignUp(node, sections, overview, signUp)),
    ...plan(`serve ${name} from version ${versionMin} on`, [
      [appVersionMinSection, name, versionMin > 1 ? `${versionMin}` : undefined],
    ]),
  ];
  return { first, last };
}

/** A push never changes the prefix, because all users would get new databases. */
async function requirePerUserPrefix(node: RunningNodeClient, known: string): Promise<void> {
  const prefix = await requestJsonWithRetry<string>(node, 'GET', `${configPath}/couch_peruser/database_prefix`);
  if (prefix !== known)
    throw new OptionsError(
      `The users' databases begin with "${prefix}", and the app looks for "${known}". Add perUserPrefix: '${prefix}' to the file, or they get no upgrade.`,
    );
}

function planOrigins(node: RunningNodeClient, sections: Sections, origins: readonly string[]): PlanEntry[] {
  // The origins are those of the deployed app, and would shut the developer's page out of `tercet dev`.
  if (sections.cors?.origins === 'loopback' && isLoopbackHost(new URL(node.url).hostname)) return [];
  const enabling: Setting[] = origins.length === 0 ? [] : [['chttpd', 'enable_cors', 'true']];
  return planSettings(node, sections, 'allow the origins', [['cors', 'origins', origins.join()], ...enabling]);
}

/** An admin of a database could remove its rules. So nobody gets a database before `member_only` holds. */
function perUserSettings(strategy: string): readonly Setting[] {
  return Object.entries({ member_only: 'true', strategy, enable: 'true' }).map(([name, value]) => [
    'couch_peruser',
    name,
    value,
  ]);
}

function planSettings(
  node: RunningNodeClient,
  sections: Sections,
  title: string,
  settings: readonly Setting[],
): PlanEntry[] {
  const differencesOf = ([section, name, value]: Setting) => {
    const present = new Map(Object.entries(sections[section] ?? {})).get(name);
    return describeDifferences({ [name]: present }, { [name]: value }, `${section}/`);
  };
  const changed = settings.filter((setting) => differencesOf(setting).length > 0);
  const apply = async () => {
    for (const [section, name, value] of changed) {
      const path = `${configPath}/${section}/${encodeURIComponent(name)}`;
      await requestJsonWithRetry(node, value === undefined ? 'DELETE' : 'PUT', path, value).catch((error: unknown) => {
        // The sender is an admin, so the refusal names a flag of the node.
        throw error instanceof NodeAdminRequestError && error.isFromNodeWith(403)
          ? new NodeAdminRequestError(error.answer!.reason)
          : error;
      });
    }
  };
  return changed.length === 0 ? [] : [{ kind: 'change', title, differences: changed.flatMap(differencesOf), apply }];
}

/** CouchDB's two steps. A node's flag goes before them, and shows only in the outcome. @throws OptionsError */
async function planSignUp(node: RunningNodeClient, sections: Sections, overview: ClusterOverview, isWanted: boolean) {
  const isOpen = signUpIn(overview);
  if (isOpen === isWanted) return [];
  const title = `${isWanted ? 'open' : 'close'} the sign-up`;
  const setting = planSettings(node, sections, title, [['couchdb', 'users_db_security_editable', String(isWanted)]]);
  const rights = await planSecurity(node, '_users', { members: { names: [], roles: isWanted ? [] : ['_admin'] } });
  const steps = [...setting, ...rights];
  const overruled = new OptionsError(
    `The nodes' options keep the sign-up ${isOpen ? 'open' : 'closed'}: see --sign-up, or leave signUp out of the file.`,
  );
  // A node of 0.5.0 does not tell the outcome.
  if (steps.length === 0 && isOpen === undefined) return [];
  if (steps.length === 0) throw overruled;
  const apply = async () => {
    await createDatabaseIfMissing(node, '/_users');
    for (const step of steps) if (step.kind === 'change') await step.apply();
    for (
      const deadline = performance.now() + spreadMsMax;
      signUpIn(await fetchOverview(node)) === !isWanted;
      await sleep(pollMs)
    )
      if (performance.now() > deadline) throw overruled;
  };
  return [{ kind: 'change', title, apply } as const];
}

function fetchOverview(node: RunningNodeClient): Promise<ClusterOverview> {
  return requestJsonWithRetry(node, 'GET', '/_cluster/overview');
}

function signUpIn({ node, nodes }: ClusterOverview): boolean | undefined {
  return nodes.find(({ name }) => name === node)?.health?.sign_up;
}

function noteOneDisk({ databases, templates }: AppSpec, { nodes }: ClusterOverview): PlanEntry[] {
  const isAlone = (own: (typeof nodes)[number]) =>
    nodes.every((other) => other === own || own.region === null || other.region !== own.region);
  const hasMultiLeader = [...templates, ...databases].some(({ replication }) =>
    usesPullReplication({ strategy: replication.strategy as ReplicationStrategyName }),
  );
  if (!hasMultiLeader || nodes.length === 1 || !nodes.some(isAlone)) return [];
  const title =
    'A node that is alone in its --region acknowledges multi-leader writes with one disk, and can lose them with it.';
  return [{ kind: 'note', title }];
}

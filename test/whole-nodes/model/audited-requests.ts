/** Which requests ask for a change that the manual promises an audit line for, and what that line names. For audit-log.ts. */

import { listGrantedRights } from '../../../src/server/access/database-security.ts';

export interface AskedChange {
  /** The line has one of these. */
  readonly actions: readonly string[];
  /** Undefined: the request may change many things or none, so its lines are only checked for their user and outcome. */
  readonly target?: string;
  /** Says by the log's account of the past whether the request may change nothing. Without it, a success is a change. */
  readonly changesNothing?: (past: LoggedPast) => boolean;
  /** The status of a refusal that ends invitations, and says so. */
  readonly partlyRefused?: number;
}

export interface LoggedPast {
  /** The right of each person in the database that is the request's target. */
  readonly rights: ReadonlyMap<string, string>;
  /** The path of the request that has the latest line about the target. */
  readonly latestPath: string | undefined;
  readonly deletedAccounts: ReadonlySet<string>;
}

type Json = ReturnType<typeof JSON.parse>;
type Describe = (request: { readonly names: string[]; readonly user: string; readonly body: Json }) => AskedChange;

const ofFirstName =
  (...actions: string[]): Describe =>
  ({ names }) => ({ actions, target: names[0]! });

const describeAccount: Describe = ({ body, names: [target = ''] }) => {
  // A follower that loses the leader's answer has not looked into the body.
  if (body?._deleted === true)
    return {
      actions: ['user.delete', 'user.change'],
      target,
      changesNothing: (past) => past.deletedAccounts.has(target),
    };
  const changesNothing = ({ deletedAccounts }: LoggedPast) =>
    !(body?.roles?.length > 0) && (body?._rev !== undefined || !deletedAccounts.has(target));
  return { actions: ['user.create', 'user.change'], target, changesNothing };
};

const describeSecurity: Describe = ({ body, names: [target = ''] }) => {
  const group = (given: object) => ({ names: [], roles: [], ...given });
  const asked = listGrantedRights({ ...body, admins: group(body.admins), members: group(body.members) }, 'names');
  // A node takes the rights of a deleted account by itself, and its crash may lose that line.
  const changesNothing = ({ deletedAccounts, rights }: LoggedPast) =>
    [...asked.keys(), ...rights.keys()].every(
      (name) => asked.get(name) === rights.get(name) || deletedAccounts.has(name),
    );
  return { actions: ['security.set'], target, changesNothing };
};

/** The first row that fits counts. `*` stands for a name. */
const routes: Readonly<Record<string, Describe>> = {
  'PUT /_node/_local/_config/admins/*': ofFirstName('admin.set'),
  'DELETE /_node/_local/_config/admins/*': ofFirstName('admin.delete'),
  // The client repeats a request whose outcome is unknown.
  'PUT /_node/_local/_config/app_version_min/*': ({ names }) => ({
    actions: ['config.set'],
    target: `app_version_min/${names[0]}`,
    changesNothing: ({ latestPath }) => latestPath !== undefined,
  }),
  'PUT /_node/_local/_config/*/*': ({ names }) => ({ actions: ['config.set'], target: names.join('/') }),
  'POST /_cluster/nodes': ({ body }) => ({ actions: ['member.add'], target: body.name }),
  'POST /_cluster/nodes/*/promote': ofFirstName('member.promote'),
  'DELETE /_cluster/nodes/*': ofFirstName('member.remove'),
  'POST /_cluster/promote': ({ body }) => ({ actions: ['cluster.promote'], target: body.node }),
  'POST /_cluster/transfer': ({ body }) => ({ actions: ['cluster.transfer'], target: body?.node ?? '' }),
  'POST /_attachments/*': () => ({ actions: ['bucket.uploads', 'bucket.take_over', 'bucket.sweep'] }),
  'POST /_reset_code': ({ body }) => ({ actions: ['user.reset_code'], target: body.name }),
  // A follower that loses the leader's answer has not looked into the code.
  'POST /_reset_password': () => ({ actions: ['user.change'] }),
  'DELETE /_shared': () => ({ actions: ['security.leave', 'database.delete'] }),
  'PUT /_users/org.couchdb.user:*': describeAccount,
  'DELETE /_users/org.couchdb.user:*': ofFirstName('user.delete'),
  // The settings and admins of the cluster are a local document of `_users`.
  'POST /_users/_restore': () => ({
    actions: ['user.create', 'user.change', 'user.delete', 'admin.set', 'config.set'],
  }),
  'POST /_users/*': () => ({ actions: ['user.create', 'user.change', 'user.delete', 'user.purge', 'database.purge'] }),
  'PUT /_templates/_design/*': ({ names }) => ({ actions: ['template.set'], target: `_design/${names[0]}` }),
  'POST /_templates/*': () => ({ actions: ['template.set', 'template.delete'] }),
  'PUT /*': ofFirstName('database.create'),
  'DELETE /*': ofFirstName('database.delete'),
  'PUT /*/_replication': ofFirstName('database.replication', 'database.switch'),
  'DELETE /*/_replication': ofFirstName('database.cancel_switch'),
  'PUT /*/_revs_limit': ofFirstName('database.settings'),
  'PUT /*/_purged_infos_limit': ofFirstName('database.settings'),
  'POST /*/_purge': ofFirstName('database.purge'),
  'PUT /*/_security': describeSecurity,
  'PUT /*/_invitations/*': (request) => ({
    ...ofFirstName('security.invite')(request),
    // The client repeats a request whose outcome is unknown.
    changesNothing: ({ latestPath }) => latestPath?.endsWith(request.names[1]!) === true,
  }),
  'DELETE /*/_invitations/*': (request) => ({
    ...ofFirstName('security.withdraw')(request),
    // Lines do not name an invitation, so each later change may have ended it.
    changesNothing: ({ latestPath }) => !latestPath?.endsWith(request.names[1]!),
  }),
  'PUT /*/_title': (request) => ({
    ...ofFirstName('security.title')(request),
    // Lines do not name a title, so the client may be repeating the latest one.
    changesNothing: ({ latestPath }) => latestPath?.endsWith('/_title') === true,
  }),
  'POST /*/_join': (request) => ({
    ...ofFirstName('security.join')(request),
    changesNothing: ({ rights }) => rights.has(request.user),
  }),
  'PUT /*/_people/*': (request) => ({
    ...ofFirstName('security.right')(request),
    changesNothing: ({ rights }) => (rights.get(request.names[1]!) ?? 'none') === request.body.right,
    partlyRefused: 404,
  }),
};
const patterns = Object.entries(routes).map(
  ([route, describe]) => [new RegExp(`^${route.replaceAll('*', '([^/]+)')}/?$`), describe] as const,
);

/** Undefined: the request is a dry run, or changes nothing that the log records. */
export function askedChangeOf(user: string, url: URL, { body, method }: RequestInit): AskedChange | undefined {
  for (const [pattern, describe] of patterns) {
    const names = pattern.exec(`${method} ${decodeURIComponent(url.pathname)}`)?.slice(1);
    if (names === undefined) continue;
    const json = typeof body === 'string' && body !== '' ? JSON.parse(body) : undefined;
    const isDryRun = json?.dry_run === true || url.searchParams.get('dry_run') === 'true';
    return isDryRun ? undefined : describe({ names, user, body: json });
  }
  return undefined;
}

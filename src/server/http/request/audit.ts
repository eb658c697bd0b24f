/**
 * The routes whose changes the audit log records (runtime/audit-trail.ts), and what a line says of each. The router runs their
 * requests through here. A test fails for a writing route that is neither in this table nor known to change no right or setting.
 *
 * The node that answers writes the line. A node that has forwarded the request writes one only if it loses that answer.
 */

import { type AuditedChange, AuditTrail, mayHaveHappened } from '../../../core/runtime/audit-trail.ts';
import { userDocumentIdPrefix } from '../../access/user-documents.ts';
import { clientDisconnectedError, type HttpExchange } from '../exchange/exchange.ts';
import { booleanQueryParameter } from '../input/query-parameters.ts';
import { classifyReadOrWrite } from './strategy-routing.ts';

interface AuditedRoute {
  /** Undefined for a dry run. A line for a lost answer names the action and the target as the leader's line does, if the path tells them. */
  readonly describe: (exchange: HttpExchange) => AuditedChange | undefined;
  /** A layer below the handler knows what changes, and writes the lines to `exchange.audit`. */
  readonly isLoggedBelow?: true;
}

const ofDatabase = (action: AuditedChange['action']): AuditedRoute => ({
  describe: ({ requested, segments }) => ({ action, target: segments[0]!, change: requested }),
});
const below = (action: AuditedChange['action']): AuditedRoute => ({
  describe: ({ segments }) => ({ action, target: segments[0]! }),
  isLoggedBelow: true,
});

export const auditedRoutes: ReadonlyMap<string, AuditedRoute> = new Map([
  ['PUT /{db}', { describe: ({ segments }) => ({ action: 'database.create', target: segments[0]! }) }],
  ['DELETE /{db}', ofDatabase('database.delete')],
  ['PUT /{db}/_replication', { describe: describeReplicationChange }],
  ['DELETE /{db}/_replication', ofDatabase('database.cancel_switch')],
  ['PUT /{db}/_revs_limit', ofDatabase('database.settings')],
  ['PUT /{db}/_purged_infos_limit', ofDatabase('database.settings')],
  ['POST /{db}/_purge', ofDatabase('database.purge')],
  ['PUT /{db}/_security', below('security.set')],
  ['PUT /{db}/_people', below('security.right')],
  ['PUT /{db}/_invitations', below('security.invite')],
  ['DELETE /{db}/_invitations', below('security.withdraw')],
  ['POST /{db}/_join', below('security.join')],
  ['PUT /{db}/_title', below('security.title')],
  ['DELETE /_shared', below('security.leave')],
  [
    'POST /_reset_code',
    { describe: ({ requested }) => ({ action: 'user.reset_code', target: String(requested?.name) }) },
  ],
  ['POST /_reset_password', below('user.change')],
  ['PUT /_node', { describe: describeSettingChange, isLoggedBelow: true }],
  ['DELETE /_node', { describe: describeSettingChange, isLoggedBelow: true }],
  ['POST /_cluster_setup', below('admin.set')],
  ['POST /_attachments', { describe: describeBucketChange }],
  ['POST /_cluster', { describe: describeClusterChange }],
  ['DELETE /_cluster', { describe: describeRemoval }],
]);

/** For all other writes to these databases. */
const auditedDatabases: ReadonlyMap<string, AuditedRoute> = new Map([
  ['_users', { describe: describeUserWrite, isLoggedBelow: true }],
  ['_templates', { describe: describeTemplateWrite, isLoggedBelow: true }],
]);

/** @param isOfServer the path names no database */
export function auditedRouteOf(exchange: HttpExchange, isOfServer: boolean): AuditedRoute | undefined {
  const {
    method,
    segments: [first = '', second],
  } = exchange;
  if (method === 'GET' || method === 'HEAD') return undefined;
  const path = isOfServer ? `/${first}` : second === undefined ? '/{db}' : `/{db}/${second}`;
  return (
    auditedRoutes.get(`${method} ${path}`) ??
    (classifyReadOrWrite(exchange) === 'write' ? auditedDatabases.get(first) : undefined)
  );
}

export async function handleWithAudit(
  exchange: HttpExchange,
  route: AuditedRoute,
  handle: () => void | Promise<void>,
): Promise<void> {
  const { clientAddress: address, principal, services } = exchange;
  if (services.auditLog === undefined) return handle();
  const user = principal.isPeer ? undefined : principal.name;
  const forwardedFor = exchange.header('x-forwarded-for');
  const audit = new AuditTrail(services.auditLog, {
    by: principal.isPeer ? 'node' : 'client',
    user,
    address,
    forwardedFor,
  });
  const record = (outcome: 'done' | 'unknown') => {
    const change = route.describe(exchange);
    if (change !== undefined) audit.record(change, outcome);
  };
  exchange.audit = audit;
  try {
    await handle();
  } catch (cause) {
    // A follower forwards the requests of strangers too, which the leader would have refused.
    const isStranger = user === undefined && !principal.isAdmin;
    if (cause !== clientDisconnectedError && mayHaveHappened(cause) && !audit.hasUnknownOutcome && !isStranger)
      record('unknown');
    throw cause;
  }
  if (route.isLoggedBelow !== true && !exchange.isAnsweredByPeer) record('done');
}

function describeSettingChange({ method, segments: [, , , ...key] }: HttpExchange): AuditedChange {
  const verb = method === 'DELETE' ? 'delete' : 'set';
  if (key[0] === 'admins') return { action: `admin.${verb}`, target: key[1] ?? '' };
  return { action: `config.${verb}`, target: key.join('/') };
}

function describeUserWrite({ method, segments }: HttpExchange): AuditedChange | undefined {
  const [, id, attachment] = segments;
  // A local document, such as the note of a restore, is no account.
  if (id === '_local' || id?.startsWith('_local/')) return undefined;
  if (!id?.startsWith(userDocumentIdPrefix)) return { action: 'user.change', target: segments.join('/') };
  const isDeletion = method === 'DELETE' && attachment === undefined;
  return { action: isDeletion ? 'user.delete' : 'user.change', target: id.slice(userDocumentIdPrefix.length) };
}

function describeTemplateWrite({ method, segments }: HttpExchange): AuditedChange | undefined {
  // A local document, such as the position of a worker, is no template.
  if (segments[1] === '_local' || segments[1]?.startsWith('_local/')) return undefined;
  const isDeletion = method === 'DELETE' && segments.length <= 3;
  return { action: isDeletion ? 'template.delete' : 'template.set', target: segments.slice(1).join('/') };
}

function describeReplicationChange({ requested, response, segments }: HttpExchange): AuditedChange | undefined {
  if (requested?.dry_run === true) return undefined;
  const isSwitch = response.statusCode === 202;
  return { action: isSwitch ? 'database.switch' : 'database.replication', target: segments[0]!, change: requested };
}

function describeClusterChange({
  query,
  requested = {},
  segments: [, kind, member],
}: HttpExchange): AuditedChange | undefined {
  const option = (name: string) => requested[name] ?? booleanQueryParameter(query, name);
  if (kind === 'nodes') {
    const partner = query.get('with');
    if (member !== undefined)
      return { action: 'member.promote', target: member, change: { with: partner, replaces: query.get('replaces') } };
    // The rest of a URL may hold a password.
    const host = URL.canParse(String(requested.url)) ? new URL(String(requested.url)).host : undefined;
    return {
      action: 'member.add',
      target: String(requested.name),
      change: { host, kind: requested.kind ?? 'learner', with: partner },
    };
  }
  const target = String(requested.node ?? query.get('node') ?? '');
  if (kind === 'transfer') return { action: 'cluster.transfer', target };
  return option('dry_run') ? undefined : { action: 'cluster.promote', target, change: { force: option('force') } };
}

/** A sweep writes its own line. Tasks for members get none, because they change only the place of a content. */
function describeBucketChange({
  requested = {},
  segments: [, kind],
  services,
}: HttpExchange): AuditedChange | undefined {
  const target = services.bucket?.status().location ?? '';
  if (kind === 'uploads') return { action: 'bucket.uploads', target, change: { enabled: requested.enabled } };
  return kind === 'take_over' ? { action: 'bucket.take_over', target } : undefined;
}

function describeRemoval({ query, segments: [, , target = ''] }: HttpExchange): AuditedChange | undefined {
  if (booleanQueryParameter(query, 'dry_run')) return undefined;
  return { action: 'member.remove', target, change: { force: booleanQueryParameter(query, 'force') } };
}

/** Connects admins, users and sessions to the databases and the cluster that keep them. */

import { createHmac } from 'node:crypto';
import { createAccess } from '../access/access.ts';
import { isDatabaseAdmin, isDatabaseMember, requireDatabaseMember } from '../access/database-security.ts';
import { parseOnBehalfOf } from '../access/on-behalf-of.ts';
import type { ProviderKeysContext } from '../access/provider-keys.ts';
import { checkedProviders } from '../access/provider-options.ts';
import { ProviderTokens } from '../access/provider-tokens.ts';
import type { WrittenSettings } from '../access/written-settings.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { NodeIdentity } from '../cluster/identity.ts';
import type { NodeStage } from '../cluster/wholeness/stage.ts';
import type { NodeSettings } from '../config/config.ts';
import type { Databases } from '../database/databases.ts';
import type { DocumentRevision } from '../database/model.ts';
import { adminsOnly } from '../database/settings.ts';
import { failure } from '../errors/errors.ts';
import type { ForwardedEditsContext } from '../log/writes/forwarded-edits.ts';
import { isNamedAfter } from '../per-user/ownership.ts';
import { UserDatabases, type UserDatabasesContext } from '../per-user/user-databases.ts';
import type { ConnectOptionsSource } from '../runtime/certificates.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock } from '../runtime/ports.ts';
import { trustingFetch } from '../runtime/trusting-fetch.ts';
import type { Access } from '../services/services.ts';
import { parseSharedName } from '../sharing/names.ts';
import type { Sharing } from '../sharing/sharing.ts';
import { parseReplication } from './sharing.ts';

interface AccessContext {
  readonly clock: Clock;
  readonly cluster: Cluster;
  readonly databases: Databases;
  readonly identity: NodeIdentity;
  readonly log: Log;
  readonly peerSecret: string | undefined;
  readonly tooOldPeers: ReadonlyMap<string, string>;
  readonly sharing: Sharing;
  readonly stage: NodeStage;
  readonly tokens: ProviderTokens | undefined;
  readonly written: WrittenSettings;
  readonly userDatabases: UserDatabases;
}

/** Undefined on a node without identity providers. @throws OptionsError */
export function createProviderTokens(
  { admins, providers, signUpByOption }: NodeSettings,
  { clock, log }: Omit<ProviderKeysContext, 'fetch'>,
  trust: ConnectOptionsSource,
): ProviderTokens | undefined {
  const checked = checkedProviders(providers, {
    hasAdmin: admins.size > 0,
    hasSignUp: signUpByOption === true,
  });
  return checked.length === 0 ? undefined : new ProviderTokens(checked, { clock, log, fetch: trustingFetch(trust) });
}

export function createNodeAccess(
  { admins, hashIterations, needsOldPassword, secret, sessionMs, signUpByOption }: NodeSettings,
  {
    clock,
    cluster,
    databases,
    identity,
    log,
    peerSecret,
    sharing,
    stage,
    tokens,
    tooOldPeers,
    userDatabases,
    written,
  }: AccessContext,
): Promise<Access> {
  return createAccess({
    admins,
    hashIterations,
    sessionMs,
    needsOldPassword,
    signUpByOption,
    tokens,
    secret: peerSecret,
    tooOldPeers,
    clock,
    settings: written,
    beforeCreation: async (name, how) => {
      await userDatabases.upkeep.beforeCreation(name, how);
      await sharing.deletedAccounts.settle(name);
    },
    beforeChange: (name) => userDatabases.upkeep.beforeChange(name),
    isNamedAdmin: (principal) => isDatabaseAdmin(principal, databases.get('_users').security()),
    tell: (text) => log.warn({}, text),
    readUser: (id) => readUser({ cluster, databases, stage }, id),
    // Without a quorum, the users and settings that are here have to be enough.
    catchUp: () =>
      cluster
        .readBarrier()
        .then(nothing, nothing)
        .then(() => written.refresh()),
    cookieSecret: Buffer.from(cookieSecretOf(secret) ?? identity.cookieSecret),
  });
}

export function createUserDatabases(
  { perUser, providers, signUpByOption }: NodeSettings,
  context: Omit<UserDatabasesContext, 'byOption' | 'changes' | 'replicationOf'> &
    Pick<AccessContext, 'sharing' | 'written'>,
): UserDatabases {
  const { cluster, databases, sharing, written } = context;
  // The commit that changes a setting also starts the upkeep, which has to see the new value.
  databases.onCommit((name) => name === '_users' && written.refresh());
  const userDatabases = new UserDatabases({
    ...context,
    byOption: perUser,
    hasProviders: Object.keys(providers).length > 0,
    signUpByOption,
    changes: sharing.changes,
    templateBytesMax: () => sharing.userBytesMax(),
    replicationOf: (strategy) => parseReplication({ strategy }, cluster).choice,
  });
  userDatabases.warnOfOpenDoors();
  databases.onCommit((name) => name === '_users' && userDatabases.warnOfOpenDoors());
  return userDatabases;
}

/** @throws TercetError `service_unavailable` on a node that keeps no users: it cannot say that a user does not exist */
function readUser(
  { cluster, databases, stage }: Pick<AccessContext, 'cluster' | 'databases' | 'stage'>,
  id: string,
): DocumentRevision | undefined {
  if (!databases.has('_users')) {
    const why = cluster.hasDocuments() ? undefined : 'is a witness, which keeps no users';
    const reason = cluster.status().kind === undefined ? 'has no part in its cluster yet, and none of its users' : why;
    if (reason === undefined) return undefined;
    throw failure(
      'service_unavailable',
      `This node ${reason}: it knows the admins of its own options only. Ask another node.`,
    );
  }
  // A node that replays the log has the passwords and roles of long ago.
  if (stage.now === 'replaying')
    throw failure(
      'service_unavailable',
      'This node is bootstrapping, and does not know the present users yet. Ask another node.',
    );
  const outcome = databases.get('_users').read(id);
  return outcome.kind === 'found' ? outcome.document : undefined;
}

function nothing(): void {}

/** Derives the key that signs cookies. The secret itself is not used, so that the key is of no use for anything else. */
function cookieSecretOf(secret: string | undefined): string | undefined {
  return secret && createHmac('sha256', secret).update('tercet session cookies').digest('hex');
}

/** Finds out on the leader whether the author of a forwarded edit may write. */
export const requireWriter: ForwardedEditsContext['requireWriter'] = (onBehalfOf, database) => {
  const principal = parseOnBehalfOf(onBehalfOf);
  if (principal === undefined) throw failure('unauthorized');
  if (principal.isAdmin || isDatabaseMember(principal, database.security())) return principal;
  // The leader of a region may hear of the rights of a new user or a new guest later than its follower. The follower then sends the
  // whole request, which waits for them.
  const isNewUser = database.security() === adminsOnly && isNamedAfter(database.name, principal.name);
  if (isNewUser || parseSharedName(database.name) !== undefined) throw failure('not_leader');
  requireDatabaseMember(principal, database.security());
  return principal;
};

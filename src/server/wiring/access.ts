/** Builds authentication and per-user databases for node.ts, and connects them to `_users` and to the cluster. */

import type { NodeSettings } from '../../core/config/config.ts';
import { failure } from '../../core/errors/errors.ts';
import { createFetchWithCustomCa } from '../../core/runtime/custom-ca-fetch.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import type { ClusterNode } from '../../replication/cluster/cluster.ts';
import type { NodeIdentity } from '../../replication/cluster/node-identity.ts';
import type { ReadinessStageTracker } from '../../replication/cluster/readiness/stage-tracker.ts';
import type { DocumentEditForwarderContext } from '../../replication/log/writes/edit-forwarder.ts';
import type { AccessControl } from '../../replication/services/node-services.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { DocumentRevision } from '../../storage/database/model.ts';
import { adminsOnlySecurity } from '../../storage/database/settings.ts';
import { refuseNewAccountDuringRestore } from '../../storage/database/unfinished-restores.ts';
import { createAccessControl } from '../access/authentication.ts';
import { isDatabaseAdmin, isDatabaseMember, requireDatabaseMember } from '../access/database-security.ts';
import type { DynamicClusterConfig } from '../access/dynamic-settings.ts';
import { parseIdentityProviders } from '../access/identity-providers.ts';
import type { JwksCacheContext } from '../access/jwks-cache.ts';
import { JwtVerifier } from '../access/jwt-verifier.ts';
import { type KeyRing, loginKeyOfSecret } from '../access/key-ring.ts';
import { parseOnBehalfOfHeader } from '../access/on-behalf-of.ts';
import { isDatabaseNamedAfterUser } from '../per-user/ownership.ts';
import { PerUserDatabases, type PerUserDatabasesContext } from '../per-user/per-user-databases.ts';
import type { DatabaseSharing } from '../sharing/database-sharing.ts';
import { splitSharedDatabaseName } from '../sharing/shared-database-names.ts';
import { parseDatabaseReplicationSettings } from './sharing.ts';

interface AccessContext {
  readonly clock: Clock;
  readonly cluster: ClusterNode;
  readonly databases: Databases;
  readonly identity: NodeIdentity;
  readonly log: Logger;
  readonly peerSecrets: KeyRing;
  readonly tooOldPeers: ReadonlyMap<string, string>;
  readonly sharing: DatabaseSharing;
  readonly stage: ReadinessStageTracker;
  readonly tokens: JwtVerifier | undefined;
  readonly written: DynamicClusterConfig;
  readonly userDatabases: PerUserDatabases;
}

/** Undefined on a node without identity providers. @throws OptionsError */
export function createJwtVerifier(
  { admins, limits, providers, signUpByOption }: NodeSettings,
  { clock, log }: Omit<JwksCacheContext, 'fetch'>,
  tlsOptions: TlsConnectOptionsSource,
): JwtVerifier | undefined {
  const checked = parseIdentityProviders(providers, { hasAdmin: admins.size > 0, hasSignUp: signUpByOption === true });
  return checked.length === 0
    ? undefined
    : new JwtVerifier(checked, limits, { clock, log, fetch: createFetchWithCustomCa(tlsOptions) });
}

export function createNodeAccessControl(
  { admins, endsLogins, hashIterations, needsOldPassword, secret, sessionMs, signUpByOption }: NodeSettings,
  context: AccessContext,
): Promise<AccessControl> {
  const { clock, cluster, databases, identity, log, sharing, tokens, tooOldPeers, userDatabases, written } = context;
  return createAccessControl({
    admins,
    hashIterations,
    sessionMs,
    needsOldPassword,
    signUpByOption,
    tokens,
    peerSecrets: context.peerSecrets,
    endsLogins,
    tooOldPeers,
    clock,
    settings: written,
    beforeCreation: async (name, how) => {
      // An app's server creates accounts as an admin. The restore itself brings revisions.
      if (!how.isReplicated) refuseNewAccountDuringRestore(databases);
      await userDatabases.provisioner.beforeCreation(name, how);
      await sharing.deletedAccountCleanup.cleanUpAccount(name);
    },
    beforeChange: (name) => userDatabases.provisioner.beforeChange(name),
    isNamedAdmin: (principal) => isDatabaseAdmin(principal, databases.get('_users').security()),
    notifyOperator: (text) => log.warn({}, text),
    readUser: (id) => readUser(context, id),
    // Without a quorum, the users and settings that are here have to be enough.
    catchUp: () =>
      cluster
        .readBarrier()
        .then(ignore, ignore)
        .then(() => written.refresh()),
    loginKeys: secret === undefined ? [identity.cookieSecret] : context.peerSecrets.map(loginKeyOfSecret),
  });
}

export function createPerUserDatabases(
  { perUser, providers, signUpByOption }: NodeSettings,
  context: Omit<PerUserDatabasesContext, 'byOption' | 'changes' | 'replicationOf'> &
    Pick<AccessContext, 'sharing' | 'written'>,
): PerUserDatabases {
  const { cluster, databases, sharing, written } = context;
  // The commit that changes a setting also starts the provisioner, which has to see the new value.
  databases.onCommit((name) => name === '_users' && written.refresh());
  const userDatabases = new PerUserDatabases({
    ...context,
    byOption: perUser,
    hasProviders: Object.keys(providers).length > 0,
    signUpByOption,
    changes: sharing.changes,
    templateBytesMax: () => sharing.userBytesMax(),
    replicationOf: (strategy) => parseDatabaseReplicationSettings({ strategy, ...sharing.userReplication() }, cluster),
  });
  userDatabases.warnOfUnsafeSettings();
  databases.onCommit((name) => name === '_users' && userDatabases.warnOfUnsafeSettings());
  return userDatabases;
}

/** @throws TercetError `service_unavailable` on a node that keeps no users: it cannot say that a user does not exist */
function readUser({ cluster, databases, stage }: AccessContext, id: string): DocumentRevision | undefined {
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
  if (stage.current === 'replaying')
    throw failure(
      'service_unavailable',
      'This node is bootstrapping, and does not know the present users yet. Ask another node.',
    );
  const outcome = databases.get('_users').read(id);
  return outcome.kind === 'found' ? outcome.document : undefined;
}

function ignore(): void {}

/** Finds out on the leader whether the author of a forwarded edit may write. */
export const authorizeForwardedWrite: DocumentEditForwarderContext['requireWriter'] = (onBehalfOf, database) => {
  const principal = parseOnBehalfOfHeader(onBehalfOf);
  if (principal === undefined) throw failure('unauthorized');
  if (principal.isAdmin || isDatabaseMember(principal, database.security())) return principal;
  // The leader of a region may hear of the rights of a new user or a new guest later than its follower. The follower then sends the
  // whole request, which waits for them.
  const isNewUser =
    database.security() === adminsOnlySecurity && isDatabaseNamedAfterUser(database.name, principal.name);
  if (isNewUser || splitSharedDatabaseName(database.name) !== undefined) throw failure('not_leader');
  requireDatabaseMember(principal, database.security());
  return principal;
};

/** Connects admins, users and sessions to the databases and the cluster that keep them. */

import { createHmac } from 'node:crypto';
import { createAccess } from '../access/access.ts';
import { isDatabaseAdmin, requireDatabaseMember } from '../access/database-security.ts';
import { parseOnBehalfOf } from '../access/on-behalf-of.ts';
import type { WrittenSettings } from '../access/written-settings.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { NodeIdentity } from '../cluster/identity.ts';
import type { NodeStage } from '../cluster/wholeness/stage.ts';
import type { NodeSettings } from '../config.ts';
import type { Databases } from '../database/databases.ts';
import type { DocumentRevision } from '../database/model.ts';
import { adminsOnly } from '../database/settings.ts';
import { failure } from '../errors.ts';
import { objectParameters } from '../http/input/parameters.ts';
import { replicationChoice } from '../http/input/replication-parameters.ts';
import type { ForwardedEditsContext } from '../log/writes/forwarded-edits.ts';
import { isNamedAfter } from '../per-user/ownership.ts';
import { UserDatabases, type UserDatabasesContext } from '../per-user/user-databases.ts';
import type { Log } from '../runtime/log.ts';
import { systemClock } from '../runtime/system-clock.ts';
import type { Access } from '../services/services.ts';

interface AccessContext {
  readonly cluster: Cluster;
  readonly databases: Databases;
  readonly identity: NodeIdentity;
  readonly log: Log;
  readonly peerSecret: string | undefined;
  readonly tooOldPeers: ReadonlyMap<string, string>;
  readonly stage: NodeStage;
  readonly written: WrittenSettings;
  readonly userDatabases: UserDatabases;
}

export function createNodeAccess(
  { admins, needsOldPassword, secret, sessionMs }: NodeSettings,
  {
    cluster,
    databases,
    identity,
    log,
    peerSecret,
    stage,
    tooOldPeers,
    userDatabases,
    written,
  }: AccessContext,
): Promise<Access> {
  return createAccess({
    admins,
    sessionMs,
    needsOldPassword,
    secret: peerSecret,
    tooOldPeers,
    clock: systemClock,
    settings: written,
    beforeCreation: (name, how) => userDatabases.upkeep.beforeCreation(name, how),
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
  { perUser }: NodeSettings,
  context: Omit<UserDatabasesContext, 'byOption' | 'replicationOf'> & Pick<AccessContext, 'written'>,
): UserDatabases {
  const { cluster, databases, written } = context;
  // The commit that changes a setting also starts the upkeep, which has to see the new value.
  databases.onCommit((name) => name === '_users' && written.refresh());
  const userDatabases = new UserDatabases({
    ...context,
    byOption: perUser,
    replicationOf: (strategy) =>
      replicationChoice(objectParameters({ strategy }), {
        nodes: cluster.ownersMax() ?? 1,
        standard: 'single-leader',
      }),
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
    const reason =
      cluster.status().kind === undefined ? 'has no part in its cluster yet, and none of its users' : why;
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
      'This node is being filled, and does not know the present users yet. Ask another node.',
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
  // The leader of a region may hear of a new user's rights later than its follower. The follower then sends the whole request,
  // which waits for them.
  if (!principal.isAdmin && database.security() === adminsOnly && isNamedAfter(database.name, principal.name))
    throw failure('not_leader');
  if (!principal.isAdmin) requireDatabaseMember(principal, database.security());
  return principal;
};

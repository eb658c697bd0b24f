/**
 * Checks that the cluster has as many followers as a semi-sync write wants confirmations from; with fewer it could only wait.
 * RaftCommandProposer checks each such write, and Cluster checks the setting of a database.
 *
 * Followers that are away count, because they may come back in time. A request that asks for too many is refused at once, and so
 * is a setting when a database is created or configured. A cluster may shrink after that. The database then keeps its setting,
 * and `on_timeout` decides: the write waits for a new voter, accepts fewer confirmations, or fails. A write that would fail in
 * the end fails at once, while it is certain that nothing was written.
 */

import { failure } from '../../../core/errors/errors.ts';
import type { AckSettings, ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import type { RequestedAckSettings } from '../../../storage/database/writing/write-path.ts';
import type { RaftMemberStatus } from '../group/raft-group.ts';

type Members = readonly Pick<RaftMemberStatus, 'kind'>[];

/** Called on the leader, whose membership counts. @throws TercetError `bad_request`, `service_unavailable`: nothing was done */
export function requireEnoughFollowersForAck(
  settings: AckSettings,
  ack: RequestedAckSettings | undefined,
  members: Members,
): void {
  const problem = explainTooFewFollowers(ack?.policy ?? settings.policy, ack?.followers ?? settings.followers, members);
  if (problem === undefined) return;
  if (ack?.followers !== undefined) throw failure('bad_request', problem);
  if ((ack?.onTimeout ?? settings.onTimeout) !== 'fail') return;
  throw failure(
    'service_unavailable',
    `The setting of the database cannot be met: ${problem} Add voters, or lower \`followers\` by PUT /{db}/_replication. The write did not happen.`,
  );
}

/** Checks a setting before it is stored. A setting from before the cluster shrank may stay. @throws TercetError `bad_request` */
export function requireSatisfiableAckSettings(
  wanted: ReplicationStrategyChoice,
  present: ReplicationStrategyChoice | undefined,
  members: Members,
): void {
  if (wanted.ack === undefined) return;
  const { followers, policy } = wanted.ack;
  const before = present?.ack;
  if (before?.policy === policy && before.followers === followers) return;
  const problem = explainTooFewFollowers(policy, followers, members);
  if (problem !== undefined) throw failure('bad_request', problem);
}

/** Undefined: there are enough. Witnesses have no copy to confirm, and no write waits for learners. */
function explainTooFewFollowers(
  policy: AckSettings['policy'],
  followers: AckSettings['followers'],
  members: Members,
): string | undefined {
  // A node without members has just lost its part in the group. That failure is reported elsewhere.
  if (policy !== 'semi-sync' || followers === 'majority' || members.length === 0) return undefined;
  const present = Math.max(0, members.filter(({ kind }) => kind === 'voter').length - 1);
  if (followers <= present) return undefined;
  return `\`followers\` is ${followers}, but beside the leader the cluster has ${present === 1 ? 'one voter' : `${present} voters`}.`;
}

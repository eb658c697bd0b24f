/** Handles an operator's request to transfer Raft leadership, and turns each refusal into an HTTP error. Cluster calls it. */

import { failure, type TercetError } from '../../core/errors/errors.ts';
import type { LeadershipTransferOutcome } from './group/raft/events.ts';
import type { RaftGroup, RaftNodeStatus } from './group/raft-group.ts';

/**
 * Called on the leader.
 * @param to the name of a member; undefined: the voter whose log is furthest
 * @throws TercetError `not_found`, `conflict`, `precondition_failed`, `service_unavailable`, `write_outcome_unknown`
 */
export async function handleLeadershipTransfer(group: RaftGroup, to: string | undefined): Promise<object> {
  const status = group.status();
  const blocker = to === undefined ? undefined : errorIfIneligible(status, to);
  if (blocker !== undefined) throw blocker;
  const outcome = await group.transferLeadership(to);
  if (outcome !== 'done') throw transferError(outcome, status.self, to);
  return { ok: true, outcome };
}

function errorIfIneligible(
  { leader, members }: Pick<RaftNodeStatus, 'leader' | 'members'>,
  to: string,
): TercetError | undefined {
  const member = members.find(({ id, name }) => name === to || id === to);
  if (member === undefined) {
    const names = members.map(({ name }) => name).toSorted();
    return failure('not_found', `${JSON.stringify(to)} is no member; there are ${names.join(', ')}.`);
  }
  const { kind, name } = member;
  if (kind !== 'voter') return failure('precondition_failed', `${name} is a ${kind}, which cannot lead: name a voter.`);
  return name === leader ? failure('conflict', `${name} leads already.`) : undefined;
}

function transferError(
  outcome: Exclude<LeadershipTransferOutcome, 'done'>,
  self: string,
  to = 'The successor',
): TercetError {
  switch (outcome) {
    case 'no_such_voter':
      return failure('precondition_failed', `No other voter is in touch that could lead; ${self} leads on.`);
    case 'already_transferring':
      return failure('service_unavailable', `${self} is handing over already; nothing was changed.`, {
        retryAfterSeconds: 1,
      });
    case 'not_leader':
      return failure('no_leader', 'Nobody leads at the moment; nothing was changed.');
    case 'timed_out':
      return failure(
        'write_outcome_unknown',
        `${to} did not take over in time, and may still do so: see who leads before you try again.`,
      );
  }
}

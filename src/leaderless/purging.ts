/**
 * Purging removes a revision as if it had never existed. Every replica has to purge it at once: a replica that still has the
 * revision would bring it back to the others.
 */

import type { PurgeOutcome } from '../database/model.ts';
import type { Revision } from '../document/graph/revision.ts';
import { failure } from '../errors/errors.ts';
import { messages } from '../peers/messages.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { decodeAnswer, encodeQuestion } from './messages/questions.ts';
import type { Liveness } from './owners/liveness.ts';

export interface Purging {
  readonly identity: string;
  /** All owners but this node. */
  readonly others: readonly string[];
  /** They keep what they once took for an owner, and a switch of strategy would gather it from there. */
  readonly standIns: readonly string[];
  readonly request: ReadonlyMap<string, readonly string[]>;
  readonly here: () => Promise<PurgeOutcome>;
  readonly liveness: Pick<Liveness, 'isSuspected'>;
  readonly transport: Pick<PeerTransport, 'request'>;
}

const answerMsMax = 5_000;

/**
 * Resolves with the revisions that any of the replicas purged.
 * @throws TercetError `service_unavailable` when a replica is away; `write_outcome_unknown` when one went away during the purge
 */
export async function purgeEverywhere(purging: Purging): Promise<PurgeOutcome> {
  const { here, liveness, others } = purging;
  const away = others.filter((node) => liveness.isSuspected(node));
  if (away.length > 0) {
    throw failure(
      'service_unavailable',
      `A purge needs every replica, and ${away.join(', ')} cannot be reached; nothing was purged.`,
    );
  }
  // No read asks a stand-in, so the purge does not depend on one.
  const standIns = purging.standIns.filter((node) => !liveness.isSuspected(node));
  const outcomes = await Promise.all([...others, ...standIns].map((node) => purgeOn(node, purging)));
  const purged = [await here(), ...outcomes.flatMap((outcome) => (outcome === undefined ? [] : [outcome]))];
  const failed = others.filter((_, at) => outcomes[at] === undefined);
  if (failed.length > 0) {
    throw failure(
      'write_outcome_unknown',
      `${failed.join(', ')} did not say that the revisions are purged there; purge them again.`,
    );
  }
  return union(purged);
}

async function purgeOn(
  node: string,
  { identity, request, transport }: Purging,
): Promise<PurgeOutcome | undefined> {
  const question = encodeQuestion({ op: 'purge', identity, request: [...request] });
  try {
    const bytes = await transport.request(node, messages.replicaQuestion.kind, question, {
      timeoutMs: answerMsMax,
    });
    const answer = decodeAnswer(bytes);
    return answer.kind === 'purged' ? new Map(answer.purged as [string, Revision[]][]) : undefined;
  } catch (error) {
    if (error instanceof PeerRequestError) return undefined;
    throw error;
  }
}

function union(outcomes: readonly PurgeOutcome[]): PurgeOutcome {
  const all = new Map<string, Set<Revision>>();
  for (const outcome of outcomes) {
    for (const [id, revisions] of outcome) {
      const known = all.get(id) ?? new Set();
      for (const revision of revisions) known.add(revision);
      all.set(id, known);
    }
  }
  return new Map([...all].map(([id, revisions]) => [id, [...revisions]]));
}

/** Reads a document of a leaderless database from R of N replicas and joins the answers, for `LeaderlessStrategy`. */

import { revisionsMissingFromGraph } from '../../../core/document/graph/revision-path.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { PausableComputation } from '../../../core/leaderless/pausable-work.ts';
import { buildRevisionGraphFromLeaves } from '../../../core/leaderless/replica-leaves.ts';
import { runInTimeSlices } from '../../../core/runtime/time-slices.ts';
import { leaderlessReadContextOf } from '../../../storage/database/leaderless/leaderless-replica.ts';
import {
  type RevisionWithHistory,
  readLeafIdsWithDerivedTombstones,
} from '../../../storage/database/reading/full-revisions.ts';
import {
  createDocumentReaderFromLeaves,
  createOverlayDocumentReader,
  type DocumentReader,
} from '../../../storage/database/reading/overlay-reads.ts';
import type { QuorumReadResult } from '../../services/leaderless-services.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import {
  type QuorumReadDecision,
  type QuorumReadPorts,
  type QuorumReadRequest,
  QuorumReadRound,
} from './read-round.ts';

export type MergedQuorumReadResult = Omit<QuorumReadResult, 'n' | 'r'>;

/**
 * Only an owner may call this.
 * @throws TercetError `consistency_unavailable` when too few replicas answer in time
 */
export async function runQuorumRead(
  ports: QuorumReadPorts,
  request: QuorumReadRequest,
): Promise<MergedQuorumReadResult> {
  const { set, settings } = request;
  const tenant = `database:${set.database.name}` as const;
  let isDecided = false;
  const decided = await new Promise<QuorumReadDecision>((resolve, reject) => {
    const onDecided = (outcome: QuorumReadDecision) => {
      isDecided = true;
      resolve(outcome);
    };
    const run = (steps: PausableComputation<void>) =>
      void runInTimeSlices(tenant, steps).catch((cause: unknown) => {
        // After the decision only the core runs, which fails by a defect alone.
        if (isDecided) throw cause;
        reject(cause);
      });
    new QuorumReadRound(ports, request, onDecided, run).begin();
  });
  const { from } = decided;
  switch (decided.kind) {
    case 'agreed':
      return { reader: undefined, from, isAgreed: true };
    case 'answered':
      return { reader: await runInTimeSlices(tenant, readerFor(decided, request, ports)), from, isAgreed: false };
    case 'unreached': {
      const who = from.length === 0 ? 'none' : `only ${from.join(', ')}`;
      const what = decided.during === 'read' ? `${who} answered in time` : `${who} stored the newest revisions in time`;
      throw failure(
        'consistency_unavailable',
        `Of the replicas ${set.owners.join(', ')}, ${settings.r} were asked for; ${what}.`,
      );
    }
  }
}

/** Undefined: this node's replica has the answer by now. */
function* readerFor(
  { grave, leaves }: Extract<QuorumReadDecision, { kind: 'answered' }>,
  { id, set, settings }: QuorumReadRequest,
  { clock, digest }: QuorumReadPorts,
): PausableComputation<DocumentReader | undefined> {
  const { database } = set;
  // With blocking repair only the decided leaves are shown: newer ones here may not be on R replicas yet.
  const isExact = settings.readRepair === 'blocking' && grave.length === 0;
  const decided = isExact ? yield* buildRevisionGraphFromLeaves(leaves, digest) : undefined;
  const endsAtMs = clock.monotonic() + settings.readTimeoutMs;
  do {
    if (
      decided &&
      revisionsMissingFromGraph(
        decided,
        readLeafIdsWithDerivedTombstones(leaderlessReadContextOf(database), id),
        digest,
      ).missing.length > 0
    )
      return yield* createDocumentReaderFromLeaves(database, id, leaves);
    const missingLeaves = leavesMissingLocally(set, id, leaves);
    if (missingLeaves.length === 0 && grave.length === 0) return undefined;
    const reader = yield* createOverlayDocumentReader(database, missingLeaves, { id, grave });
    if (reader !== 'changed') return reader;
  } while (clock.monotonic() < endsAtMs);
  throw failure('consistency_unavailable', 'The document changed too often while its many revisions were joined.');
}

/** Leaves of the answer that this node's replica does not have by now. */
function leavesMissingLocally(
  { database }: LeaderlessReplicaSet,
  id: string,
  leaves: readonly RevisionWithHistory[],
): readonly RevisionWithHistory[] {
  const revisions = leaves.map(({ revision }) => revision);
  const missing = new Set(database.revisionsDifference(new Map([[id, revisions]])).get(id)?.missing);
  return leaves.filter(({ revision }) => missing.has(revision));
}

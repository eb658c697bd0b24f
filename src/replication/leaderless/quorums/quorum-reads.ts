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
import { outgrownLeavesOf, tombstoneOfStemmedLeaf } from '../../../storage/database/storage/stemmed-revisions.ts';
import { findStemmedLeaves } from '../../cluster/outgrown-leaves.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerRequester } from '../../peers/typed-requests.ts';
import type { QuorumReadResult } from '../../services/leaderless-services.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import {
  type QuorumReadDecision,
  type QuorumReadPorts,
  type QuorumReadRequest,
  QuorumReadRound,
} from './read-round.ts';

export type MergedQuorumReadResult = Omit<QuorumReadResult, 'n' | 'r'>;

export interface NodeQuorumReadPorts extends QuorumReadPorts {
  readonly transport: PeerRequester;
}

type AnsweredRead = Extract<QuorumReadDecision, { kind: 'answered' }>;

/**
 * Only an owner may call this.
 * @throws TercetError `consistency_unavailable` when too few replicas answer in time
 */
export async function runQuorumRead(
  ports: NodeQuorumReadPorts,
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
    case 'answered': {
      const leaves = await withStemmedLeavesEnded(decided, request, ports);
      const reader = await runInTimeSlices(tenant, readerFor({ ...decided, leaves }, request, ports));
      return { reader, from, isAgreed: false };
    }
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

/** The leaf of a replica that is far behind looks like a sibling, and only the replicas that have stemmed it know better. */
async function withStemmedLeavesEnded(
  { from, leaves }: AnsweredRead,
  { id, set: { database }, settings }: QuorumReadRequest,
  { digest, self, transport }: NodeQuorumReadPorts,
): Promise<readonly RevisionWithHistory[]> {
  const outgrown = outgrownLeavesOf(id, leaves, database.revisionsLimit());
  if (outgrown.length === 0) return leaves;
  const asked = { transport, peers: from.filter((node) => node !== self), timeoutMs: settings.readTimeoutMs };
  const found = await findStemmedLeaves(database, outgrown, asked).catch((cause: unknown) => {
    if (!(cause instanceof PeerRequestError)) throw cause;
    throw failure(
      'consistency_unavailable',
      `A replica has not told whether an old revision was replaced: ${cause.message}`,
    );
  });
  const stemmed = new Set(found.map(({ revision }) => revision));
  return leaves.map((leaf) => (stemmed.has(leaf.revision) ? tombstoneOfStemmedLeaf(leaf, digest) : leaf));
}

/** Undefined: this node's replica has the answer by now. */
function* readerFor(
  { grave, leaves }: AnsweredRead,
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

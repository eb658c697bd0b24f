/** Reads of leaderless databases: the union of what R of N replicas know of a document. */

import { committedOf } from '../../database/leaderless/leaderless.ts';
import { type DocumentReader, joinedReader, readerOf } from '../../database/reading/joined-reads.ts';
import { shownLeaves, type WholeRevision } from '../../database/reading/whole-documents.ts';
import { missing } from '../../document/graph/revision-path.ts';
import { failure } from '../../errors/errors.ts';
import { runInSlices } from '../../runtime/time-slices.ts';
import { graphOfHeld } from '../core/held-revisions.ts';
import type { Steps } from '../core/steps.ts';
import type { ReplicaSet } from '../owners/replica-sets.ts';
import { type AskedRead, type DecidedRead, ReadRound, type ReadRoundPorts } from './read-round.ts';

export interface QuorumRead {
  /** Reads the joined state of the document. Undefined: this node's replica has exactly that state. */
  readonly reader: DocumentReader | undefined;
  /** Nodes whose answers counted. */
  readonly from: readonly string[];
  /** Whether all these nodes had the same state of the document. */
  readonly isAgreed: boolean;
}

/**
 * Only an owner may call this.
 * @throws TercetError `consistency_unavailable` when too few replicas answer in time
 */
export async function quorumRead(ports: ReadRoundPorts, asked: AskedRead): Promise<QuorumRead> {
  const { set, settings } = asked;
  const tenant = `database:${set.database.name}` as const;
  let isDecided = false;
  const decided = await new Promise<DecidedRead>((resolve, reject) => {
    const onDecided = (outcome: DecidedRead) => {
      isDecided = true;
      resolve(outcome);
    };
    const run = (steps: Steps<void>) =>
      void runInSlices(tenant, steps).catch((cause: unknown) => {
        // After the decision only the core runs, which fails by a defect alone.
        if (isDecided) throw cause;
        reject(cause);
      });
    new ReadRound(ports, asked, onDecided, run).begin();
  });
  const { from } = decided;
  switch (decided.kind) {
    case 'agreed':
      return { reader: undefined, from, isAgreed: true };
    case 'answered':
      return { reader: await runInSlices(tenant, readerFor(decided, asked, ports)), from, isAgreed: false };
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
  { grave, leaves }: Extract<DecidedRead, { kind: 'answered' }>,
  { id, set, settings }: AskedRead,
  { clock, digest }: ReadRoundPorts,
): Steps<DocumentReader | undefined> {
  const { database } = set;
  // With blocking repair only the decided leaves are shown: newer ones here may not be on R replicas yet.
  const isExact = settings.readRepair === 'blocking' && grave.length === 0;
  const decided = isExact ? yield* graphOfHeld(leaves, digest) : undefined;
  const endsAtMs = clock.monotonic() + settings.readTimeoutMs;
  do {
    if (decided && missing(decided, shownLeaves(committedOf(database), id), digest).missing.length > 0)
      return yield* readerOf(database, id, leaves);
    const lacking = lackingHere(set, id, leaves);
    if (lacking.length === 0 && grave.length === 0) return undefined;
    const reader = yield* joinedReader(database, lacking, { id, grave });
    if (reader !== 'changed') return reader;
  } while (clock.monotonic() < endsAtMs);
  throw failure('consistency_unavailable', 'The document changed too often while its many revisions were joined.');
}

/** Leaves of the answer that this node's replica does not have by now. */
function lackingHere({ database }: ReplicaSet, id: string, leaves: readonly WholeRevision[]): readonly WholeRevision[] {
  const revisions = leaves.map(({ revision }) => revision);
  const missing = new Set(database.revisionsDifference(new Map([[id, revisions]])).get(id)?.missing);
  return leaves.filter(({ revision }) => missing.has(revision));
}

/** Reads of leaderless databases: the union of what R of N replicas know of a document. */

import { committedOf } from '../../database/leaderless/leaderless.ts';
import { type DocumentReader, joinedReader, readerOf } from '../../database/reading/joined-reads.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import { failure } from '../../errors.ts';
import { lackingOf } from '../core/held-revisions.ts';
import { documentHere } from '../messages/holding.ts';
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
export function quorumRead(ports: ReadRoundPorts, asked: AskedRead): Promise<QuorumRead> {
  return new Promise((resolve, reject) => {
    new ReadRound(ports, asked, (decided) => {
      try {
        resolve(answerOf(decided, asked));
      } catch (error) {
        reject(error);
      }
    }).begin();
  });
}

function answerOf(decided: DecidedRead, { id, set, settings }: AskedRead): QuorumRead {
  switch (decided.kind) {
    case 'agreed':
      return { reader: undefined, from: decided.from, isAgreed: true };
    case 'answered':
      return { reader: readerFor(decided, { id, set, settings }), from: decided.from, isAgreed: false };
    case 'unreached': {
      const who = decided.from.length === 0 ? 'none' : `only ${decided.from.join(', ')}`;
      const what =
        decided.during === 'read' ? `${who} answered in time` : `${who} stored the newest revisions in time`;
      throw failure(
        'consistency_unavailable',
        `Of the replicas ${set.owners.join(', ')}, ${settings.r} were asked for; ${what}.`,
      );
    }
  }
}

/** Undefined: this node's replica has the answer by now. */
function readerFor(
  { grave, leaves }: Extract<DecidedRead, { kind: 'answered' }>,
  { id, set, settings }: AskedRead,
): DocumentReader | undefined {
  const { database } = set;
  const isNewerHere = () => {
    const here = documentHere(database, id).revisions;
    return lackingOf(here, leaves, committedOf(database).digest).length > 0;
  };
  // With blocking repair only the decided leaves are shown: newer ones here may not be on R replicas yet.
  if (settings.readRepair === 'blocking' && grave.length === 0 && isNewerHere())
    return readerOf(database, id, leaves);
  const lacking = lackingHere(set, id, leaves);
  const isHere = lacking.length === 0 && grave.length === 0;
  return isHere ? undefined : joinedReader(database, lacking, { id, grave });
}

/** Leaves of the answer that this node's replica does not have by now. */
function lackingHere(
  { database }: ReplicaSet,
  id: string,
  leaves: readonly WholeRevision[],
): readonly WholeRevision[] {
  const revisions = leaves.map(({ revision }) => revision);
  const missing = new Set(database.revisionsDifference(new Map([[id, revisions]])).get(id)?.missing);
  return leaves.filter(({ revision }) => missing.has(revision));
}

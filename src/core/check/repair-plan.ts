/**
 * Decides which replica of a database `tercet check --repair` repairs from which. It never guesses, and so leaves some documents to a person.
 *
 * A replica without a log is repaired document by document. One that a log writes is fetched as a whole, because all members of a log
 * must count their changes alike. That needs a member of the same log whose copies are right in all documents that differ.
 */

import type { CopyFault, OddCopies } from './odd-copies.ts';

export interface CheckedReplica {
  readonly node: string;
  /** The same for the replicas of one log. */
  readonly group: string;
  /** Whether a log writes the replica. */
  readonly logged: boolean;
}

export interface DocumentDifference extends OddCopies {
  readonly id: string;
}

/** What one replica has to do with a document, besides joining the right copies. */
export interface OddDocument {
  readonly id: string;
  /** The leaves whose bytes it has to replace. */
  readonly changed: readonly string[];
  /** The leaves that it has to remove. */
  readonly ended: readonly string[];
}

export interface PlannedRepair {
  readonly replica: CheckedReplica;
  readonly from: readonly string[];
  readonly differences: readonly DocumentDifference[];
}

/** Each request makes the replica count its documents again, and names its ids in one message. */
const documentsPerRepair = 1_000;

export function planRepairs(
  replicas: readonly CheckedReplica[],
  differences: readonly DocumentDifference[],
): readonly PlannedRepair[] {
  return replicas.flatMap((replica): readonly PlannedRepair[] => {
    const own = differences.filter(({ odd }) => odd.some(({ node }) => node === replica.node));
    if (!replica.logged)
      return groupBySources(own).map((part) => ({ replica, from: part[0]!.right, differences: part }));
    const source = replicas.find(
      ({ group, node }) => group === replica.group && differences.every(({ right }) => right.includes(node)),
    );
    return own.length === 0 || source === undefined ? [] : [{ replica, from: [source.node], differences: own }];
  });
}

export function oddDocumentAt(node: string, { id, odd }: DocumentDifference): OddDocument {
  const revisionsWith = (...faults: readonly CopyFault[]) =>
    odd.flatMap((leaf) => (leaf.node === node && faults.includes(leaf.fault) ? leaf.revision : []));
  return { id, changed: revisionsWith('changed', 'unreadable'), ended: revisionsWith('outdated', 'returned') };
}

function groupBySources(differences: readonly DocumentDifference[]): readonly (readonly DocumentDifference[])[] {
  const parts: DocumentDifference[][] = [];
  for (const difference of differences.filter(({ right }) => right.length > 0)) {
    const part = parts.findLast(([first]) => first!.right.join() === difference.right.join());
    if (part !== undefined && part.length < documentsPerRepair) part.push(difference);
    else parts.push([difference]);
  }
  return parts;
}

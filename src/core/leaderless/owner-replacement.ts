/**
 * Decides when a node may replace a removed owner of a leaderless database: once every other owner knows of the removal
 * (docs/internals/leaderless.md). `LeaderlessStrategy.confirmRemoved` asks before the owners are changed.
 *
 *     owners n1 n2 n3, n2 was removed        n1: members n1 n3 n4        n3: members n1 n2 n3 n4
 *                                            n3 may still count what n2 confirms: wait for it
 *
 * After that no owner counts n2 any more, so every quorum of the old list is also one of the new list.
 *
 * The node that takes the place must know that it is no owner yet. A node that was replaced itself and then joined the cluster
 * again may not know of either. It would answer with its old data, and all others would count it as an owner.
 */

/** An owner that did not answer, or that does not know yet what it has to know first. */
export interface OwnerReplacementBlocker {
  readonly kind: 'silent' | 'uninformed';
  readonly node: string;
}

interface OwnershipReport {
  /** The nodes that it counts as members of the cluster. */
  readonly members?: readonly string[] | undefined;
  /** Whether it counts itself as an owner. */
  readonly isOwner?: boolean | undefined;
}

/** Undefined: the place may be taken. Other removed owners are not asked, and are not among `others`. */
export function findOwnerReplacementBlocker({
  by,
  removedOwner,
  others,
  readinessByNode,
}: {
  readonly removedOwner: string;
  /** The node that is to take the place. */
  readonly by: string;
  /** All other owners that are members. */
  readonly others: readonly string[];
  readonly readinessByNode: ReadonlyMap<string, OwnershipReport>;
}): OwnerReplacementBlocker | undefined {
  for (const node of [...others, by]) {
    const { isOwner = false, members } = readinessByNode.get(node) ?? {};
    if (members === undefined) return { kind: 'silent', node };
    // A node whose disk was lost may not know any member yet, not even itself.
    const isInformed = members.includes(node) && !members.includes(removedOwner);
    if (!isInformed || (node === by && isOwner)) return { kind: 'uninformed', node };
  }
  return undefined;
}

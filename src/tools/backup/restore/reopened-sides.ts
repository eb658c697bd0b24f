/**
 * Makes the revision with which `tercet restore --overwrite` brings back a losing side of a conflict. The side's own revision cannot
 * return, because the graph knows that it was replaced.
 *
 *     O ── A ── resolved ── A'
 *      └── Z ──┘
 *               (unknown) ── Z'
 *
 * The new revision has an unknown parent and no time. So no rule can tell what it has changed: it changes no field of the winner, its
 * counters are not added, and it waits for a person. A first revision would be merged, as a document that was created twice.
 * Under `merge` and `text`, the node gives it a history if that is safe (database/conflicts/restored-sides.ts).
 */

import { randomBytes } from 'node:crypto';
import { compareRevisions, type RevisionId } from '../../../core/document/graph/revision.ts';
import { encodeHlcStampAuthor, parseHlcStamp, parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import { ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import { withoutTextHistory } from '../../../storage/database/restored-content.ts';
import { type BackupLeafRevision, backupRevisionToNewEditJson } from './documents.ts';

/** Any edit wins against such a revision. One more zero would make it a derived tombstone. */
const losingPrefix = `2-${'0'.repeat(15)}1`;

export function winsAgainstReopenedSides(revision: string): boolean {
  return compareRevisions(revision as RevisionId, (losingPrefix + 'f'.repeat(16)) as RevisionId) > 0;
}

/**
 * The end of the id is random, because somebody may have deleted the side that an earlier overwrite has brought back.
 * @param rank keeps the order of the sides. A merging rule ends a side if better ones have all its values
 */
export function reopenSide(leaf: BackupLeafRevision, rank: number): Pick<BackupLeafRevision, 'origin' | 'text'> {
  const revision = losingPrefix + Buffer.from([Math.max(255 - rank, 0), ...randomBytes(7)]).toString('hex');
  const stamp = parseHlcStamp(ownFieldIfJsonObject(leaf.origin, 'stamp'));
  // The conflict still names the side's author, but a time of arrival does not count for `last-write-wins`.
  const node = stamp && encodeHlcStampAuthor({ ...parseHlcStampAuthor(stamp), isArrivalTime: true });
  return {
    text: withoutTextHistory(backupRevisionToNewEditJson(leaf, revision)),
    origin: { stamp: stamp && { ...stamp, node } },
  };
}

/**
 * Decides by which new revisions `tercet restore --overwrite` gives one document the content of a backup. database-overwriter.ts
 * writes them.
 *
 *     the backup shows     the database shows                   the restore
 *     A                    A, under any revision                writes nothing
 *     A                    B, or B in conflict with C           writes A, with all sides as its parents
 *     A                    a deletion                           writes A after the tombstone
 *     A                    nothing, or an ancestor of A         joins the backup's revisions, which devices may have already
 *     A                    A was purged                         writes nothing, because somebody meant to erase it
 *     nothing              B, or B in conflict with C           writes a deletion, with all sides as its parents
 *     A in conflict with Z B in conflict with Z and C           writes A after B, deletes C, and leaves Z unless a rule could change it
 *     A in conflict with Z B                                    writes A after B, and Z beside it (reopened-sides.ts)
 */

import {
  digestOfRestorableContent,
  hasOtherRichTextBlocks,
  type PresentDocument,
  withoutSharedTextState,
} from '../../../storage/database/restored-content.ts';
import { type BackupLeafRevision, backupRevisionBodyJson, type DocumentRestoreOutcome } from './documents.ts';
import { winsAgainstReopenedSides } from './reopened-sides.ts';

export interface OverwriteEdit {
  /** Otherwise the edit has the content of the backup's winner. */
  readonly deletes: boolean;
  readonly base: string | undefined;
  /** All live leaves. The node refuses the edit if the document has others by now. */
  readonly sides?: readonly string[];
}

export interface OverwritePlan {
  /** Undefined: neither the backup nor the database shows the document. */
  readonly outcome: DocumentRestoreOutcome | undefined;
  readonly joinsRevisions?: boolean;
  readonly edits: readonly OverwriteEdit[];
  /** The losing sides that come back after the edits. */
  readonly reopens?: ReadonlySet<BackupLeafRevision>;
  /** Whether a losing side cannot come back, because it is damaged or may have been purged. */
  readonly lacksSide?: boolean;
}

interface PlanOptions {
  readonly revivesPurged: boolean;
  /** False when the revisions have been sent before. A database that has forgotten their deletion does not show them. */
  readonly mayJoin: boolean;
  readonly hasConflictRule: boolean;
}

/** @param leaves those of the backup, the winner first */
export function planDocumentOverwrite(
  leaves: readonly BackupLeafRevision[],
  present: PresentDocument,
  { hasConflictRule, mayJoin, revivesPurged }: PlanOptions,
): OverwritePlan {
  const { backed_up, has_purged_loser, sides, tombstone } = present;
  const [winner, ...losers] = leaves.filter(({ deleted }) => !deleted);
  const [shown, ...hidden] = sides;
  const ofAllSides = {
    deletes: winner === undefined,
    base: shown?.rev ?? tombstone,
    sides: sides.map(({ rev }) => rev),
  };
  if (winner === undefined)
    return shown ? { outcome: 'removed', edits: [ofAllSides] } : { outcome: undefined, edits: [] };

  const isSame = shown?.content === contentOf(winner) && !hasOtherRichTextBlocks(winner.text, present);
  const mayReturn = ({ damage }: BackupLeafRevision) => !damage && (revivesPurged || has_purged_loser === false);
  const matched = matchLosingSides(losers, hidden, () => true);
  // A rule may end a losing side beside a new revision, or give it that revision's changes. So all sides are written anew.
  const areAtRisk = hasConflictRule && (!isSame || matched.lacking.some(mayReturn));
  const { lacking, surplus } = areAtRisk ? matchLosingSides(losers, hidden, (loser) => !mayReturn(loser)) : matched;
  const reopens = new Set(lacking.filter(mayReturn));
  const lacksSide = !(areAtRisk ? losers : lacking).every(mayReturn);
  const ofLosers = { reopens, lacksSide };
  if (isSame && surplus.length + reopens.size === 0) return { outcome: 'unchanged', edits: [], ...ofLosers };
  if (backed_up === 'purged' && !revivesPurged) return { outcome: 'purged', edits: [] };

  const isBehind =
    backed_up !== 'known' && tombstone === undefined && sides.every(({ rev }) => winner.path.includes(rev));
  if (isBehind && mayJoin) return { outcome: shown ? 'overwritten' : 'restored', joinsRevisions: true, edits: [] };
  if (shown === undefined) return { outcome: 'revived', edits: [ofAllSides], ...ofLosers };
  const keepsWinner = isSame && (reopens.size === 0 || winsAgainstReopenedSides(shown.rev));
  return { outcome: 'overwritten', edits: editsOfLiveDocument(ofAllSides, surplus, keepsWinner), ...ofLosers };
}

/** One edit replaces all sides, unless a losing side stays. */
function editsOfLiveDocument(
  ofAllSides: Required<OverwriteEdit>,
  surplus: readonly string[],
  keepsWinner: boolean,
): readonly OverwriteEdit[] {
  if (keepsWinner && surplus.length === 0) return [];
  if (surplus.length === ofAllSides.sides.length - 1) return [ofAllSides];
  const deletions = surplus.map((base) => ({ deletes: true, base }));
  return keepsWinner ? deletions : [...deletions, { deletes: false, base: ofAllSides.base }];
}

/** Sides may have equal contents, and each side of the backup keeps only one present side. */
function matchLosingSides(
  losers: readonly BackupLeafRevision[],
  present: PresentDocument['sides'],
  mayStay: (loser: BackupLeafRevision) => boolean,
) {
  const unmatched = new Map(present.map(({ content }) => [content, [] as string[]]));
  for (const { content, rev } of present) unmatched.get(content)!.push(rev);
  const lacking: BackupLeafRevision[] = [];
  for (const loser of losers) {
    const kept = mayStay(loser) ? unmatched.get(contentOf(loser))?.shift() : undefined;
    if (kept === undefined) lacking.push(loser);
  }
  return { lacking, surplus: [...unmatched.values()].flat() };
}

function contentOf(leaf: BackupLeafRevision): string {
  const attachments = leaf.attachments.map(({ content_type, digest, name }) => [name, content_type, digest] as const);
  return digestOfRestorableContent(withoutSharedTextState(backupRevisionBodyJson(leaf)), attachments);
}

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
 *     A in conflict with Z B in conflict with Z and C           writes A after B, deletes C, and leaves Z
 */

import {
  digestOfRestorableContent,
  type PresentDocument,
  withoutSharedTextState,
} from '../../../storage/database/restored-content.ts';
import { type BackupLeafRevision, backupRevisionBodyJson, type DocumentRestoreOutcome } from './documents.ts';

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
  /** Whether the backup has a side of a conflict that the document will lack. */
  readonly lacksSide?: boolean;
  /** Whether the winner gets a new edit while a losing side stays. `last-write-wins` then ends that side, if it has a time. */
  readonly editsBesideSide?: boolean;
}

interface PlanOptions {
  readonly revivesPurged: boolean;
  /** False when the revisions have been sent before. A database that has forgotten their deletion does not show them. */
  readonly mayJoin: boolean;
}

/** @param leaves those of the backup, the winner first */
export function planDocumentOverwrite(
  leaves: readonly BackupLeafRevision[],
  { backed_up, sides, tombstone }: PresentDocument,
  { mayJoin, revivesPurged }: PlanOptions,
): OverwritePlan {
  const [winner, ...losers] = leaves.filter(({ deleted }) => !deleted);
  const [shown, ...hidden] = sides;
  const ofAllSides = {
    deletes: winner === undefined,
    base: shown?.rev ?? tombstone,
    sides: sides.map(({ rev }) => rev),
  };
  if (winner === undefined)
    return shown ? { outcome: 'removed', edits: [ofAllSides] } : { outcome: undefined, edits: [] };

  const wanted = losers.map(contentOf);
  const closed = surplusSides(hidden, wanted);
  const kept = new Set(hidden.map(({ content }) => content));
  const lacksSide = wanted.some((content) => !kept.has(content));
  const isSame = shown?.content === contentOf(winner);
  if (isSame && closed.length === 0) return { outcome: 'unchanged', edits: [], lacksSide };
  if (backed_up === 'purged' && !revivesPurged) return { outcome: 'purged', edits: [] };

  const isBehind =
    backed_up !== 'known' && tombstone === undefined && sides.every(({ rev }) => winner.path.includes(rev));
  if (isBehind && mayJoin) return { outcome: shown ? 'overwritten' : 'restored', joinsRevisions: true, edits: [] };
  if (shown === undefined) return { outcome: 'revived', edits: [ofAllSides], lacksSide };
  if (closed.length === hidden.length) return { outcome: 'overwritten', edits: [ofAllSides], lacksSide };
  const deletions = closed.map(({ rev }) => ({ deletes: true, base: rev }));
  const edits = isSame ? deletions : [...deletions, { deletes: false, base: shown.rev }];
  return { outcome: 'overwritten', edits, lacksSide, editsBesideSide: !isSame };
}

/** Sides may have equal contents, and each wanted content keeps only one side. */
function surplusSides(sides: PresentDocument['sides'], wanted: readonly string[]): PresentDocument['sides'] {
  const counts = new Map<string, number>();
  for (const content of wanted) counts.set(content, (counts.get(content) ?? 0) + 1);
  return sides.filter(({ content }) => {
    const count = counts.get(content) ?? 0;
    counts.set(content, count - 1);
    return count <= 0;
  });
}

function contentOf(leaf: BackupLeafRevision): string {
  const attachments = leaf.attachments.map(({ content_type, digest, name }) => [name, content_type, digest] as const);
  return digestOfRestorableContent(withoutSharedTextState(backupRevisionBodyJson(leaf)), attachments);
}

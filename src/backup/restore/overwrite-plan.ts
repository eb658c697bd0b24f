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
} from '../../database/restored-content.ts';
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

  const wanted = new Set(losers.map(contentOf));
  const kept = new Set(hidden.map(({ content }) => content).filter((content) => wanted.has(content)));
  const closed = hidden.filter(({ content }) => !kept.has(content));
  const lacksSide = kept.size < wanted.size;
  const isSame = shown?.content === contentOf(winner);
  if (isSame && closed.length === 0) return { outcome: 'unchanged', edits: [], lacksSide };
  if (backed_up === 'purged' && !revivesPurged) return { outcome: 'purged', edits: [] };

  const isBehind =
    backed_up !== 'known' && tombstone === undefined && sides.every(({ rev }) => winner.path.includes(rev));
  if (isBehind && mayJoin) return { outcome: shown ? 'overwritten' : 'restored', joinsRevisions: true, edits: [] };
  if (shown === undefined) return { outcome: 'revived', edits: [ofAllSides], lacksSide };
  if (kept.size === 0) return { outcome: 'overwritten', edits: [ofAllSides], lacksSide };
  const deletions = closed.map(({ rev }) => ({ deletes: true, base: rev }));
  const edits = isSame ? deletions : [...deletions, { deletes: false, base: shown.rev }];
  return { outcome: 'overwritten', edits, lacksSide };
}

function contentOf(leaf: BackupLeafRevision): string {
  const attachments = leaf.attachments.map(({ content_type, digest, name }) => [name, content_type, digest] as const);
  return digestOfRestorableContent(withoutSharedTextState(backupRevisionBodyJson(leaf)), attachments);
}

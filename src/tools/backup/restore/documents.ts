/**
 * Predicts what restoring each document of a backup does to a database that may have changed
 * since. database-restorer.ts reports these outcomes. Revisions are joined as in replication, so restoring twice
 * changes nothing, and newer revisions stay:
 *
 *     the database has            the backup has
 *     nothing, or 1-a             2-b after 1-a       restored
 *     nothing, by a purge         2-b                 unpurged    restored and named; database-restorer.ts asks for purges
 *     2-b                         2-b                 unchanged
 *     3-c after 2-b               2-b                 newer       the newer one stays
 *     3-x deleted, after 2-b      2-b                 deleted     it stays deleted, unless asked otherwise
 *     1502-x deleted, after 503   2-b                 deleted     2-b is withheld, because it would be a live branch
 *     1-z, written anew           2-b after 1-a       conflict    both are kept, and one of them is shown
 *     1-a, written anew           2-b after 1-a       kept        2-b is withheld; older-states.ts tells this from the first row
 *     the stand-in of 2-b         2-b                 unchanged   2-b is withheld; see lost-attachments.ts
 */

import type { RevisionPath } from '../../../core/document/document.ts';
import { generationOf, type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import type { BackupDamage } from '../format/damage-finder.ts';
import { type BackupLeafDocument, type BackupLeafMetadata, backupLeafFieldsPattern } from '../format/line-contents.ts';
import { standInRevisionOf } from './lost-attachments.ts';

export type DocumentRestoreOutcome =
  | 'restored'
  | 'unchanged'
  | 'newer'
  | 'deleted'
  | 'revived'
  | 'overwritten'
  | 'removed'
  | 'purged'
  | 'unpurged'
  | 'conflict'
  | 'kept'
  | 'refused';
export type RestoreOutcomeCounts = Map<DocumentRestoreOutcome, number>;

export interface BackupLeafRevision extends BackupLeafDocument, BackupLeafMetadata {
  /** Whether the document showed this leaf. A backup has the winner before the other leaves. */
  readonly isWinner: boolean;
  /** A damaged leaf is never written. */
  readonly damage: BackupDamage | undefined;
}

interface Winner {
  readonly revision: string;
  readonly deleted: boolean;
}

/** @param previousId the id of the leaf before this one */
export function toBackupLeafRevision(
  leaf: BackupLeafDocument,
  { attachments, origin }: BackupLeafMetadata,
  previousId: string | undefined,
  damage: BackupDamage | undefined,
): BackupLeafRevision {
  return { ...leaf, isWinner: leaf.id !== previousId, attachments, origin, damage };
}

/** The same content as an edit of the revision `base`. @param base undefined: the database has forgotten the document */
export function backupRevisionToNewEditJson({ text }: BackupLeafRevision, base: string | undefined): string {
  return text.replace(backupLeafFieldsPattern, (_, id: string) => `{"_id":${id}${base ? `,"_rev":"${base}"` : ''}`);
}

export function backupRevisionBodyJson({ text }: BackupLeafRevision): string {
  return `{${text.replace(backupLeafFieldsPattern, '').replace(/^,/, '')}`;
}

export interface PredictedRestoreOutcome {
  readonly outcome: DocumentRestoreOutcome;
  /** The revision that the database shows; undefined when there is none. */
  readonly present: string | undefined;
  /** The restore must not join the revision, because that would undo a deletion or replace a new document. */
  readonly isWithheld?: boolean;
}

/** The result has the order of `documents`. */
export async function predictRestoreOutcomes(
  node: RunningNodeClient,
  path: string,
  documents: readonly BackupLeafRevision[],
): Promise<readonly PredictedRestoreOutcome[]> {
  const revisionsById = new Map<string, string[]>();
  for (const { attachments, id, revision } of documents) {
    const standIn = attachments.length > 0 ? [standInRevisionOf(revision)] : [];
    revisionsById.set(id, [...(revisionsById.get(id) ?? []), revision, ...standIn]);
  }
  type Difference = Readonly<Record<string, { readonly missing: readonly string[] }>>;
  const revisions = Object.fromEntries(revisionsById);
  const difference = await requestJsonWithRetry<Difference>(node, 'POST', `${path}/_revs_diff`, revisions);
  // An id such as `constructor` would find a property of every object.
  const missingById = new Map(Object.entries(difference));
  const winners = await fetchWinnersOfDocuments(node, path, [...revisionsById.keys()]);
  const predictions: PredictedRestoreOutcome[] = [];
  for (const document of documents) {
    const winner = winners.get(document.id);
    const lacks = (revision: string) => missingById.get(document.id)?.missing.includes(revision) === true;
    const isMissing = lacks(document.revision);
    const standIn = isMissing && document.attachments.length > 0 ? standInRevisionOf(document.revision) : undefined;
    if (standIn !== undefined && !lacks(standIn)) {
      const outcome = outcomeOf({ ...document, revision: standIn }, winner, false);
      predictions.push({ outcome, present: winner?.revision, isWithheld: true });
      continue;
    }
    const isDeletedSince = winner?.deleted === true && !revisionsById.get(document.id)!.includes(winner.revision);
    const isWithheld = isMissing && isDeletedSince && (await mayBeStemmedAncestor(node, path, document, winner));
    predictions.push({
      outcome: outcomeOf(document, winner, isMissing && !isWithheld),
      present: winner?.revision,
      isWithheld,
    });
  }
  return predictions;
}

/** Whether the kept history of the winner is too short to tell that the backup's revision is on another branch. */
async function mayBeStemmedAncestor(
  node: RunningNodeClient,
  path: string,
  leaf: BackupLeafRevision,
  winner: Winner,
): Promise<boolean> {
  const revision = leaf.revision as RevisionId;
  const distance = generationOf(winner.revision as RevisionId) - generationOf(revision);
  if (distance <= 0) return false;
  type Answer = {
    readonly results: readonly { readonly docs: readonly { readonly ok?: { readonly _revisions: RevisionPath } }[] }[];
  };
  const docs = [{ id: leaf.id, rev: winner.revision }];
  const { results } = await requestJsonWithRetry<Answer>(node, 'POST', `${path}/_bulk_get?revs=true`, { docs });
  const ancestor = results[0]?.docs[0]?.ok?._revisions.ids[distance];
  return ancestor === undefined || ancestor === revisionDigestOf(revision);
}

function outcomeOf(
  { deleted, isWinner, path, revision }: BackupLeafRevision,
  winner: Winner | undefined,
  isMissing: boolean,
): DocumentRestoreOutcome {
  if (winner === undefined && isMissing) return 'restored';
  // The database knows the revision and shows no document: it has forgotten the deletion, but keeps a grave.
  if (winner === undefined) return isWinner && !deleted ? 'deleted' : 'unchanged';
  if (isMissing) return path.includes(winner.revision) ? 'restored' : 'conflict';
  if (winner.revision === revision || !isWinner) return 'unchanged';
  return winner.deleted && !deleted ? 'deleted' : 'newer';
}

/** The revisions that a database shows or has as tombstones, by id. */
export async function fetchWinnersOfDocuments(
  node: RunningNodeClient,
  path: string,
  keys: readonly string[],
): Promise<ReadonlyMap<string, Winner>> {
  type Row = { readonly id?: string; readonly value?: { readonly rev: string; readonly deleted?: boolean } | null };
  const { rows } = await requestJsonWithRetry<{ rows: readonly Row[] }>(node, 'POST', `${path}/_all_docs`, { keys });
  return new Map(
    rows.flatMap(({ id, value }) =>
      id === undefined || !value ? [] : [[id, { revision: value.rev, deleted: value.deleted === true }] as const],
    ),
  );
}

/**
 * Restores the fields of a document whose attachment the bucket has lost, for database-restorer.ts and database-overwriter.ts.
 *
 * A revision is the same everywhere, so the backup's revision R cannot come without its photo. A stand-in takes its place:
 *
 *     O ── R      fields and photo; a device may still have it
 *      └── R'     the same fields, history and time, and no photo
 *
 * A child of R would tell devices to drop what may be the last copy of the photo. The id of R' is slightly lower, so R' wins and
 * loses as R does, and loses against R. A restore that knows the id also finds R' again, and gives it the photo when that is back.
 */

import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { documentUrlPath } from '../../../sdk/client/requests/url-paths.ts';
import { ignoreNotFound, requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { type BackupLeafDocument, type BackupLeafMetadata, backupLeafFieldsPattern } from '../format/line-contents.ts';

type Leaf = BackupLeafDocument & BackupLeafMetadata;

export function hasLostAttachment({ attachments }: BackupLeafMetadata): boolean {
  return attachments.some(({ lost }) => lost !== undefined);
}

/** The digits after the first 18 may be flags, which stay. A program may also have written an id of any other form. */
export function standInRevisionOf(revision: string): string {
  const [, generation, start, flags] = /^(\d+)-(?!0{18})([0-9a-f]{18})([0-9a-f]{14})$/.exec(revision) ?? [];
  if (start === undefined) return `${Number.parseInt(revision, 10)}-${sha256Digest128(Buffer.from(revision))}`;
  return `${generation}-${(BigInt(`0x${start}`) - 1n).toString(16).padStart(18, '0')}${flags}`;
}

/** A leaf stays as it is if all its attachments can be had. */
export function toStandInIfLost<Given extends Leaf>(
  leaf: Given,
  attachments = withoutLostAttachments(leaf).attachments,
): Given {
  if (attachments.length === leaf.attachments.length) return leaf;
  const revision = standInRevisionOf(leaf.revision);
  const text = leaf.text.replace(backupLeafFieldsPattern, (head) => {
    const fields = JSON.parse(`${head}}`) as { _rev: string; readonly _revisions: { readonly ids: string[] } };
    fields._rev = revision;
    fields._revisions.ids[0] = revision.slice(revision.indexOf('-') + 1);
    return JSON.stringify(fields).slice(0, -1);
  });
  return { ...leaf, attachments, revision, path: [revision, ...leaf.path.slice(1)], text };
}

export function withoutLostAttachments<Given extends Leaf>(leaf: Given): Given {
  return { ...leaf, attachments: leaf.attachments.filter(({ lost }) => lost === undefined) };
}

/**
 * The attachments for a revision that follows the shown one. A lost one stays where the document still has it, because the node may have other objects for it, or
 * the operator may put the lost ones back. @param path that of the database
 */
export async function restorableAttachments(node: RunningNodeClient, path: string, leaf: Leaf) {
  if (!hasLostAttachment(leaf)) return leaf.attachments;
  type Shown = { readonly _attachments?: Readonly<Record<string, { readonly digest: string }>> };
  const shown = await ignoreNotFound(requestJsonWithRetry<Shown>(node, 'GET', `${path}/${documentUrlPath(leaf.id)}`));
  return leaf.attachments.filter(
    ({ digest, lost, name }) => lost === undefined || shown?._attachments?.[name]?.digest === digest,
  );
}

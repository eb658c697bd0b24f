/**
 * Keeps the corrected content type of an attachment through a merge. The value that a merge compares is the content alone, so equal
 * files are no conflict. An edit that changes only the type counts as a write all the same, and the merge takes the type of the last write.
 */

import type { AttachmentStub } from '../document.ts';
import { revisionGenerationMax } from '../graph/revision.ts';
import type { KnownWrite } from './edit-field-versions.ts';
import {
  createSeenWritePredicate,
  type FieldWriteId,
  type RevisionBodyAndAttachments,
  type VersionedField,
  versionedSubfieldOf,
} from './field-versions.ts';

export interface HasAttachments {
  /** Undefined when only an outline of the revision is left. */
  readonly attachments?: readonly AttachmentStub[] | undefined;
}

export const attachmentKeyOf = ({ blob, name }: Pick<AttachmentStub, 'blob' | 'name'>) => blob + name;

/** The writes of an edit that gives a file a type which it has in none of the parents. */
export function listTypeCorrections(parents: readonly HasAttachments[], edit: HasAttachments): KnownWrite[] {
  if (!edit.attachments?.length) return [];
  const inherited = parents.flatMap(({ attachments = [] }) => attachments);
  const typedKeyOf = (stub: AttachmentStub) => JSON.stringify([attachmentKeyOf(stub), stub.contentType]);
  const [files, typedFiles] = [new Set(inherited.map(attachmentKeyOf)), new Set(inherited.map(typedKeyOf))];
  return edit.attachments
    .filter((stub) => files.has(attachmentKeyOf(stub)) && !typedFiles.has(typedKeyOf(stub)))
    .map(({ name }) => ({ path: ['_attachments', name] }));
}

/**
 * By content and name. Of equal contents the one counts whose write the other sides have not replaced. Between concurrent writes, and
 * for writers that record no correction, the one that was attached in the latest generation counts.
 */
export function latestStubsOf(
  sides: readonly (VersionedField & { readonly leaf: RevisionBodyAndAttachments })[],
): ReadonlyMap<string, AttachmentStub> {
  const files = sides.flatMap((side) =>
    side.leaf.attachments.map((stub) => ({
      stub,
      ...versionedSubfieldOf(versionedSubfieldOf(side, '_attachments'), stub.name).vector,
    })),
  );
  const pasts = new Map(files.map(({ stub }) => [stub.name, [] as FieldWriteId[]]));
  for (const { past, stub } of files) pasts.get(stub.name)!.push(...past);
  const isReplaced = new Map(Array.from(pasts, ([name, past]) => [name, createSeenWritePredicate(past)]));
  const ranked = files.map(({ heads, stub }) => ({
    stub,
    replacedShare: heads.filter(isReplaced.get(stub.name)!).length / (heads.length || 1),
    revpos: stub.revpos || revisionGenerationMax,
  }));
  ranked.sort((a, b) => b.replacedShare - a.replacedShare || a.revpos - b.revpos);
  return new Map(ranked.map(({ stub }) => [attachmentKeyOf(stub), stub]));
}

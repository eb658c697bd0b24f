/**
 * Keeps the corrected content type of an attachment through a merge. The value that a merge compares is the content alone, so equal
 * files are no conflict. An edit that changes only the type counts as a write all the same, and the merge takes the type of the last write.
 */

import type { AttachmentStub } from '../document.ts';
import { revisionGenerationMax } from '../graph/revision.ts';
import type { KnownWrite } from './edit-field-versions.ts';
import {
  createSeenWritePredicate,
  type RevisionBodyAndAttachments,
  type VersionedField,
  versionedSubfieldOf,
} from './field-versions.ts';

export interface HasAttachments {
  /** Undefined when only an outline of the revision is left. */
  readonly attachments?: readonly AttachmentStub[] | undefined;
}

interface FileOfSide {
  readonly side: VersionedField;
  readonly stub: AttachmentStub;
}

export const attachmentKeyOf = ({ blob, name }: Pick<AttachmentStub, 'blob' | 'name'>) => blob + name;

/** The writes of an edit that gives a file a type which it has in none of the parents. */
export function listTypeCorrections(parents: readonly HasAttachments[], edit: HasAttachments): KnownWrite[] {
  if (!edit.attachments?.length) return [];
  const types = new Map<string, string[]>();
  for (const { attachments = [] } of parents)
    for (const stub of attachments) append(types, attachmentKeyOf(stub), stub.contentType);
  return edit.attachments
    .filter((stub) => types.get(attachmentKeyOf(stub))?.includes(stub.contentType) === false)
    .map(({ name }) => ({ path: ['_attachments', name] }));
}

/** By content and name. */
export function latestStubsOf(
  sides: readonly (VersionedField & { readonly leaf: RevisionBodyAndAttachments })[],
): ReadonlyMap<string, AttachmentStub> {
  const files = new Map<string, FileOfSide[]>();
  for (const side of sides)
    for (const stub of side.leaf.attachments) append(files, attachmentKeyOf(stub), { side, stub });
  return new Map(Array.from(files, ([key, equal]) => [key, latestStubOf(equal)]));
}

/**
 * The stub counts whose write the other sides have not replaced. Between concurrent writes, and for writers that record no
 * correction, the one that was attached in the latest generation counts.
 */
function latestStubOf(equal: FileOfSide[]): AttachmentStub {
  const revposOf = ({ stub }: FileOfSide) => stub.revpos || revisionGenerationMax;
  const last = equal.sort((a, b) => revposOf(a) - revposOf(b)).at(-1)!.stub;
  if (equal.every(({ stub }) => stub.contentType === last.contentType)) return last;
  const vectors = equal.map(
    ({ side }) => versionedSubfieldOf(versionedSubfieldOf(side, '_attachments'), last.name).vector,
  );
  const isReplaced = createSeenWritePredicate(vectors.flatMap(({ past }) => past));
  const replacedShares = vectors.map(({ heads }) => heads.filter(isReplaced).length / (heads.length || 1));
  return equal[replacedShares.lastIndexOf(Math.min(...replacedShares))]!.stub;
}

function append<Item>(lists: Map<string, Item[]>, key: string, item: Item): void {
  if (!lists.get(key)?.push(item)) lists.set(key, [item]);
}

/**
 * Releases up to 0.6.0 can give an attachment another type without a write in the field versions. Sides then have one write with two
 * types, and merge-leaves.ts takes the one that was attached in the latest generation, as those releases do.
 *
 * A conflict would never come to rest. Their devices push a merge without types, so it arrives with the former ones, and the next
 * device merges again.
 */

import { attachmentValuesOf, findDisputedAttachments } from '../attachment-values.ts';
import type { AttachmentStub } from '../document.ts';
import { revisionGenerationMax } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import { splitFieldWriteId, type VersionedField, versionedSubfieldOf } from './field-versions.ts';

/** @param attachments those of each side */
export function withOneTypePerWrite(
  sides: readonly VersionedField[],
  attachments: readonly (readonly AttachmentStub[])[],
): readonly VersionedField[] {
  const disputed = findDisputedAttachments(attachments);
  if (disputed.size === 0) return sides;
  const written = sides.map((side, at) =>
    attachments[at]!.filter(({ name }) => disputed.has(name)).map((stub) => [writeKeyOf(side, stub), stub] as const),
  );
  const latest = new Map(written.flat().sort(([, a], [, b]) => earliestFirst(a, b)));
  return sides.map((side, at) => {
    const stubs = [...attachments[at]!, ...written[at]!.map(([key]) => latest.get(key)!)];
    return { ...side, value: { ...(side.value as JsonObject), _attachments: attachmentValuesOf(stubs) } };
  });
}

function writeKeyOf(side: VersionedField, { blob, name }: AttachmentStub): string {
  const { heads } = versionedSubfieldOf(versionedSubfieldOf(side, '_attachments'), name).vector;
  return JSON.stringify([name, blob, heads.map((head) => splitFieldWriteId(head)[0]).sort()]);
}

/** On a device, an attachment has the `revpos` 0 until a node has shown it. */
function earliestFirst(a: AttachmentStub, b: AttachmentStub): number {
  const order = (a.revpos || revisionGenerationMax) - (b.revpos || revisionGenerationMax);
  return order || (a.contentType < b.contentType ? -1 : 1);
}

/** A program that gives `settle` only its own fields says nothing of files, and must not lose them. For the client and the device. */

import type { Attachment, Conflict, Doc, New } from '../types/client-types.ts';

const filesOf = (document: Doc<object> | undefined) => new Map(Object.entries(document?._attachments ?? {}));

/**
 * A side's file counts if it differs from the ancestor's. Of two such files the earlier side's wins, and any of them wins against a removal.
 * Undefined when no file stays, or when `merged` decides: it has `_attachments`, is a copy of one side, or deletes the document.
 */
export function attachmentsForMerged(merged: object, { ancestor, sides }: Conflict<object>): object | undefined {
  const { _deleted, _rev } = merged as New<object>;
  if ('_attachments' in merged || _rev || _deleted) return undefined;
  const [former, ofSides] = [filesOf(ancestor), sides.map(({ document }) => filesOf(document))];
  const isChanged = ([name, { content_type, digest }]: readonly [string, Attachment]) =>
    former.get(name)?.digest !== digest || former.get(name)?.content_type !== content_type;
  const common = [...(ofSides[0] ?? [])].filter(([name]) => ofSides.every((files) => files.has(name)));
  const changed = ofSides.flatMap((files) => [...files].filter(isChanged));
  const kept = [...common, ...changed.reverse()];
  return kept.length > 0 ? Object.fromEntries(kept) : undefined;
}

/** A node ignores edited fields of a stub, and makes a stub of inline data. So the result of `update` cannot repeat the attachments that were sent. */

import { isAttachmentStub } from '../../../core/document/attachment-input.ts';
import type { Doc } from '../types/client-types.ts';

export type Stubs = Doc<object>['_attachments'];

/**
 * @param read the attachments of the revision that `written` has replaced
 * @param readWritten asks the node for other attachments, as for inline data or the undo of a deletion
 */
export async function withStoredStubs<Written extends Doc<object>>(
  written: Written,
  read: Stubs,
  readWritten: () => Promise<Doc<object>>,
): Promise<Written> {
  const given = Object.entries(written._attachments ?? {});
  if (given.length === 0) return written;
  const kept = given.map(([name, each]) => [name, isAttachmentStub(each) && read?.[name]] as const);
  if (kept.every(([, stub]) => stub)) return { ...written, _attachments: Object.fromEntries(kept) };
  // The write is acknowledged, so a failed read must not fail the call.
  const { _attachments } = await readWritten().catch(() => written);
  return { ...written, _attachments };
}

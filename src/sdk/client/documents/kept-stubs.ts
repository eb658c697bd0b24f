/** A node keeps an attachment as it is, whatever the fields of its stub say. So the result of `update` cannot repeat the stubs that were sent. */

import type { Doc } from '../types/client-types.ts';

type WithAttachments = Pick<Doc<object>, '_attachments'>;

/**
 * Undefined when a stub is not among the ones that were read, as in the undo of a deletion.
 * @param read the attachments of the revision that `written` has replaced
 */
export function withKeptStubs<Written extends WithAttachments>(
  written: Written,
  read: WithAttachments['_attachments'] = {},
): Written | undefined {
  if (!written._attachments) return written;
  const stored = new Map(Object.entries(read));
  const attachments = Object.entries(written._attachments).flatMap(([name, given]) =>
    given ? [[name, (given as { stub?: unknown }).stub === true ? stored.get(name) : given] as const] : [],
  );
  return attachments.every(([, each]) => each)
    ? { ...written, _attachments: Object.fromEntries(attachments) }
    : undefined;
}

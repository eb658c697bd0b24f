/** A node keeps an attachment as it is, whatever the fields of its stub say. So the result of `update` cannot repeat the stubs that were sent. */

import type { Doc } from '../types/client-types.ts';

export type Stubs = Doc<object>['_attachments'];

const isStub = (attachment: unknown) => (attachment as { stub?: unknown } | undefined)?.stub === true;

/**
 * @param read the attachments of the revision that `written` has replaced
 * @param readWritten asks the node if that revision had none, as in the undo of a deletion
 */
export async function withKeptStubs<Written extends Doc<object>>(
  written: Written,
  read: Stubs,
  readWritten: () => Promise<Doc<object>>,
): Promise<Written> {
  const given = written._attachments ?? {};
  if (!Object.values(given).some(isStub)) return written;
  // The write is acknowledged, so a failed read must not fail the call. The sent stubs are right unless the program has edited them.
  const stored = read ?? (await readWritten().catch(() => written))._attachments;
  const kept = Object.entries(stored ?? {}).filter(([name]) => isStub(given[name]));
  return { ...written, _attachments: { ...given, ...Object.fromEntries(kept) } };
}

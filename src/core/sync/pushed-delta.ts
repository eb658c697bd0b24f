/**
 * The format of a revision that a device pushes as a delta. It is a document of `_bulk_docs` with `_delta` in place of its fields.
 * device/core/push-deltas.ts makes it, and sync/pushed-deltas.ts reads it.
 *
 *     {"_id":"tea","_rev":"42-b…","_delta":{"base":"41-a…","body":[8,-1,"12"],"checksum":"5f1c09a2b3d4","age":3}}
 *
 * The base is an ancestor by first parents that the node has, or an earlier delta of the request. It also stands for the older part of
 * the path. If it is not the parent, `_revisions` in place of `_rev` has the generations after it.
 */

import type { RevisionContent, RevisionDelta } from './revision-delta.ts';

/** Has the whole content, and so saves only the path. */
export type WholePushedContent = RevisionContent & Pick<RevisionDelta, 'base'>;

export type PushedDelta = (RevisionDelta | WholePushedContent) & {
  /** Milliseconds since the edit was made. */
  readonly age?: number | undefined;
};

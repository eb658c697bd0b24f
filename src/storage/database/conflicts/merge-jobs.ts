/**
 * The table of CPU-heavy jobs on document contents: merging conflicts, comparing revisions, and work on Yjs texts. Each
 * job takes and returns plain data, so merge-queue.ts can run it on the main thread or in a worker (merge-thread.ts).
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import { forkIntoSides } from '../../../core/document/merge/forked-sides.ts';
import {
  areLeavesSuperseded,
  type PushedRevision,
  reviewPushedRevision,
} from '../../../core/document/merge/pushed-revision.ts';
import { attachCrdtState } from '../../../core/document/text/shared-text.ts';
import { fragmentYjsUpdates, fragmentYjsUpdatesOfEditor } from '../../../core/document/text/split-updates.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { digestOfRichTextBlocks, hasFlaggedRichText } from '../restored-content.ts';
import {
  buildBodyWithEditorText,
  computeEditorReconnectRepairs,
  computeRichTextRepairEdits,
  computeYjsEditsForHistoryEntry,
  computeYjsEditsFromStoredLeaves,
  storedBodyIncludesLiveEdits,
} from '../text/live-document-jobs.ts';
import { renderTextHistory } from '../text/text-history.ts';
import { formatConflictDifferences } from './conflict-differences.ts';
import { type ConflictMergeInput, mergeConflictSides, withUnpackedHistory } from './merge-sides.ts';

/** An edit of a text, and the body that it replaces. */
export interface AttachCrdtStateInput {
  readonly edited: Uint8Array;
  readonly before: Uint8Array | undefined;
  readonly always: boolean;
  readonly writer: string | undefined;
}

const jobs = {
  splitYjsUpdates: (updates: readonly Uint8Array[]) => fragmentYjsUpdates(updates),
  splitYjsUpdatesOfEditor: fragmentYjsUpdatesOfEditor,
  computeReconnectRepairEdits: computeEditorReconnectRepairs,
  computeHistoryVersionEdits: computeYjsEditsForHistoryEntry,
  computeRichTextRepairEdits,
  bodyIncludesLiveEdits: storedBodyIncludesLiveEdits,
  buildLiveDocumentBody: buildBodyWithEditorText,
  computeEditsFromStorage: computeYjsEditsFromStoredLeaves,
  renderTextHistory,
  mergeConflictSides,
  reviewPushedRevision: (input: ConflictMergeInput & { readonly pushed: PushedRevision }) =>
    withUnpackedHistory(input, (context) => reviewPushedRevision(input.pushed, context)),
  areLeavesSuperseded: (input: ConflictMergeInput & { readonly ended: readonly RevisionId[] }) =>
    withUnpackedHistory(input, (context) => areLeavesSuperseded(input.ended, context)),
  forkIntoSides: (input: ConflictMergeInput & { readonly losers: readonly ResolvableLeaf[] }) =>
    withUnpackedHistory(input, (context) => forkIntoSides(input.losers, context)),
  formatConflictDifferences,
  hasFlaggedRichText,
  digestOfRichTextBlocks,
  attachCrdtState: attachCrdtStateOrRefuse,
};

/** A thread passes an error on without its code, so a refusal is a result. */
function attachCrdtStateOrRefuse({
  always,
  before,
  edited,
  writer,
}: AttachCrdtStateInput): Uint8Array | { readonly refusal: string } {
  try {
    return attachCrdtState(edited, before, { always, writer, digest: sha256Digest128 });
  } catch (error) {
    if (error instanceof TercetError) return { refusal: error.reason };
    throw error;
  }
}

export type MergeJobName = keyof typeof jobs;
export type MergeJobInput<Name extends MergeJobName> = Parameters<(typeof jobs)[Name]>[0];
export type MergeJobResult<Name extends MergeJobName> = ReturnType<(typeof jobs)[Name]>;

export interface MergeJobInvocation<Name extends MergeJobName = MergeJobName> {
  readonly name: Name;
  readonly input: MergeJobInput<Name>;
}

export function executeMergeJob<Name extends MergeJobName>({
  input,
  name,
}: MergeJobInvocation<Name>): MergeJobResult<Name> {
  return jobs[name](input as never) as MergeJobResult<Name>;
}

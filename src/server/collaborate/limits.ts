/** The size limits and delays that a node's live text editing (Yjs over WebSocket) obeys, and their errors. */

import { limits } from '../../core/config/config.ts';
import { failure, type TercetError } from '../../core/errors/errors.ts';

export const liveEditingLimits = {
  messageBytesMax: limits.liveMessageBytesMax,
  stateBytesMax: limits.liveStateBytesMax,
  piecesMax: limits.livePiecesMax,
  editTimeMsMax: limits.liveEditTimeMsMax,
  documentsMax: limits.liveDocumentsMax,
  editorsPerDocumentMax: limits.liveEditorsMax,
  presenceBytesMax: limits.livePresenceBytesMax,
  /** The people of whom one message tells. Editors send back the presence of everybody else. */
  presencesOfMessageMax: 50_000,
  /** So many editors of a document get each change at once. */
  unbatchedEditorsMax: 50,
  /** With more editors, a change waits so long for each of them. */
  batchDelayPerEditorMs: 0.4,
  /** A connection that has so much to read is closed. Its editor connects again and gets what it lacks. */
  unreadBytesMax: 16_000_000,
  /** A change is stored after a pause of this length. */
  pauseMs: 1_000,
  /** While people go on typing, a change waits no longer than this. */
  waitMsMax: 5_000,
  /** While people go on typing, the history gets a version this often. */
  versionMs: 60_000,
  /** Of several nodes with the document open, one stores it. The next one takes over after this time. */
  takeoverDelayMs: 4_000,
  /** The document stays in memory for this time after its last editor has left. */
  lingerMs: 10_000,
  /** A connection that does not answer within this time is closed. */
  beatMs: 30_000,
  /** A document that is being opened waits no longer than this for the nodes that have it open. */
  joinMsMax: 500,
  /** How often a node that did not answer is asked again. */
  rejoinDelayMs: 2_000,
  /** How long a node that stops or leaves the cluster tries to store its documents. */
  closeMsMax: 5_000,
  /** The greatest time for an answer of another node. */
  responseTimeMsMax: 5_000,
} as const;

export type LiveEditingLimits = { readonly [Name in keyof typeof liveEditingLimits]: number };

export function liveEditingLimitError(limit: keyof typeof limits, reason: string): TercetError {
  return failure('too_large', reason, { limit });
}

export function tooManyYjsItemsError(): TercetError {
  return liveEditingLimitError('livePiecesMax', 'The text and its history have more pieces than livePiecesMax allows.');
}

/**
 * Tells whether a document still has the content that a backup has, for `tercet restore --overwrite`. The node and the command
 * each compute a digest of their side, so that no body travels for the comparison.
 */

import { canonicalStoredJson } from '../../core/document/json/canonical-json.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { sharedTypeNamesOfApp, yjsStateForCopy } from '../../core/document/text/copied-state.ts';
import {
  flagRichText,
  hasRichTextFlag,
  isRichText,
  readRichText,
  richTextFlagName,
  richTextFragmentNamesOf,
  wordsOfRichText,
} from '../../core/document/text/rich-text.ts';
import {
  copyRichText,
  decodeStoredYjsState,
  yjsDocOfDocumentBody,
  yjsDocToBodyFields,
} from '../../core/document/text/shared-text.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';

/** A document as a node has it now. */
export interface PresentDocument {
  readonly id: string;
  /** The live leaves, the winner first, each with the digest of its content and the time of its stamp. Nodes up to 0.5.0 tell no time. */
  readonly sides: readonly { readonly rev: string; readonly content: string; readonly ms?: number | undefined }[];
  /** The winner of a deleted document. */
  readonly tombstone?: string | undefined;
  /** Whether the winner has the state of a shared text. */
  readonly has_text_state?: boolean | undefined;
  /** Whether that text is a rich one, which takes no plain words. */
  readonly has_rich_text?: boolean | undefined;
  /** The digest of a rich text's blocks and formats. Absent for the backup's own revision, and from nodes up to 0.5.0. */
  readonly blocks?: string | undefined;
  /** What has become of the backup's revision. Absent when the request names none. */
  readonly backed_up?: 'known' | 'unknown' | 'purged' | undefined;
  /** Whether a purge may have meant a losing side of the backup. Absent when the request names none, and from nodes up to 0.5.0. */
  readonly has_purged_loser?: boolean | undefined;
}

type ComparedAttachment = readonly [name: string, contentType: string, digest: string];

/** @param body canonical JSON, which {@link withoutSharedTextState} has passed */
export function digestOfRestorableContent(body: string, attachments: readonly ComparedAttachment[]): string {
  const files = attachments.map((each) => JSON.stringify(each)).sort();
  return sha256Digest128(Buffer.from(`${files.join()}\n${body}`));
}

/** A node reads the state only if it names the flag, because that takes long. */
export function hasFlaggedRichText(json: string): boolean {
  const { yjs } = parseLosslessJson(Buffer.from(json)) as JsonObject;
  if (typeof yjs !== 'string' || !Buffer.from(yjs, 'base64').includes(richTextFlagName)) return false;
  const state = decodeStoredYjsState({ yjs });
  return state !== undefined && hasRichTextFlag(state);
}

/** Undefined for a document without a rich text. */
export function digestOfRichTextBlocks(json: string): string | undefined {
  const state = decodeStoredYjsState(parseLosslessJson(Buffer.from(json)) as JsonObject);
  if (state === undefined || !isRichText(state)) return undefined;
  try {
    const blocks = JSON.stringify([...readRichText(state)].filter(([, each]) => each.length > 0));
    return sha256Digest128(Buffer.from(canonicalStoredJson(JSON.parse(blocks))));
  } catch {
    // No copy can be made of these blocks, so only their words are compared.
    return undefined;
  }
}

/** @param json the winner of a backup */
export function hasOtherRichTextBlocks(json: string, { blocks }: PresentDocument): boolean {
  return blocks !== undefined && (digestOfRichTextBlocks(json) ?? blocks) !== blocks;
}

/** Whether the state has more than a text, such as the shapes of a whiteboard. No edit of `text` sets those back. */
export function hasSharedTypesBesideText(json: string): boolean {
  const state = json.includes('"yjs":') && decodeStoredYjsState(parseLosslessJson(Buffer.from(json)) as JsonObject);
  return state ? sharedTypeNamesOfApp(state).some((name) => !richTextFragmentNamesOf(state).includes(name)) : false;
}

/**
 * The edit of a backup, in the form that sets the text of the present document back.
 * @param shown the present body, if it has other blocks
 */
export function withRestorableText(json: string, present: PresentDocument, shown: JsonObject = {}): string {
  if (!present.has_text_state) return json;
  const body = parseLosslessJson(Buffer.from(json)) as JsonObject;
  const state = decodeStoredYjsState(body);
  const doc = state && isRichText(state) ? yjsDocOfDocumentBody(body, sha256Digest128) : undefined;
  if (doc && isRichText(doc)) {
    // The words do not tell the blocks and formats. Releases up to 0.4.0 have stored neither words nor the flag.
    flagRichText(doc, sha256Digest128);
    // A node takes an old state with the present words for one that a client passes on, and keeps the new formats.
    const continued = shown.text === wordsOfRichText(doc) ? decodeStoredYjsState(shown) : undefined;
    if (continued !== undefined) copyRichText(doc, continued, sha256Digest128);
    return canonicalStoredJson({ ...body, ...yjsDocToBodyFields(continued ?? doc) });
  }
  if (present.has_rich_text) return canonicalStoredJson({ ...body, yjs: null });
  // The node edits its own state until it has the old words. The old state could bring back a history that was erased since.
  return withoutSharedTextState(json);
}

/** An old state could bring back a history that was erased since. A plain text needs no state, and others keep only their contents. */
export function withoutTextHistory(json: string): string {
  if (!json.includes('"yjs":')) return json;
  const body = parseLosslessJson(Buffer.from(json)) as JsonObject;
  if (decodeStoredYjsState(body) === undefined) return json;
  const yjs = yjsStateForCopy(body);
  return yjs === undefined ? withoutSharedTextState(json) : canonicalStoredJson({ ...body, yjs });
}

/** The state of a shared text only grows, also when its words are set back. So it is no part of the content. */
export function withoutSharedTextState(json: string): string {
  if (!json.includes('"yjs":')) return json;
  const { yjs, ...fields } = parseLosslessJson(Buffer.from(json)) as JsonObject;
  const isState = yjs === null || (typeof yjs === 'string' && !/[^A-Za-z0-9+/=]/.test(yjs));
  return isState ? canonicalStoredJson(fields) : json;
}

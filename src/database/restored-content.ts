/**
 * Tells whether a document still has the content that a backup has, for `tercet restore --overwrite`. The node and the command
 * each compute a digest of their side, so that no body travels for the comparison.
 */

import { canonicalStoredJson } from '../document/json/canonical-json.ts';
import type { JsonObject } from '../document/json/json-values.ts';
import { parseLosslessJson } from '../document/json/lossless-json.ts';
import { isRichText } from '../document/text/rich-text.ts';
import { decodeStoredYjsState } from '../document/text/shared-text.ts';
import { sha256Digest128 } from '../runtime/digest.ts';

/** A document as a node has it now. */
export interface PresentDocument {
  readonly id: string;
  /** The live leaves, the winner first, each with the digest of its content. */
  readonly sides: readonly { readonly rev: string; readonly content: string }[];
  /** The winner of a deleted document. */
  readonly tombstone?: string | undefined;
  /** Whether the winner has the state of a shared text. */
  readonly has_text_state?: boolean | undefined;
  /** What has become of the backup's revision. Absent when the request names none. */
  readonly backed_up?: 'known' | 'unknown' | 'purged' | undefined;
}

type ComparedAttachment = readonly [name: string, contentType: string, digest: string];

/** @param body canonical JSON, which {@link withoutSharedTextState} has passed */
export function digestOfRestorableContent(body: string, attachments: readonly ComparedAttachment[]): string {
  const files = attachments.map((each) => JSON.stringify(each)).sort();
  return sha256Digest128(Buffer.from(`${files.join()}\n${body}`));
}

/** The words of a rich text do not tell its blocks and formats, so a restore sends its state too. */
export function hasRichTextState(json: string): boolean {
  const state = json.includes('"yjs":')
    ? decodeStoredYjsState(parseLosslessJson(Buffer.from(json)) as JsonObject)
    : undefined;
  return state !== undefined && isRichText(state);
}

/** The state of a shared text only grows, also when its words are set back. So it is no part of the content. */
export function withoutSharedTextState(json: string): string {
  if (!json.includes('"yjs":')) return json;
  const { yjs, ...fields } = parseLosslessJson(Buffer.from(json)) as JsonObject;
  const isState = yjs === null || (typeof yjs === 'string' && !/[^A-Za-z0-9+/=]/.test(yjs));
  return isState ? canonicalStoredJson(fields) : json;
}

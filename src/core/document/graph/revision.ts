/**
 * Parses, orders and computes the revision ids of documents, for all code on nodes and devices that reads, writes or
 * replicates them. An id is `generation-digest`, as `3-9c65296036141e575d32ba9c034dd3ee`: the number of edits that led
 * to it, and a digest of its content. The same edit made on two leaders has the same id, so it *is* the same revision.
 *
 * The digest covers the parents, whether the revision is a tombstone, its attachments, its canonical body and any
 * idempotency key. It leaves out the author and the time, or two leaders would make two revisions of one edit.
 */

import { assert, failure } from '../../errors/errors.ts';

declare const revisionBrand: unique symbol;

export type RevisionId = string & { readonly [revisionBrand]: true };

/** Maps bytes, and the bytes behind them, to 32 lowercase hex digits. Node and browsers have different implementations. */
export type DigestFunction = (bytes: Uint8Array, suffix?: Uint8Array) => string;

/** 2^53 - 1: the last generation that a JavaScript number can represent exactly; `_revisions.start` must be such a number. */
export const revisionGenerationMax = 9_007_199_254_740_991;
// Sixteen digits may exceed the maximum, which `parseRevision` checks by comparing texts of equal length.
const revisionPattern = /^[1-9][0-9]{0,15}-[0-9A-Za-z._-]{1,64}$/;
const encoder = new TextEncoder();
const dash = 45;
const zero = 48;

/** Undefined for a malformed id. Digests of other systems (`1-abc`) are accepted unchanged. */
export function parseRevision(text: string): RevisionId | undefined {
  if (!revisionPattern.test(text)) return undefined;
  if (text.indexOf('-') === 16 && text.slice(0, 16) > String(revisionGenerationMax)) return undefined;
  return text as RevisionId;
}

/** The number of edits that led to the revision; at least 1. */
export function generationOf(revision: RevisionId): number {
  let generation = 0;
  for (let at = 0, code = revision.charCodeAt(0); code >= zero; code = revision.charCodeAt(++at))
    generation = generation * 10 + (code - zero);
  return generation;
}

export function revisionDigestOf(revision: RevisionId): string {
  return revision.slice(revision.indexOf('-') + 1);
}

/** Joins a generation and a digest that are known to be well formed. */
export function formatRevisionId(generation: number, digest: string): RevisionId {
  assert(Number.isInteger(generation) && generation >= 1, 'a generation is a whole number from 1 on');
  return `${generation}-${digest}` as RevisionId;
}

/** Orders by generation, then by digest in code-unit order. Negative when `a` comes first. */
export function compareRevisions(a: RevisionId, b: RevisionId): number {
  // Generations have no leading zeros. So one with more digits is higher, and with equally many digits the text order
  // decides.
  let order = 0;
  for (let at = 0; ; at++) {
    const ours = a.charCodeAt(at);
    const theirs = b.charCodeAt(at);
    if (ours === dash) return theirs !== dash ? -1 : order || (a === b ? 0 : a < b ? -1 : 1);
    if (theirs === dash || at >= a.length) return 1;
    order ||= ours - theirs;
  }
}

/** The tree parent first, the others without repetition in falling order. Every node writes this order. */
export function normalizeRevisionParents(parents: readonly RevisionId[]): readonly RevisionId[] {
  const first = parents[0];
  if (first === undefined || parents.length === 1) return parents;
  const others = new Set(parents);
  others.delete(first);
  return [first, ...[...others].sort((a, b) => compareRevisions(b, a))];
}

export interface RevisionDigestInput {
  /** The tree parent first; the order of the others does not matter. */
  readonly parents: readonly RevisionId[];
  readonly deleted: boolean;
  /** Canonical JSON. */
  readonly body: Uint8Array;
  /** Name and digest of each attachment, in any order. */
  readonly attachmentDigests: readonly (readonly [name: string, digest: string])[];
  /**
   * Distinguishes this revision from an equal one that stands for other writes: those of another client, or of other sides of a
   * conflict. It has no line breaks.
   */
  readonly idempotencyKey?: string | undefined;
}

/** @throws TercetError `bad_request` when a parent has the highest possible generation */
export function deriveRevisionId(content: RevisionDigestInput, digest: DigestFunction): RevisionId {
  const parents = normalizeRevisionParents(content.parents);
  let generation = 0;
  for (const parent of parents) generation = Math.max(generation, generationOf(parent));
  if (generation >= revisionGenerationMax)
    throw failure('bad_request', 'The revision has the highest generation there is.');
  return formatRevisionId(generation + 1, digest(...contentBytes(content, parents)));
}

/** A shared buffer for the bytes to digest. It can be shared because the digest is computed before the next call. */
const scratch = new Uint8Array(65_536);

/**
 * The bytes that the digest covers: two lines that cannot contain a line break, then the body. With an idempotency key
 * there is a third line before them, which begins with a letter that no other first line begins with. So different
 * contents never have the same bytes.
 */
function contentBytes(content: RevisionDigestInput, parents: readonly RevisionId[]): Parameters<DigestFunction> {
  const attachments = content.attachmentDigests;
  const names =
    attachments.length === 0 ? '' : JSON.stringify(attachments.toSorted(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0)));
  const key = content.idempotencyKey === undefined ? '' : `k${content.idempotencyKey}\n`;
  const head = `${key}${content.deleted ? 'd' : 'l'}${parents.join(',')}\n${names}\n`;
  // A UTF-16 code unit takes at most three bytes.
  const bytesMax = head.length * 3 + content.body.length;
  if (bytesMax > scratch.length) return [encoder.encode(head), content.body];
  const { written } = encoder.encodeInto(head, scratch);
  scratch.set(content.body, written);
  return [scratch.subarray(0, written + content.body.length)];
}

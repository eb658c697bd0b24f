/**
 * The digests by which `tercet check` finds the documents that may differ between replicas, without sending their contents.
 *
 *     ids      a … f │ g … m │ n … z
 *     n1       9c65  │ 07be  │ 41d0          only the second range is listed, document by document
 *     n2       9c65  │ e3a8  │ 41d0
 *
 * A digest covers the bytes of the live leaves, because a revision's id stays the same when its stored bytes change. Tombstones and
 * ancestors are left out: healthy replicas forget them at different times, and one that matters shows as a live leaf elsewhere.
 *
 * A replica that lags has other digests too. odd-copies.ts tells lag from a difference.
 */

import type { DigestFunction } from '../document/graph/revision.ts';

export interface LeafDigest {
  readonly revision: string;
  /** Null: the replica cannot read the revision, or an attachment does not match its own digest. */
  readonly digest: string | null;
}

export interface DocumentDigest {
  readonly id: string;
  /** The live leaves, the winner first. */
  readonly leaves: readonly LeafDigest[];
}

interface LeafContent {
  readonly body: Uint8Array;
  readonly attachments: readonly { readonly name: string; readonly contentType: string; readonly blob: string }[];
}

const encoder = new TextEncoder();

/** Covers the types of attachments too, which a revision's id does not: two leaders may give one revision different types. */
export function digestOfLeafContent({ attachments, body }: LeafContent, digest: DigestFunction): string {
  if (attachments.length === 0) return digest(body);
  const names = attachments.map(({ blob, contentType, name }) => JSON.stringify([name, contentType, blob])).sort();
  return digest(encoder.encode(`[${names}]`), body);
}

/** Null, which equals no digest, if a leaf is unreadable. @param documents in the order of their ids */
export function digestOfDocumentRange(documents: readonly DocumentDigest[], digest: DigestFunction): string | null {
  const texts = documents.map(textOf);
  return texts.includes(null) ? null : digest(encoder.encode(texts.join('\n')));
}

/** @param digests one for each replica */
export function areDigestsEqual(digests: readonly (string | null | undefined)[]): boolean {
  return digests.every((each) => each !== null && each === digests[0]);
}

/** The documents that some replica lacks, cannot read, or has with other leaves. @param lists one for each replica */
export function findSuspectIds(lists: readonly (readonly DocumentDigest[])[]): readonly string[] {
  const replicas = lists.map((list) => new Map(list.map((document) => [document.id, textOf(document)])));
  const ids = new Set(lists.flatMap((list) => list.map(({ id }) => id)));
  return [...ids].filter((id) => !areDigestsEqual(replicas.map((texts) => texts.get(id))));
}

function textOf({ id, leaves }: DocumentDigest): string | null {
  let text = `${id.length} ${id}`;
  for (const { digest, revision } of leaves) {
    if (digest === null) return null;
    text += ` ${revision} ${digest}`;
  }
  return text;
}

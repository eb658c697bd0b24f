/**
 * Encodes a revision's content as its difference from a revision that the receiver has, and decodes it. A device's push and a node's
 * batches of changes use it.
 *
 *     {"base":"41-a…","body":[8,-1,"12"],"checksum":"5f1c09a2b3d4"}
 *
 * The law: decoding gives exactly the content that was encoded, or nothing, whatever the receiver has under the base's id.
 *
 * The state of a shared text is base64, in which one more byte changes all that follows. So its bytes have a delta of their own.
 */

import type { DigestFunction, RevisionId } from '../document/graph/revision.ts';
import { computeTextDelta } from './compute-text-delta.ts';
import type { SyncedRevision } from './synced-document.ts';
import { applyTextDelta, type TextDelta } from './text-delta.ts';

export type RevisionContent = Pick<SyncedRevision, 'body' | 'marks'>;

export interface RevisionDelta {
  readonly base: RevisionId;
  /** Beside `yjs`: between the two bodies with an empty string in that field. */
  readonly body: TextDelta;
  /** Counts bytes, and inserts base64. */
  readonly yjs?: TextDelta | undefined;
  /** Whole, or as a delta from those of the base. */
  readonly marks?: TextDelta | string | undefined;
  readonly checksum: string;
}

const stateKey = '"yjs":"';
const checksumLength = 12;
const encoder = new TextEncoder();

/** Undefined when the content itself is as short. */
export function encodeRevisionDelta(
  base: RevisionContent & { readonly rev: RevisionId },
  content: RevisionContent,
  digest: DigestFunction,
): RevisionDelta | undefined {
  const { body, marks } = content;
  const [before, after] = [splitState(base.body), splitState(body)];
  const delta = {
    base: base.rev,
    ...(before && after
      ? {
          body: computeTextDelta(before.rest, after.rest),
          yjs: mapInserts(computeTextDelta(before.state, after.state), btoa),
        }
      : { body: computeTextDelta(base.body, body) }),
    marks: marks && base.marks ? computeTextDelta(base.marks, marks) : marks,
    checksum: checksumOf(content, digest),
  };
  // The first comparison spares the quoting of a large body.
  const { length } = JSON.stringify(delta);
  return length < body.length || length < JSON.stringify({ body, marks }).length ? delta : undefined;
}

/** Undefined on any doubt. */
export function decodeRevisionDelta(
  base: RevisionContent,
  delta: RevisionDelta,
  digest: DigestFunction,
): RevisionContent | undefined {
  const body = delta.yjs ? applyWithState(base.body, delta.body, delta.yjs) : applyTextDelta(base.body, delta.body);
  if (body === undefined) return undefined;
  const fieldVersions = typeof delta.marks === 'object' ? applyTextDelta(base.marks ?? '', delta.marks) : delta.marks;
  const content = fieldVersions === undefined ? { body } : { body, marks: fieldVersions };
  return checksumOf(content, digest) === delta.checksum ? content : undefined;
}

function checksumOf({ body, marks: fieldVersions = '' }: RevisionContent, digest: DigestFunction): string {
  return digest(encoder.encode(`${body}\n${fieldVersions}`)).slice(0, checksumLength);
}

function applyWithState(base: string, ofRest: TextDelta, ofState: TextDelta): string | undefined {
  const before = splitState(base);
  const steps = mapInserts(ofState, (inserted) => bytesOf(inserted) ?? '');
  // Only a function keeps `replace` from reading patterns.
  return (
    before &&
    applyTextDelta(before.rest, ofRest).replace(stateKey, () => stateKey + btoa(applyTextDelta(before.state, steps)))
  );
}

/** The bytes behind the first `stateKey`, one in each character, and the body without them. */
function splitState(body: string): { readonly rest: string; readonly state: string } | undefined {
  const start = body.indexOf(stateKey) + stateKey.length;
  const end = body.indexOf('"', start);
  const state = start >= stateKey.length && end > 0 ? bytesOf(body.slice(start, end)) : undefined;
  return state === undefined ? undefined : { rest: body.slice(0, start) + body.slice(end), state };
}

/** Undefined unless encoding the bytes gives this text again. */
function bytesOf(base64: string): string | undefined {
  try {
    const bytes = atob(base64);
    return btoa(bytes) === base64 ? bytes : undefined;
  } catch {
    // Any text may stand in a field of this name.
    return undefined;
  }
}

function mapInserts(delta: TextDelta, map: (inserted: string) => string): TextDelta {
  return delta.map((step) => (typeof step === 'string' ? map(step) : step));
}

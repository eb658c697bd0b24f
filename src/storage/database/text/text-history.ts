/**
 * Renders the versions of a collaboratively edited text from its Yjs state, as the response of `GET
 * /{db}/_collaborate/{id}`. It runs as a job of merge-queue.ts.
 */

import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { listConcurrentLineEdits } from '../../../core/document/text/concurrent-line-edits.ts';
import { yjsDocOfDocumentBody } from '../../../core/document/text/shared-text.ts';
import {
  diffTextVersions,
  listTextVersions,
  textAtVersion,
  type Version,
} from '../../../core/document/text/text-versions.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';

export interface TextHistoryRequest {
  readonly id: string;
  readonly rev: string;
  readonly body: Uint8Array;
  /** The number of the version to show. Undefined: the list of all versions. */
  readonly to: number | undefined;
  readonly from: number | undefined;
}

export type TextHistoryResult =
  | { readonly kind: 'shown'; readonly json: Uint8Array }
  | { readonly kind: 'no_such_version'; readonly versions: number };

export function renderTextHistory({ body, from, id, rev, to }: TextHistoryRequest): TextHistoryResult {
  const doc = yjsDocOfDocumentBody(parseLosslessJson(body) as JsonObject, sha256Digest128);
  const versions = listTextVersions(doc);
  if (to === undefined) {
    const clashes = [...listConcurrentLineEdits(doc)].map(([key, { sides }]) => ({ key, sides }));
    return toResponse({ id, rev, versions: versions.map(toPublicVersion), clashes });
  }
  const version = versions[to - 1];
  if (version === undefined || (from ?? 0) > to) return { kind: 'no_such_version', versions: versions.length };
  return toResponse({
    ...toPublicVersion(version, to - 1),
    text: textAtVersion(doc, to),
    ...(from !== undefined && { since: from, changes: diffTextVersions(doc, from, to) }),
  });
}

function toResponse(body: object): TextHistoryResult {
  return { kind: 'shown', json: new TextEncoder().encode(`${JSON.stringify(body)}\n`) };
}

function toPublicVersion({ by, timeMs }: Version, index: number): object {
  return { version: index + 1, ...(timeMs !== undefined && { time: new Date(timeMs).toISOString() }), by };
}

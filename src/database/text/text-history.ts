/** The history of a document's text, as `GET /{db}/_collaborate/{id}` shows it. */

import { readJsonText } from '../../document/json/json-text.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { changesBetween, textAt, type Version, versionsOf } from '../../document/text/live-history.ts';
import { openBody } from '../../document/text/live-text.ts';
import { clashesOf } from '../../document/text/text-clashes.ts';
import { digest128 } from '../../runtime/digest.ts';

export interface HistoryQuestion {
  readonly id: string;
  readonly rev: string;
  readonly body: Uint8Array;
  /** The number of the version to show. Undefined: the list of all versions. */
  readonly to: number | undefined;
  readonly from: number | undefined;
}

export type ShownHistory =
  | { readonly kind: 'shown'; readonly json: Uint8Array }
  | { readonly kind: 'no_such_version'; readonly versions: number };

export function showTextHistory({ body, from, id, rev, to }: HistoryQuestion): ShownHistory {
  const doc = openBody(readJsonText(body) as JsonObject, digest128);
  const versions = versionsOf(doc);
  if (to === undefined) {
    const clashes = [...clashesOf(doc)].map(([key, { sides }]) => ({ key, sides }));
    return shown({ id, rev, versions: versions.map(shownVersion), clashes });
  }
  const version = versions[to - 1];
  if (version === undefined || (from ?? 0) > to) return { kind: 'no_such_version', versions: versions.length };
  return shown({
    ...shownVersion(version, to - 1),
    text: textAt(doc, to),
    ...(from !== undefined && { since: from, changes: changesBetween(doc, from, to) }),
  });
}

function shown(answer: object): ShownHistory {
  return { kind: 'shown', json: new TextEncoder().encode(`${JSON.stringify(answer)}\n`) };
}

function shownVersion({ by, timeMs }: Version, index: number): object {
  return { version: index + 1, ...(timeMs !== undefined && { time: new Date(timeMs).toISOString() }), by };
}

/** Explains a conflict: the common ancestor of its sides, their authors, and the differences between them. */

import { type Difference, differences } from '../document/differences.ts';
import type { AttachmentStub } from '../document/document.ts';
import { readJsonText } from '../document/json-text.ts';
import type { JsonObject } from '../document/json-values.ts';
import { commonAncestor } from '../document/resolve.ts';
import type { Revision } from '../document/revision.ts';
import { nodeOf } from '../document/revision-graph.ts';
import type { Stamp } from '../document/stamp.ts';
import { keyKinds } from '../store/keys.ts';
import type { DocumentContext } from './reads.ts';
import { type BodyRecord, decodeBody, decodeHead, type Head } from './records.ts';

/** The number of sides that are examined, the winner first. */
const sidesMax = 100;
/** The limit for the bodies of all sides together, because all are in memory at once. */
const comparedBytesMax = 16_000_000;
const differencesMax = 100;

export interface ConflictSide {
  readonly revision: Revision;
  /** The time and the author of the revision, if known. */
  readonly stamp: Stamp | undefined;
  /** False when its body is too long to be compared with the others. */
  readonly isCompared: boolean;
}

export interface ExplainedConflict {
  readonly winner: Revision;
  /** The latest common ancestor of all sides; undefined when there is none, or when it is forgotten. */
  readonly ancestor: { readonly revision: Revision; readonly isKept: boolean } | undefined;
  readonly sides: readonly ConflictSide[];
  /** The number of all sides. */
  readonly count: number;
  /** The fields in which the compared sides differ, in their order. */
  readonly fields: readonly Difference[];
  /** The attachments in which the compared sides differ, by name. */
  readonly attachments: readonly Difference[];
  /** Whether there are more differences than these. */
  readonly isCut: boolean;
  /** The parents of the winner, if it is a merge. */
  readonly mergedFrom: readonly Revision[];
}

interface Compared {
  readonly body: JsonObject;
  readonly attachments: JsonObject;
}

const nothing: Compared = { body: {}, attachments: {} };

/** Undefined when the document does not exist or is deleted. */
export function explainConflict(context: DocumentContext, id: string): ExplainedConflict | undefined {
  const record = context.store.get(context.keys.ofText(keyKinds.head, id));
  const head = record && decodeHead(id, record);
  if (head === undefined || head.deleted) return undefined;
  const live = head.graph.leaves.filter((leaf) => !leaf.deleted).map((leaf) => leaf.revision);
  const shown = live.slice(0, sidesMax);
  const sides: ConflictSide[] = [];
  const compared: Compared[] = [];
  let bytes = 0;
  for (const revision of shown) {
    const kept = recordIn(context, head, revision);
    bytes += kept?.body.length ?? 0;
    const isCompared = kept !== undefined && (bytes <= comparedBytesMax || compared.length === 0);
    if (isCompared) compared.push(comparable(kept));
    sides.push({ revision, stamp: kept?.stamp, isCompared });
  }
  const common = shown.length > 1 ? commonAncestor(head.graph, shown) : 'none';
  const base = common === 'none' || common === 'stemmed' ? undefined : recordIn(context, head, common);
  const before = base === undefined ? nothing : comparable(base);
  const fields = upTo(
    differencesMax,
    differences(
      before.body,
      compared.map(({ body }) => body),
    ),
  );
  const files = upTo(
    differencesMax,
    differences(
      before.attachments,
      compared.map(({ attachments }) => attachments),
    ),
  );
  const parents = nodeOf(head.graph, head.winner)?.parents ?? [];
  return {
    winner: head.winner,
    sides,
    count: live.length,
    ancestor:
      common === 'none' || common === 'stemmed'
        ? undefined
        : { revision: common, isKept: base !== undefined },
    fields: fields.items,
    attachments: files.items,
    isCut: fields.isCut || files.isCut,
    mergedFrom: parents.length > 1 ? parents : [],
  };
}

export function recordIn(
  { keys, store }: DocumentContext,
  head: Head,
  revision: Revision,
): BodyRecord | undefined {
  if (revision === head.winner) return head;
  if (nodeOf(head.graph, revision)?.stored !== true) return undefined;
  const record = store.get(keys.body(head.id, revision));
  return record && decodeBody(record);
}

function comparable({ attachments, body }: BodyRecord): Compared {
  return { body: readJsonText(body) as JsonObject, attachments: digestsOf(attachments) };
}

function digestsOf(attachments: readonly AttachmentStub[]): JsonObject {
  return Object.fromEntries(attachments.map(({ digest, name }) => [name, digest]));
}

function upTo<Item>(max: number, items: Iterable<Item>): { readonly items: Item[]; readonly isCut: boolean } {
  const taken: Item[] = [];
  for (const item of items) {
    if (taken.length === max) return { items: taken, isCut: true };
    taken.push(item);
  }
  return { items: taken, isCut: false };
}

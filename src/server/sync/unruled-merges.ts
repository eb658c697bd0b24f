/**
 * Finds the merges by which a device that did not know the database's `fields` would lose a count, for device-writes.ts.
 * Devices of 0.4.0 merge if their app has the option `resolver`. To them, two votes are one value that two people agree on:
 *
 *     votes: 0 ── 1 ── 1        The merge looks like that of a person who sets the value. It has the id of its content, so a node
 *             └── 1 ──┘         cannot correct it, and refuses it. Merges in which only one side has changed each counter pass.
 *
 * While another field stays in conflict, such a device makes no merge, but copies the writes of each side into the other one.
 */

import { formatRevisionId, type RevisionId } from '../../core/document/graph/revision.ts';
import { addRevision, emptyRevisionGraph, findRevisionGraphNode } from '../../core/document/graph/revision-graph.ts';
import { addRevisionPath } from '../../core/document/graph/revision-path.ts';
import { looksLikeDerivedTombstone } from '../../core/document/graph/tree-projection.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import { deriveComparableFieldVersions } from '../../core/document/merge/common-origin.ts';
import { findUnseenFieldWrites } from '../../core/document/merge/field-merge.ts';
import { wasMadeUnderFieldRules } from '../../core/document/merge/field-rule-flags.ts';
import { documentRuleScope, type FieldRuleScope } from '../../core/document/merge/field-rules.ts';
import {
  decodeFieldVersions,
  type FieldVersionVector,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from '../../core/document/merge/field-versions.ts';
import {
  type DocumentHistoryReader,
  deriveFieldVersionsFromAncestors,
} from '../../core/document/merge/traced-field-versions.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import { liveLeafRevisionsOf } from '../../core/sync/synced-document.ts';
import { documentHistoryInWriteBatch } from '../../storage/database/conflicts/batch-field-versions.ts';
import type { Database } from '../../storage/database/database.ts';
import type { ReplicatedRevision } from '../../storage/database/model.ts';
import type { WriteBatch } from '../../storage/database/writing/write-batch.ts';

/** A device sends a few revisions of a document. More revisions or sides are refused without a comparison. */
const comparedMax = 16;

/** The ids of the documents whose revisions must not be taken. @param knowsFields the device has said so */
export async function findDocumentsWithUnruledMerges(
  database: Database,
  revisions: readonly ReplicatedRevision[],
  { knowsFields, tenant }: { readonly knowsFields: boolean; readonly tenant: Tenant },
): Promise<ReadonlySet<string>> {
  const found = new Set<string>();
  const rules = database.fieldRules();
  if (!Object.values(rules ?? {}).includes('counter')) return found;
  const byDocument = new Map<string, ReplicatedRevision[]>();
  for (const each of revisions) {
    const pushed = byDocument.get(each.id) ?? [];
    pushed.push(each);
    byDocument.set(each.id, pushed);
  }
  // The tombstone that ends a merged side never has the flag.
  const isUnruledMerge = ({ parents = [], revision }: ReplicatedRevision) =>
    looksLikeDerivedTombstone(revision) ? !knowsFields : parents.length > 1 && !wasMadeUnderFieldRules(revision);
  const scope = documentRuleScope(rules);
  for (const [id, pushed] of byDocument) {
    for (const edit of knowsFields ? [] : pushed.filter(({ marks, parents }) => marks && !parents)) {
      await yieldIfTimeSliceOver(tenant);
      const [own, before] = [edit.marks, database.preview((batch) => fieldVersionsBefore(batch, pushed, edit))];
      if (hasNewEqualCounts(decodeFieldVersions(own ?? ''), decodeFieldVersions(before ?? ''), scope)) found.add(id);
    }
    for (const merge of pushed.filter(isUnruledMerge)) {
      if (found.has(id)) break;
      await yieldIfTimeSliceOver(tenant);
      const losesCount = (batch: WriteBatch) => {
        const sides = sidesOfMerge(batch, pushed, merge);
        return sides === undefined || hasConcurrentCounts(sides, scope);
      };
      if (pushed.length > comparedMax || database.preview(losesCount)) found.add(id);
    }
  }
  return found;
}

/** Those of the revision as the node has it, or of its nearest ancestor that has some here or just before it in the push. */
function fieldVersionsBefore(
  batch: WriteBatch,
  pushed: readonly ReplicatedRevision[],
  { id, path }: ReplicatedRevision,
): string | undefined {
  const graph = batch.head(id)?.graph ?? emptyRevisionGraph;
  const given = new Map(pushed.slice(0, comparedMax).map(({ marks, revision }) => [revision, marks]));
  for (const [back, digest] of path.ids.entries()) {
    const revision = formatRevisionId(path.start - back, digest);
    const stored = findRevisionGraphNode(graph, revision) && batch.fieldVersionsOf(id, revision);
    const text = stored ?? (back > 0 ? given.get(revision) : undefined);
    if (text !== undefined) return text;
  }
  return undefined;
}

/** Whether a counter has got its value from several writes since `before`. */
function hasNewEqualCounts(
  vector: FieldVersionVector | undefined,
  before: FieldVersionVector | undefined,
  { inside, rule }: FieldRuleScope,
): boolean {
  const { heads = [], members } = vector ?? {};
  if (members === undefined) return rule === 'counter' && heads.length > 1 && `${heads}` !== `${before?.heads}`;
  return Object.entries(members).some(([name, inner]) =>
    hasNewEqualCounts(inner, before?.members?.[name], inside(name)),
  );
}

/** None for a merge that the node has already. Undefined when the sides cannot be compared. */
function sidesOfMerge(
  batch: WriteBatch,
  pushed: readonly ReplicatedRevision[],
  merge: ReplicatedRevision,
): readonly VersionedField[] | undefined {
  const head = batch.head(merge.id);
  if (head === undefined || findRevisionGraphNode(head.graph, merge.revision)) return [];
  const stored = documentHistoryInWriteBatch(batch, head, sha256Digest128);
  let { graph } = head;
  for (const { deleted, parents = [], path, revision } of pushed) {
    ({ graph } = addRevisionPath(graph, path, { deleted, stored: true }, sha256Digest128));
    if (parents.length > 1) ({ graph } = addRevision(graph, { revision, parents, deleted, stored: true }));
  }
  const live = liveLeafRevisionsOf(graph);
  const sides = merge.parents ?? [formatRevisionId(merge.path.start - 1 || 1, merge.path.ids[1] ?? ''), ...live];
  if (sides.length > comparedMax) return undefined;
  const inPush = (revision: RevisionId | undefined) => pushed.find((each) => each.revision === revision);
  const contentOf = (revision: RevisionId) => {
    const body = inPush(revision)?.body;
    return body ? { body, attachments: [] } : stored.contentOf(revision);
  };
  // A device does not send the content of a side that it has ended, and the node may have compacted one.
  const result = merge.parents ? merge.revision : (live[0] ?? merge.revision);
  const history: DocumentHistoryReader = {
    graph,
    digest: sha256Digest128,
    contentOf: (revision) => contentOf(revision) ?? (sides.includes(revision) ? contentOf(result) : undefined),
    fieldVersionsOf: (revision) => stored.fieldVersionsOf(revision) ?? inPush(revision)?.marks,
  };
  const versioned = sides.flatMap((side) => deriveFieldVersionsFromAncestors(history, side) ?? []);
  const origins = new Set(versioned.map(({ vector }) => vector.origin));
  return versioned.length === sides.length && origins.size === 1
    ? versioned
    : deriveComparableFieldVersions(history, sides);
}

/** Whether no side has seen all writes of some counter. Documents that were created apart with a zero lose nothing. */
function hasConcurrentCounts(sides: readonly VersionedField[], { inside, rule }: FieldRuleScope): boolean {
  if (sides.some(({ value }) => isJsonObject(value)))
    return [...versionedFieldNamesOf(sides)].some((name) =>
      hasConcurrentCounts(
        sides.map((side) => versionedSubfieldOf(side, name)),
        inside(name),
      ),
    );
  const counted = sides.filter(({ value, vector }) => value !== 0 || vector.past.length > 0);
  const hasSeenAll = (side: VersionedField) => counted.every((other) => !findUnseenFieldWrites([side], other));
  return rule === 'counter' && counted.length > 1 && !counted.some(hasSeenAll);
}

/** Makes the revisions for local writes and merges in the browser's offline replica. */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { revisionWithAncestors } from '../../../core/document/graph/ancestors.ts';
import { deriveRevisionId, normalizeRevisionParents, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  buildRevisionGraph,
  findRevisionGraphNode,
  isLeafRevision,
  type RevisionGraph,
  unionRevisionGraphs,
} from '../../../core/document/graph/revision-graph.ts';
import { derivedTombstoneIdOf } from '../../../core/document/graph/tree-projection.ts';
import { canonicalJson } from '../../../core/document/json/canonical-json.ts';
import type { FieldPathAndValue } from '../../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import type { MultiParentRevision } from '../../../core/document/merge/conflict-resolution.ts';
import type { KnownWrite } from '../../../core/document/merge/edit-field-versions.ts';
import { diffDocumentFields, type FieldDifference } from '../../../core/document/merge/field-differences.ts';
import { revisionDigestUnderRules } from '../../../core/document/merge/field-rule-flags.ts';
import { documentRuleScope, ruleScopeAtPath } from '../../../core/document/merge/field-rules.ts';
import { decodeFieldVersions, emptyVersionVector } from '../../../core/document/merge/field-versions.ts';
import { fieldVersionsForLocalEdit } from '../../../core/document/merge/recorded-field-versions.ts';
import { formatTallies } from '../../../core/document/merge/tallied-fields.ts';
import {
  digestOfYieldingRoot,
  isDefaultRevision,
  type YieldingRootKind,
  yieldingKindOf,
} from '../../../core/document/merge/yielding-roots.ts';
import { liveLeafRevisionsOf, parseRevisionHistory, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import { writableFieldsOf } from './changed-fields.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  findRevisionInDeviceEntry,
  recordsFieldVersions,
  replaceDeviceEntryGraph,
  versionInDeviceEntry,
} from './document-entry.ts';
import { deviceHistoryReaderOf } from './history-reader.ts';

export interface DeviceEdit {
  readonly parents: readonly RevisionId[];
  readonly body: string;
  readonly deleted?: boolean | undefined;
  readonly attachments?: readonly AttachmentStub[] | undefined;
  readonly draft?: string | undefined;
  /** An earlier save of the draft, which it replaces. */
  readonly replaces?: RevisionId | undefined;
  readonly formerRev?: RevisionId | undefined;
  /** See upgraded-parents.ts. */
  readonly isUpgrade?: boolean;
  /** See converted-fields.ts. */
  readonly converted?: readonly FieldPathAndValue[];
  /** Only of a first revision. */
  readonly yields?: YieldingRootKind | undefined;
  /** See returned-values.ts. */
  readonly knownWrites?: readonly KnownWrite[];
  /** Those of a refused deletion of one side. Its retry means no more than that side, even if the others are gone. */
  readonly keeps?: DeviceDocumentVersion['keeps'];
}

export interface DeviceEditResult {
  readonly entry: DeviceDocumentEntry;
  readonly rev: RevisionId;
}

/** As on a node that has the default limit. */
const depthMax = 256;
/** A node looks at no more sides for one tombstone. */
const keptSidesMax = 32;

export const encodeUtf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
export const decodeUtf8 = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

/** The canonical text of a document's own fields. */
export function canonicalDocumentBodyOf(document: JsonObject): string {
  const fields = Object.entries(document).filter(([name, value]) => name[0] !== '_' && value !== undefined);
  return canonicalJson(Object.fromEntries(fields), depthMax);
}

/** The parents of an edit that names `base`. Undefined: another edit came first. */
export function parentRevisionsForEdit(
  entry: DeviceDocumentEntry,
  base: string | undefined,
): readonly RevisionId[] | undefined {
  const graph = parseRevisionHistory(entry.history);
  if (base !== undefined) return isLeafRevision(graph, base as RevisionId) ? [base as RevisionId] : undefined;
  return entry.sides > 0 ? undefined : graph.leaves.slice(0, 1).map(({ revision }) => revision);
}

export function applyDeviceEdit(
  entry: DeviceDocumentEntry,
  wanted: DeviceEdit,
  context: DeviceWriteContext,
): DeviceEditResult {
  const { attachments = [], deleted = false, parents, yields } = wanted;
  const { digest, rule, rules, writer } = context;
  let body = encodeUtf8(wanted.body);
  // A default is one revision on all devices, whichever rules they know.
  const isDefault = yields === 'default';
  if (typeof rule === 'object' && !deleted && !isDefault) {
    const before = findRevisionInDeviceEntry(entry, parents[0])?.body;
    body = rule.attachCrdtState(body, before === undefined ? undefined : encodeUtf8(before), {
      digest,
      always: true,
      writer: `${parents[0]} ${writer}`,
      edit: wanted,
    });
  }
  const attachmentDigests = attachments.map(({ blob, name }) => [name, blob] as const);
  // The key makes two people's equal edits two revisions.
  const isResolution = parents.length > 1;
  const idempotencyKey = isDefault || (isResolution && !mayKeyResolution(entry, wanted, context)) ? undefined : writer;
  // An edit without field versions must not have the flag, so that a node derives them.
  const flagged = yields
    ? digestOfYieldingRoot(digest, yields)
    : revisionDigestUnderRules(digest, recordsFieldVersions(context) ? rules : undefined);
  const rev = deriveRevisionId({ parents, deleted, body, attachmentDigests, idempotencyKey }, flagged);
  const made = { ...wanted, body: decodeUtf8(body), key: isResolution ? idempotencyKey : undefined };
  return { entry: addUnsentRevision(entry, rev, made, context), rev };
}

/**
 * A choice among different tallies begins new ones, so two equal choices would conflict again if they had keys. They need none:
 * later edits of a counter or set are differences, and replace nobody's choice.
 */
function mayKeyResolution(entry: DeviceDocumentEntry, edit: DeviceEdit, { rules, takesKeys }: DeviceWriteContext) {
  if (!takesKeys) return false;
  const sides = edit.parents.map((each) => findRevisionInDeviceEntry(entry, each));
  if (new Set(sides.map(talliesOfVersion)).size === 1) return true;
  const fields = [edit, ...sides].map((each) => (each ? writableFieldsOf(each) : {}) as JsonObject);
  const scope = documentRuleScope(rules);
  const isTallied = ({ path }: FieldDifference) => ['counter', 'set'].includes(ruleScopeAtPath(scope, path).rule);
  return ![...diffDocumentFields({}, fields)].every(isTallied);
}

/** Equal for two versions whose counters and sets have the same edits. */
export function talliesOfVersion(version: SyncedRevision | undefined): string {
  return formatTallies(decodeFieldVersions(version?.marks ?? '{}') ?? emptyVersionVector);
}

/** A merge brings its field versions, and has the author of the side that it continues. */
export function addUnsentMerge(
  entry: DeviceDocumentEntry,
  { body, marks, ...merge }: MultiParentRevision,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const parents = merge.parents.map((parent) => versionInDeviceEntry(entry, parent));
  const { ms, node, user } = parents[0]!;
  const more = { marks, ms, node, user, isOwn: parents.some(({ isOwn }) => isOwn) };
  // The side of a conflict takes writes of the others. If a draft replaced the save that has made them, they would count twice.
  const versions = entry.versions.map((each) => (each.draft ? { ...each, draft: undefined } : each));
  return addUnsentRevision({ ...entry, versions }, merge.revision, { ...merge, body: decodeUtf8(body) }, context, more);
}

/** Ends a side that adds nothing to a better one. */
export function endSide(
  entry: DeviceDocumentEntry,
  side: RevisionId,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const tombstone = { parents: [side], deleted: true, body: '{}' };
  return addUnsentRevision(entry, derivedTombstoneIdOf(side, context.digest), tombstone, context, {});
}

function addUnsentRevision(
  entry: DeviceDocumentEntry,
  rev: RevisionId,
  made: DeviceEdit & Pick<DeviceDocumentVersion, 'key'>,
  context: DeviceWriteContext,
  ofMerge?: Partial<DeviceDocumentVersion>,
): DeviceDocumentEntry {
  const { attachments, body, deleted = false, draft, formerRev, key, parents, yields } = made;
  const { isOutOfTouch, rules, user } = context;
  const before = parseRevisionHistory(entry.history);
  const ms = yields || (context.isTimed && continuesYieldingSide(before, parents)) ? undefined : context.ms;
  if (findRevisionGraphNode(before, rev)) return entry;
  const node = { revision: rev, parents: normalizeRevisionParents(parents), deleted, stored: false };
  const graph = unionRevisionGraphs(before, buildRevisionGraph([node]));
  // A rule's tombstone goes in one request with the unsent sides, and a draft's next save may still replace one of those.
  const isNamed = (side: RevisionId) => !(ofMerge && entry.unsent?.includes(side));
  const others = deleted ? liveLeafRevisionsOf(graph).filter(isNamed).slice(0, keptSidesMax) : [];
  const keeps = others.length > 0 ? others : made.keeps;
  const endsAll = (graph.leaves[0]!.deleted && !keeps) || undefined;
  const mayBeRedone = isOutOfTouch && !rules && !ofMerge && !yields && !deleted && parents.length < 2;
  const unoffered = mayBeRedone ? (findRevisionInDeviceEntry(entry, parents[0])?.unoffered ?? 0) + 1 : undefined;
  const version = { rev, body, attachments, user, ms, isOwn: true, draft, endsAll, formerRev, keeps, key, unoffered };
  const grown = { ...entry, versions: [...entry.versions, version] };
  const added = ofMerge ?? {
    marks: recordsFieldVersions(context) ? fieldVersionsOfEdit(grown, graph, [rev, made], context) : undefined,
  };
  const versions = [...entry.versions, { ...version, ...added, isMerge: ofMerge && true }];
  return replaceDeviceEntryGraph({ ...entry, versions, isParty: true, unsent: [rev, ...(entry.unsent ?? [])] }, graph);
}

/** Such an edit still has the values of a blind creation. With a time, `last-write-wins` would let them replace the other side. */
function continuesYieldingSide(graph: RevisionGraph, [parent, ...others]: readonly RevisionId[]): boolean {
  if (!parent || others.length > 0 || liveLeafRevisionsOf(graph).length < 2) return false;
  return [...revisionWithAncestors(graph, parent)].some((each) => yieldingKindOf(each) && !isDefaultRevision(each));
}

/** The entry and the graph have the new revision already. */
function fieldVersionsOfEdit(
  entry: DeviceDocumentEntry,
  graph: RevisionGraph,
  [revision, { converted, deleted, isUpgrade, knownWrites, parents, replaces }]: readonly [RevisionId, DeviceEdit],
  context: DeviceWriteContext,
): string | undefined {
  const { digest, runs } = context;
  // Only an edit with several parents can have an id that another device makes, too.
  const author = isUpgrade
    ? { converted, digest, isUpgrade }
    : { digest, runs, replaces, knownWrites, isRepeatable: parents.length > 1 };
  const probed = !deleted && findRevisionInDeviceEntry(entry, isUpgrade ? parents[0] : revision);
  const moved = probed && context.upgradedBodyOf ? context.movedFieldsOf?.(entry.id, probed) : undefined;
  const history = deviceHistoryReaderOf(entry, graph, context);
  return fieldVersionsForLocalEdit(history, revision, { ...author, moved, isOfDevice: !deleted });
}

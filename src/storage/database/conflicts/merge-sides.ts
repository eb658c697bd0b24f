/**
 * Packs the conflicting revisions of a document as plain data, and merges them, so that background-resolver.ts can have
 * a worker thread do the merge. Only the merge finds out which ancestors it needs. So it first returns their ids, and
 * is then called again with their contents.
 */

import { decodeRevisionGraph, encodeRevisionGraph } from '../../../core/document/graph/graph-codec.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { ConflictResolution, ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import { resolverOfDocument } from '../../../core/document/merge/document-resolver.ts';
import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import type { RevisionBodyAndAttachments } from '../../../core/document/merge/field-versions.ts';
import { type LeafMergeInput, planLeafMerge } from '../../../core/document/merge/merge-leaves.ts';
import {
  type DocumentHistoryReader,
  pathToAncestorWithFieldVersions,
} from '../../../core/document/merge/traced-field-versions.ts';
import { mergeRuleOfResolver, textMergeFunctions } from '../../../core/document/text/text-merge-rule.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';

/** The sides and their ancestors are in memory together. */
export const mergeContentBytesMax = 64_000_000;

/** Each of them is a read of the store. */
const versionReadsMax = 4_000;
/** Field versions are mostly long strings, which cost little. */
const versionCharactersPerByte = 8;

export interface ConflictMergeRequest {
  /** That of the database. The input of the merge has that of the document. */
  readonly rule: 'merge' | 'text';
  readonly leaves: readonly ResolvableLeaf[];
  /** The ancestors whose contents the merge has asked for. */
  readonly needed: readonly RevisionId[];
  readonly joinsAllSides?: boolean;
}

export interface ConflictMergeInput extends Omit<ConflictMergeRequest, 'needed'> {
  /** See `TextMergeRule`. */
  readonly isOfDocument?: boolean;
  /** Bytes pass to a thread much faster than the objects of a long history. */
  readonly graph: Uint8Array;
  /** Undefined for an ancestor that is not stored. */
  readonly ancestors: ReadonlyMap<RevisionId, RevisionBodyAndAttachments | undefined>;
  readonly fieldVersions: ReadonlyMap<RevisionId, string>;
  readonly rules: FieldRules | undefined;
  /** The times of the leaves and ancestors, under `rules`. */
  readonly times: ReadonlyMap<RevisionId, number | undefined>;
  /** The size of the contents and field versions, and of the walks through the history. */
  readonly bytes: number;
  readonly steps: number;
}

export interface MergeNeedsAncestorsResult {
  readonly kind: 'needs';
  readonly revisions: readonly RevisionId[];
}

/** Undefined when the contents are too large to be held together. */
export function buildConflictMergeInput(
  history: DocumentHistoryReader,
  { needed, ...request }: ConflictMergeRequest,
): ConflictMergeInput | undefined {
  const { graph, rules, timeOf } = history;
  const { leaves } = request;
  const rule = resolverOfDocument(request.rule, leaves);
  const ancestors = new Map<RevisionId, RevisionBodyAndAttachments | undefined>();
  const fieldVersions = new Map<RevisionId, string>();
  const read = new Set<RevisionId>();
  let bytes = leaves.reduce((sum, leaf) => sum + revisionContentBytes(leaf), 0);
  const fieldVersionsOf = (revision: RevisionId) => {
    const text = read.has(revision) || read.size > versionReadsMax ? undefined : history.fieldVersionsOf(revision);
    read.add(revision);
    if (text !== undefined) fieldVersions.set(revision, text);
    bytes += (text?.length ?? 0) / versionCharactersPerByte;
    return fieldVersions.get(revision);
  };
  for (const { revision } of leaves) fieldVersionsOf(revision);
  for (const { deleted, revision } of leaves)
    if (!deleted) pathToAncestorWithFieldVersions({ graph, fieldVersionsOf }, revision);
  for (const revision of needed) {
    const content = history.contentOf(revision);
    fieldVersionsOf(revision);
    bytes += content === undefined ? 0 : revisionContentBytes(content);
    if (bytes > mergeContentBytesMax) return undefined;
    ancestors.set(revision, content && { attachments: content.attachments, body: content.body });
  }
  // Leaves with field versions need no search for their ancestors.
  const isSearched = rule === 'text' || leaves.some(({ revision }) => !fieldVersions.has(revision));
  const steps = graph.nodes.length * (isSearched ? leaves.length : 1);
  const timed = rules === undefined ? [] : [...leaves.map(({ revision }) => revision), ...needed];
  const times = new Map(timed.map((revision) => [revision, timeOf?.(revision)]));
  const isOfDocument = rule !== request.rule;
  return {
    ...request,
    rule,
    isOfDocument,
    ancestors,
    fieldVersions,
    rules,
    times,
    bytes,
    steps,
    graph: encodeRevisionGraph(graph),
  };
}

export function revisionContentBytes({ attachments, body }: RevisionBodyAndAttachments): number {
  return attachments.reduce((sum, { blob, name }) => sum + blob.length + name.length, body.length);
}

export function mergeConflictSides(input: ConflictMergeInput): ConflictResolution | MergeNeedsAncestorsResult {
  const { joinsAllSides = false } = input;
  const merge = withUnpackedHistory(input, (context) => planLeafMerge({ ...context, joinsAllSides }));
  return typeof merge === 'function' ? merge() : merge;
}

/** The result of `work` counts only if it has found every ancestor that it asked for. */
export function withUnpackedHistory<Result>(
  { ancestors, fieldVersions, graph, isOfDocument, leaves, rule, rules, times }: ConflictMergeInput,
  work: (context: LeafMergeInput) => Result,
): Result | MergeNeedsAncestorsResult {
  const contents = new Map([...ancestors, ...leaves.map((leaf) => [leaf.revision, leaf] as const)]);
  const missing = new Set<RevisionId>();
  const history: DocumentHistoryReader = {
    graph: decodeRevisionGraph(graph),
    digest: sha256Digest128,
    fieldVersionsOf: (revision) => fieldVersions.get(revision),
    rules,
    timeOf: (revision) => times.get(revision),
    contentOf: (revision) => {
      if (!contents.has(revision)) missing.add(revision);
      return contents.get(revision);
    },
  };
  const result = work({
    leaves,
    rule: isOfDocument ? { ...textMergeFunctions, isOfDocument } : mergeRuleOfResolver(rule),
    history,
  });
  return missing.size > 0 ? { kind: 'needs', revisions: [...missing] } : result;
}

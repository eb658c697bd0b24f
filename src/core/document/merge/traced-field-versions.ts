/**
 * Finds the per-field version vectors of a revision, for recorded-field-versions.ts and for merges. Revisions
 * from PouchDB, CouchDB and earlier releases come without any, so the contents of their ancestors tell what they
 * changed. Compaction leaves an outline of a content for this (outlines.ts).
 *
 * Nothing is assumed. If the content of a revision from which two branches start is missing, there are no field versions. Another replica
 * may have that content, and then merges.
 */

import { type DigestFunction, generationOf, type RevisionId } from '../graph/revision.ts';
import { findRevisionGraphNode, type RevisionGraph, revisionGraphNodeOf } from '../graph/revision-graph.ts';
import { type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import {
  computeEditFieldVersions,
  type FieldWriteIdAllocator,
  type FieldWriteIdOptions,
} from './edit-field-versions.ts';
import type { FieldRules } from './field-rules.ts';
import {
  createAncestorWritePredicate,
  createSeenWritePredicate,
  decodeFieldVersions,
  type FieldVersions,
  type FieldVersionVector,
  initialFieldVersions,
  mergeableFieldsOf,
  type RevisionBodyAndAttachments,
  type VersionedField,
} from './field-versions.ts';
import { readOutline, withComparableValues } from './outlines.ts';

/** What a replica has of a document. */
export interface DocumentHistoryReader {
  readonly graph: RevisionGraph;
  /** Undefined when the content is not stored. */
  readonly contentOf: (revision: RevisionId) => RevisionBodyAndAttachments | undefined;
  readonly fieldVersionsOf: (revision: RevisionId) => string | undefined;
  readonly digest: DigestFunction;
  /** The revisions exist only for one merge, so a text must not name them as its sources. */
  readonly isSynthetic?: boolean;
  /** The setting `fields` of the database. */
  readonly rules?: FieldRules | undefined;
  /** When an edit was made, by the clocks of the nodes. Undefined when that is not known. Only `rules` need it. */
  readonly timeOf?: ((revision: RevisionId) => number | undefined) | undefined;
}

export interface RevisionWithFieldVersions extends VersionedField<FieldVersions> {
  readonly value: JsonObject;
  readonly isOutline?: boolean;
}

/** The most contents that are compared in a row. */
const pathLengthMax = 8;
const noFields = { _attachments: {} };

export function readStoredFieldVersions(
  { digest, fieldVersionsOf, graph }: DocumentHistoryReader,
  revision: RevisionId,
): FieldVersions | undefined {
  const text = fieldVersionsOf(revision);
  const stored = text === undefined ? undefined : decodeFieldVersions(text);
  if (stored?.outline) {
    // The winner may be the very revision whose field versions are being derived.
    const later = graph.leaves.slice(0, 2).flatMap((leaf) => fieldVersionsOf(leaf.revision) ?? [])[0];
    return withPastOf(stored, later === undefined ? undefined : decodeFieldVersions(later));
  }
  // A first revision needs no stored field versions.
  return stored ?? (generationOf(revision) === 1 ? initialFieldVersions(revision, digest) : undefined);
}

/** An outline lacks the replaced writes. A later revision tells them for each field that nobody has written since. */
function withPastOf<Of extends FieldVersionVector>(outlined: Of, later: FieldVersionVector | undefined): Of {
  if (later === undefined) return outlined;
  const fields = Object.entries(outlined.members ?? {}).map(([name, each]) => [
    name,
    withPastOf(each, ownFieldIfJsonObject(later.members, name) as FieldVersionVector | undefined),
  ]);
  const { past } = later.heads.every(createSeenWritePredicate(outlined.heads)) ? later : outlined;
  return { ...outlined, past, members: outlined.members && Object.fromEntries(fields) };
}

/** A revision as the first one that has field versions. Undefined when neither its content nor its outline is here. */
export function withInitialFieldVersions(
  history: DocumentHistoryReader,
  revision: RevisionId,
): RevisionWithFieldVersions | undefined {
  const { contentOf, digest, graph } = history;
  const content = contentOf(revision);
  const isDeleted = findRevisionGraphNode(graph, revision)?.deleted;
  const fields = isDeleted ? noFields : content && mergeableFieldsOf(content);
  const value = fields ?? readOutline(readStoredFieldVersions(history, revision));
  if (value === undefined) return undefined;
  const descendsFrom = createAncestorWritePredicate(graph, revision, digest);
  return { value, descendsFrom, isOutline: !fields, vector: initialFieldVersions(revision, digest) };
}

/**
 * Leaves out a further parent that is unknown. The revision then counts as the writer of what it took from there.
 * @param own the revision, whose own field versions do not count
 */
export function deriveFromParents(
  parents: readonly [RevisionWithFieldVersions, ...(RevisionWithFieldVersions | undefined)[]],
  [revision, own]: readonly [RevisionId, RevisionWithFieldVersions],
  author: FieldWriteIdOptions,
): RevisionWithFieldVersions {
  const known = parents.filter((each) => each !== undefined);
  const [after, ...before] = withComparableValues([own, ...known], author.digest);
  return { ...own, vector: computeEditFieldVersions(before, revision, after!.value, author) };
}

/** The tree path from a revision back to the nearest one that has field versions. Empty when none is near. */
export function pathToAncestorWithFieldVersions(
  { graph, fieldVersionsOf }: Pick<DocumentHistoryReader, 'graph' | 'fieldVersionsOf'>,
  revision: RevisionId,
): readonly RevisionId[] {
  const path: RevisionId[] = [];
  let contents = 0;
  for (let next: RevisionId | undefined = revision; next && contents <= pathLengthMax;) {
    path.push(next);
    if (generationOf(next) === 1 || fieldVersionsOf(next) !== undefined) return path;
    const node = findRevisionGraphNode(graph, next);
    contents += Number(node?.stored);
    next = node?.parents[0];
  }
  return [];
}

/** A revision with its own field versions, or with those that follow from the nearest ancestor that has some. */
export function deriveFieldVersionsFromAncestors(
  history: DocumentHistoryReader,
  revision: RevisionId,
  runs?: FieldWriteIdAllocator,
): RevisionWithFieldVersions | undefined {
  const { digest, graph, rules } = history;
  const [start, ...later] = pathToAncestorWithFieldVersions(history, revision).toReversed();
  let versioned = start && asStored(history, start);
  let forks: ReadonlySet<RevisionId> | undefined;
  for (const each of later) {
    if (versioned === undefined) break;
    const own = withInitialFieldVersions(history, each);
    if (own === undefined) {
      forks ??= forksOf(graph);
      if (each === revision || forks.has(each)) return undefined;
      continue;
    }
    const [, ...sides] = revisionGraphNodeOf(graph, each).parents;
    const merged = sides.map((side) => asStored(history, side));
    if (merged.includes(undefined)) return undefined;
    versioned = deriveFromParents([versioned, ...merged], [each, own], { digest, rules, runs });
  }
  return versioned;
}

function asStored(history: DocumentHistoryReader, revision: RevisionId): RevisionWithFieldVersions | undefined {
  const own = withInitialFieldVersions(history, revision);
  const fieldVersions = readStoredFieldVersions(history, revision);
  return own && fieldVersions && { ...own, vector: fieldVersions };
}

/** The revisions with several children. */
function forksOf({ nodes }: RevisionGraph): ReadonlySet<RevisionId> {
  const named = new Set<RevisionId>();
  const forks = new Set<RevisionId>();
  for (const parent of nodes.flatMap(({ parents }) => parents)) {
    if (named.has(parent)) forks.add(parent);
    named.add(parent);
  }
  return forks;
}

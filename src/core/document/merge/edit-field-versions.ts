/**
 * Computes the per-field version vectors (field-versions.ts) of a new revision: each field that differs from the
 * parents gets a new write id. Nodes and devices do so for each edit in a database that merges conflicts by field.
 */

import { assert } from '../../errors/errors.ts';
import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import type { FieldPathAndValue } from '../json/field-paths.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { withUntimedRestores } from './declared-moves.ts';
import { fieldValueComparisonKey, survivingFieldValues } from './field-merge.ts';
import {
  buildObjectVersionVector,
  digestOfString,
  emptyVersionVector,
  type FieldVersions,
  type FieldVersionVector,
  type FieldWriteId,
  generationOfWrite,
  isMovedWrite,
  listVersionVectorWriteIds,
  splitFieldWriteId,
  truncateFieldWriteHistory,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
  withMemberVectors,
  writeIdOfRevision,
} from './field-versions.ts';
import {
  linksOfAuthor,
  type MovedFieldOptions,
  withMovesOfUpgrade,
  withRemovalsOfOldFields,
} from './renamed-fields.ts';
import { type DocumentUpgrade, describeUpgrade, vectorAfterUpgrade } from './upgrade-writes.ts';

const runsMax = 20_000;
/** Each write hashes the path of its field. So the hash of a longer path of an object stands for that path. */
const pathLengthMax = 256;

/**
 * The latest write of each run that one process has begun. A run goes on only from that write, so it never forks. This is kept in
 * memory on purpose: a disk that was put back from a copy would go on from an earlier write, and its next one would hide those between.
 */
export class FieldWriteIdAllocator {
  readonly #latest = new Map<string, FieldWriteId>();
  /** This process's edits that end the run of a tally (tallies.ts), and that no edit has continued. */
  readonly #uncontinued = new Set<FieldWriteId>();
  readonly #writer: string;
  #count = 0;

  /** @param writer differs between all processes */
  constructor(writer: string) {
    this.#writer = writer;
  }

  /** The id for a write of the field at `path`, which has seen the writes `seen`. */
  next(path: string, seen: readonly FieldWriteId[], { digest, writeId, replaced }: EditContext): FieldWriteId {
    const all = this.#latest;
    const pathHash = digestOfString(path, digest);
    const canContinue = (run: string | undefined) => {
      const latest = all.get(run + pathHash);
      if (latest === undefined) return false;
      // Generations order a run. A merge copies a write into the other sides of a conflict, whose generations may be lower.
      const isLater = generationOfWrite(writeId) > generationOfWrite(latest);
      return (isLater && seen.includes(latest)) || splitFieldWriteId(latest)[0] === replaced;
    };
    const run =
      seen.map((each) => splitFieldWriteId(each)[1]).find(canContinue) ??
      digestOfString(`${this.#writer} ${this.#count++}`, digest).slice(0, 12);
    const next = `${writeId}~${run}`;
    all.delete(run + pathHash);
    all.set(run + pathHash, next);
    if (all.size > runsMax) all.delete(all.keys().next().value!);
    return next;
  }

  /** The test by which an edit finds the one earlier edit of this process whose runs it continues in tallies. */
  continuationFor(writeId: FieldWriteId): (last: FieldWriteId) => boolean {
    const all = this.#uncontinued;
    let continued: FieldWriteId | undefined;
    all.add(writeId);
    if (all.size > runsMax) all.delete(all.keys().next().value!);
    return (last) => {
      if (continued === undefined && all.delete(last)) continued = last;
      return last === continued;
    };
  }
}

export interface KnownWrite {
  readonly path: readonly string[];
  /** The ancestor that has made it. Undefined for the edit itself. */
  readonly ancestor?: RevisionId;
}

export interface FieldWriteIdOptions extends MovedFieldOptions {
  readonly digest: DigestFunction;
  /** Without runs, all replicas make the same field versions, but remember fewer writes. */
  readonly runs?: FieldWriteIdAllocator | undefined;
  /** A revision that this one takes the place of, and that no other replica has seen. */
  readonly replaces?: RevisionId | undefined;
  /** Another replica may make the same revision, for a repeated request. Both must then give it the same tallies. */
  readonly isRepeatable?: boolean | undefined;
  /** The author may not have heard of the present `fields`. */
  readonly isOfDevice?: boolean | undefined;
  /** The last edit of the document by the author of a repeatable one. The author names each revision for one edit only. */
  readonly follows?: RevisionId | undefined;
  /** The edit gives the document a new shape. Its differences are nobody's changes, and are not counted or dated. */
  readonly isUpgrade?: boolean | undefined;
  /** Only of an upgrade. See upgrade-writes.ts. */
  readonly converted?: readonly FieldPathAndValue[] | undefined;
  /** Writes that the difference from the parent may not show, the oldest first. */
  readonly knownWrites?: readonly KnownWrite[] | undefined;
}

interface EditContext extends FieldWriteIdOptions {
  readonly writeId: FieldWriteId;
  readonly replaced: FieldWriteId | undefined;
  readonly upgraded: DocumentUpgrade | undefined;
  writes: number;
}

/** @param parents at least one, the tree parent first. The origins of the others count as ordinary writes */
export function computeEditFieldVersions(
  parents: readonly VersionedField<FieldVersions>[],
  revision: RevisionId,
  value: JsonObject,
  author: FieldWriteIdOptions,
): FieldVersions {
  const { converted = [], digest, replaces, knownWrites = [] } = author;
  const [treeParent] = parents;
  assert(treeParent, 'only an edit with a parent is compared');
  const { origin } = treeParent.vector;
  const replaced = replaces && writeIdOfRevision(replaces, digest);
  const links = linksOfAuthor(treeParent, value, author);
  const upgraded = author.isUpgrade ? describeUpgrade(treeParent, value, converted, links) : undefined;
  const context = { ...author, writeId: writeIdOfRevision(revision, digest), replaced, upgraded, writes: 0 };
  const fields = subfieldVectorsAfterEdit(parents, value, '', context);
  const sources = parents.map(({ vector }) => vector);
  // The undo of a deletion writes the document itself. Without that write, another deletion would have seen all of it.
  const heads = sources.flatMap((each) => (each.isDeletion === undefined ? each.heads : []));
  const vector = buildObjectVersionVector({ heads: [...new Set(heads)], past: [] }, sources, value, fields);
  const writes = knownWrites.map(({ ancestor = revision, path }) => ({
    path,
    writeId: writeIdOfRevision(ancestor, digest),
  }));
  const edit = { ...treeParent, value, vector: withWrites({ ...treeParent, value, vector }, writes) };
  const linked = upgraded
    ? withMovesOfUpgrade(treeParent, edit, links, digest)
    : withUntimedRestores(treeParent, withRemovalsOfOldFields(parents, edit, links, context), author);
  return { ...linked.vector, origin };
}

interface WriteAtPath {
  readonly path: readonly string[];
  readonly writeId: FieldWriteId;
}

/** Makes each write in turn the last one of its field, of each object on its path, and of all fields inside it. */
function withWrites(object: VersionedField, writes: readonly WriteAtPath[]): FieldVersionVector {
  const byName = new Map<string, WriteAtPath[]>();
  for (const { path, writeId } of writes)
    for (const name of path.length > 0 ? path.slice(0, 1) : versionedFieldNamesOf([object])) {
      if (!byName.has(name)) byName.set(name, []);
      byName.get(name)!.push({ path: path.slice(1), writeId });
    }
  const written = Array.from(
    byName,
    ([name, inner]) =>
      [name, inner.reduce(withLastWrite, withWrites(versionedSubfieldOf(object, name), inner))] as const,
  );
  return withMemberVectors(object.vector, written);
}

function withLastWrite(vector: FieldVersionVector, { writeId }: WriteAtPath): FieldVersionVector {
  const isOther = (each: FieldWriteId) => !each.startsWith(writeId);
  if (!vector.heads.every(isOther)) return vector;
  return {
    ...vector,
    heads: [writeId],
    past: truncateFieldWriteHistory(listVersionVectorWriteIds(vector).filter(isOther)),
  };
}

function subfieldVectorsAfterEdit(
  before: readonly VersionedField[],
  value: unknown,
  path: string,
  context: EditContext,
) {
  const prefix = path.length > pathLengthMax ? digestOfString(path, context.digest) : path;
  return Array.from(versionedFieldNamesOf([...before, { value, vector: emptyVersionVector }]), (name) => {
    const versions = before.map((field) => versionedSubfieldOf(field, name));
    return [
      name,
      vectorAfterEdit(versions, ownFieldIfJsonObject(value, name), prefix + JSON.stringify(name), context),
    ] as const;
  });
}

function vectorAfterEdit(
  before: readonly VersionedField[],
  value: unknown,
  path: string,
  context: EditContext,
): FieldVersionVector {
  if (before.length === 1 && before[0]!.value === value) return before[0]!.vector;
  const { writeId, runs, upgraded, writes } = context;
  // The birth of an object could not tell that its fields are defaults.
  const isNew = !upgraded && isJsonObject(value) && versionedFieldNamesOf(before).size === 0;
  const fields = isNew ? [] : subfieldVectorsAfterEdit(before, value, path, context);
  const [group, contested] = survivingFieldValues(before);
  assert(group, 'a field keeps a value (invariant 1 of field-merge.ts)');
  const isNewWithFields = isNew && Object.keys(value).length > 0;
  const sources = before.map(({ vector }) => vector);
  if (!contested && group.key === fieldValueComparisonKey(value) && context.writes === writes && !isNewWithFields)
    return buildObjectVersionVector(group.vector, sources, value, fields);
  context.writes += 1;
  const seen = sources.flatMap(listVersionVectorWriteIds);
  // The moved removal of an old name guards the value of the new one (contested-moves.ts), also after a person has chosen it.
  const guards = value === undefined ? unseenMovedRemovalsOf(before) : [];
  const vector = upgraded
    ? vectorAfterUpgrade(before[0]!, [path, value], writeId, upgraded)
    : {
        heads: [runs?.next(path, seen, context) ?? writeId, ...guards],
        past: truncateFieldWriteHistory(seen.filter((each) => !guards.includes(each))),
      };
  return isNew ? { ...vector, born: writeId } : buildObjectVersionVector(vector, sources, value, fields);
}

/** The moved writes of the sides that lack a field, as far as no side has replaced them. */
function unseenMovedRemovalsOf(sides: readonly VersionedField[]): FieldWriteId[] {
  const replaced = new Set(sides.flatMap(({ vector }) => vector.past));
  const heads = new Set(sides.flatMap(({ value, vector }) => (value === undefined ? vector.heads : [])));
  return [...heads].filter((head) => isMovedWrite(head) && !replaced.has(head));
}

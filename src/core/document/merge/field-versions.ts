/**
 * Field versions: a version vector for each field of a document, which says which edit wrote the field and which
 * earlier writes it had seen. With them nodes and devices merge two conflicting revisions without their ancestors,
 * which a replica may never have had.
 *
 *     1-a  {a:0, b:0}    born 1-a                                        fields that are not listed are as they were born
 *     2-b  {a:1, b:0}    born 1-a   a: heads 2-b, past 1-a
 *     3-c  {a:2}         born 1-a   a: heads 3-c, past 2-b 1-a           b: heads 3-c, past 1-a        a removal is a write
 *
 * A write inside an object is a write of that object, too. So it meets a removal of the whole object.
 *
 * Field versions travel beside a revision, not in its body. edit-field-versions.ts computes them, traced-field-versions.ts
 * derives those of revisions that came without any, and field-merge.ts compares them.
 */

import { attachmentValuesOf } from '../attachment-values.ts';
import type { AttachmentStub } from '../document.ts';
import { type DigestFunction, generationOf, type RevisionId } from '../graph/revision.ts';
import { findRevisionGraphNode, type RevisionGraph } from '../graph/revision-graph.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { parseStoredJson } from '../json/stored-json.ts';
import type { Tally } from './tallies.ts';
import { stringifyWithTimelessWrites, withoutTimelessWrites } from './unverified-writes.ts';

/**
 * One write: `12-9c65296036~3fa1b2c4d5e6` names its revision, and after `~` its run. Each write of a run has seen the one before it.
 * So the latest write of a run stands for all earlier ones, however many they are.
 */
export type FieldWriteId = string;

export interface FieldVersionVector {
  /** The writes that gave the field its value. There are several when people wrote the same value apart from each other. */
  readonly heads: readonly FieldWriteId[];
  /** Writes that were replaced, the latest first. */
  readonly past: readonly FieldWriteId[];
  /** The write that made this object. */
  readonly born?: FieldWriteId | undefined;
  /** The vectors of an object's fields. The key is part of the stored format. */
  readonly members?: Readonly<Record<string, FieldVersionVector>> | undefined;
  /** Only of a counter or a set. */
  readonly tally?: Tally | undefined;
}

export interface FieldVersions extends FieldVersionVector {
  /** The revision with which the field versions began, unless it is the document's first. See common-origin.ts. */
  readonly origin?: FieldWriteId | undefined;
  /** Whether a tombstone deleted the whole document, or one side of a conflict. Its `heads` name it if its time counts (deletions.ts). */
  readonly isDeletion?: boolean | undefined;
  /** The last revisions of the other branches that had ended when the document was deleted. */
  readonly ends?: readonly RevisionId[] | undefined;
  /** Only of a tombstone: the counters and sets of its parent, as canonical JSON with their vectors (deleted-counts.ts). */
  readonly counts?: (FieldVersionVector & { readonly body: string }) | undefined;
  /** The revision deleted one side of a conflict. These are the writes of the values that no other side had. */
  readonly dropped?: FieldVersionVector | undefined;
  /** Stands in for the content after a compaction; see outlines.ts. */
  readonly outline?: JsonObject | undefined;
  /** The hashes of the content types of the outline's attachments, in their order. */
  readonly outlinedTypes?: readonly string[] | undefined;
  /** See write-times.ts. Exactly the field versions that were recorded under `fields` have this. */
  readonly times?: Readonly<Record<FieldWriteId, number>> | undefined;
  /** Only of a device's edit: a hash of the `fields` that it knew (ruled-revisions.ts). */
  readonly ruledBy?: string | undefined;
}

/** A field as one revision has it. The value of a missing field is undefined. */
export interface VersionedField<Of extends FieldVersionVector = FieldVersionVector> {
  readonly value: unknown;
  readonly vector: Of;
  /** Whether the revision comes from the revision of this write. */
  readonly descendsFrom: (writeId: FieldWriteId) => boolean;
}

export interface RevisionBodyAndAttachments {
  /** A canonical JSON object. */
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentStub[];
}

/** A revision whose field versions would be longer goes without them. */
export const fieldVersionsLengthMax = 65_536;
/** The latest writes stay even if their run has a later one, because two replicas may put one revision into two runs. */
const recentWritesKept = 6;
export const pastWritesMax = 32;
/** The vectors of so many removed fields stay in each object. */
const removedFieldsMax = 250;
export const fieldVersionsDepthMax = 300;
/** Part of the stored format. The writes of an upgrade have runs of their own with these starts. */
const upgradeRunPrefixes = { change: '~_u', default: '~_d' };
/** Part of the stored format. */
const mergedTextRunPrefix = '~_t';
const writeIdPattern = /^\d{1,16}-\w{10}(~\w{12})?$/;

export const emptyVersionVector: FieldVersionVector = { heads: [], past: [] };

export function digestOfString(text: string, digest: DigestFunction): string {
  return digest(new TextEncoder().encode(text));
}

export function writeIdOfRevision(revision: RevisionId, digest: DigestFunction): FieldWriteId {
  // The digests that other systems give their revisions may begin alike.
  return `${generationOf(revision)}-${digestOfString(revision, digest).slice(0, 10)}`;
}

export function splitFieldWriteId(writeId: FieldWriteId): [revision: FieldWriteId, run?: string] {
  return writeId.split('~') as [FieldWriteId, string?];
}

/** A write that gives the document a new shape, and is nobody's edit (upgrade-writes.ts). */
export function asUpgradeWrite(writeId: FieldWriteId, kind: keyof typeof upgradeRunPrefixes): FieldWriteId {
  return writeId + upgradeRunPrefixes[kind] + writeId.slice(-10);
}

/** A write that stands for a merge of texts. It names no revision, and is nobody's edit (text-field-merge.ts). */
export const asMergedTextWrite = (writeId: FieldWriteId) => writeId + mergedTextRunPrefix + writeId.slice(-10);
export const isMergedTextWrite = (writeId: FieldWriteId) => writeId.includes(mergedTextRunPrefix);
export const isDefaultWrite = (writeId: FieldWriteId) => writeId.includes(upgradeRunPrefixes.default);
/** See renamed-fields.ts. */
export const isMovedWrite = (writeId: FieldWriteId) => writeId.includes('-_');
export const isUpgradeWrite = (writeId: FieldWriteId) =>
  isDefaultWrite(writeId) || isMovedWrite(writeId) || writeId.includes(upgradeRunPrefixes.change);

export const generationOfWrite = (writeId: FieldWriteId) => Number.parseInt(writeId, 10);
const latestFirst = (a: FieldWriteId, b: FieldWriteId) =>
  generationOfWrite(b) - generationOfWrite(a) || (a < b ? -1 : Number(a > b));

/** The field versions of a revision that is taken to have written all its fields. */
export function initialFieldVersions(revision: RevisionId, digest: DigestFunction): FieldVersions {
  const born = writeIdOfRevision(revision, digest);
  return { ...emptyVersionVector, born, origin: generationOf(revision) > 1 ? born : undefined };
}

/**
 * Holds the fields `text` and `yjs`. An array is one value, so no merge gives a text the Yjs state of another text. Editors would
 * have to infer the difference, and would replace words while somebody types them.
 */
class TextWithState extends Array<JsonObject> {}

export function isTextWithState(value: unknown): boolean {
  return value instanceof TextWithState;
}

/** The fields of a revision as a merge counts them, with its attachments as one more object. */
export function mergeableFieldsOf(content: RevisionBodyAndAttachments): JsonObject {
  const { yjs, ...fields } = parseRevisionBody(content);
  const { text } = fields;
  const joined = yjs !== undefined && { text: new TextWithState({ ...(text !== undefined && { text }), yjs }) };
  return { ...fields, ...joined, _attachments: attachmentValuesOf(content.attachments) };
}

/** Undoes {@link mergeableFieldsOf}, except that `_attachments` stays. */
export function mergedFieldsToDocument(fields: JsonObject): JsonObject {
  const { text, ...others } = fields;
  return text instanceof TextWithState ? { ...others, ...text[0] } : fields;
}

export function parseRevisionBody({ body }: Pick<RevisionBodyAndAttachments, 'body'>): JsonObject {
  return parseStoredJson(new TextDecoder().decode(body));
}

/** Follows tree parents only: every replica and every client passes these on. */
export function createAncestorWritePredicate(
  graph: RevisionGraph,
  revision: RevisionId,
  digest: DigestFunction,
): VersionedField['descendsFrom'] {
  const ancestors = new Map<number, RevisionId>();
  const writeIds = new Map<RevisionId, FieldWriteId>();
  let next: RevisionId | undefined = revision;
  return (writeId) => {
    for (
      ;
      next && generationOf(next) >= generationOfWrite(writeId);
      next = findRevisionGraphNode(graph, next)?.parents[0]
    )
      ancestors.set(generationOf(next), next);
    const found = ancestors.get(generationOfWrite(writeId));
    if (found !== undefined && !writeIds.has(found)) writeIds.set(found, writeIdOfRevision(found, digest));
    return found !== undefined && writeIds.get(found) === splitFieldWriteId(writeId)[0];
  };
}

export function versionedSubfieldOf(
  { descendsFrom, vector, value: object }: VersionedField,
  name: string,
): VersionedField {
  const value = ownFieldIfJsonObject(object, name);
  const listed = ownFieldIfJsonObject(vector.members, name) as FieldVersionVector | undefined;
  return { value, descendsFrom, vector: listed ?? implicitVector(vector.born, value) };
}

export function versionedFieldNamesOf(objects: readonly Pick<VersionedField, 'vector' | 'value'>[]): Set<string> {
  const names = new Set<string>();
  for (const { vector, value } of objects)
    for (const object of [value, vector.members])
      if (isJsonObject(object)) for (const name of Object.keys(object)) names.add(name);
  return names;
}

export function withMemberVectors(
  vector: FieldVersionVector,
  members: readonly (readonly [name: string, FieldVersionVector])[],
): FieldVersionVector {
  return members.length > 0 ? { ...vector, members: { ...vector.members, ...Object.fromEntries(members) } } : vector;
}

function implicitVector(born: FieldWriteId | undefined, value: unknown): FieldVersionVector {
  if (born === undefined) return emptyVersionVector;
  if (value === undefined) return { heads: [], past: [born] };
  return { heads: [born], past: [], born: isJsonObject(value) ? born : undefined };
}

/** Tells whether a write is among these, or earlier in the run of one of them. */
export function createSeenWritePredicate(writeIds: readonly FieldWriteId[]): (writeId: FieldWriteId) => boolean {
  const generations = new Map<string | undefined, number>();
  for (const writeId of writeIds)
    for (const part of splitFieldWriteId(writeId))
      generations.set(part, Math.max(generations.get(part) ?? 0, generationOfWrite(writeId)));
  return (writeId) => splitFieldWriteId(writeId).some((part) => generations.get(part)! >= generationOfWrite(writeId));
}

/** The history of a value that all of `kept` have, and that has taken the place of `replaced`. */
export function mergeVersionVectors(
  kept: readonly FieldVersionVector[],
  replaced: readonly FieldVersionVector[],
): FieldVersionVector {
  if (kept.length === 1 && replaced.length === 0) return kept[0]!;
  const all = [...new Set(kept.flatMap(({ heads }) => heads))].sort(latestFirst);
  const earlier = [...kept.flatMap(({ past }) => past), ...replaced.flatMap(listVersionVectorWriteIds)];
  const isReplaced = createSeenWritePredicate(earlier);
  const latest = firstOfRuns(all);
  const live = all.filter((writeId) => latest.has(writeId) && !isReplaced(writeId));
  // Only vectors that contradict each other leave no head.
  const heads = new Set(live.length > 0 ? live : all);
  return {
    heads: [...heads],
    past: truncateFieldWriteHistory([...all, ...earlier].filter((writeId) => !heads.has(writeId))),
  };
}

export function listVersionVectorWriteIds({ heads, past }: FieldVersionVector): readonly FieldWriteId[] {
  return [...heads, ...past];
}

/** A vector, and those of all fields inside it. */
export function listNestedVersionVectors(vector: FieldVersionVector): FieldVersionVector[] {
  return [vector, ...Object.values(vector.members ?? {}).flatMap(listNestedVersionVectors)];
}

export function truncateFieldWriteHistory(past: readonly FieldWriteId[]): readonly FieldWriteId[] {
  const sorted = [...new Set(past)].sort(latestFirst);
  const latest = firstOfRuns(sorted);
  return sorted.filter((writeId, at) => latest.has(writeId) || at < recentWritesKept).slice(0, pastWritesMax);
}

/** The first write of each run. A write without a run is a run of its own. */
function firstOfRuns(writes: readonly FieldWriteId[]): ReadonlySet<FieldWriteId> {
  const byRun = new Map<string, FieldWriteId>();
  for (const write of writes.toReversed()) byRun.set(splitFieldWriteId(write)[1] ?? write, write);
  return new Set(byRun.values());
}

/**
 * Lists the vectors of an object's fields, except those that follow from its birth and those of the oldest removals.
 * @param sources the vectors of the object in the revisions that it comes from
 */
export function buildObjectVersionVector(
  { heads, past }: FieldVersionVector,
  sources: readonly FieldVersionVector[],
  value: unknown,
  fields: readonly (readonly [name: string, vector: FieldVersionVector])[],
): FieldVersionVector {
  const born = isJsonObject(value) ? sources.find((vector) => vector.born)?.born : undefined;
  const listed = fields.filter(
    ([name, vector]) => !isSame(vector, implicitVector(born, ownFieldIfJsonObject(value, name))),
  );
  const lastWrite = ([name, vector]: (typeof fields)[number]) => `${vector.heads[0] ?? 0} ${name}`;
  let capacityLeft = removedFieldsMax;
  const kept = listed
    .sort((a, b) => latestFirst(lastWrite(a), lastWrite(b)))
    .filter(([name, vector]) => {
      if (ownFieldIfJsonObject(value, name) !== undefined) return true;
      const fits = capacityLeft > 0;
      capacityLeft -= sizeOf(vector);
      return fits;
    });
  return { heads, past, born, members: kept.length > 0 ? Object.fromEntries(kept) : undefined };
}

function isSame(vector: FieldVersionVector, { born, heads, past }: FieldVersionVector): boolean {
  const isPlain = !vector.members && !vector.tally;
  return isPlain && vector.born === born && `${vector.heads} ${vector.past}` === `${heads} ${past}`;
}

function sizeOf({ members = {} }: FieldVersionVector): number {
  return Object.values(members).reduce((sum, vector) => sum + sizeOf(vector), 1);
}

export function encodeFieldVersions(fieldVersions: FieldVersions): string | undefined {
  const text = fieldVersions.times ? stringifyWithTimelessWrites(fieldVersions) : JSON.stringify(fieldVersions);
  return text.length > fieldVersionsLengthMax ? undefined : text;
}

/** A write with a time in the future would win against all others until then. Without a time it makes a conflict. */
export function withoutFutureTimes(text: string, latestMs: number): string {
  const all = Object.entries(decodeFieldVersions(text)?.times ?? {});
  const kept = all.filter(([, ms]) => typeof ms === 'number' && ms <= latestMs);
  return kept.length < all.length ? JSON.stringify({ ...JSON.parse(text), times: Object.fromEntries(kept) }) : text;
}

/** Malformed field versions, which any device may send, count as none. */
export function decodeFieldVersions(text: string): FieldVersions | undefined {
  try {
    const fieldVersions: unknown = JSON.parse(text);
    return isFieldVersions(fieldVersions, fieldVersionsDepthMax)
      ? withoutTimelessWrites(fieldVersions, text)
      : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

function isFieldVersions(value: unknown, depthLeft: number): value is FieldVersions {
  if (!isJsonObject(value) || depthLeft < 0) return false;
  const { born, counts, dropped, ends = [], heads, members: fields = {}, origin, past } = value;
  const areWriteIds = (list: unknown) =>
    Array.isArray(list) && list.every((writeId) => typeof writeId === 'string' && writeIdPattern.test(writeId));
  return (
    [heads, past, [born, origin].filter((writeId) => writeId !== undefined)].every(areWriteIds) &&
    [counts, dropped].every((each) => each === undefined || isFieldVersions(each, depthLeft - 1)) &&
    Array.isArray(ends) &&
    ends.every((revision) => typeof revision === 'string') &&
    isJsonObject(fields) &&
    Object.values(fields).every((field) => isFieldVersions(field, depthLeft - 1))
  );
}

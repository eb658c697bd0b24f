/**
 * Marks say which edit wrote each member of a document, and which earlier writes of that member it had seen. They are a version
 * vector for each member. So two revisions can be merged without their ancestors, which a replica may never have had.
 *
 *     1-a  {a:0, b:0}    born 1-a                                        members that are not listed are as they were born
 *     2-b  {a:1, b:0}    born 1-a   a: heads 2-b, past 1-a
 *     3-c  {a:2}         born 1-a   a: heads 3-c, past 2-b 1-a           b: heads 3-c, past 1-a        a removal is a write
 *
 * A write inside an object is a write of that object, too. So it meets a removal of the whole object.
 *
 * Marks travel beside a revision, and not in its body. edit-marks.ts makes them, traced-marks.ts finds those of revisions
 * that came without any, and joined-members.ts compares them.
 */

import type { AttachmentStub } from '../document.ts';
import { type Digest, generationOf, type Revision } from '../graph/revision.ts';
import { nodeOf, type RevisionGraph } from '../graph/revision-graph.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { readStoredJson } from '../json/stored-json.ts';

/**
 * One write: `12-9c65296036~3fa1b2c4d5e6` names its revision, and after `~` its run. Each write of a run has seen the one before it.
 * So the latest mark of a run stands for all earlier ones, however many they are.
 */
export type Mark = string;

export interface Marks {
  /** The writes that gave the member its value. There are several when people wrote the same value apart from each other. */
  readonly heads: readonly Mark[];
  /** Writes that were replaced, the latest first. */
  readonly past: readonly Mark[];
  /** The write that made this object. */
  readonly born?: Mark | undefined;
  readonly members?: Readonly<Record<string, Marks>> | undefined;
}

export interface DocumentMarks extends Marks {
  /** The revision with which the marks began, unless it is the document's first. Marks of two origins cannot be compared. */
  readonly origin?: Mark | undefined;
  /** The revision deleted the whole document, and not one side of a conflict. */
  readonly isDeletion?: boolean | undefined;
  /** The revision deleted one side of a conflict. These are the writes of the values that no other side had. */
  readonly dropped?: Marks | undefined;
  /** Stands in for the content after a compaction; see traced-marks.ts. */
  readonly outline?: JsonObject | undefined;
}

/** A member as one revision has it. The value of a missing member is undefined. */
export interface Member<Of extends Marks = Marks> {
  readonly value: unknown;
  readonly marks: Of;
  /** Whether the revision comes from the revision of this mark. */
  readonly descendsFrom: (mark: Mark) => boolean;
}

export interface Content {
  /** A canonical JSON object. */
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentStub[];
}

/** A revision whose marks would be longer goes without them. */
export const marksLengthMax = 65_536;
/** The latest marks stay even if their run has a later one, because two replicas may put one revision into two runs. */
const recentMarks = 6;
const pastMarksMax = 32;
/** The marks of so many removed members stay in each object. */
const removedMax = 250;
const depthMax = 300;
const markPattern = /^\d{1,16}-\w{10}(~\w{12})?$/;

export const noMarks: Marks = { heads: [], past: [] };

export function hashOf(text: string, digest: Digest): string {
  return digest(new TextEncoder().encode(text));
}

export function markOf(revision: Revision, digest: Digest): Mark {
  // The digests that other systems give their revisions may begin alike.
  return `${generationOf(revision)}-${hashOf(revision, digest).slice(0, 10)}`;
}

export function partsOf(mark: Mark): [revision: Mark, run?: string] {
  return mark.split('~') as [Mark, string?];
}

const ageOf = (mark: Mark) => Number.parseInt(mark, 10);
const latestFirst = (a: Mark, b: Mark) => ageOf(b) - ageOf(a) || (a < b ? -1 : Number(a > b));

/** The marks of a revision that is taken to have written all its members. */
export function firstMarks(revision: Revision, digest: Digest): DocumentMarks {
  const born = markOf(revision, digest);
  return { ...noMarks, born, origin: generationOf(revision) > 1 ? born : undefined };
}

/**
 * Holds the members `text` and `yjs`. An array is one value, so no merge gives a text the state of another text. Editors would
 * have to guess the difference, and would replace words while somebody types them.
 */
class TextWithState extends Array<JsonObject> {}

/** The members of a revision as marks count them, with its attachments as one more object. */
export function membersOf(content: Content): JsonObject {
  const { yjs, ...members } = bodyIn(content);
  const { text } = members;
  const joined = yjs !== undefined && {
    text: new TextWithState({ ...(text !== undefined && { text }), yjs }),
  };
  const blobs = content.attachments.map(({ blob, name }) => [name, blob]);
  return { ...members, ...joined, _attachments: Object.fromEntries(blobs) };
}

/** Undoes {@link membersOf}, except that `_attachments` stays. */
export function documentOf(members: JsonObject): JsonObject {
  const { text, ...others } = members;
  return text instanceof TextWithState ? { ...others, ...text[0] } : members;
}

export function bodyIn({ body }: Pick<Content, 'body'>): JsonObject {
  return readStoredJson(new TextDecoder().decode(body));
}

/** Follows tree parents only: every replica and every client passes these on. */
export function lineOf(graph: RevisionGraph, revision: Revision, digest: Digest): Member['descendsFrom'] {
  const line = new Map<number, Revision>();
  let next: Revision | undefined = revision;
  return (mark) => {
    for (; next && generationOf(next) >= ageOf(mark); next = nodeOf(graph, next)?.parents[0])
      line.set(generationOf(next), next);
    const found = line.get(ageOf(mark));
    return found !== undefined && markOf(found, digest) === partsOf(mark)[0];
  };
}

export function valueIn(object: unknown, name: string): unknown {
  return isJsonObject(object) && Object.hasOwn(object, name) ? object[name] : undefined;
}

export function memberOf({ descendsFrom, marks, value: object }: Member, name: string): Member {
  const value = valueIn(object, name);
  const listed = valueIn(marks.members, name) as Marks | undefined;
  return { value, descendsFrom, marks: listed ?? unlistedMarks(marks.born, value) };
}

/** The names of the members that any of these objects has or had. */
export function namesIn(objects: readonly Pick<Member, 'marks' | 'value'>[]): Set<string> {
  const names = new Set<string>();
  for (const { marks, value } of objects)
    for (const object of [value, marks.members])
      if (isJsonObject(object)) for (const name of Object.keys(object)) names.add(name);
  return names;
}

function unlistedMarks(born: Mark | undefined, value: unknown): Marks {
  if (born === undefined) return noMarks;
  if (value === undefined) return { heads: [], past: [born] };
  return { heads: [born], past: [], born: isJsonObject(value) ? born : undefined };
}

/** Tells whether a write is among these, or earlier in the run of one of them. */
export function coverOf(marks: readonly Mark[]): (mark: Mark) => boolean {
  const ages = new Map<string | undefined, number>();
  for (const mark of marks)
    for (const part of partsOf(mark)) ages.set(part, Math.max(ages.get(part) ?? 0, ageOf(mark)));
  return (mark) => partsOf(mark).some((part) => ages.get(part)! >= ageOf(mark));
}

/** The history of a value that all of `kept` have, and that has taken the place of `replaced`. */
export function joinedMarks(kept: readonly Marks[], replaced: readonly Marks[]): Marks {
  if (kept.length === 1 && replaced.length === 0) return kept[0]!;
  const all = [...new Set(kept.flatMap(({ heads }) => heads))].sort(latestFirst);
  const earlier = [...kept.flatMap(({ past }) => past), ...replaced.flatMap(everyMark)];
  const isReplaced = coverOf(earlier);
  const latest = firstOfRuns(all);
  const live = all.filter((mark) => latest.has(mark) && !isReplaced(mark));
  // Only marks that contradict each other leave no head.
  const heads = new Set(live.length > 0 ? live : all);
  return { heads: [...heads], past: shortened([...all, ...earlier].filter((mark) => !heads.has(mark))) };
}

export function everyMark({ heads, past }: Marks): readonly Mark[] {
  return [...heads, ...past];
}

export function shortened(past: readonly Mark[]): readonly Mark[] {
  const sorted = [...new Set(past)].sort(latestFirst);
  const latest = firstOfRuns(sorted);
  return sorted.filter((mark, at) => latest.has(mark) || at < recentMarks).slice(0, pastMarksMax);
}

/** The first write of each run. A write without a run is a run of its own. */
function firstOfRuns(writes: readonly Mark[]): ReadonlySet<Mark> {
  const byRun = new Map<string, Mark>();
  for (const write of writes.toReversed()) byRun.set(partsOf(write)[1] ?? write, write);
  return new Set(byRun.values());
}

/**
 * Lists the marks of an object's members, except those that follow from its birth and those of the oldest removals.
 * @param sources the marks of the object in the revisions that it comes from
 */
export function withMembers(
  { heads, past }: Marks,
  sources: readonly Marks[],
  value: unknown,
  members: readonly (readonly [name: string, marks: Marks])[],
): Marks {
  const born = isJsonObject(value) ? sources.find((marks) => marks.born)?.born : undefined;
  const listed = members.filter(([name, marks]) => !isSame(marks, unlistedMarks(born, valueIn(value, name))));
  const lastWrite = ([name, marks]: (typeof members)[number]) => `${marks.heads[0] ?? 0} ${name}`;
  let room = removedMax;
  const kept = listed
    .sort((a, b) => latestFirst(lastWrite(a), lastWrite(b)))
    .filter(([name, marks]) => {
      if (valueIn(value, name) !== undefined) return true;
      const fits = room > 0;
      room -= sizeOf(marks);
      return fits;
    });
  return { heads, past, born, members: kept.length > 0 ? Object.fromEntries(kept) : undefined };
}

function isSame(marks: Marks, { born, heads, past }: Marks): boolean {
  return !marks.members && marks.born === born && `${marks.heads} ${marks.past}` === `${heads} ${past}`;
}

function sizeOf({ members = {} }: Marks): number {
  return Object.values(members).reduce((sum, marks) => sum + sizeOf(marks), 1);
}

export function writeMarks(marks: DocumentMarks): string | undefined {
  const text = JSON.stringify(marks);
  return text.length > marksLengthMax ? undefined : text;
}

/** Malformed marks, which any device may send, count as none. */
export function readMarks(text: string): DocumentMarks | undefined {
  try {
    const marks: unknown = JSON.parse(text);
    return areMarks(marks, depthMax) ? marks : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

function areMarks(value: unknown, depthLeft: number): value is DocumentMarks {
  if (!isJsonObject(value) || depthLeft < 0) return false;
  const { born, dropped, heads, members = {}, origin, past } = value;
  const areSound = (list: unknown) =>
    Array.isArray(list) && list.every((mark) => typeof mark === 'string' && markPattern.test(mark));
  return (
    [heads, past, [born, origin].filter((mark) => mark !== undefined)].every(areSound) &&
    (dropped === undefined || areMarks(dropped, depthLeft - 1)) &&
    isJsonObject(members) &&
    Object.values(members).every((member) => areMarks(member, depthLeft - 1))
  );
}

/** Makes the marks of a revision (marks.ts) by comparing it with its parents. Each member that differs gets a new write. */

import type { Digest, Revision } from '../graph/revision.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { keyOf, liveGroups } from './joined-members.ts';
import {
  type DocumentMarks,
  everyMark,
  hashOf,
  type Mark,
  type Marks,
  type Member,
  markOf,
  memberOf,
  namesIn,
  noMarks,
  partsOf,
  shortened,
  valueIn,
  withMembers,
} from './marks.ts';

const runsMax = 20_000;
/** Each write hashes the path of its field. So the hash of a longer path of an object stands for that path. */
const pathLengthMax = 256;

/**
 * The latest write of each run that one process has begun. A run goes on only from that write, so it never forks. This is kept in
 * memory on purpose: a disk that was put back from a copy would go on from an earlier write, and its next one would hide those between.
 */
export class Runs {
  readonly #latest = new Map<string, Mark>();
  readonly #writer: string;
  #count = 0;

  /** @param writer differs between all processes */
  constructor(writer: string) {
    this.#writer = writer;
  }

  /** The mark for a write of the member at `path`, which has seen the writes `seen`. */
  next(path: string, seen: readonly Mark[], { digest, mark, replaced }: Writing): Mark {
    const all = this.#latest;
    const place = hashOf(path, digest);
    const goesOn = (run: string | undefined) => {
      const latest = all.get(run + place);
      if (latest === undefined) return false;
      // Generations order a run. A merge copies a write into the other sides of a conflict, whose generations may be lower.
      const isLater = Number.parseInt(mark, 10) > Number.parseInt(latest, 10);
      return (isLater && seen.includes(latest)) || partsOf(latest)[0] === replaced;
    };
    const run =
      seen.map((each) => partsOf(each)[1]).find(goesOn) ??
      hashOf(`${this.#writer} ${this.#count++}`, digest).slice(0, 12);
    const next = `${mark}~${run}`;
    all.delete(run + place);
    all.set(run + place, next);
    if (all.size > runsMax) all.delete(all.keys().next().value!);
    return next;
  }
}

export interface Author {
  readonly digest: Digest;
  /** Without runs, all replicas make the same marks, but remember fewer writes. */
  readonly runs?: Runs | undefined;
  /** A revision that this one takes the place of, and that no other replica has seen. */
  readonly replaces?: Revision | undefined;
}

interface Writing extends Author {
  readonly mark: Mark;
  readonly replaced: Mark | undefined;
  writes: number;
}

/** @param parents at least one, the tree parent first */
export function marksOfEdit(
  parents: readonly Member<DocumentMarks>[],
  revision: Revision,
  value: JsonObject,
  author: Author,
): DocumentMarks {
  const { digest, replaces } = author;
  const replaced = replaces && markOf(replaces, digest);
  const writing = { ...author, mark: markOf(revision, digest), replaced, writes: 0 };
  const members = writtenMembers(parents, value, '', writing);
  const sources = parents.map(({ marks }) => marks);
  return { ...withMembers(noMarks, sources, value, members), origin: sources[0]!.origin };
}

function writtenMembers(before: readonly Member[], value: unknown, path: string, writing: Writing) {
  const prefix = path.length > pathLengthMax ? hashOf(path, writing.digest) : path;
  return Array.from(namesIn([...before, { value, marks: noMarks }]), (name) => {
    const versions = before.map((member) => memberOf(member, name));
    return [name, written(versions, valueIn(value, name), prefix + JSON.stringify(name), writing)] as const;
  });
}

function written(before: readonly Member[], value: unknown, path: string, writing: Writing): Marks {
  if (before.length === 1 && before[0]!.value === value) return before[0]!.marks;
  const { mark, runs, writes } = writing;
  const isNew = isJsonObject(value) && namesIn(before).size === 0;
  const members = isNew ? [] : writtenMembers(before, value, path, writing);
  const [group, contested] = liveGroups(before);
  const isFilled = isNew && Object.keys(value).length > 0;
  const sources = before.map(({ marks }) => marks);
  if (!contested && group!.key === keyOf(value) && writing.writes === writes && !isFilled)
    return withMembers(group!.marks, sources, value, members);
  writing.writes += 1;
  const seen = sources.flatMap(everyMark);
  const marks = { heads: [runs?.next(path, seen, writing) ?? mark], past: shortened(seen) };
  return isNew ? { ...marks, born: mark } : withMembers(marks, sources, value, members);
}

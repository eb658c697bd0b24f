/**
 * The text of `Tercet-Position` and `Tercet-After`: marks, separated by commas. Each stands for data that a client has seen.
 *
 *     4-100                     the cluster's log through index 100, of term 4
 *     5f1c09aa.p.88aa…:42       of database 5f1c09aa…, the feed 88aa… through place 42
 *     5f1c09aa.e.88aa…:310      that feed through entry 310 of its region's log: a write is acknowledged before it has a place
 *     5f1c09aa.h.n1+n1+n3:17…   n1 said at the time 17… that each of n1 and n3 holds the data
 *
 * Of two marks that are equal up to the colon, the one with the greater number includes the other. Clients rely on that.
 */

export interface FeedMark {
  readonly kind: 'place' | 'entry';
  /** The incarnation of a replica, which the nodes of a region share. */
  readonly feed: string;
  readonly through: number;
  /** Tells the place from the same one in a directory that was put back. The text of a mark leaves it out. */
  readonly chapter?: string | undefined;
}

export interface HoldersMark {
  readonly kind: 'holders';
  readonly nodes: readonly string[];
}

export type Mark = FeedMark | HoldersMark;

export interface SentMarks {
  readonly inLog: readonly { readonly term: number; readonly index: number }[];
  readonly marks: readonly Mark[];
}

/** The database of marks, and the node that gives them out. Its `stamp` grows with each call. */
export interface Issuer {
  readonly database: string;
  readonly node: string;
  readonly stamp: () => number;
}

const partsMax = 256;
const holdersMarksMax = 4;
const inLogPattern = /^(\d{1,15})-(\d{1,15})$/;
const markPattern = /^(\w{1,8})\.([peh])\.([\w.+-]+):(\d{1,15})$/;

/** Leaves out the marks of other databases, such as a deleted one of the same name. Undefined: the text is malformed. */
export function parseMarks(text: string, database?: string): SentMarks | undefined {
  const parts = text.split(',').map((part) => part.trim());
  if (parts.length > partsMax) return undefined;
  const inLog = [];
  const marks: Mark[] = [];
  for (const part of parts) {
    const [, term, index] = inLogPattern.exec(part) ?? [];
    const [, of, letter, name, number] = markPattern.exec(part) ?? [];
    if (term !== undefined) inLog.push({ term: Number(term), index: Number(index) });
    else if (name === undefined) return undefined;
    else if (of !== database) continue;
    else if (letter === 'h') marks.push({ kind: 'holders', nodes: name.split('+').slice(1) });
    else marks.push({ kind: letter === 'p' ? 'place' : 'entry', feed: name, through: Number(number) });
  }
  return { inLog, marks: strongest(marks) };
}

export function formatMarks(marks: readonly Mark[], issuer: Issuer): string {
  if (marks.length === 1) return formatMark(marks[0]!, issuer);
  return fewer(strongest(marks), issuer.node)
    .map((mark) => formatMark(mark, issuer))
    .join();
}

function formatMark(mark: Mark, { database, node, stamp }: Issuer): string {
  return mark.kind === 'holders'
    ? `${database}.h.${node}+${mark.nodes.toSorted().join('+')}:${stamp()}`
    : `${database}.${mark.kind[0]}.${mark.feed}:${mark.through}`;
}

function strongest(marks: readonly Mark[]): readonly Mark[] {
  let kept: readonly Mark[] = [];
  for (const mark of marks) {
    if (kept.some((other) => includes(other, mark))) continue;
    kept = [...kept.filter((other) => !includes(mark, other)), mark];
  }
  return kept;
}

/** Whether a node that has reached the first mark has reached the second one, too. */
function includes(one: Mark, other: Mark): boolean {
  if (one.kind === 'holders') return other.kind === 'holders' && one.nodes.every((node) => other.nodes.includes(node));
  return other.kind === one.kind && other.feed === one.feed && other.through <= one.through;
}

/** Many replicas form very many quorums. The nodes that several quorums have in common hold the data of all of them. */
function fewer(marks: readonly Mark[], node: string): readonly Mark[] {
  const quorums = marks.flatMap((mark) => (mark.kind === 'holders' && mark.nodes.includes(node) ? [mark.nodes] : []));
  if (quorums.length <= holdersMarksMax) return marks;
  const nodes = quorums.reduce((common, quorum) => common.filter((each) => quorum.includes(each)));
  return strongest([{ kind: 'holders', nodes }, ...marks]);
}

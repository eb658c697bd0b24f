/**
 * Joins the members of several revisions by their marks (marks.ts). A value stays unless all its writes have been seen by writes of
 * other values. If several values stay, the member is contested, and each revision goes on with its own one.
 *
 *     {a:1, b:0, c:1}   wrote a and c      →   {a:1, b:1, c:1}
 *     {a:0, b:1, c:2}   wrote b and c      →   {a:1, b:1, c:2}
 *
 * Objects are joined member by member. Every other value, including an array, counts as one value.
 */

import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject } from '../json/json-values.ts';
import {
  coverOf,
  everyMark,
  joinedMarks,
  type Mark,
  type Marks,
  type Member,
  memberOf,
  namesIn,
  noMarks,
  partsOf,
  valueIn,
  withMembers,
} from './marks.ts';

/** The revisions in which a member has one value. All objects count as one value. */
export interface Group {
  readonly key: string;
  readonly members: readonly Member[];
  readonly marks: Marks;
}

type Joined = Pick<Member, 'marks' | 'value'>;
/** Stands for a revision, whose members all share this function. */
type Holder = Member['descendsFrom'];
/** The member for one revision. Its contested values are added to `shown`. */
type Choice = (holder: Holder, shown: Set<unknown>) => Joined;

export function keyOf(value: unknown): string {
  if (value === undefined) return '';
  return isJsonObject(value) ? '{' : canonicalStoredJson(value);
}

/**
 * The values that stay, at least one, in the order of the members.
 * @param dropped writes whose side a person has deleted. They lose to a value that they are in conflict with
 */
export function liveGroups(members: readonly Member[], dropped: readonly Marks[] = []): readonly Group[] {
  const byKey = new Map<string, Member[]>();
  for (const member of members) {
    const key = keyOf(member.value);
    if (!byKey.has(key)) byKey.set(key, []);
    byKey.get(key)!.push(member);
  }
  const groups = Array.from(byKey, ([key, members]) => {
    const vectors = members.map(({ marks }) => marks);
    return { key, members, marks: joinedMarks(vectors, []) };
  });
  if (groups.length === 1) return groups;
  const views = groups.map((group) => ({ group, heads: group.marks.heads, knows: knowledgeOf(group) }));
  const stays = ({ heads, knows }: (typeof views)[number]) => {
    // A value that was replaced itself replaces nothing. So marks that contradict each other make a conflict.
    const newer = views.filter((other) => other.heads.length === 0 || !other.heads.every(knows));
    // A member without heads was never there, or its removal is forgotten.
    if (heads.length === 0) return views.every((other) => other.heads.every(knows));
    return heads.some((head) => !newer.some((other) => other.knows(head)));
  };
  const unseen = views.filter(stays).map(({ group }) => group);
  if (unseen.length === 0) return groups;
  const isDropped = coverOf(dropped.flatMap(({ heads }) => heads));
  const chosen = unseen.filter(({ marks }) => !marks.heads.every(isDropped));
  const live = chosen.length > 0 ? chosen : unseen;
  const replaced = groups.filter((group) => !live.includes(group)).map(({ marks }) => marks);
  return live.map((group) => ({ ...group, marks: joinedMarks([group.marks], replaced) }));
}

/** Marks keep only the latest writes. The history of the revision tells of older ones. */
function knowledgeOf({ marks, members }: Omit<Group, 'key'>): (mark: Mark) => boolean {
  const covers = coverOf(everyMark(marks));
  return (mark) => covers(mark) || members.some(({ descendsFrom }) => descendsFrom(mark));
}

/** The writes of those values of a side that none of the other sides has. Undefined when there are none. */
export function ownWrites(side: Member, others: readonly unknown[]): Marks | undefined {
  const alike = others.filter((other) => keyOf(other) === keyOf(side.value));
  if (alike.length === 0) return { ...noMarks, heads: side.marks.heads };
  const members = [...namesIn([side])].flatMap((name) => {
    const values = alike.map((other) => valueIn(other, name));
    const marks = ownWrites(memberOf(side, name), values);
    return marks ? [[name, marks]] : [];
  });
  return members.length > 0 ? { ...noMarks, members: Object.fromEntries(members) } : undefined;
}

/**
 * The writes that `other` shows and none of `members` has seen. Undefined when there are none. They come without their runs, in which
 * replicas may differ.
 */
export function unseenWrites(members: readonly Member[], other: Joined): Marks | undefined {
  const knowers = members.map((member) => knowledgeOf({ marks: member.marks, members: [member] }));
  const unseen = other.marks.heads.filter((head) => !knowers.some((knows) => knows(head)));
  const inner = [...namesIn([other])].flatMap((name) => {
    const versions = members.map((member) => memberOf(member, name));
    const marks = unseenWrites(versions, memberOf({ ...members[0]!, ...other }, name));
    return marks ? [[name, marks]] : [];
  });
  if (unseen.length + inner.length === 0) return undefined;
  return { ...noMarks, heads: unseen.map((head) => partsOf(head)[0]), members: Object.fromEntries(inner) };
}

export interface JoinedSide extends Joined {
  /** The places of the documents that become this side, the first of them first. */
  readonly places: number[];
}

/**
 * The sides that stay of some documents. A document goes into the first side that has all its contested values. If it needs several
 * of the first `sidesMax` for that, it goes into none: to a replica without marks, that side would seem to have replaced the others.
 *
 * Five documents, the best first, come from {a:0, b:0, c:0}. Each has written the fields that are not 0, so `a` and `b` are contested:
 *
 *     0  {a:1, b:1, c:0}    becomes the side {a:1, b:1, c:5}
 *     1  {a:2, b:2, c:0}    becomes the side {a:2, b:2, c:5}
 *     2  {a:2, b:0, c:0}    goes into the second side, which has its a:2
 *     3  {a:0, b:0, c:5}    has no contested value, so it goes into the first side
 *     4  {a:1, b:2, c:0}    goes into none: its a:1 is in the first side, and its b:2 in the second
 *
 * The result has these two sides, with the places [0, 3] and [1, 2].
 * @param ownValues for each document one more value that must stay, such as a text that could not be merged
 */
export function joinDocuments(
  documents: readonly Member[],
  ownValues: readonly unknown[],
  { dropped, sidesMax }: { readonly dropped: readonly Marks[]; readonly sidesMax: number },
): readonly JoinedSide[] {
  const held = new Map(documents.map(({ descendsFrom }, at) => [descendsFrom, [ownValues[at]]]));
  const choose = choiceOf(documents, dropped, held);
  const sides: (JoinedSide & { readonly shown: Set<unknown> })[] = [];
  for (const [at, { descendsFrom }] of documents.entries()) {
    const values = held.get(descendsFrom)!;
    const side = sides.find(({ shown }) => values.every((value) => shown.has(value)));
    const isShown = (value: unknown) => sides.slice(0, sidesMax).some(({ shown }) => shown.has(value));
    const shown = new Set([ownValues[at]]);
    if (side) side.places.push(at);
    else if (!values.every(isShown)) sides.push({ ...choose(descendsFrom, shown), shown, places: [at] });
  }
  return sides;
}

/** Gets the contested values of each revision. */
type Contested = ReadonlyMap<Holder, unknown[]>;

function choiceOf(members: readonly Member[], dropped: readonly Marks[], held: Contested): Choice {
  const groups = liveGroups(members, dropped);
  const choices = groups.map((group) => [group, choiceInGroup(group, dropped, held)] as const);
  if (choices.length === 1) return choices[0]![1];
  const own = new Map<Holder, Choice>();
  for (const [group, choice] of choices)
    for (const { descendsFrom } of group.members) {
      held.get(descendsFrom)!.push(choice);
      own.set(descendsFrom, choice);
    }
  return (holder, shown) => {
    // A side that showed another value than that of its ancestor would seem to have replaced it.
    const choice = own.get(holder) ?? (choices.find(([{ marks }]) => marks.heads.some(holder)) ?? choices[0]!)[1];
    return choice(holder, shown.add(choice));
  };
}

function choiceInGroup({ key, marks, members }: Group, dropped: readonly Marks[], held: Contested): Choice {
  const inner = Array.from(namesIn(members), (name) => {
    const versions = members.map((member) => memberOf(member, name));
    const below = dropped.flatMap((each) => (valueIn(each.members, name) as Marks | undefined) ?? []);
    return [name, choiceOf(versions, below, held)] as const;
  });
  const sources = members.map((member) => member.marks);
  return (holder, shown) => {
    const chosen = inner.map(([name, choice]) => [name, choice(holder, shown)] as const);
    const values = chosen.flatMap(([name, { value }]) => (value === undefined ? [] : [[name, value]]));
    const value = key === '{' ? Object.fromEntries(values) : members[0]!.value;
    const listed = chosen.map(([name, member]) => [name, member.marks] as const);
    return { value, marks: withMembers(marks, sources, value, listed) };
  };
}

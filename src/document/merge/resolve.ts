/**
 * Settles conflicts without a central decision, by pure functions of a document's leaves. Every replica that knows the
 * same leaves makes the same merge revision, byte for byte, so it does not matter which replica settles first.
 *
 *     leaves           last-write-wins (stamps)       merge (from their common ancestor {"n":1,"m":1})
 *     {"n":2,"m":1}    10.0.n1                        one changed n,
 *     {"n":1,"m":5}    12.0.n2  ← later               the other changed m
 *     merge revision   {"n":1,"m":5}                  {"n":2,"m":5}
 *
 * The merge has all leaves that it settles as parents, so it supersedes them everywhere and leaves no tombstones behind.
 * Replicas that settle different leaves at the same time make merges that conflict with each other. These are settled
 * like any other leaves, and one merge is left once every replica knows all of them.
 *
 * Last-write-wins includes tombstones: a deletion that is later than every concurrent edit wins. The merge rule does
 * not: when one side deletes and another edits, the edit stays, as without any rule. The merge rule gives up when a
 * field was changed to different values, or when the ancestor's body is no longer stored. The conflict then stays for a
 * person to settle.
 *
 * The text rule does the same, but merges the member `text` character by character: see merged-text.ts.
 */

import type { AttachmentStub } from '../document.ts';
import {
  compareRevisions,
  type Digest,
  deriveRevision,
  generationMax,
  generationOf,
  type Revision,
} from '../graph/revision.ts';
import type { RevisionGraph } from '../graph/revision-graph.ts';
import { compareLeaves } from '../graph/winner.ts';
import { canonicalJson } from '../json/canonical-json.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { readStoredJson } from '../json/stored-json.ts';
import { authorOf, compareStamps, type Stamp } from '../stamp.ts';
import type { Ancestry } from '../text/merged-text.ts';
import type { TextRule } from '../text/text-rule.ts';

export type ResolverRule = 'last-write-wins' | 'merge' | 'text';
export type Rule = Exclude<ResolverRule, 'text'> | TextRule;

export interface ResolvableLeaf {
  readonly revision: Revision;
  readonly deleted: boolean;
  /** A canonical JSON object. */
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentStub[];
  readonly stamp: Stamp | undefined;
}

export interface MergeRevision extends ResolvableLeaf {
  /** The tree parent first. */
  readonly parents: readonly Revision[];
}

export type Resolution =
  /** There is no conflict. */
  | { readonly kind: 'settled' }
  /** The rule cannot settle the conflict, so the leaves stay. */
  | { readonly kind: 'kept' }
  | { readonly kind: 'merged'; readonly revision: MergeRevision };

/** The common ancestor of the live leaves: none, one that is no longer stored, or a known revision. */
export type MergeBase = (
  | { readonly kind: 'none' }
  | { readonly kind: 'lost' }
  | { readonly kind: 'known'; readonly body: Uint8Array; readonly attachments: readonly AttachmentStub[] }
) & {
  /** Reads all nearest common ancestors, which only texts need. */
  readonly ancestry?: () => Ancestry;
};

/**
 * There is no need for a limit: parsed bodies were within it when they arrived, and a merge nests no deeper than its
 * leaves.
 */
const depthMax = Number.MAX_SAFE_INTEGER;
const absent = Symbol('absent');
const decoder = new TextDecoder();
const encoder = new TextEncoder();

/** @param leaves all leaves of the graph, including tombstones, in any order */
export function resolve(
  rule: Rule,
  { leaves, base }: { readonly leaves: readonly ResolvableLeaf[]; readonly base: MergeBase },
  digest: Digest,
): Resolution {
  const ordered = leaves.toSorted(compareLeaves);
  const live = ordered.filter((leaf) => !leaf.deleted);
  return rule === 'last-write-wins'
    ? resolveByTime(ordered, live, digest)
    : resolveByMerge(live, { base, digest, text: rule === 'merge' ? undefined : rule });
}

export type Settlement =
  | Resolution
  /** All leaves have the same content as the best one. These others can be ended. */
  | { readonly kind: 'ended'; readonly revisions: readonly Revision[] };

/**
 * Settles live leaves in a database in which every node does this by itself, with the leaves that it knows. Two nodes may merge
 * different leaves at the same moment, and then receive each other's merges. This ends, because no new revision is made when all
 * leaves have the same content. Then the best leaf stays, which is the same one on every node, and the others are ended.
 *
 *     n1  A, B → M1     n2  B, C → M2     n3  A, C → M3          each receives another node's merge
 *     M1, M2 → N1       M2, M3 → N2       M3, M1 → N3            all three have the content of A, B and C together
 *     N1, N2, N3: the best one stays
 *
 * Times count only when every leaf has one that is the same on all nodes. Otherwise the best leaf wins, as without any rule.
 */
export function settleLeaves(
  rule: Rule,
  { base, leaves }: { readonly leaves: readonly ResolvableLeaf[]; readonly base: MergeBase },
  digest: Digest,
): Settlement {
  const [best, ...others] = leaves.toSorted(compareLeaves);
  if (best === undefined || others.length === 0) return { kind: 'settled' };
  const isSame = (leaf: ResolvableLeaf) =>
    typeof rule === 'string' ? saysTheSame(leaf, best) : saysTheSameText(leaf, best, rule);
  if (others.every(isSame)) return { kind: 'ended', revisions: others.map(({ revision }) => revision) };
  const isTimed = leaves.every(({ stamp }) => stamp !== undefined && !authorOf(stamp).isBringer);
  const timed = isTimed ? leaves : leaves.map((leaf) => ({ ...leaf, stamp: undefined }));
  return resolve(rule, { leaves: timed, base }, digest);
}

function saysTheSame(a: ResolvableLeaf, b: ResolvableLeaf): boolean {
  return isEqual(a.body, b.body) && namedBlobs(a) === namedBlobs(b);
}

/** Nodes may write the same text with its edits in other bytes, when their releases of Yjs differ. */
function saysTheSameText(a: ResolvableLeaf, b: ResolvableLeaf, { areEqualTexts }: TextRule): boolean {
  if (namedBlobs(a) !== namedBlobs(b)) return false;
  return isEqual(a.body, b.body) || areEqualTexts(parsed(a.body), parsed(b.body));
}

function namedBlobs({ attachments }: ResolvableLeaf): string {
  return JSON.stringify(attachments.map(({ blob, name }) => [name, blob]).toSorted());
}

/** The latest revision from which all of these come. {@link MergeBase} is made from it. */
export function commonAncestor(
  graph: RevisionGraph,
  revisions: readonly Revision[],
): Revision | 'none' | 'stemmed' {
  // One pass from the newest revision to the oldest. Each side has a bit, which a revision hands on to its parents.
  const reached = new Map<Revision, bigint>();
  const reach = (revision: Revision, sides: bigint) =>
    reached.set(revision, (reached.get(revision) ?? 0n) | sides);
  let all = 0n;
  for (const revision of revisions) {
    reach(revision, all + 1n);
    all = 2n * all + 1n;
  }
  for (const { parents, revision } of graph.nodes) {
    const sides = reached.get(revision);
    if (sides === all) return revision;
    if (sides === undefined) continue;
    // A revision stays in the map if the history before it is not known.
    if (parents.length > 0 || generationOf(revision) === 1) reached.delete(revision);
    for (const parent of parents) reach(parent, sides);
  }
  return reached.size > 0 ? 'stemmed' : 'none';
}

function resolveByTime(
  ordered: readonly ResolvableLeaf[],
  live: readonly ResolvableLeaf[],
  digest: Digest,
): Resolution {
  const [latest] = ordered.toSorted(
    (a, b) => compareTimes(b.stamp, a.stamp) || compareRevisions(b.revision, a.revision),
  );
  if (latest === undefined || live.length === 0) return { kind: 'settled' };
  if (live.length === 1 && !latest.deleted) return { kind: 'settled' };
  // Tombstones that lost stay leaves. They are older than the merge, so they will lose again.
  const settled = latest.deleted ? [...live, latest] : live;
  return merged(settled, latest, latest.stamp, digest);
}

interface MergeSources {
  readonly base: MergeBase;
  readonly digest: Digest;
  readonly text: TextRule | undefined;
}

function resolveByMerge(live: readonly ResolvableLeaf[], sources: MergeSources): Resolution {
  const { base, digest } = sources;
  if (live.length < 2) return { kind: 'settled' };
  const body = mergedBody(live, sources);
  const attachments = mergedAttachments(live, base);
  if (body === 'conflict' || attachments === 'conflict') return { kind: 'kept' };
  const stamps = live.map((leaf) => leaf.stamp).toSorted((a, b) => compareTimes(b, a));
  return merged(live, { deleted: false, body, attachments }, stamps[0], digest);
}

function merged(
  settled: readonly ResolvableLeaf[],
  { deleted, body, attachments }: Pick<ResolvableLeaf, 'deleted' | 'body' | 'attachments'>,
  stamp: Stamp | undefined,
  digest: Digest,
): Resolution {
  // The tree parent must be one generation before its child, so that paths are consistent. A winning tombstone may be
  // the tree parent.
  const parents = settled.map((leaf) => leaf.revision).sort((a, b) => generationOf(b) - generationOf(a));
  // A revision of the last generation cannot have a child. Only a malicious replicator can make such a revision.
  if (parents.some((parent) => generationOf(parent) >= generationMax)) return { kind: 'kept' };
  const attachmentDigests = attachments.map(({ name, blob }) => [name, blob] as const);
  const revision = deriveRevision({ parents, deleted, body, attachmentDigests }, digest);
  return { kind: 'merged', revision: { revision, parents, deleted, body, attachments, stamp } };
}

function mergedBody(
  live: readonly ResolvableLeaf[],
  { base, digest, text }: MergeSources,
): Uint8Array | 'conflict' {
  const first = live[0]!.body;
  if (live.every(({ body }) => isEqual(body, first))) return first;
  const bodies = live.map(({ body }) => parsed(body));
  const before = base.kind === 'known' ? parsed(base.body) : {};
  const isText = text !== undefined && bodies.every(text.hasTextOrNone);
  const texts = isText
    ? text.mergedText(
        bodies,
        before,
        digest,
        ancestryIn(base),
        live.map(({ revision }) => revision),
      )
    : {};
  if (texts === 'conflict') return 'conflict';
  const [others, ancestor] = isText
    ? [bodies.map(text.withoutText), text.withoutText(before)]
    : [bodies, before];
  // Sides that differ in their texts only need no ancestor.
  const isSame = new Set(others.map((members) => canonicalJson(members, depthMax))).size === 1;
  if (base.kind === 'lost' && !isSame) return 'conflict';
  const fields = isSame ? others[0]! : mergedFields(ancestor, others);
  return fields === 'conflict'
    ? 'conflict'
    : encoder.encode(canonicalJson({ ...fields, ...texts }, depthMax));
}

export function ancestryIn(base: MergeBase): Ancestry | undefined {
  if (base.ancestry !== undefined) return base.ancestry();
  return base.kind === 'lost' ? { bodies: [], isComplete: false } : undefined;
}

/** Merges objects member by member. Every other value, including an array, counts as one value. */
function mergedFields(base: JsonObject, versions: readonly JsonObject[]): JsonObject | 'conflict' {
  const names = new Set([base, ...versions].flatMap(Object.keys));
  const members: [string, unknown][] = [];
  for (const name of names) {
    const value = mergedValue(
      memberOf(base, name),
      versions.map((version) => memberOf(version, name)),
    );
    if (value === 'conflict') return 'conflict';
    if (value.of !== absent) members.push([name, value.of]);
  }
  return Object.fromEntries(members);
}

function mergedValue(base: unknown, versions: readonly unknown[]): { readonly of: unknown } | 'conflict' {
  const before = textOf(base);
  const changed = new Map(versions.map((version) => [textOf(version), version] as const));
  changed.delete(before);
  if (changed.size === 0) return { of: base };
  const [value] = changed.values();
  if (changed.size === 1) return { of: value };
  const objects = versions.filter(isJsonObject);
  if (objects.length < versions.length || !(base === absent || isJsonObject(base))) return 'conflict';
  const fields = mergedFields(isJsonObject(base) ? base : {}, objects);
  return fields === 'conflict' ? 'conflict' : { of: fields };
}

/** Merges attachments like fields, by name. Attachments with the same name and content are equal. */
function mergedAttachments(
  live: readonly ResolvableLeaf[],
  base: MergeBase,
): readonly AttachmentStub[] | 'conflict' {
  const stubs = new Map<string, AttachmentStub>();
  // The best leaf's stubs come last, so they are kept when several have the same content.
  const all = [
    ...(base.kind === 'known' ? base.attachments : []),
    ...live.toReversed().flatMap((leaf) => leaf.attachments),
  ];
  for (const stub of all) stubs.set(`${stub.name}\n${stub.blob}`, stub);
  const byName = (list: readonly AttachmentStub[]): JsonObject =>
    Object.fromEntries(list.map(({ name, blob }) => [name, blob]));
  const versions = live.map((leaf) => byName(leaf.attachments));
  const isSame = new Set(versions.map((version) => canonicalJson(version, depthMax))).size === 1;
  if (base.kind === 'lost' && !isSame) return 'conflict';
  const names = isSame
    ? versions[0]!
    : mergedFields(base.kind === 'known' ? byName(base.attachments) : {}, versions);
  if (names === 'conflict') return 'conflict';
  return Object.keys(names)
    .toSorted()
    .map((name) => stubs.get(`${name}\n${String(names[name])}`)!);
}

/** Revisions without a stamp come before all others. */
function compareTimes(a: Stamp | undefined, b: Stamp | undefined): number {
  if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined);
  return compareStamps(a, b);
}

/** A revision and all its ancestors that the graph has. */
export function lineageOf({ nodes }: RevisionGraph, revision: Revision): ReadonlySet<Revision> {
  const wanted = new Set([revision]);
  const known = new Set<Revision>();
  for (const node of nodes) {
    if (!wanted.has(node.revision)) continue;
    known.add(node.revision);
    for (const parent of node.parents) wanted.add(parent);
  }
  return known;
}

function memberOf(object: JsonObject, name: string): unknown {
  return Object.hasOwn(object, name) ? object[name] : absent;
}

function textOf(value: unknown): string | undefined {
  return value === absent ? undefined : canonicalJson(value, depthMax);
}

function parsed(body: Uint8Array): JsonObject {
  return readStoredJson(decoder.decode(body));
}

function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  return at === a.length && at === b.length;
}

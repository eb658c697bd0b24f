import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { conflictingLeavesOf } from '../../../../test/support/short-revisions.ts';
import { sha256Digest128 } from '../../runtime/digest.ts';
import { findCommonAncestorRevision } from '../graph/ancestors.ts';
import { deriveRevisionId, type RevisionId } from '../graph/revision.ts';
import { addRevision, emptyRevisionGraph, type RevisionGraph, unionRevisionGraphs } from '../graph/revision-graph.ts';
import type { HlcStamp } from '../hlc-stamp.ts';
import { mergeRuleOfResolver } from '../text/text-merge-rule.ts';
import type { ConflictResolverName, ResolvableLeaf } from './conflict-resolution.ts';
import type { RevisionBodyAndAttachments } from './field-versions.ts';
import { mergeByLastWriteWins } from './last-write-wins.ts';
import { mergeConflictingLeaves } from './merge-leaves.ts';

const bytes = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const text = (body: Uint8Array) => new TextDecoder().decode(body);
const at = (ms: number): HlcStamp => ({ ms, counter: 0, node: 'n1' });

function leaf(revision: string, value: unknown, changes: Partial<ResolvableLeaf> = {}): ResolvableLeaf {
  const body = bytes(value);
  return { revision: revision as RevisionId, deleted: false, body, attachments: [], stamp: undefined, ...changes };
}

function attachment(name: string, blob: string) {
  return { name, blob, contentType: 'text/plain', length: 1, digest: `md5-${blob}`, revpos: 1 };
}

function resolveIn(
  rule: ConflictResolverName,
  leaves: readonly ResolvableLeaf[],
  graph: RevisionGraph,
  contentOf: (revision: RevisionId) => RevisionBodyAndAttachments | undefined,
) {
  if (rule === 'last-write-wins') return mergeByLastWriteWins(leaves, sha256Digest128, graph);
  const history = { graph, contentOf, fieldVersionsOf: () => undefined, digest: sha256Digest128 };
  return mergeConflictingLeaves({ rule: mergeRuleOfResolver(rule), leaves, history, joinsAllSides: true });
}

/** Resolves leaves without field versions, whose only ancestor has the content `base`. */
function resolve(rule: ConflictResolverName, leaves: readonly ResolvableLeaf[], base?: RevisionBodyAndAttachments) {
  const root = '1-root' as RevisionId;
  let graph = emptyRevisionGraph;
  for (const { deleted, revision } of [leaf(root, {}), ...leaves]) {
    const parents = revision.startsWith('1-') ? [] : [root];
    graph = addRevision(graph, { revision, parents, deleted, stored: true }).graph;
  }
  return resolveIn(rule, leaves, graph, (wanted) => leaves.find(({ revision }) => revision === wanted) ?? base);
}

const known = (
  value: unknown,
  attachments: readonly ReturnType<typeof attachment>[] = [],
): RevisionBodyAndAttachments => ({ body: bytes(value), attachments });

describe('last write wins', () => {
  it('takes the body with the latest stamp, and has all live leaves as parents', () => {
    const leaves = [leaf('2-a', { n: 1 }, { stamp: at(5) }), leaf('2-b', { n: 2 }, { stamp: at(3) })];
    const resolution = resolve('last-write-wins', leaves);
    expect(resolution).toMatchObject({ kind: 'merged', revision: { parents: ['2-b', '2-a'], stamp: at(5) } });
    expect(resolution.kind === 'merged' && text(resolution.revision.body)).toBe('{"n":1}');
  });

  it('makes the leaf of the highest generation the tree parent, a tombstone too', () => {
    const leaves = [
      leaf('2-a', { n: 1 }, { stamp: at(5) }),
      leaf('4-b', {}, { stamp: at(9), deleted: true }),
      leaf('4-a', {}, { stamp: at(3) }),
    ];
    const resolution = resolve('last-write-wins', leaves);
    expect(resolution).toMatchObject({ revision: { parents: ['4-a', '4-b', '2-a'], deleted: true } });
    expect(resolve('last-write-wins', leaves.slice(0, 2))).toMatchObject({ revision: { parents: ['4-b', '2-a'] } });
  });

  it('orders equal stamps by content, and keeps a side without a stamp', () => {
    const [a, b] = [leaf('2-a', 'a', { stamp: at(5) }), leaf('2-b', 'b', { stamp: at(5) })];
    expect(resolve('last-write-wins', [a, b])).toMatchObject({ revision: { body: b.body } });
    expect(resolve('last-write-wins', [a, { ...b, stamp: undefined }])).toEqual({ kind: 'kept' });
  });

  it('keeps a side without a stamp that has only corrected the type of an attachment', () => {
    const file = attachment('photo', 'x');
    const corrected = leaf('2-a', {}, { attachments: [{ ...file, contentType: 'image/png' }] });
    expect(resolve('last-write-wins', [corrected, leaf('2-b', {}, { attachments: [file] })])).toEqual({ kind: 'kept' });
  });

  it('lets a later deletion win, and an earlier one lose without a trace', () => {
    const live = leaf('2-a', {}, { stamp: at(5) });
    const tombstone = (ms: number) => leaf('2-b', {}, { deleted: true, stamp: at(ms) });
    expect(resolve('last-write-wins', [live, tombstone(4)])).toEqual({ kind: 'settled' });
    expect(resolve('last-write-wins', [live, tombstone(6)])).toMatchObject({
      kind: 'merged',
      revision: { deleted: true, parents: ['2-a', '2-b'] },
    });
    expect(resolve('last-write-wins', [tombstone(6)])).toEqual({ kind: 'settled' });
  });
});

describe('merge', () => {
  const left = leaf('2-a', { m: 1, n: 2, o: { x: 1 } });
  const right = leaf('2-b', { n: 1, o: { x: 1, y: 2 } });

  it('takes every change that only one side made, removals and nested ones too', () => {
    const resolution = resolve('merge', [left, right], known({ n: 1, m: 1, o: { x: 1 } }));
    expect(resolution.kind === 'merged' && text(resolution.revision.body)).toBe('{"n":2,"o":{"x":1,"y":2}}');
  });

  it('keeps the conflict where both changed one value', () => {
    expect(resolve('merge', [leaf('2-a', { n: 2 }), leaf('2-b', { n: 1 })], known({ n: 0 }))).toEqual({ kind: 'kept' });
    expect(resolve('merge', [leaf('2-a', { l: [1] }), leaf('2-b', { l: [2] })], known({ l: [] })).kind).toBe('kept');
    expect(resolve('merge', [leaf('2-a', { l: {} }), leaf('2-b', { l: 2 })], known({ l: 1 })).kind).toBe('kept');
  });

  it('keeps the conflict where the ancestor is lost, unless all say the same', () => {
    expect(resolve('merge', [left, right])).toEqual({ kind: 'kept' });
    const same = resolve('merge', [left, { ...left, revision: '3-c' as RevisionId }]);
    expect(same).toMatchObject({ kind: 'merged', revision: { body: left.body } });
  });

  it('takes both sides of documents that have nothing in common', () => {
    const resolution = resolve('merge', [leaf('1-a', { a: 1, __proto__x: 1 }), leaf('1-b', { b: 2 })]);
    expect(resolution.kind === 'merged' && text(resolution.revision.body)).toBe('{"__proto__x":1,"a":1,"b":2}');
  });

  it('merges attachments by name', () => {
    const [one, two, other] = [attachment('a', '1'), attachment('b', '2'), attachment('a', '3')];
    const sides = [leaf('2-a', {}, { attachments: [one, two] }), leaf('2-b', {}, { attachments: [other] })];
    expect(resolve('merge', sides, known({}, [one]))).toMatchObject({
      revision: { attachments: [other, { ...two, revpos: 3 }] },
    });
    expect(resolve('merge', sides, known({}))).toMatchObject({
      revision: { attachments: [other, { name: 'b' }] },
      further: [{ attachments: [one, two] }],
    });
    expect(resolve('merge', sides)).toEqual({ kind: 'kept' });
  });

  it('keeps the corrected type of an attachment', () => {
    const first = attachment('a', '1');
    const sides = [
      leaf('2-a', {}, { attachments: [{ ...first, contentType: 'text/csv', revpos: 2 }] }),
      leaf('2-b', { n: 1 }, { attachments: [first] }),
    ];
    expect(resolve('merge', sides, known({}, [first]))).toMatchObject({
      revision: { attachments: [{ contentType: 'text/csv' }] },
    });
  });

  it('makes no child of the last generation there is', () => {
    const last = [`${2 ** 53 - 1}-a`, `${2 ** 53 - 1}-b`].map((revision) => leaf(revision, {}));
    expect(resolve('merge', last)).toEqual({ kind: 'kept' });
  });

  it('leaves a deletion beside an edit alone', () => {
    expect(resolve('merge', [left, { ...right, deleted: true }], known({}))).toEqual({ kind: 'settled' });
  });
});

describe('the common ancestor', () => {
  const node = (revision: string, ...parents: string[]) => ({
    revision: revision as RevisionId,
    parents: parents as RevisionId[],
    deleted: false,
    stored: true,
  });
  const graph = (...nodes: readonly ReturnType<typeof node>[]) =>
    nodes.reduce((grown, one) => addRevision(grown, one).graph, emptyRevisionGraph);
  const of = (grown: RevisionGraph) =>
    findCommonAncestorRevision(
      grown,
      grown.leaves.map((one) => one.revision),
    );

  it('is the last revision that all leaves come from', () => {
    expect(of(graph(node('1-a'), node('2-b', '1-a'), node('3-c', '2-b'), node('3-d', '2-b')))).toBe('2-b');
    expect(
      of(graph(node('1-a'), node('2-b', '1-a'), node('2-c', '1-a'), node('3-d', '2-b', '2-c'), node('3-e', '2-c'))),
    ).toBe('2-c');
  });

  it('is none for documents made apart, and stemmed where history is missing', () => {
    expect(of(graph(node('1-a'), node('1-b')))).toBe('none');
    expect(of(graph(node('3-a'), node('3-b')))).toBe('stemmed');
    expect(of(graph(node('3-a', '2-x'), node('1-b')))).toBe('stemmed');
  });
});

/** A replica that resolves its conflicts when it is told to. */
class Replica {
  graph = emptyRevisionGraph;
  readonly revisions = new Map<RevisionId, ResolvableLeaf>();
  readonly rule: ConflictResolverName;

  constructor(rule: ConflictResolverName) {
    this.rule = rule;
  }

  add(revision: ResolvableLeaf, parents: readonly RevisionId[]): void {
    this.revisions.set(revision.revision, revision);
    const { deleted } = revision;
    this.graph = addRevision(this.graph, { revision: revision.revision, parents, deleted, stored: true }).graph;
  }

  resolve(): void {
    const leaves = this.graph.leaves.map((one) => this.revisions.get(one.revision)!);
    const resolution = resolveIn(this.rule, leaves, this.graph, (revision) => this.revisions.get(revision));
    if (resolution.kind !== 'merged') return;
    for (const made of [resolution.revision, ...(resolution.further ?? [])]) this.add(made, made.parents);
  }

  exchange(other: Replica): void {
    const all = [...this.revisions, ...other.revisions];
    for (const replica of [this, other]) {
      for (const [revision, content] of all) replica.revisions.set(revision, content);
    }
    this.graph = unionRevisionGraphs(this.graph, other.graph);
    other.graph = this.graph;
    this.resolve();
    other.resolve();
  }
}

const edits = fc.uniqueArray(
  fc.record({ field: fc.constantFrom('a', 'b', 'c', 'd'), value: fc.nat(3), ms: fc.nat(4), deleted: fc.nat(5) }),
  { minLength: 1, maxLength: 5, selector: ({ field, value, deleted }) => `${field} ${value} ${deleted === 0}` },
);
const happenings = fc.array(
  fc.oneof(
    fc.record({ kind: fc.constant('hear' as const), replica: fc.nat(2), edit: fc.nat(4) }),
    fc.record({ kind: fc.constant('settle' as const), replica: fc.nat(2) }),
    fc.record({ kind: fc.constant('exchange' as const), replica: fc.nat(2), other: fc.nat(2) }),
  ),
  { maxLength: 25 },
);

describe.each<ConflictResolverName>(['last-write-wins', 'merge'])('replicas that resolve by %s', (rule) => {
  const root = leaf('1-root', { a: 0, b: 0 }, { stamp: at(0) });

  function leavesOfEdits(list: readonly { field: string; value: number; ms: number; deleted: number }[]) {
    return list.map(({ field, value, ms, deleted }) => {
      const body = bytes(deleted === 0 ? {} : { a: 0, b: 0, [field]: value });
      const content = { parents: [root.revision], deleted: deleted === 0, body, attachmentDigests: [] };
      const revision = deriveRevisionId(content, sha256Digest128);
      return { revision, deleted: deleted === 0, body, attachments: [], stamp: at(ms) };
    });
  }

  it('end equal, whatever they heard of in which order and whenever they resolved', async () => {
    await fc.assert(
      fc.property(edits, happenings, (list, events) => {
        const leaves = leavesOfEdits(list);
        const replicas = [0, 1, 2].map(() => new Replica(rule));
        for (const replica of replicas) replica.add(root, []);
        for (const event of events) {
          const replica = replicas[event.replica]!;
          if (event.kind === 'hear') replica.add(leaves[event.edit % leaves.length]!, [root.revision]);
          else if (event.kind === 'settle') replica.resolve();
          else replica.exchange(replicas[event.other]!);
        }
        for (const one of leaves) replicas[0]!.add(one, [root.revision]);
        // Each replica learns everything from the next one twice: first the leaves, then the merges that were made of them.
        for (let round = 0; round < 6; round += 1) replicas[round % 3]!.exchange(replicas[(round + 1) % 3]!);
        const [first, ...others] = replicas.map((replica) => replica.graph.leaves.map((one) => one.revision));
        for (const other of others) expect(other).toEqual(first);
        if (rule === 'last-write-wins') expect(conflictingLeavesOf(replicas[0]!.graph)).toEqual([]);
      }),
    );
  });
});

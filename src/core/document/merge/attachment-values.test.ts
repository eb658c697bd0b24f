import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import type { RevisionId } from '../graph/revision.ts';
import { revisionPathOf } from '../graph/revision-path.ts';
import type { JsonObject } from '../json/json-values.ts';
import { reviewPushedRevision } from './pushed-revision.ts';

const who = fc.nat(2);
const kind = fc.constantFrom('type', 'pouchType', 'field', 'field', 'contested', 'copy', 'copy', 'copy', 'compact');
const steps = fc.array(fc.tuple(kind, who, who), { maxLength: 24, size: 'max' });
const photoOf = (file: string) => ({ _attachments: { photo: file } });
const typeOf = (replica: MergingTestReplica, side: RevisionId) => replica.contentOf(side)!.attachments[0]!.contentType;
const pouchDbOf = (replica: MergingTestReplica) => new MergingTestReplica({ keepsFieldVersions: false }).pull(replica);

it('shows exactly the types that nobody has replaced, and gives each revision one type', async () => {
  const property = fc.property(steps, (story) => {
    const nodes = Array.from({ length: 3 }, () => {
      const replica = new MergingTestReplica();
      replica.put(photoOf('milk;first'));
      // The model: the types that the replica has heard of, each with those that it has replaced.
      return { replica, known: new Map([['first', new Set<string>()]]) };
    });
    const typesOfRevisions = new Map<RevisionId, string>();
    for (const [step, [kind, at, from]] of story.entries()) {
      const { known, replica } = nodes[at]!;
      const latest = () => [...known.keys()].filter((type) => ![...known.values()].some((seen) => seen.has(type)));
      if (kind === 'compact') replica.compact();
      else if (kind === 'copy') {
        replica.pull(nodes[from]!.replica);
        for (const [type, seen] of nodes[from]!.known) known.set(type, seen);
      } else {
        const author = kind === 'pouchType' ? pouchDbOf(replica) : replica;
        const rank = from % replica.live.length;
        const [side, fields] = [replica.live[rank]!, replica.sides[rank]];
        const isOfType = kind === 'type' || kind === 'pouchType';
        const rivals = latest().filter((type) => type !== typeOf(replica, side));
        if (isOfType) known.set(`type${step}`, new Set([...known.keys()].filter((type) => !rivals.includes(type))));
        const edit = isOfType ? photoOf(`milk;type${step}`) : { [kind === 'contested' ? kind : `field${at}`]: step };
        author.put({ ...fields, ...edit }, [side]);
        replica.pull(author);
      }
      const { live } = replica.resolveConflicts();
      expect(new Set(live.map((side) => typeOf(replica, side)))).toEqual(new Set(latest()));
      for (const side of live) {
        expect(typesOfRevisions.get(side) ?? typeOf(replica, side)).toBe(typeOf(replica, side));
        typesOfRevisions.set(side, typeOf(replica, side));
      }
    }
  });
  await fc.assert(property, { numRuns: sizeOfRun(100, 3_000) });
}, 600_000);

it('gives sides without field versions different ids when they take different types', () => {
  const idsAfter = (type: string) => {
    const replica = new MergingTestReplica({ keepsFieldVersions: false });
    const first = replica.put({ note: 0 });
    replica.put({ note: 1 });
    replica.put({ note: 2, ...photoOf(`milk;${type}`) }, [first]);
    expect(replica.resolveConflicts().sides).toMatchObject([photoOf(`milk;${type}`), photoOf(`milk;${type}`)]);
    return replica.live;
  };
  expect(new Set([...idsAfter('png'), ...idsAfter('jpeg')]).size).toBe(4);
});

/** A node whose first revision is compacted. */
function compactedNode(next: JsonObject, isOfEarlierRelease: boolean) {
  const node = new MergingTestReplica();
  const parent = node.put(photoOf('milk;first'));
  const [pouchDb, device] = [pouchDbOf(node), new MergingTestReplica().pull(node)];
  node.put(next);
  const { fieldVersionsOf } = node.compact();
  const asStored = (revision: RevisionId) =>
    isOfEarlierRelease ? fieldVersionsOf(revision)?.replace(/,"outlinedTypes":\[.*?\]/, '') : fieldVersionsOf(revision);
  return { device, parent, pouchDb, node: Object.assign(node, { fieldVersionsOf: asStored }) };
}

it('stores the outline that 0.6.0 makes and reads', () => {
  const { node, parent } = compactedNode({}, false);
  expect(JSON.parse(node.fieldVersionsOf(parent)!).outline).toEqual({ _attachments: { photo: '60698afeec' } });
});

it('shows a validation function a change of the content, although a leaf has the new content too', () => {
  const { device, node, parent } = compactedNode(photoOf('soy;png'), false);
  const review = reviewOf(device.change(photoOf('soy;first')), parent, node);
  expect(review).toMatchObject({ base: { attachments: [{ length: 0 }] } });
});

describe.each([false, true])('after a compaction (by 0.6.0: %s)', (isOfEarlierRelease) => {
  it("takes PouchDB's unchanged file for no write", () => {
    const { node, pouchDb } = compactedNode(photoOf('soy;first'), isOfEarlierRelease);
    const { sides } = node.pull(pouchDb.change({ note: 1 })).resolveConflicts();
    expect(sides).toEqual([{ note: 1, ...photoOf('soy;first') }]);
  });

  it("keeps PouchDB's correction", () => {
    const { node, pouchDb } = compactedNode({ note: 1, ...photoOf('milk;first') }, isOfEarlierRelease);
    const { live } = node.pull(pouchDb.change(photoOf('milk;png'))).resolveConflicts();
    expect(live.map((side) => typeOf(node, side))).toEqual(['png']);
  });

  it.each([
    ['first', 'milk;first', 'first'],
    ['first', 'soy;first', 'first'],
    ['png', 'milk;first', isOfEarlierRelease ? 'png' : 'first'],
    ['png', 'soy;first', isOfEarlierRelease ? 'png' : 'first'],
    ['png', 'soy;gif', isOfEarlierRelease ? 'png' : 'png?'],
  ])(
    'shows a validation function the content of the parent of an edit with %s, beside %s',
    (type, atNode, contentType) => {
      const { device, node, parent } = compactedNode({ note: 1, ...photoOf(atNode) }, isOfEarlierRelease);
      const review = reviewOf(device.change({ note: 2, ...photoOf(`milk;${type}`) }), parent, node);
      expect(review).toMatchObject({ base: { attachments: [{ blob: 'milk', contentType }] } });
    },
  );
});

it.each([
  ['png', 0],
  ['first', 1],
])('a pushed write of a file with the type %s needs %i further calls of a validation function', (type, calls) => {
  const [node, device] = [new MergingTestReplica(), new MergingTestReplica()];
  const parent = node.put(photoOf('milk;first'));
  device
    .pull(node)
    .change(photoOf('milk;between'))
    .change(photoOf(`milk;${type}`));
  expect(reviewOf(device, parent, node)).toMatchObject({ kind: 'edit', detours: { length: calls } });
});

function reviewOf(device: MergingTestReplica, parent: RevisionId, node: MergingTestReplica) {
  const revision = device.live[0]!;
  const pushed = {
    ...device.contentOf(revision)!,
    path: revisionPathOf(device.graph, revision),
    deleted: false,
    fieldVersions: device.fieldVersionsOf(revision),
    parent,
    named: [],
    borrowed: [],
    detourResults: [],
  };
  const leaves = node.live.map((leaf) => ({
    ...node.contentOf(leaf)!,
    revision: leaf,
    deleted: false,
    stamp: undefined,
  }));
  return reviewPushedRevision(pushed, { rule: 'merge', history: node, leaves });
}

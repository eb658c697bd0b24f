import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import { revisionPathOf } from '../graph/revision-path.ts';
import { reviewPushedRevision } from './pushed-revision.ts';

const who = fc.nat(2);
const kind = fc.constantFrom('type', 'pouchType', 'field', 'field', 'contested', 'copy', 'copy', 'copy', 'compact');
const steps = fc.array(fc.tuple(kind, who, who), { maxLength: 24, size: 'max' });

it('gives a file the type that was written with knowledge of all others, on each side and whatever the generations are', async () => {
  const property = fc.property(steps, (story) => {
    const nodes = Array.from({ length: 3 }, () => {
      const replica = new MergingTestReplica();
      replica.put({ _attachments: { photo: 'milk;first' } });
      // The model: the types that the replica has heard of, each with those that its author had heard of.
      return { replica, known: new Map([['first', new Set<string>()]]) };
    });
    for (const [step, [kind, at, from]] of story.entries()) {
      const { known, replica } = nodes[at]!;
      if (kind === 'compact') replica.compact();
      else if (kind === 'copy') {
        replica.pull(nodes[from]!.replica);
        for (const [type, seen] of nodes[from]!.known) known.set(type, seen);
      } else {
        const author =
          kind === 'pouchType' ? new MergingTestReplica({ keepsFieldVersions: false }).pull(replica) : replica;
        const rank = from % replica.live.length;
        const side = replica.live[rank]!;
        const isOfType = kind === 'type' || kind === 'pouchType';
        const type = isOfType ? `type${step}` : replica.contentOf(side)!.attachments[0]!.contentType;
        if (isOfType) known.set(type, new Set(known.keys()));
        const edited = { [kind === 'contested' ? kind : `field${at}`]: step, _attachments: { photo: `milk;${type}` } };
        author.put({ ...replica.sides[rank], ...edited }, [side]);
        replica.pull(author);
      }
      const { live } = replica.resolveConflicts();
      const latest = [...known.keys()].filter((type) => ![...known.values()].some((seen) => seen.has(type)));
      const types = new Set(live.map((side) => replica.contentOf(side)!.attachments[0]!.contentType));
      expect([...types]).toEqual([latest.length === 1 ? latest[0] : expect.toBeOneOf([...known.keys()])]);
    }
  });
  await fc.assert(property, { numRuns: sizeOfRun(100, 3_000) });
}, 600_000);

it.each([
  ['png', 0],
  ['first', 1],
])('a pushed write of a file with the type %s needs %i further calls of a validation function', (type, calls) => {
  const [node, device] = [new MergingTestReplica(), new MergingTestReplica()];
  const parent = node.put({ _attachments: { photo: 'milk;first' } });
  device.pull(node).put({ _attachments: { photo: 'milk;between' } });
  const revision = device.put({ _attachments: { photo: `milk;${type}` } });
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
  const leaves = [{ ...node.contentOf(parent)!, revision: parent, deleted: false, stamp: undefined }];
  const review = reviewPushedRevision(pushed, { rule: 'merge', history: node, leaves });
  expect(review).toMatchObject({ kind: 'edit', detours: { length: calls } });
});

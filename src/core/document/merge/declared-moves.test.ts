/**
 * The law of a rule for a move, among replicas that know no upgrade: they agree and come to rest, and each value shows in some side
 * until a person replaces the side that shows it.
 */

import fc from 'fast-check';
import { expect, it } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import type { JsonObject } from '../json/json-values.ts';

const rules = { '*': 'conflict', 'name -> title': 'conflict' } as const;
const shown = ({ name, title }: JsonObject) => name ?? title;

const steps = fc.record({
  action: fc.constantFrom('name', 'title', 'title', 'other', 'rewrite', 'settle', 'pull', 'pull', 'pull', 'compact'),
  isOfPouch: fc.constantFrom(false, false, true),
  node: fc.nat(2),
  /** A side to edit, or a node to pull from. */
  other: fc.nat(2),
});

it('no old value hides one that its writer has not seen', { timeout: sizeOfRun(60_000, 1_200_000) }, () => {
  const firsts = fc.constantFrom<JsonObject>({ name: 'milk' }, { title: 'milk' });
  fc.assert(
    fc.property(firsts, fc.array(steps, { minLength: 5, maxLength: 20, size: 'max' }), (first, story) => {
      const author = new MergingTestReplica({ rules });
      author.put(first);
      const nodes = [0, 1, 2].map(() => new MergingTestReplica({ rules }).pull(author));
      const current = new Set<unknown>(['milk']);
      for (const [at, { action, isOfPouch, other, ...step }] of story.entries()) {
        const node = nodes[step.node]!;
        const writer = isOfPouch ? new MergingTestReplica({ keepsFieldVersions: false }).pull(node) : node;
        const [side, parent] = [writer.sides[other % writer.live.length]!, writer.live[other % writer.live.length]!];
        const { name: _, ...withoutName } = side;
        if (action === 'name' || action === 'title') {
          current.delete(shown(side));
          current.add(`text ${at}`);
          writer.put({ ...(action === 'name' ? side : withoutName), [action]: `text ${at}` }, [parent]);
        } else if (action === 'other') writer.put({ ...side, [`field ${at}`]: 1 }, [parent]);
        else if (action === 'rewrite') writer.put({ ...withoutName, title: shown(side) }, [parent]);
        else if (action === 'settle' && !isOfPouch) {
          for (const each of node.sides) if (shown(each) !== shown(side)) current.delete(shown(each));
          node.put(side, node.live);
        } else if (action === 'pull') node.pull(nodes[other]!);
        else if (action === 'compact') node.compact();
        if (isOfPouch) node.pull(writer);
        node.resolveConflicts();
      }
      const mergesAfterRound = () =>
        nodes.map((node, at) => node.pull(nodes[(at + 1) % nodes.length]!).resolveConflicts().merges.size);
      for (let round = 0; round < 8; round++) mergesAfterRound();
      expect(mergesAfterRound()).toEqual(mergesAfterRound());
      for (const node of nodes) expect(node.live).toEqual(nodes[0]!.live);
      expect(nodes[0]!.sides.map(shown)).toEqual(expect.arrayContaining([...current]));
    }),
    { numRuns: sizeOfRun(150, 5_000) },
  );
});

import { expect, it } from 'vitest';
import type { NodeId } from '../../replication/strategy.ts';
import { nextJoiningStep } from './joining.ts';
import { groupLedBy, replicaOf } from './raft/test-group.ts';

it('a node that leads on its new disk has its old one removed', () => {
  const [before, now, other] = ['n1#00000001', 'n1#0000000f', 'n2#00000002'];
  const { raft } = replicaOf(groupLedBy([now, before, other]), now);
  const joining = { id: now as NodeId };
  expect(nextJoiningStep(raft, joining, () => true)).toEqual({ kind: 'remove', node: before });
});

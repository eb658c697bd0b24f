import { expect, it, onTestFinished } from 'vitest';
import { openTestCluster } from './testing.ts';

it('with a region, opens only when all nodes vote in it, so that any one of them may be closed', async () => {
  const { close, nodes } = await openTestCluster({ region: 'main' });
  onTestFinished(close);
  const voters = nodes.map(() => ({ kind: 'voter' }));
  for (const node of nodes)
    expect(await (await node.fetch('/_cluster')).json()).toMatchObject({ region: { nodes: voters } });
});

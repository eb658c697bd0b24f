import { expect, test } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import type { NodeStatusReport } from '../../core/overview/overview.ts';
import { ClusterOverviewCollector } from './overview-collector.ts';

const report = { cluster: { nodes: [{ name: 'far', url: null }] } } as unknown as NodeStatusReport;
const nextTick = () => new Promise((resolve) => setImmediate(resolve));

/** An overview at a node whose only peer needs half a second for each answer. Gives that peer. */
function farCluster() {
  const clock = new TestClock();
  const request = () => new Promise((resolve) => clock.after(500, () => resolve(Buffer.from(JSON.stringify(report)))));
  const context = { clock, node: { name: 'near' }, inbox: { handleRequest() {} }, transport: { request } };
  const reports = new ClusterOverviewCollector({ ...context, own: async () => report } as never);
  async function ask(limit: number) {
    const asking = reports.overview({ limit });
    for (const ms of [0, 300, 200]) {
      clock.jump(ms);
      await nextTick();
    }
    return (await asking).nodes[0];
  }
  return { ask, clock };
}

test('a far node shows with its last report, until that is old', async () => {
  const { ask, clock } = farCluster();
  expect(await ask(0)).toMatchObject({ name: 'far', answers: false, late: true });
  expect(await ask(0)).toMatchObject({ answers: true });
  clock.jump(2_500);
  expect(await ask(0)).toMatchObject({ answers: false, late: true });
});

test('a request for more ack policies does not make a far node late for the next one', async () => {
  const { ask } = farCluster();
  await ask(0);
  expect(await ask(8)).toMatchObject({ late: true });
  expect(await ask(0)).toMatchObject({ answers: true });
});

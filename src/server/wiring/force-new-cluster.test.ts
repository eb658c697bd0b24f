import { afterEach, expect, test } from 'vitest';
import { createTestDatabases } from '../../../test/support/memory-database.ts';
import {
  closeClusterNodes,
  createTestDataDirectory,
  startClusterNode,
  waitForLeaderAmong,
} from '../../../test/support/single-leader-nodes.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { systemRandom } from '../../core/runtime/system-random.ts';
import { readStoredRaftGroup, writeRaftGroupFoundingRecord } from '../../replication/log/group/founding.ts';
import { clusterRaftGroupNumber } from '../../replication/log/group/group-numbers.ts';
import { diskIdOfNodeId } from '../../replication/log/group/node-id.ts';
import { forceNewCluster } from './force-new-cluster.ts';

afterEach(closeClusterNodes);

test('a node that was taken in anew, as its disk had lost something, leads the cluster that its copy becomes', async () => {
  const directory = createTestDataDirectory();
  const before = await startClusterNode('n1', ['n1'], directory);
  await waitForLeaderAmong([before]);
  await before.close();
  const { store } = directory;
  const { founders } = (await readStoredRaftGroup({ store, group: clusterRaftGroupNumber }))!.record;
  const copy = { store, uuid: createTestDataDirectory().uuid };
  await writeRaftGroupFoundingRecord(
    { store, group: clusterRaftGroupNumber },
    { founders, isJoining: false, disk: diskIdOfNodeId(founders[0]!) },
  );
  await forceNewCluster({
    clock: systemClock,
    random: systemRandom,
    store,
    diskUuid: copy.uuid,
    self: 'n1',
    log: { info: () => {}, warn: () => {}, error: () => {} },
    databases: createTestDatabases(store),
  });
  const after = await startClusterNode('n1', ['n1'], copy);
  expect(await waitForLeaderAmong([after])).toBe(after);
});

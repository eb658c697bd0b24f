import { afterEach, expect, test } from 'vitest';
import { testDatabases } from '../../test/support/memory-database.ts';
import {
  closeClusterNodes,
  createDirectory,
  leaderAmong,
  startClusterNode,
} from '../../test/support/single-leader-nodes.ts';
import { readGroup, writeRecord } from '../log/group/founding.ts';
import { clusterGroup } from '../log/group/kinds.ts';
import { diskOf } from '../log/group/node-id.ts';
import { systemClock } from '../runtime/system-clock.ts';
import { systemRandom } from '../runtime/system-random.ts';
import { separate } from './separating.ts';

afterEach(closeClusterNodes);

test('a node that was taken in anew, as its disk had lost something, leads the cluster that its copy becomes', async () => {
  const directory = createDirectory();
  const before = await startClusterNode('n1', ['n1'], directory);
  await leaderAmong([before]);
  await before.close();
  const { store } = directory;
  const { founders } = (await readGroup({ store, group: clusterGroup }))!.record;
  const copy = { store, uuid: createDirectory().uuid };
  await writeRecord({ store, group: clusterGroup }, { founders, isJoining: false, disk: diskOf(founders[0]!) });
  await separate({
    clock: systemClock,
    random: systemRandom,
    store,
    diskUuid: copy.uuid,
    self: 'n1',
    log: { info: () => {}, warn: () => {}, error: () => {} },
    databases: testDatabases(store),
  });
  const after = await startClusterNode('n1', ['n1'], copy);
  expect(await leaderAmong([after])).toBe(after);
});

/** Logins on the held clock. */

import { expect, it } from 'vitest';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { Operator } from './operator.ts';
import { credentialsOf } from './world.ts';

it('keeps the shortest login of a device that only waits', () =>
  expectToHoldOn([undefined], async (world) => {
    const { cluster } = world;
    await world.insist('admin', 'PUT /notes');
    await world.insist('admin', 'PUT /notes/_security', { members: { names: ['anna'] } });
    cluster.options = { ...cluster.options, sessionMinutes: 1 };
    await cluster.members[0]!.stop();
    await cluster.start(cluster.members[0]!);
    await Operator.of(world).untilWell();
    const device = openDevice(cluster.urls, { fetch: cluster.fetch, storage: memoryStorage() });
    world.endings.close.push(() => device.close());
    await device.signIn('anna', credentialsOf('anna').password);
    await device.database('notes').synced();
    await world.time.wait(200_000);
    expect((await device.request('/notes')).status).toBe(200);
  }));

import { afterEach, expect, test } from 'vitest';
import { openTestDatabases } from '../../../../test/support/memory-database.ts';
import { failure } from '../../../core/errors/errors.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { noopPeerTransport } from '../../peers/peer-transport.ts';
import { type DatabaseDropGuard, openDatabaseDropGuard } from './drop-guard.ts';

const opened: DatabaseDropGuard[] = [];
afterEach(() => Promise.all(opened.splice(0).map((drops) => drops.close())));

async function open({ hasLeader }: { readonly hasLeader: boolean }, store = createMemoryStore()) {
  const databases = await openTestDatabases(store);
  const replication = { strategy: 'multi-leader', reference: 1, identity: 'aa' } as const;
  if (!databases.has('notes')) await databases.create('notes', { incarnation: 'a'.repeat(16), replication });
  const drops = await openDatabaseDropGuard({
    store,
    databases,
    inbox: { handleRequest: () => {} },
    transport: hasLeader ? { request: async () => new Uint8Array() } : noopPeerTransport,
    clock: systemClock,
    peers: () => ['n2'],
    readBarrier: () => (hasLeader ? Promise.resolve() : Promise.reject(failure('service_unavailable'))),
    isCutOff: () => !hasLeader,
    onDefect: (error) => expect.unreachable(String(error)),
  });
  opened.push(drops);
  return { drops, store };
}

test('an announced drop deletes earlier writes, and refuses one that ends after the announcement', async () => {
  const { drops } = await open({ hasLeader: true });
  await drops.acknowledge('aa');
  await drops.announce('aa');
  const held = drops.acknowledge('aa');
  expect(drops.mustKeep('aa')).toBe(false);
  await expect(held).rejects.toMatchObject({ status: 404 });
});

test('a write that no leader has confirmed is kept, also after an announcement and a crash', async () => {
  const { drops, store } = await open({ hasLeader: false });
  await drops.acknowledge('aa');
  await drops.announce('aa');
  const restarted = await open({ hasLeader: true }, store.crash());
  expect(restarted.drops.mustKeep('aa')).toBe(true);
});

test('a write is not acknowledged while the disk refuses its marker, unless a peer confirms the database', async () => {
  const disk = { isFull: false };
  const sync = () => (disk.isFull ? Promise.reject(failure('insufficient_storage')) : Promise.resolve());
  const { drops } = await open({ hasLeader: false }, createMemoryStore({ sync }));
  const inTouch = await open({ hasLeader: true }, createMemoryStore({ sync }));
  disk.isFull = true;
  await expect(inTouch.drops.acknowledge('aa')).resolves.toBeUndefined();
  for (const _attempt of [1, 2])
    await expect(drops.acknowledge('aa')).rejects.toMatchObject({ error: 'write_outcome_unknown' });
});

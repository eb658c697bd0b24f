import * as fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import {
  closeRaftMembers,
  createTestDisk,
  followersAmongMembers,
  proposeOnMember,
  startRaftMember,
  type TestDisk,
  untilTextsApplied,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import { TestClock } from '../../../../test/support/test-clock.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { logEntryAgeMsMax, RaftLogEntryExpiry } from './entry-expiry.ts';
import { clusterRaftGroupNumber } from './group-numbers.ts';
import { raftLogKeyRange } from './log-storage.ts';

const hourMs = 3_600_000;

afterEach(closeRaftMembers);

function expiryOn(clock: TestClock, store = createMemoryStore(), applied = 0) {
  const onFailure = (cause: unknown) => expect.unreachable(String(cause));
  return new RaftLogEntryExpiry({ store, group: 1, clock, onFailure }, applied);
}

test('an entry expires between ten and twelve hours after it was applied, whatever restarts come between', async () => {
  const step = fc.record({
    passMs: fc.oneof(fc.nat(hourMs), fc.nat(7 * hourMs), fc.nat(100 * hourMs)),
    applies: fc.nat(2),
    restarts: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), async (steps) => {
      const [clock, store] = [new TestClock(), createMemoryStore()];
      const appliedAt: number[] = [];
      const olderThan = (ageMs: number) => appliedAt.filter((atMs) => clock.now() - atMs >= ageMs).length;
      let expiry = expiryOn(clock, store);
      for (const { applies, passMs, restarts } of steps) {
        clock.jump(passMs);
        for (let count = 0; count < applies; count += 1) expiry.recordApplied(appliedAt.push(clock.now()));
        await store.commit([]);
        if (restarts) expiry = expiryOn(clock, store, appliedAt.length);
        expect(expiry.expiredThrough()).toBeGreaterThanOrEqual(olderThan(logEntryAgeMsMax));
        expect(expiry.expiredThrough()).toBeLessThanOrEqual(olderThan(10 * hourMs));
      }
    }),
  );
});

test('entries expire although the clock was set back by a year, and so do those of an earlier release', () => {
  const clock = new TestClock();
  const expiry = expiryOn(clock, createMemoryStore(), 7);
  clock.set(-365 * 24 * hourMs);
  expect(expiry.expiredThrough()).toBe(0);
  clock.jump(logEntryAgeMsMax);
  expect(expiry.expiredThrough()).toBe(7);
});

test('every member of an idle group drops old entries while one is away, and that one after its restart', async () => {
  let aheadMs = 0;
  const clock = {
    ...systemClock,
    now: () => systemClock.now() + aheadMs,
  };
  const names = ['n1', 'n2', 'n3'];
  const start = (name: string, disk = createTestDisk()) =>
    startRaftMember({ name, peers: names.filter((peer) => peer !== name), disk, clock });
  const members = await Promise.all(names.map((name) => start(name)));
  const leader = await waitForRaftLeader(members);
  const [staying, away] = followersAmongMembers(members, leader);
  await proposeOnMember(leader, 'secret');
  await untilTextsApplied(members, ['secret']);
  await away!.close();
  const { lastIndex } = leader.group.status();
  expect(await holdsSecret(leader.disk)).toBe(true);

  aheadMs += logEntryAgeMsMax;
  await retryUntilPassing(async () => {
    for (const { disk } of [leader, staying!]) expect(await holdsSecret(disk)).toBe(false);
  });
  const back = await start(away!.name, away!.disk);
  await retryUntilPassing(async () => expect(await holdsSecret(back.disk)).toBe(false));
  expect(leader.group.status().lastIndex).toBe(lastIndex);
  await proposeOnMember(leader, 'later');
  await untilTextsApplied([leader, staying!, back], ['secret', 'later']);
});

test('a member that hears no leader drops old entries too', async () => {
  let aheadMs = 0;
  const clock = {
    ...systemClock,
    now: () => systemClock.now() + aheadMs,
    monotonic: () => systemClock.monotonic() + aheadMs,
  };
  const members = await Promise.all([
    startRaftMember({ name: 'n1', peers: ['n2'], clock }),
    startRaftMember({ name: 'n2', peers: ['n1'], clock }),
  ]);
  await proposeOnMember(await waitForRaftLeader(members), 'secret');
  await untilTextsApplied(members, ['secret']);
  members[0].setCut(true);
  await retryUntilPassing(() =>
    expect(members.map(({ group }) => group.status().leader)).toEqual([undefined, undefined]),
  );
  aheadMs += logEntryAgeMsMax;
  await retryUntilPassing(async () => {
    for (const { disk } of members) expect(await holdsSecret(disk)).toBe(false);
  });
});

async function holdsSecret({ store }: TestDisk): Promise<boolean> {
  for await (const entries of store.scan(raftLogKeyRange(clusterRaftGroupNumber)))
    if (entries.some(({ value }) => Buffer.from(value).includes('secret'))) return true;
  return false;
}

/** The law: a device goes on when its refused password counts again, and never locks out a person who has changed that password. */

import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { openNode } from '../../src/node.ts';
import { connect, RequestError } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { PasswordRetries } from '../../src/sdk/device/sync/password-retries.ts';
import { createLoginLockout } from '../../src/server/access/login-lockout.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRebuildCommand } from '../../src/tools/cli/rebuild.ts';
import { upTo } from '../client/scene.ts';
import { runOn } from '../conformance/backup-commands.ts';
import { openWorld } from '../conformance/replication-world.ts';
import { idsIn, LoneNode } from './lone-node.ts';

const files = openWorld();
afterAll(() => files.close());

const minuteMs = 60_000;
const credentials = { name: 'ben', password: 'a long password' };

function replaceDateNow(now: () => number): void {
  const spy = vi.spyOn(Date, 'now').mockImplementation(now);
  onTestFinished(() => spy.mockRestore());
}

async function openEmpty() {
  const access = { admins: { root: 'word' }, secret: 'the secret of the cluster', passwordIterations: 10 };
  const node = await openNode({ ...access, memory: true, listen: '127.0.0.1:0', logLevel: 'silent' });
  onTestFinished(() => node.close());
  const root = connect(node, { credentials: { name: 'root', password: 'word' } });
  await root.database('_users').get('nobody');
  return { node, root };
}

it('a device with a password goes on after a rebuild, and its twelve databases leave Ben his login meanwhile', async () => {
  const [realNow, points] = [Date.now, await files.directory()];
  // A period of each length has just begun.
  let aheadMs = 20 * minuteMs - (realNow() % (20 * minuteMs)) + 1.1 * minuteMs;
  replaceDateNow(() => realNow() + aheadMs);
  let { node, root } = await openEmpty();
  await root.signUp(credentials.name, credentials.password);
  await root.createDatabase('_templates');
  await root.database('_templates').put({ _id: '_design/list' });
  const fetch: typeof node.fetch = (url, init) => node.fetch(url, init);
  const onFault = vi.fn();
  const device = openDevice('http://localhost', { credentials, fetch, onFault, storage: memoryStorage() });
  onTestFinished(() => device.close());
  const lists = upTo(12).map(() => device.database(device.newDatabase('list')));
  for (const list of lists) await list.synced();
  expect((await runOn(points, runBackupCommand, node)).code).toBe(0);

  const lost = node;
  ({ node, root } = await openEmpty());
  await lost.close();
  await expect.poll(() => lists.map(({ sync }) => sync.state)).toEqual(Array(12).fill('signed-out'));
  await lists[0]!.put({ _id: 'meanwhile' });
  await expect.poll(() => onFault.mock.calls.length, { message: 'each sync has woken often' }).toBeGreaterThan(50);
  expect(await runOn(points, runRebuildCommand, node)).toMatchObject({ code: 0 });
  const login = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(credentials) };
  expect((await node.fetch('/_session', login)).status).toBe(200);

  const later = await connect(node, { credentials }).newDatabase('list');
  aheadMs += minuteMs;
  await expect.poll(() => idsIn(root.database(lists[0]!.name)), { timeout: 10_000 }).toEqual(['meanwhile']);
  for await (const shared of device.shared()) if (shared.some(({ name }) => name === later)) break;
}, 30_000);

it('a failed download is not repeated while the device is signed out', async () => {
  const world = await LoneNode.withNotes({});
  const { line, notes } = world.phone('notes', { attachments: 'all' });
  await notes.synced();
  const timers = vi.spyOn(globalThis, 'setTimeout');
  onTestFinished(() => timers.mockRestore());
  let downloads = 0;
  line.fetch = async (url, init) => {
    if (url.includes('/photo')) downloads += 1;
    return downloads > 0
      ? Response.json({ error: 'unauthorized', reason: 'who?' }, { status: 401 })
      : world.fetch(url, init);
  };
  const remote = world.client.database('notes');
  await remote.put({ _id: 'a', _attachments: { photo: { content_type: 'image/png', data: 'AAAA'.repeat(100_000) } } });
  await expect.poll(() => downloads).toBeGreaterThan(0);
  await notes.put({ _id: 'b' });
  await expect.poll(() => notes.sync.state).toBe('signed-out');
  const before = downloads;
  const [downloadAgain] = timers.mock.calls.findLast(([, ms]) => ms === 10_000)!;
  downloadAgain();
  await expect(notes.sent({ deadlineMs: 100 })).rejects.toMatchObject({ status: 401 });
  expect(downloads).toBe(before);
});

/** Devices with Ben's name and a password that he has just changed, at his address. Their clocks differ by up to a minute. */
function crowdOf(count: number) {
  const random = new SeededRandom(count);
  let [nowMs, skewMs] = [random.between(0, 20 * minuteMs), 0];
  replaceDateNow(() => nowMs + skewMs);
  const lockout = createLoginLockout({ ...systemClock, monotonic: () => nowMs });
  const isLocked = () => lockout.remainingMs('ben', 'office') > 0;
  const [unauthorized, locked] = [401, 429].map((status) => new RequestError(status, '', '', 'did_not_happen'));
  const devices = upTo(count).map(() => ({ retries: new PasswordRetries(), skewMs: random.between(0, minuteMs) }));
  return async (minutes: number, password: 'right' | 'wrong') => {
    const signIn = async () => {
      if (isLocked()) throw locked;
      if (password === 'right') return lockout.forgive('ben', 'office');
      lockout.begin('ben', 'office');
      throw unauthorized;
    };
    let lockedMinutes = 0;
    for (const _ of upTo(minutes * 8)) {
      nowMs += minuteMs / 8;
      for (const device of devices) {
        ({ skewMs } = device);
        await Promise.allSettled([device.retries.run(signIn, false)]);
      }
      if (isLocked()) lockedMinutes += 1 / 8;
    }
    return { lockedMinutes, signedIn: devices.filter(({ retries }) => retries.wasAccepted).length };
  };
}

it('a device with an old password never makes Ben wait', async () => {
  const runFor = crowdOf(1);
  expect(await runFor(24 * 60, 'wrong')).toEqual({ lockedMinutes: 0, signedIn: 0 });
  expect(await runFor(21, 'right')).toEqual({ lockedMinutes: 0, signedIn: 1 });
});

it('a crowd with an old password leaves Ben three quarters of each period, and goes on when the password counts again', async () => {
  const runFor = crowdOf(100);
  await runFor(40, 'wrong');
  for (const _ of upTo(6)) expect((await runFor(20, 'wrong')).lockedMinutes).toBeLessThanOrEqual(5);
  expect(await runFor(25, 'right')).toMatchObject({ signedIn: 100 });
});

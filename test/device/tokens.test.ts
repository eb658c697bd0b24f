/** A device whose person signs in with an identity provider. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { memoryStorage, NoAnswerError, openDevice } from '../../src/sdk/device/device.ts';
import { casesOfRun } from '../runner/cases.ts';
import { idsIn } from './lone-node.ts';
import { endedToken, layouts, newcomer, PeopleWorld, tokenFor } from './people-world.ts';

describe.each(casesOfRun<keyof typeof layouts>(['in two regions'], ['without regions']))('%s', (layout) => {
  const world = new PeopleWorld(layouts[layout]);

  it.each(replicationStrategyNames)(
    'no edit of a %s database is lost, whatever the provider does',
    async (strategy) => {
      const [ann, ben] = [newcomer(), newcomer()];
      const name = `notes-${ann}`;
      await world.root.createDatabase(name, { strategy });
      const remote = world.root.database(name);
      await remote.setAccess({ members: { names: [`test:${ann}`] } });
      let answer = (_: boolean): string | undefined => tokenFor(ann);
      const asked: boolean[] = [];
      const token = ({ fresh }: { fresh: boolean }) => {
        asked.push(fresh);
        return answer(fresh);
      };
      const first = await world.phone('', { token, at: 2 });
      expect(first.device.user).toBe(`test:${ann}`);
      await first.device.close();

      // Weeks later the device starts without a network, and the provider has only an ended token.
      const { device, goOffline, goOnline, line } = world.device('', { token, at: 2, storage: first.storage });
      const credentials = new Set<unknown>();
      line.send = (url, init) => {
        credentials.add(init.credentials);
        return fetch(url, init);
      };
      goOffline();
      const notes = device.database(name);
      const state = expect.poll.bind(undefined, () => notes.sync.state);
      await notes.put({ _id: '1 offline' });
      await state().toBe('offline');
      let kept = endedToken(ann);
      answer = (fresh) => (kept = fresh ? tokenFor(ann) : kept);
      goOnline();
      await notes.synced();
      expect(asked.filter(Boolean)).toHaveLength(1);

      answer = () => {
        throw new Error('the provider is down');
      };
      await notes.put({ _id: '2 throws' });
      await state().toBe('offline');
      expect(notes.sync.reason).toContain('the provider is down');
      answer = () => tokenFor(ann);
      await notes.synced();

      for (const [id, given] of Object.entries({ '3 nothing': undefined, '4 ended': endedToken(ann) })) {
        answer = () => given;
        await notes.put({ _id: id });
        await state().toBe('signed-out');
        await expect(device.signIn()).rejects.toMatchObject({ status: 401 });
        expect([device.user, await notes.get('1 offline')]).toMatchObject([`test:${ann}`, {}]);
        answer = () => tokenFor(ann);
        await device.signIn();
        await notes.synced();
      }

      answer = () => tokenFor(ben);
      await notes.put({ _id: '5 of Ben' });
      await state().toBe('signed-out');
      await device.signIn();
      expect([device.user, await idsIn(notes)]).toEqual([`test:${ben}`, []]);
      answer = () => tokenFor(ann);
      await device.signIn();
      await notes.synced();
      await expect.poll(() => idsIn(remote)).toEqual(['1 offline', '2 throws', '3 nothing', '4 ended', '5 of Ben']);

      // After a sign-out the provider may still give tokens.
      await device.signOut();
      await state().toBe('signed-out');
      expect([await idsIn(notes), [...credentials]]).toEqual([[], ['omit']]);
      expect(line.requests).not.toContain('DELETE /_session');
    },
  );

  it('a device names the call that it waits for, and asks for no token before it', async () => {
    const ann = newcomer();
    const name = `notes-${ann}`;
    await world.root.createDatabase(name);
    await world.root.database(name).setAccess({ members: { names: [`test:${ann}`] } });
    const token = vi.fn(() => tokenFor(ann));
    const { device } = world.device(ann, { token });
    const notes = device.database(name);
    // The private database of a first-time user does not exist before the sign-in.
    const missing = device.database(`missing-${ann}`);
    for (const each of [notes, missing, device.database(device.newDatabase('single-leader'))]) {
      await each.put({ _id: 'early' });
      await expect
        .poll(() => each.sync)
        .toMatchObject({ state: 'signed-out', reason: expect.stringContaining('signIn()') });
      await expect(each.sent({ deadlineMs: 1 })).rejects.toThrow(/^401 .*signIn\(\)/);
    }
    expect(token).not.toHaveBeenCalled();
    await device.signIn();
    await expect.poll(() => idsIn(world.root.database(name))).toEqual(['early']);
    await expect.poll(() => missing.sync.state).toBe('denied');
  });
});

it('a device is offline after a silence of `token()` of 15 s, however many nodes it has', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const fetch = vi.fn();
  const options = {
    user: 'test:ann',
    token: () => new Promise<never>(() => {}),
    fetch,
    storage: memoryStorage(),
  };
  const device = openDevice(['http://localhost:1', 'http://localhost:2', 'http://localhost:3'], options);
  onTestFinished(() => device.close());
  const notes = device.database('notes');
  await vi.advanceTimersByTimeAsync(14_000);
  expect(notes.sync.state).toBe('connecting');
  await vi.advanceTimersByTimeAsync(1_100);
  expect([notes.sync.state, notes.sync.reason, fetch.mock.calls]).toMatchObject([
    'offline',
    expect.stringContaining('token()'),
    [],
  ]);
});

it('a device takes either a token or passwords', async () => {
  const fetch = () => Promise.reject(new TypeError('no network'));
  const open = (options: object) => {
    const device = openDevice('http://localhost', { fetch, storage: memoryStorage(), ...options });
    onTestFinished(() => device.close());
    return device;
  };
  const [plain, withToken] = [open({}), open({ token: () => 'a' })];
  for (const call of [
    () => plain.signIn(),
    () => plain.deleteAccount(),
    () => withToken.signIn('ann', 'word'),
    () => withToken.signUp('ann', 'word'),
  ])
    await expect(call()).rejects.toThrow('the option `token`');
  await expect(withToken.signIn()).rejects.toThrow(NoAnswerError);
});

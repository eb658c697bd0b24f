/** The device of a server that renders an app's components, and of a program that has forgotten its storage. */

import { expect, it, vi } from 'vitest';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';

const lacksStorage = /needs the option `storage`/;

/** Calls the method, and then whatever its result offers to get data. */
async function use(target: object, name: string): Promise<unknown> {
  const result = Reflect.get(target, name).call(target, { _id: 'a' });
  return result[Symbol.asyncIterator] ? collect(result) : result;
}

it('refuses each call of a device and a database that reads or writes', async ({ onTestFinished }) => {
  const real = openDevice([], { storage: memoryStorage() });
  onTestFinished(() => real.close());
  const device = openDevice('http://127.0.0.1:1');
  const notes = device.database('notes');
  const methodsOf = (holder: object) =>
    Object.entries(Object.getOwnPropertyDescriptors(holder))
      .filter(([name, { value }]) => typeof value === 'function' && !/^(constructor|subscribe|close|link)$/.test(name))
      .map(([name]) => name);
  const calls = [
    ...methodsOf(Object.getPrototypeOf(real)).map((name) => [device, name] as const),
    ...methodsOf(real.database('notes')).map((name) => [notes, name] as const),
  ].filter(([, name]) => !['database', 'newDatabase', 'draft'].includes(name));
  expect(calls.length).toBeGreaterThan(40);
  for (const [target, name] of calls) await expect(use(target, name), name).rejects.toThrow(lacksStorage);
  await expect(notes.find({}).page()).rejects.toThrow(lacksStorage);
  const draft = notes.draft('a');
  expect(() => draft.change({ text: 'private' })).toThrow(lacksStorage);
  await expect(draft.ready).rejects.toThrow(lacksStorage);
  expect(draft.value).toBeUndefined();
});

it('stays loading and signed out, and starts nothing', async () => {
  const [fetch, onFault] = [vi.fn(), vi.fn()];
  const before = process.getActiveResourcesInfo();
  const device = openDevice('http://ann:secret@127.0.0.1:1', { fetch, onFault });
  const notes = device.database(device.newDatabase('notes', 'main'));
  notes.draft('a');
  expect(process.getActiveResourcesInfo()).toEqual(before);
  expect(device.user).toBeUndefined();
  expect(notes.sync).toMatchObject({
    state: 'connecting',
    isLoading: true,
    reason: expect.stringMatching(lacksStorage),
  });
  await device.close();
  expect([fetch.mock.calls, onFault.mock.calls]).toEqual([[], []]);
});

/** A write that is under way when the app forgets the database, or the person signs out, is stored before that or not at all. */

import { setImmediate as nextTick } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type DeviceDatabase, type DeviceStorage, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { idsIn } from './lone-node.ts';

type Notes = DeviceDatabase<{ n?: number }>;
type Place = 'schema' | 'callback' | 'file' | 'page';

const _attachments = { photo: { content_type: 'image/png', data: btoa('pixels') } };

/** Each writes the document `late`, and is held up at one place. */
const writes: readonly (readonly [string, Place, (notes: Notes, pass: () => Promise<void>) => Promise<unknown>])[] = [
  ['put', 'schema', (notes) => notes.put({ _id: 'late' })],
  ['put', 'file', (notes) => notes.put({ _id: 'late', _attachments })],
  ['put', 'page', (notes) => notes.put({ _id: 'late' })],
  ['bulk', 'schema', (notes) => notes.bulk([{ _id: 'late' }])],
  ['bulk', 'file', (notes) => notes.bulk([{ _id: 'late', _attachments }])],
  ['save', 'schema', (notes) => notes.save({ _id: 'late' } as never, { n: 1 })],
  ['update', 'callback', (notes, pass) => notes.update('late', () => pass().then(() => ({ n: 1 })))],
  ['attach', 'file', (notes) => notes.attach({ id: 'late' } as never, 'photo', new Blob(['pixels']))],
  ['adopt', 'file', (notes) => notes.adopt([{ _id: 'late', _rev: '1-a', _attachments }])],
];

function open(storage: DeviceStorage, validate = async () => {}) {
  const device = openDevice('http://localhost', {
    storage,
    fetch: () => Promise.reject(new TypeError('no network')),
  });
  onTestFinished(() => device.close());
  const schema = { '~standard': { validate: () => validate().then(() => ({ value: {} })) } };
  return { device, notes: device.database<{ n?: number }>('notes', { schema }) };
}

describe.each(writes)('%s, held up at its %s,', (_, place, write) => {
  /** Gives the storage, and the error of the write. */
  async function leaveDuringWrite(call: 'forget' | 'signOut') {
    const storage = memoryStorage();
    storage.notes.set('user', 'ann');
    let hold: (() => Promise<void>) | undefined;
    const pass = async (here: Place) => {
      const holdHere = here === place ? hold : undefined;
      if (holdHere) hold = undefined;
      await holdHere?.();
    };
    const slow: DeviceStorage = {
      ...storage,
      pages: (range, decide) => pass('page').then(() => storage.pages(range, decide)),
      setFile: (...file) => storage.setFile(...file).then(() => pass('file')),
    };
    const { device, notes } = open(slow, () => pass('schema'));
    await notes.put({ _id: 'early' });
    await expect.poll(() => notes.sync.state).toBe('offline');
    let leaving: Promise<void> | undefined;
    hold = async () => {
      leaving = call === 'forget' ? notes.forget() : device.signOut();
      // The storage is in memory, so the call has then done all that it can do without the write.
      await nextTick();
    };
    const [outcome] = await Promise.allSettled([write(notes, () => pass('callback'))]);
    expect(leaving).toBeDefined();
    await leaving;
    await device.close();
    return { storage, error: outcome.status === 'rejected' ? outcome.reason.error : undefined };
  }
  const hasBegun = place === 'file' || place === 'page';

  it('leaves nothing in a database that is forgotten', async () => {
    const { error, storage } = await leaveDuringWrite('forget');
    expect([await idsIn(open(storage).notes), await storage.files('["ann","notes"]')]).toEqual([[], []]);
    expect(error).toBe(hasBegun ? undefined : 'closed');
  });

  it('is whole for the person who signs out or fails, and reaches nobody else', async () => {
    const { error, storage } = await leaveDuringWrite('signOut');
    expect(await idsIn(open(storage).notes)).toEqual([]);
    const ann = openDevice('http://localhost', { storage, user: 'ann', fetch: () => new Promise(() => {}) });
    onTestFinished(() => ann.close());
    expect([error, await idsIn(ann.database('notes'))]).toEqual(
      hasBegun ? [undefined, ['early', 'late']] : ['unauthorized', ['early']],
    );
    if (place === 'file') expect(await storage.files('["ann","notes"]')).toHaveLength(1);
  });
});

it('forgets the noted saves of a draft in a database that it has only just opened', async () => {
  const storage = memoryStorage();
  for (const id of ['a', 'b']) {
    const save = { id, seen: '{}', wanted: '{"n":1}', step: [id, 1] };
    storage.notes.set(`saves [null,"notes"]${id}`, JSON.stringify([save]));
  }
  await open(storage).notes.forget();
  await nextTick();
  expect(await idsIn(open(storage).notes)).toEqual([]);
});

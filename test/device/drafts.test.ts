import { expect, it, onTestFinished, vi } from 'vitest';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { LoneNode } from './lone-node.ts';

it('a draft saves every 400 ms while a person types without a pause', async () => {
  const device = openDevice('http://localhost', {
    storage: memoryStorage(),
    fetch: () => Promise.reject(new TypeError('no network')),
  });
  const notes = device.database<{ typedAtMs: number }>('notes');
  // The first save loads code, which a fake clock does not wait for.
  await notes.save({ _id: 'other' } as never, { typedAtMs: 0 });
  const draft = notes.draft('a');
  await draft.ready;
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => {
    vi.useRealTimers();
    return device.close();
  });
  for (let nowMs = 0; nowMs < 2_000; nowMs += 20) {
    draft.change({ typedAtMs: nowMs });
    await vi.advanceTimersByTimeAsync(20);
    expect((await notes.get('a'))?.typedAtMs).toBeGreaterThan(nowMs - 400);
  }
});

it.each(['remove', 'bulk'])('a draft does not bring back what its person deletes with `%s`', async (call) => {
  const world = await LoneNode.withNotes({});
  const { notes } = world.phone('notes');
  await notes.put({ _id: 'a', text: '' });
  const draft = notes.draft('a');
  await draft.ready;
  draft.change({ text: 'o' });
  await draft.flush();
  const seen = (await notes.get('a'))!;
  draft.change({ text: 'oat' });
  await (call === 'remove' ? notes.remove(seen) : notes.bulk([{ ...seen, _deleted: true }]));
  await draft.close();
  await notes.sent();
  expect([await notes.get('a'), await world.sidesOf('a')]).toEqual([undefined, []]);
  expect(await notes.save(seen, {})).toMatchObject({ text: 'oat' });
});

it('a deletion with an old revision is refused beside a draft too', async () => {
  const { notes } = (await LoneNode.withNotes({})).phone('notes');
  const old = await notes.put({ _id: 'a', text: '' });
  await notes.update('a', () => ({ text: 'tea' }));
  const draft = notes.draft('a');
  await draft.ready;
  for (const text of ['o', 'oat']) draft.change({ text });
  await expect(notes.remove(old)).rejects.toMatchObject({ status: 409 });
  expect(await notes.get('a')).toMatchObject({ text: 'oat' });
});

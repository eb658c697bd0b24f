import { expect, it, onTestFinished, vi } from 'vitest';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';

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

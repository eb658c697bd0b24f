import { getEventListeners } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { awaitUnlessAborted } from './timeouts.ts';

describe('awaitUnlessAborted', () => {
  it('passes results and errors on, and leaves no listener behind', async () => {
    const { signal } = new AbortController();
    expect(await awaitUnlessAborted(signal, async () => 7)).toBe(7);
    await expect(awaitUnlessAborted(signal, () => Promise.reject(new Error('lost')))).rejects.toThrow('lost');
    await expect.poll(() => getEventListeners(signal, 'abort')).toEqual([]);
  });

  it('stops waiting at the abort, and begins no work after it', async () => {
    const closing = new AbortController();
    const endless = vi.fn(() => new Promise<never>(() => {}));
    const waiting = awaitUnlessAborted(closing.signal, endless);
    closing.abort();
    expect(await waiting).toBeUndefined();
    expect(await awaitUnlessAborted(closing.signal, endless)).toBeUndefined();
    expect(endless).toHaveBeenCalledTimes(1);
  });
});

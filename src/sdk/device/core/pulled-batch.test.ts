import { expect, it } from 'vitest';
import type { DeviceWriteContext } from './document-entry.ts';
import { DeviceReplicaPageIndex } from './pages.ts';
import { type PulledDocumentBatch, replicaChangeFromPull } from './pulled-batch.ts';

it('ends a refill at a last line that only repeats the position, and otherwise stores nothing for that line', () => {
  const known = { instance: 'one', position: '14' };
  const lastLine = { ...known, end: 'all', documents: [], asked: 0 } as unknown as PulledDocumentBatch;
  const changeOf = (refillsFrom?: number) => {
    const facts = { ...known, sequence: 9, isFilled: true, refillsFrom };
    return replicaChangeFromPull(
      Object.defineProperty(new DeviceReplicaPageIndex(), 'facts', { value: facts }),
      lastLine,
      {} as DeviceWriteContext,
    );
  };
  expect(changeOf(5)).toMatchObject({ facts: { refillsFrom: undefined } });
  expect(changeOf()).toBeUndefined();
});

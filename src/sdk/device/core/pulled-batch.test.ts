import { expect, it } from 'vitest';
import { DeviceReplica } from '../storage/device-replica.ts';
import { memoryStorage } from '../storage/memory-storage.ts';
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

it('forgets or asks for each document that a refill does not bring, also if the app writes its entry meanwhile', async () => {
  const replica = new DeviceReplica({
    storage: memoryStorage(),
    database: 'notes',
    user: 'ann',
    onWritten() {},
  } as never);
  const pull = (batch: object) =>
    replica.change((pages, context) =>
      replicaChangeFromPull(pages, { instance: 'one', asked: 0, documents: [], ...batch } as never, context),
    );
  const rev = `1-${'a'.repeat(32)}`;
  const documents = ['quiet', 'touched'].map((id) => ({ id, history: rev, sides: 1, versions: [{ rev, body: '{}' }] }));
  await pull({ anew: true, documents, position: '1', end: 'all' });
  await pull({ anew: true, position: '2' });
  await replica.changeEntry('touched', (entry) => ({ entry }));
  await pull({ position: '3', end: 'all' });
  expect(documents.map(({ id }) => replica.pages.entry(id))).toMatchObject([{ history: '' }, { isStale: true }]);
});

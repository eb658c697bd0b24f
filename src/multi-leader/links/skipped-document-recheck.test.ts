import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { openTestDatabases } from '../../../test/support/memory-database.ts';
import type { MultiLeaderCopyProgress } from '../../replication/stream-progress.ts';
import type { FullReplicaComparisonCallbacks } from '../stream/leader-stream.ts';
import { MultiLeaderReplicaRegistry } from '../stream/replica-registry.ts';
import { SkippedDocumentRecheck } from './skipped-document-recheck.ts';

/** A stream that has skipped some revisions, and the comparisons that are started beside it. */
async function streamed() {
  const databases = await openTestDatabases();
  await databases.create('calendar');
  const begun: (FullReplicaComparisonCallbacks & { readonly end: (failure?: string) => Promise<void> })[] = [];
  const counts = { passedOver: 0 };
  const stream: ConstructorParameters<typeof SkippedDocumentRecheck>[0] = {
    progress: () => ({ counts }) as MultiLeaderCopyProgress,
    compareAgain: (_database, watch) =>
      new Promise((resolve) => begun.push({ ...watch, end: (failure) => nextTick(resolve(failure)) })),
  };
  const onDefect = (error: unknown) => expect.unreachable(String(error));
  return {
    begun,
    counts,
    looks: new SkippedDocumentRecheck(stream, { copied: new MultiLeaderReplicaRegistry(databases), onDefect }),
  };
}

test('nothing is looked for where nothing was passed over, and nothing twice that was found', async () => {
  const { begun, looks, counts } = await streamed();
  expect(looks.check('calendar')).toBeUndefined();
  expect(begun).toEqual([]);
  counts.passedOver = 2;
  for (let times = 0; times < 3; times += 1) expect(looks.check('calendar')).toMatchObject({ isMissing: false });
  expect(begun).toHaveLength(1);
  begun[0]!.onPending(70);
  expect(looks.check('calendar')?.text).toContain('70 changes to go');
  await begun[0]!.end();
  for (let times = 0; times < 3; times += 1) expect(looks.check('calendar')).toBeUndefined();
  expect(begun).toHaveLength(1);
  counts.passedOver = 3;
  expect(looks.check('calendar')).toMatchObject({ isMissing: false });
  expect(begun).toHaveLength(2);
});

test('what cannot be had is named, and looked for anew when somebody asks again', async () => {
  const { begun, looks, counts } = await streamed();
  counts.passedOver = 4;
  looks.check('calendar');
  for (const id of ['a', 'b', 'c', 'd']) begun[0]!.onRefused({ id, revision: '1-0', reason: 'too deep' });
  await begun[0]!.end();
  const text = 'lacks "a" (too deep), "b" (too deep), "c" (too deep), and 1 more of calendar';
  expect(looks.check('calendar')).toEqual({ text, isMissing: true });
  expect(looks.check('calendar')).toMatchObject({ isMissing: false });
  await begun[1]!.end('no answer');
  expect(looks.check('calendar')).toEqual({ text: expect.stringContaining('no answer'), isMissing: false });
  looks.check('calendar');
  expect(begun).toHaveLength(3);
});

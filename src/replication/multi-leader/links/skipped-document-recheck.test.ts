import { expect, test, vi } from 'vitest';
import { openTestDatabases, writeDocument } from '../../../../test/support/memory-database.ts';
import type { MissingStreamDocuments } from '../core/stream-model.ts';
import { MultiLeaderReplicaRegistry } from '../stream/replica-registry.ts';
import { SkippedDocumentRecheck } from './skipped-document-recheck.ts';

test('each question begins one recheck, whose result names the missing documents', async () => {
  const databases = await openTestDatabases();
  await databases.create('calendar');
  const documents = ['a', 'b', 'c', 'd'].map((id) => ({ id, reason: 'too deep' }));
  const idle = { missing: { since: '0', documents, unnamed: 1 }, isRechecking: false, recheckFailure: undefined };
  let state: MissingStreamDocuments | undefined = idle;
  const recheckNow = vi.fn(() => {
    state &&= { ...state, isRechecking: true };
  });
  const recheck = new SkippedDocumentRecheck(
    { missingOf: () => state, recheckNow },
    new MultiLeaderReplicaRegistry(databases),
  );
  const text = 'lacks "a" (too deep), "b" (too deep), "c" (too deep), and 2 more of calendar';
  const outcomes = [
    [idle, { text, isMissing: true }],
    [
      { ...idle, recheckFailure: 'no answer' },
      { text: expect.stringContaining('no answer'), isMissing: false },
    ],
    [undefined, undefined],
  ] as const;
  for (const [after, notice] of outcomes) {
    recheckNow.mockClear();
    for (const _poll of [1, 2])
      expect(recheck.check('calendar')).toEqual({ text: expect.stringContaining('looks again'), isMissing: false });
    state = after;
    expect(recheck.check('calendar')).toEqual(notice);
    expect(recheckNow).toHaveBeenCalledOnce();
  }
});

test('a result that nobody has asked for does not count once a missing document has a new revision', async () => {
  const databases = await openTestDatabases();
  await databases.create('calendar');
  const missing = { since: '0', documents: [{ id: 'a', reason: 'too deep' }], unnamed: 0 };
  const state = { missing, isRechecking: false, recheckFailure: undefined };
  const recheckNow = () => Object.assign(state, { isRechecking: true });
  const recheck = new SkippedDocumentRecheck(
    { missingOf: () => state, recheckNow },
    new MultiLeaderReplicaRegistry(databases),
  );
  for (const [written, isMissing] of [
    ['other', true],
    ['a', false],
  ] as const) {
    recheck.check('calendar');
    state.isRechecking = false;
    await writeDocument(databases.get('calendar'), written, {});
    expect(recheck.check('calendar')).toMatchObject({ isMissing });
  }
});

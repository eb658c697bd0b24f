import { getEventListeners } from 'node:events';
import { afterEach, expect, it, vi } from 'vitest';
import {
  documentEdit,
  readBodyValue,
  replicatedRevision,
  runValidationInThread,
} from '../../../../test/support/memory-database.ts';
import { limits } from '../../../core/config/config.ts';
import { attachCrdtState } from '../../../core/document/text/shared-text.ts';
import { failure } from '../../../core/errors/errors.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { FairThreadQueue } from '../../../core/runtime/fair-thread-queue.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import { ThreadEndedError, WorkerThread } from '../../../core/runtime/thread.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import { Databases } from '../databases.ts';
import { scheduleMergeJob, withMergeJobsInline } from './merge-queue.ts';

afterEach(() => vi.restoreAllMocks());

const long = 'a line\n'.repeat(2_000);
const [root, one, other, later] = ['0', '1', '2', '3'].map((digit) => digit.repeat(32)) as [
  string,
  string,
  string,
  string,
];
const sides = [
  replicatedRevision('plan', 1, [root], { text: long }),
  replicatedRevision('plan', 2, [one, root], { text: `first\n${long}` }),
  replicatedRevision('plan', 2, [other, root], { text: `${long}last\n` }),
];
const laterSide = replicatedRevision('plan', 3, [later, other, root], { text: `${long}last\nlater\n` });

async function openNotes() {
  const told: string[] = [];
  const databases = await new Databases({
    runValidation: runValidationInThread,
    store: createMemoryStore(),
    digest: sha256Digest128,
    clock: systemClock,
    random: systemRandom,
    node: 'n1',
    onBackgroundFailure: (work, cause) => told.push(`${work}: ${cause}`),
  }).open();
  const notes = await databases.create('notes');
  await notes.setResolver('text');
  return { notes, told };
}

function exceedBudget() {
  return vi.spyOn(WorkerThread.prototype, 'request').mockRejectedValue(new ThreadEndedError(true, {}));
}

it('alternates between tenants', async () => {
  const order: string[] = [];
  const run = async (tenant: Tenant) => {
    const read = () => ({ input: { ancestor: undefined, sides: [] }, weight: 100_000 });
    await scheduleMergeJob({ tenant, name: 'formatConflictDifferences', read });
    order.push(tenant);
  };
  await Promise.all((['user:a', 'user:a', 'user:a', 'user:b'] as const).map(run));
  expect(order).toEqual(['user:a', 'user:b', 'user:a', 'user:a']);
});

it('does the jobs of a tenant that cannot wait in place, while the thread is busy', async () => {
  let finish = (_answer: string) => {};
  const busy = new Promise((resolve) => {
    finish = resolve;
  });
  const asking = vi.spyOn(WorkerThread.prototype, 'request').mockReturnValue(busy);
  const read = () => ({ input: { ancestor: undefined, sides: [] }, weight: 100_000 });
  const run = (tenant: Tenant) => scheduleMergeJob({ tenant, name: 'formatConflictDifferences', read });
  const [slow, waiting] = [run('user:a'), run('user:b')];
  await expect.poll(() => asking.mock.calls.length).toBeGreaterThan(0);
  await withMergeJobsInline('user:b', async () => {
    expect(await Promise.all([waiting, run('user:b')])).toEqual(Array(2).fill('{"differences":[]}'));
  });
  finish('done');
  expect(await slow).toBe('done');
});

it('leaves no listener on the signal of a job that the queue refuses', async () => {
  vi.spyOn(FairThreadQueue.prototype, 'run').mockRejectedValue(failure('too_many_requests'));
  const { signal } = new AbortController();
  const read = () => ({ input: { ancestor: undefined, sides: [] }, weight: 100_000 });
  const job = scheduleMergeJob({ tenant: 'user:a', name: 'formatConflictDifferences', read, signal });
  await expect(job).rejects.toMatchObject({ code: 'too_many_requests' });
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

it('keeps a conflict whose merge exceeds the budget, tells of it, and does not try again after an edit', async () => {
  const { notes, told } = await openNotes();
  const asking = exceedBudget();
  for (const revisions of [sides, [laterSide]]) {
    await notes.insert(revisions);
    await notes.whenConflictsResolved();
  }
  expect(notes.openConflicts()).toBe(1);
  expect(asking.mock.calls).toEqual([[expect.anything(), limits.mergeTimeMsMax]]);
  expect(told).toEqual([expect.stringMatching(/"plan" of notes.*mergeTimeMsMax/)]);
});

it('loses no edit that comes while a thread merges', async () => {
  const { notes, told } = await openNotes();
  const { request } = WorkerThread.prototype;
  vi.spyOn(WorkerThread.prototype, 'request').mockImplementation(async function (
    this: WorkerThread<unknown>,
    ...given
  ) {
    const answer = await request.apply(this, given);
    if ((answer as { readonly kind: string }).kind === 'merged') await notes.insert([laterSide]);
    return answer;
  });
  await notes.insert(sides);
  await notes.whenConflictsResolved();
  expect(readBodyValue(notes, 'plan')).toMatchObject({ text: `first\n${long}last\nlater\n` });
  expect([notes.openConflicts(), told]).toEqual([0, []]);
});

it('applies a rule that is chosen while a thread merges', async () => {
  const { notes } = await openNotes();
  vi.spyOn(WorkerThread.prototype, 'request').mockImplementation(async () => {
    await notes.setResolver('last-write-wins');
    return { kind: 'kept' };
  });
  await notes.insert(sides.map((side, ms) => ({ ...side, stamp: { ms, counter: 0, node: 'n9' } })));
  await notes.whenConflictsResolved();
  expect(notes.openConflicts()).toBe(0);
});

it('gives a long text the state that it would get in place, once, also when the edit is repeated', async () => {
  const { notes } = await openNotes();
  const keyed = { ...documentEdit('plan', { text: long }), idempotencyKey: 'K' };
  const outcomes = await notes.edit([keyed]);
  expect(await notes.edit([keyed])).toEqual(outcomes);
  const inPlace = attachCrdtState(keyed.body, undefined, { digest: sha256Digest128, always: true });
  expect(readBodyValue(notes, 'plan')).toEqual(JSON.parse(Buffer.from(inPlace).toString()));
  expect(notes.place).toBe(1);
});

it('writes a batch of many texts in its order', async () => {
  const { notes } = await openNotes();
  const edits = Array.from({ length: 600 }, (_, at) =>
    documentEdit(`n${at % 599}`, { text: at === 0 ? long : 'short' }),
  );
  const kinds = (await notes.edit(edits)).map(({ kind }) => kind);
  expect(kinds).toEqual([...Array(599).fill('written'), 'failed']);
});

it('lets functions validate a long text', async () => {
  const { notes } = await openNotes();
  await notes.edit([documentEdit('_design/rules', { validate_doc_update: 'function () { throw "no"; }' })]);
  const signed = { ...documentEdit('plan', { text: long }), author: { name: 'ann', roles: [], isAdmin: false } };
  expect(await notes.refusalOf(signed)).toMatchObject({ code: 'forbidden' });
  expect(await notes.edit([signed])).toMatchObject([{ error: { code: 'forbidden' } }]);
});

it('refuses a write whose state exceeds the budget, and names the limit', async () => {
  const { notes } = await openNotes();
  exceedBudget();
  const outcomes = await notes.edit([documentEdit('plan', { text: long })]);
  expect(outcomes).toMatchObject([{ error: { status: 413, limit: 'mergeTimeMsMax' } }]);
});

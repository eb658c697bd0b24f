import { afterEach, describe, expect, it, vi } from 'vitest';
import { skipUnlessLong } from '../../../../test/runner/cases.ts';
import {
  documentEdit,
  openLeaderlessDatabase,
  openTestDatabase,
  replicatedRevision,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { applyEntriesInBatches, openScriptedFollower, ScriptedRaftLog } from '../../../../test/support/scripted-log.ts';
import { limits } from '../../../core/config/config.ts';
import type { Database } from '../database.ts';
import type { AttachmentEdit, EditOutcome, WriteUserContext } from '../model.ts';
import { WriteBatch } from './write-batch.ts';

const user: WriteUserContext = { name: 'ulla', roles: [], isAdmin: false };
const admin: WriteUserContext = { name: 'anna', roles: ['_admin'], isAdmin: true };
const ack = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 } as const;

function times<Item>(length: number, make: (at: number) => Item): Item[] {
  return Array.from({ length }, (_, at) => make(at));
}

/** A branch that shares no revision with a branch of another name. */
function branch(id: string, name: string, length: number, author?: WriteUserContext) {
  return {
    ...replicatedRevision(
      id,
      length,
      times(length, (back) => `${name}x${length - back}`),
    ),
    author,
  };
}

function limitsOf(outcomes: readonly EditOutcome[]): (string | undefined)[] {
  return outcomes.map((outcome) => (outcome.kind === 'failed' ? outcome.error.limit : 'written'));
}

/** The most revisions that the graphs have which one turn has written, or tried out. */
async function revisionsOfLargestBatch(work: () => Promise<unknown>): Promise<number> {
  const counts = new Map<WriteBatch, number>();
  const { setHead } = WriteBatch.prototype;
  vi.spyOn(WriteBatch.prototype, 'setHead').mockImplementation(function (this: WriteBatch, id, head) {
    counts.set(this, (counts.get(this) ?? 0) + (head?.graph.nodes.length ?? 0));
    setHead.call(this, id, head);
  });
  await work();
  vi.restoreAllMocks();
  return Math.max(...counts.values());
}

afterEach(() => vi.restoreAllMocks());

describe('Writes of many documents with long histories', () => {
  const histories = times(80, (at) => branch(`d${at}`, 'a', 1_000, user));
  const edits = histories.map(({ id, revision }) => ({ ...documentEdit(id, {}, revision), author: user }));
  const allWritten = edits.map(() => 'written');

  async function writeAll(database: Database): Promise<void> {
    expect(await database.insert(histories)).toEqual([]);
    const outcomes = await database.edit(edits);
    expect(outcomes.map(({ id }) => id)).toEqual(edits.map(({ id }) => id));
    const singles = outcomes.map((outcome) =>
      database.edit([documentEdit(outcome.id, {}, writtenRevisionOf(outcome))]),
    );
    expect(limitsOf((await Promise.all(singles)).flat())).toEqual(allWritten);
  }

  it('are cut into batches by their cost', async () => {
    const database = await openTestDatabase();
    expect(await revisionsOfLargestBatch(() => writeAll(database))).toBeLessThan(40_000);
  });

  it('are checked by a leader, and applied by a follower, in batches of a bounded cost', async () => {
    const log = new ScriptedRaftLog();
    const leader = await log.openLeader();
    await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
    const ledger = leader.databases.get('ledger');
    const follower = await openScriptedFollower();
    const largest = await revisionsOfLargestBatch(async () => {
      await writeAll(ledger);
      await log.whenApplied();
      await applyEntriesInBatches(follower, log.entries, [1_000]);
    });
    expect(largest).toBeLessThan(40_000);
    expect(follower.databases.get('ledger').currentSequence()).toBe(ledger.currentSequence());
    expect(follower.catalog.appliedIndex()).toBe(log.entries.at(-1)!.index);
  });

  it('stay in one batch if they are of one document whose siblings a rule resolves', async () => {
    const database = await openLeaderlessDatabase({ resolver: 'merge' });
    const sides = times(20, (at) => branch('x', `b${at}`, 1_000));
    const before = database.place;
    await database.insert(sides);
    // One change for each side, and a single merge.
    expect(database.place - before).toBe(sides.length + 1);
  });
});

describe('The graph of a document', () => {
  const fitting = limits.documentRevisionsMax / 1_000;

  async function openFull(): Promise<Database> {
    const database = await openTestDatabase();
    expect(await database.insert(times(fitting, (at) => branch('x', `b${at}`, 1_000, user)))).toEqual([]);
    return database;
  }

  it('grows beyond the limit only for server admins and copies, and other documents are written', async () => {
    const database = await openFull();
    const failed = await database.insert([branch('x', 'more', 1, user), branch('y', 'a', 1_000, user)]);
    expect(failed).toMatchObject([{ id: 'x', error: { code: 'forbidden', limit: 'documentRevisionsMax' } }]);
    expect(await database.insert([branch('x', 'ofAdmin', 5, admin), branch('x', 'copy', 5)])).toEqual([]);
    expect([database.countRevisions('x'), database.countRevisions('y')]).toEqual([fitting * 1_000 + 10, 1_000]);
  });

  it('takes edits of users that do not enlarge it, deletions, and more once `_revs_limit` is lower', async () => {
    const database = await openFull();
    const write = async (base: string, deleted = false) =>
      limitsOf(await database.edit([{ ...documentEdit('x', {}, base, deleted), author: user }]));
    expect(await write('1000-b0x1000')).toEqual(['written']);
    await database.setRevisionsLimit(limits.revisionsLimitMax);
    expect(await write('1000-b1x1000')).toEqual(['documentRevisionsMax']);
    expect(await write('1000-b2x1000', true)).toEqual(['written']);
    await database.setRevisionsLimit(10);
    expect(await write('1000-b1x1000')).toEqual(['written']);
  });

  it('takes conflicting edits of 9,000 devices', async (context) => {
    skipUnlessLong(context);
    const database = await openTestDatabase();
    await database.insert([branch('x', 'a', 999, user)]);
    const sides = times(9_000, (at) => ({ ...replicatedRevision('x', 1_000, [`side${at}`, 'ax999']), author: user }));
    expect(await database.insert(sides)).toEqual([]);
  });
});

describe('The attachments of a document', () => {
  it('grow beyond the limit only for server admins, and a user may keep them', async () => {
    const database = await openTestDatabase();
    const blob = await database.storeBlob(
      (async function* () {
        yield Uint8Array.of(1);
      })(),
      1,
    );
    const stored = (at: number): AttachmentEdit => ({ kind: 'stored', name: `a${at}`, contentType: 'a/b', blob });
    const attachments = times(limits.documentAttachmentsMax + 1, stored);
    const outcomes = await database.edit(
      [user, admin].map((author) => ({ ...documentEdit('x', {}), attachments, author })),
    );
    expect(limitsOf(outcomes)).toEqual(['documentAttachmentsMax', 'written']);
    const stubs = attachments.map(({ name }): AttachmentEdit => ({ kind: 'keep', name }));
    const child = { ...replicatedRevision('x', 2, ['b', writtenRevisionOf(outcomes[1]).slice(2)]), author: user };
    const failed = await database.insert([
      { ...child, attachments: [...stubs, stored(-1)] },
      { ...child, attachments: stubs },
    ]);
    expect(limitsOf(failed)).toEqual(['documentAttachmentsMax']);
    expect(database.read('x')).toHaveProperty('document.revision', '2-b');
  });
});

import { describe, expect, it } from 'vitest';
import { edit, write } from '../../test/support/memory-database.ts';
import { TestLog } from '../../test/support/scripted-log.ts';
import type { AckSettings } from '../database/model.ts';

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 };
const unknown = { code: 'write_outcome_unknown', writeOutcome: 'unknown' };

async function opened() {
  const log = new TestLog();
  const { cluster, databases } = await log.openLeader();
  await cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  return { cluster, log, ledger: databases.get('ledger') };
}

describe('A request of which something is logged', () => {
  it('is not taken for one that was not begun where leadership is lost before the rest', async () => {
    const { ledger, log } = await opened();
    const { answer } = log;
    log.answer = (entry, rule) => {
      log.leads = false;
      return answer(entry, rule);
    };
    // A full entry lies between the two writes of `x`, so the second one is checked once the first one is applied.
    const others = Array.from({ length: 256 }, (_, n) => edit(`doc-${n}`, {}));
    await expect(ledger.edit([edit('x', { n: 1 }), ...others, edit('x', { n: 2 })])).rejects.toMatchObject(unknown);
  });

  it('is unknown, too, where nobody confirms what is refused of it', async () => {
    const { ledger, log } = await opened();
    await write(ledger, 'x', {});
    await log.settled();
    log.confirms = false;
    await expect(ledger.edit([edit('y', {}), edit('x', {})])).rejects.toMatchObject(unknown);
    await expect(ledger.edit([edit('x', {}), edit('x', {})])).rejects.toMatchObject({
      writeOutcome: 'did_not_happen',
    });
  });

  it('is unknown, too, where a database is created or dropped and that is not seen here in time', async () => {
    const { cluster, log } = await opened();
    log.catchesUp = false;
    const replication = { strategy: 'single-leader', ack } as const;
    await expect(cluster.createDatabase('journal', replication)).rejects.toMatchObject(unknown);
    await expect(cluster.deleteDatabase('ledger')).rejects.toMatchObject(unknown);
  });
});

describe('A long request', () => {
  const many = Array.from({ length: 1_500 }, (_, n) => edit(`doc-${n}`, {}));

  it('is checked and logged a part at a time, and others have their turn in between', async () => {
    const { ledger, log } = await opened();
    const { answer } = log;
    const turns = new Set<number>();
    let turn = 0;
    let isOver = false;
    const countTurns = () => {
      turn += 1;
      if (!isOver) setImmediate(countTurns);
    };
    countTurns();
    log.answer = (entry, rule) => {
      turns.add(turn);
      return answer(entry, rule);
    };
    const outcomes = await ledger.edit([...many, edit('doc-0', {})]);
    isOver = true;
    expect(turns.size).toBeGreaterThanOrEqual(6);
    expect(outcomes.map((outcome) => `${outcome.id} ${outcome.kind}`)).toEqual([
      ...many.map(({ id }) => `${id} written`),
      'doc-0 failed',
    ]);
  });

  it('did not happen where nothing of it was taken, and is unknown where a part of it was', async () => {
    const { ledger, log } = await opened();
    const { answer } = log;
    log.answer = () => ({ kind: 'rejected', reason: 'overloaded', leader: 'n1' });
    await expect(ledger.edit(many)).rejects.toMatchObject({ writeOutcome: 'did_not_happen' });
    let taken = 0;
    log.answer = (entry, rule) => {
      taken += 1;
      return taken < 3 ? answer(entry, rule) : { kind: 'rejected', reason: 'not_leader', leader: 'n2' };
    };
    await expect(ledger.edit(many)).rejects.toMatchObject(unknown);
    log.answer = answer;
    expect(await ledger.edit([edit('doc-0', {}), edit('doc-1499', {})])).toMatchObject([
      { kind: 'failed' },
      { kind: 'written' },
    ]);
  });
});

describe('A revision that is known already', () => {
  it('is acknowledged as its request asks, where that is more than what commits it', async () => {
    const { ledger, log } = await opened();
    const ids = ['b'.repeat(32)];
    const arrival = { id: 'x', revision: `1-${ids[0]}` as never, path: { start: 1, ids } };
    const insert = async (policy?: 'sync') => {
      const wish = { policy, followers: undefined, onTimeout: undefined, timeoutMs: undefined };
      const content = { deleted: false, body: Buffer.from('{}'), attachments: [] };
      await ledger.insert([{ ...arrival, ...content }], { ack: wish });
      await log.settled();
    };
    await insert();
    const before = log.entries.length;
    await insert();
    expect(log.entries).toHaveLength(before);
    await insert('sync');
    const { answer } = log;
    log.answer = (entry, rule) => ({ ...answer(entry, rule), outcome: 'timed_out' }) as ReturnType<typeof answer>;
    await expect(insert('sync')).rejects.toMatchObject(unknown);
  });
});

import { describe, expect, it } from 'vitest';
import { documentEdit, writeDocument } from '../../../test/support/memory-database.ts';
import { ScriptedRaftLog } from '../../../test/support/scripted-log.ts';
import type { AckSettings } from '../../storage/database/model.ts';

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 };
const unknown = { code: 'write_outcome_unknown', writeOutcome: 'unknown' };

async function opened() {
  const log = new ScriptedRaftLog();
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
    const others = Array.from({ length: 256 }, (_, n) => documentEdit(`doc-${n}`, {}));
    await expect(
      ledger.edit([documentEdit('x', { n: 1 }), ...others, documentEdit('x', { n: 2 })]),
    ).rejects.toMatchObject(unknown);
  });

  it('is unknown, too, where nobody confirms what is refused of it', async () => {
    const { ledger, log } = await opened();
    await writeDocument(ledger, 'x', {});
    await log.whenApplied();
    log.confirms = false;
    await expect(ledger.edit([documentEdit('y', {}), documentEdit('x', {})])).rejects.toMatchObject(unknown);
    await expect(ledger.edit([documentEdit('x', {}), documentEdit('x', {})])).rejects.toMatchObject({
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
  const many = Array.from({ length: 1_500 }, (_, n) => documentEdit(`doc-${n}`, {}));

  it('is checked and logged a part at a time, and other work runs in between', async () => {
    const { ledger, log } = await opened();
    const { answer } = log;
    const ticks = new Set<number>();
    let tick = 0;
    let isOver = false;
    const countTicks = () => {
      tick += 1;
      if (!isOver) setImmediate(countTicks);
    };
    countTicks();
    log.answer = (entry, rule) => {
      ticks.add(tick);
      return answer(entry, rule);
    };
    const outcomes = await ledger.edit([...many, documentEdit('doc-0', {})]);
    isOver = true;
    expect(ticks.size).toBeGreaterThanOrEqual(6);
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
    expect(await ledger.edit([documentEdit('doc-0', {}), documentEdit('doc-1499', {})])).toMatchObject([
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
      const requestedAck = { policy, followers: undefined, onTimeout: undefined, timeoutMs: undefined };
      const content = { deleted: false, body: Buffer.from('{}'), attachments: [] };
      await ledger.insert([{ ...arrival, ...content }], { ack: requestedAck });
      await log.whenApplied();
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

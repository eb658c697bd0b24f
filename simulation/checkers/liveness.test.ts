import { describe, expect, it } from 'vitest';
import { ackedWriteRecord, unansweredWriteRecord } from '../../test/support/history-records.ts';
import { absent } from '../history.ts';
import { checkLeaderDisk, checkLiveness } from './liveness.ts';

const times = { healedAt: 10_000_000, dueAt: 20_000_000 };

describe('liveness', () => {
  it('accepts a cluster that acknowledges again after healing', () => {
    const records = [ackedWriteRecord(absent, 1, { from: 11 }), ackedWriteRecord(1, 2, { from: 13 })];
    expect(checkLiveness({ records, ...times, writesMin: 2 })).toEqual([]);
  });

  it('flags a cluster that acknowledges nothing, or only before healing or too late', () => {
    const records = [
      ackedWriteRecord(absent, 1, { from: 2 }),
      unansweredWriteRecord(1, 2, 11),
      ackedWriteRecord(1, 3, { from: 18, to: 21 }),
    ];
    const [violation] = checkLiveness({ records, ...times, writesMin: 1 });
    expect(violation?.message).toBe('10.0 s after a majority was healed 0 writes were acknowledged, not 1');
  });

  it('flags a leader whose disk has been silent for long', () => {
    expect([checkLeaderDisk(undefined), checkLeaderDisk({ id: 'n1', silentMs: 900 })]).toEqual([[], []]);
    const [violation] = checkLeaderDisk({ id: 'n1', silentMs: 4_000 });
    expect(violation?.message).toBe('n1 leads, though its disk has not answered for 4.0 s');
  });
});

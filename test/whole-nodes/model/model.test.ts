import { describe, expect, it } from 'vitest';
import type { Excuse } from './broken-promise.ts';
import { Documents, type Replication, type Write } from './documents.ts';
import { Rights } from './rights.ts';

const breaks = (law: string) => expect.objectContaining({ law });

function modelOf(replication: Replication = { strategy: 'multi-leader', resolver: 'keep' }) {
  const state = { nowMs: 0, tokens: 0, excuses: [] as Excuse[] };
  const documents = new Documents('notes', replication, {
    nowMs: () => state.nowMs,
    newToken: () => `t${++state.tokens}`,
    count: (excuse) => state.excuses.push(excuse),
  });
  const write = (kind: 'edit' | 'deletion', outcome: Write['outcome'], ...seen: string[]) => {
    state.nowMs += 10_000;
    documents.end(documents.begin(kind, leaf(...seen)), outcome);
  };
  return { documents, state, write };
}

const leaf = (...tokens: string[]) => ({
  _id: 'one',
  ...Object.fromEntries(tokens.map((token) => [token, true])),
});

describe('the model of documents', () => {
  it('misses an acknowledged edit, but not one whose outcome is unknown', () => {
    const { documents, write } = modelOf();
    write('edit', 'acknowledged');
    write('edit', 'open', 't1');
    documents.judge([leaf('t1')]);
    documents.judge([leaf('t1', 't2')]);
    expect(() => documents.judge([])).toThrow(breaks('acknowledged writes stay'));
  });

  it('lets a deletion take only the edits that it saw', () => {
    const { documents, write } = modelOf();
    write('edit', 'acknowledged');
    write('edit', 'acknowledged', 't1');
    write('deletion', 'acknowledged', 't1');
    documents.judge([leaf('t1', 't2')]);
    expect(() => documents.judge([])).toThrow(breaks('acknowledged writes stay'));
    expect(() => documents.judge([leaf('t1', 't2'), leaf('t1')])).toThrow(breaks('deleted revisions stay deleted'));
  });

  it('notices a refused edit, also one that was shown before its refusal', () => {
    const { documents, write } = modelOf();
    write('edit', 'refused');
    expect(() => documents.see(leaf('t1'))).toThrow(breaks('refused writes do not appear'));
    const slow = documents.begin('edit', leaf());
    documents.see(leaf('t2'));
    expect(() => documents.end(slow, 'refused')).toThrow(breaks('refused writes do not appear'));
  });

  it('notices a word that is doubled, or that nobody wrote', () => {
    const { documents, write } = modelOf();
    write('edit', 'acknowledged');
    for (const text of ['t1 t1', 't1 t2'])
      expect(() => documents.see({ _id: 'one', text })).toThrow(breaks('contents stay as written'));
  });

  it('lets last-write-wins discard only the earlier of two concurrent edits, and counts that', () => {
    const { documents, state, write } = modelOf({ strategy: 'leaderless', resolver: 'last-write-wins' });
    write('edit', 'acknowledged');
    write('edit', 'acknowledged');
    documents.judge([leaf('t2')]);
    expect(state.excuses).toEqual([expect.stringContaining('a concurrent write won')]);
    expect(() => documents.judge([leaf('t1')])).toThrow(breaks('acknowledged writes stay'));
  });

  it('excuses the writes during a loss, and none after it', () => {
    const { documents, state, write } = modelOf();
    const end = documents.mayLose('the database was set back to a backup (backup.md)', () => true);
    write('edit', 'acknowledged');
    end();
    documents.judge([]);
    expect(state.excuses).toHaveLength(1);
    write('edit', 'acknowledged');
    expect(() => documents.judge([])).toThrow(breaks('acknowledged writes stay'));
  });
});

describe('the model of rights', () => {
  it('notices a stranger, and a removed person once all nodes know', () => {
    const excuses: Excuse[] = [];
    const rights = new Rights('notes', ['cleo'], (excuse) => excuses.push(excuse));
    expect(rights.watch('eve', 'read')).toThrow(breaks('rights hold'));
    const early = rights.watch('cleo', 'read');
    const note = rights.revoke('cleo');
    note('ending');
    rights.watch('cleo', 'read')();
    note('none');
    early();
    expect(excuses).toHaveLength(1);
    expect(rights.watch('cleo', 'read')).toThrow(breaks('rights hold'));
  });

  it('is sure of no removal that an invitation may have followed', () => {
    const rights = new Rights('notes', [], () => {});
    const joined = rights.grant('cleo');
    const note = rights.revoke('cleo');
    joined();
    note('none');
    expect(rights.watch('cleo', 'read')).not.toThrow();
  });
});

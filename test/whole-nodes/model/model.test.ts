import { describe, expect, it } from 'vitest';
import type { Excuse } from './broken-promise.ts';
import { Card, type CardChange } from './card.ts';
import { Contact } from './contact.ts';
import { Documents, mayContain, type Replication, type Write } from './documents.ts';
import { checkRefusal } from './refusals.ts';
import { Rights } from './rights.ts';
import { judgeTask, type Turn } from './task.ts';

const breaks = (law: string) => expect.objectContaining({ law });

function modelOf(replication: Replication = { strategy: 'multi-leader', resolver: 'keep' }) {
  const state = { nowMs: 0, tokens: 0, excuses: [] as Excuse[] };
  const contact = new Contact(() => state.nowMs);
  const documents = new Documents('notes', replication, {
    contact,
    nowMs: () => state.nowMs,
    newToken: () => `t${++state.tokens}`,
    count: (excuse) => state.excuses.push(excuse),
  });
  const write = (kind: 'edit' | 'deletion', outcome: Write['outcome'], ...seen: string[]) => {
    state.nowMs += 10_000;
    const made = documents.begin(kind, leaf(...seen));
    documents.end(made, outcome);
    return made;
  };
  const apart = (work: () => void) => contact.disturb('fault', async () => work());
  /** t1 and t2 create the document during a partition. */
  const conflict = () =>
    apart(() => {
      write('edit', 'acknowledged');
      write('edit', 'acknowledged');
    });
  return { apart, conflict, contact, documents, state, write };
}

const leaf = (...tokens: string[]) => ({
  _id: 'one',
  _rev: tokens.join('-'),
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

  it('excuses the writes during a loss, and none after it', () => {
    const { documents, state, write } = modelOf();
    const end = documents.mayLose('the database was set back to a backup', () => true);
    write('edit', 'acknowledged');
    end();
    documents.judge([]);
    expect(state.excuses).toHaveLength(1);
    write('edit', 'acknowledged');
    expect(() => documents.judge([])).toThrow(breaks('acknowledged writes stay'));
  });
});

describe('the excuse of a lost edit', () => {
  const lastWins = { strategy: 'leaderless', resolver: 'last-write-wins' } as const;
  const async = { strategy: 'single-leader', resolver: 'keep', ack: 'async' } as const;
  const loss = breaks('acknowledged writes stay');

  it('lets last-write-wins discard only the earlier of two concurrent edits, and counts that', async () => {
    const { conflict, documents, state } = modelOf(lastWins);
    await conflict();
    documents.judge([leaf('t2')]);
    expect(state.excuses).toEqual(['a concurrent write won']);
    expect(() => documents.judge([leaf('t1')])).toThrow(loss);
  });

  it.each([lastWins, async])('is no later writer who should have seen the edit: %j', (replication) => {
    const { documents, write } = modelOf(replication);
    write('edit', 'acknowledged');
    write('edit', 'acknowledged');
    expect(() => documents.judge([leaf('t2')])).toThrow(loss);
  });

  it.each([lastWins, async])('is no setting that was replaced before the edit, or refused: %j', async (replication) => {
    const { conflict, documents, state } = modelOf(replication);
    documents.settings.change({ strategy: 'leaderless', resolver: 'siblings' })('succeeded');
    documents.settings.change(replication)('refused');
    state.nowMs += 10_000;
    await conflict();
    documents.loseDisk('only the lost disk had it', () => true);
    expect(() => documents.judge([leaf('t2')])).toThrow(loss);
  });

  it('may be a later rule for conflicts, but no later `async`', async () => {
    const { conflict, documents, state } = modelOf();
    await conflict();
    state.nowMs += 1;
    documents.settings.change(async)('succeeded');
    expect(() => documents.judge([leaf('t2')])).toThrow(loss);
    documents.settings.change(lastWins);
    documents.judge([leaf('t2')]);
  });

  it('is no rival that is missing too', async () => {
    const { conflict, documents } = modelOf(async);
    await conflict();
    documents.judge([leaf('t2')]);
    expect(() => documents.judge([])).toThrow(loss);
  });

  it('is no rival while a successor of the edit stays', async () => {
    const { conflict, documents, write } = modelOf(lastWins);
    await conflict();
    write('edit', 'acknowledged', 't1');
    expect(() => documents.judge([leaf('t2'), leaf('t3')])).toThrow(loss);
  });

  it('needs a fault under `async`', () => {
    const { documents } = modelOf(async);
    for (const _ of [1, 2]) documents.end(documents.begin('edit', leaf()), 'acknowledged');
    expect(() => documents.judge([leaf('t2')])).toThrow(loss);
  });

  it('lets an `async` write be missing only until a former leader hands it back', async () => {
    const { apart, contact, documents, state, write } = modelOf(async);
    await apart(() => write('edit', 'acknowledged'));
    expect(() => documents.judge([], state.nowMs + 1)).toThrow(loss);
    contact.handedBackAtMs = state.nowMs + 2;
    documents.judge([], state.nowMs + 1);
    expect(() => documents.judge([])).toThrow(loss);
  });

  it('covers only the edits of a refused revision', () => {
    const { documents } = modelOf();
    const writes = [1, 2].map(() => documents.begin('edit', leaf()));
    expect(writes.map((write) => mayContain(leaf('t2'), write))).toEqual([false, true]);
  });

  it('covers only the edits in quarantine, and needs an old deletion of their document', () => {
    const { documents, state, write } = modelOf({ strategy: 'leaderless', resolver: 'siblings' });
    write('edit', 'acknowledged');
    state.nowMs += 31 * 86_400_000;
    write('deletion', 'acknowledged', 't1');
    write('edit', 'acknowledged', 't1');
    expect(() => documents.seeInQuarantine(leaf('t1', 't3'))).toThrow(loss);
    state.nowMs += 31 * 86_400_000;
    write('edit', 'acknowledged');
    documents.seeInQuarantine(leaf('t1', 't3'));
    documents.judge([leaf('t4')]);
    expect(() => documents.judge([])).toThrow(loss);
  });

  it('covers only the edits of batches that a lost disk may have taken', () => {
    const { documents, write } = modelOf({ strategy: 'leaderless', resolver: 'siblings' });
    write('edit', 'open');
    write('edit', 'open', 't1');
    documents.seeInBatch(leaf('t1', 't2'));
    documents.loseDisk('only the lost disk had it', ({ token }) => token === 't2');
    documents.acknowledgeBatches();
    documents.judge([leaf('t1')]);
    expect(() => documents.judge([])).toThrow(loss);
  });
});

describe('the excuse of an undone deletion', () => {
  const undone = breaks('deleted revisions stay deleted');
  const merge = { ...leaf('t1', 't2'), _rev: 'another merge' };

  async function deletedAfterConflict(pauseMs: number, isOfPouchDb = true) {
    const model = modelOf({ strategy: 'multi-leader', resolver: 'merge' });
    await model.conflict();
    model.state.nowMs += pauseMs;
    model.write('deletion', 'acknowledged', 't1', 't2').isOfPouchDb = isOfPouchDb;
    return model;
  }

  it('covers no deletion of a node or a device under a rule that merges', async () => {
    const { documents } = await deletedAfterConflict(0, false);
    expect(() => documents.judge([merge])).toThrow(undone);
  });

  it('covers a merge of that time, but not the deleted revision', async () => {
    const { documents, state } = await deletedAfterConflict(0);
    documents.judge([merge]);
    expect(state.excuses).toEqual(['a merge outlived the deletion']);
    expect(() => documents.judge([leaf('t1', 't2')])).toThrow(undone);
  });

  it('is only a purge that has taken its branch', () => {
    const { documents, write } = modelOf();
    write('edit', 'acknowledged');
    const deleted = { ...leaf('t1'), _rev: '1-a' };
    documents.end(documents.begin('deletion', deleted), 'acknowledged');
    const tombstoneOf = (parent: string) => ({ _id: 'one', _rev: '2-c', _revisions: { start: 2, ids: ['c', parent] } });
    const [own, other] = [tombstoneOf('a'), tombstoneOf('b')];
    documents.beginPurge([own, other])([other]);
    expect(() => documents.judge([deleted])).toThrow(undone);
    documents.beginPurge([own])([own]);
    documents.judge([deleted]);
  });

  it('is no conflict that was merged long ago, although its other side may stay', async () => {
    const { documents } = await deletedAfterConflict(60_000);
    expect(() => documents.judge([merge])).toThrow(undone);
    documents.judge([{ ...merge, n: 1 }]);
  });
});

describe('the model of a task', () => {
  /** Each turn names the revision that it read and the one that it made, as in `1-open 2-done`. A creation read none. */
  function judge(story: readonly string[], live: readonly string[]) {
    const { documents } = modelOf({ strategy: 'multi-leader', resolver: 'merge' });
    const revisionOf = (_rev: string) => ({ _id: 'task', _rev, state: _rev.split('-')[1] as Turn['state'] });
    const turns = story.map((turn) => {
      const [read, made] = turn.split(' ').map(revisionOf);
      const write = documents.begin('change', read!._rev ? read! : { _id: 'task' });
      documents.end(write, 'acknowledged');
      return { write, state: made!.state };
    });
    return judgeTask(documents, turns, live.map(revisionOf));
  }
  const loss = breaks('acknowledged writes stay');

  it('notices a lost tick, and a deleted task that is back', () => {
    expect(judge(['1-open 2-done', '2-done 3-open'], ['3-open'])).toEqual([]);
    expect(() => judge(['1-open 2-done'], ['3-open'])).toThrow(loss);
    expect(() => judge(['1-open 2-deleted'], ['1-open'])).toThrow(breaks('deleted revisions stay deleted'));
  });

  it('notices the loss of an edit that somebody else has made too, and has taken back', () => {
    expect(() => judge(['1-open 2-done', '2-done 3-open', '1-open 2-done'], ['3-open'])).toThrow(loss);
  });

  it('notices a lost return to the first state after two equal creations', () => {
    const story = [' 1-open', '1-open 2-deleted', '1-open 2-done', '2-done 3-open'];
    expect(() => judge([' 1-open', ...story], [])).toThrow(loss);
  });
});

describe('the model of contact', () => {
  it('counts on copies from before a fault, and on later ones once the nodes have caught up', async () => {
    const { apart, contact, state } = modelOf();
    state.nowMs = 10_000;
    await apart(() => (state.nowMs = 50_000));
    state.nowMs = 55_000;
    expect([contact.copiedUntilMs, contact.wasDisturbed(54_000)]).toEqual([7_000, true]);
    contact.noteCalm(51_000);
    expect([contact.copiedUntilMs, contact.wasDisturbed(54_000)]).toEqual([52_000, false]);
  });
});

describe('the failure of a command', () => {
  it('needs a disturbance that explains its words', async () => {
    const { contact } = modelOf();
    const check = (said: string) => () => checkRefusal(contact, said, 0);
    const unexplained = breaks('the cluster recovers');
    expect(check('n1 answers 503')).toThrow(unexplained);
    await contact.disturb('change', async () => {});
    check('n1 answers 503')();
    expect(check('Cannot reach a node')).toThrow(unexplained);
    await contact.disturb('fault', async () => {});
    check('Cannot reach a node')();
    expect(check('n1 answers 409: Document update conflict.')).toThrow(unexplained);
  });
});

describe('the model of the card', () => {
  function cardAfter(...changes: readonly (readonly [Write['outcome'], CardChange])[]) {
    const { documents, state } = modelOf();
    const card = new Card('notes', (excuse) => state.excuses.push(excuse));
    for (const [outcome, change] of changes) {
      state.nowMs += 10_000;
      const write = documents.begin('change', { _id: 'card' });
      card.begin(change, write);
      documents.end(write, outcome);
    }
    const allows = (...sides: readonly object[]) => {
      try {
        card.judge(sides.map((side) => ({ _id: 'card', ...side })));
        return true;
      } catch (error) {
        expect(error).toEqual(breaks('fields merge by their rules'));
        return false;
      }
    };
    return { allows, card };
  }

  it('counts each acknowledged difference, any of the open ones, and no refused one', () => {
    const { allows, card } = cardAfter(
      ['acknowledged', { kind: 'vote', difference: 1 }],
      ['acknowledged', { kind: 'vote', difference: 1 }],
      ['open', { kind: 'vote', difference: 10 }],
      ['refused', { kind: 'vote', difference: 100 }],
    );
    expect([1, 2, 3, 12, 22, 102].filter((votes) => allows({ votes }))).toEqual([2, 12]);
    expect([allows(), allows({ votes: 2 }, { votes: 12 })]).toEqual([false, false]);
    card.hasRelay = true;
    expect([allows({ votes: 1 }, { votes: 11 }), allows({ votes: 1 }, { votes: 3 })]).toEqual([true, false]);
  });

  it('notices a lost, a doubled and a removed item', () => {
    const { allows } = cardAfter(
      ['acknowledged', { kind: 'add', item: 'a' }],
      ['acknowledged', { kind: 'add', item: 'b' }],
      ['acknowledged', { kind: 'remove', item: 'b' }],
    );
    expect([[], ['a'], ['a', 'a'], ['a', 'b']].filter((labels) => allows({ labels }))).toEqual([['a']]);
  });

  it('notices an earlier status', () => {
    const { allows } = cardAfter(
      ['acknowledged', { kind: 'status', value: 'a', replaced: undefined }],
      ['acknowledged', { kind: 'status', value: 'b', replaced: undefined }],
      ['open', { kind: 'status', value: 'c', replaced: 'b' }],
    );
    expect([undefined, 'a', 'b', 'c', 'd'].filter((status) => allows({ status }))).toEqual(['b', 'c']);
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

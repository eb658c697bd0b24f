/** Writes that only a deposed leader had: which ones come back, and what happens if a client has changed the document since. */

import { afterEach, describe, expect, it } from 'vitest';
import {
  collectChanges,
  documentEdit,
  readBodyValue,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { applyEntriesInBatches, openScriptedFollower, ScriptedRaftLog } from '../../../../test/support/scripted-log.ts';
import {
  closeClusterNodes,
  startClusterNode,
  waitForLeaderAmong,
} from '../../../../test/support/single-leader-nodes.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AckSettings } from '../../../storage/database/model.ts';
import { buildLogDivergenceWrites } from '../../log/catalog/diverged-log.ts';
import {
  decodeRaftCommand,
  encodeRaftCommand,
  type RaftCommand,
  type RaftLoggedRevision,
} from '../../log/catalog/raft-commands.ts';
import { asLogIndex, asRaftTerm } from '../../log/group/raft/log-entry.ts';
import type { CommittedLogEntry } from '../../log/group/raft-group.ts';
import { RecoveredWriteReceiver } from './recovered-write-receiver.ts';
import { recoverDeposedLeaderWrites as bring } from './recovered-write-sender.ts';
import { selectRevisionsToRecover } from './recovery.ts';
import {
  type DeposedLeaderWrite,
  decodeDeposedLeaderWrite,
  deposedLeaderWritesPeerRequest,
  encodeDeposedLeaderWrite,
} from './recovery-codec.ts';

const ack: AckSettings = { policy: 'async', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 };
const epoch = 3;

async function opened(settings = ack) {
  const log = new ScriptedRaftLog();
  const leader = await log.openLeader();
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack: settings });
  return { log, leader, ledger: leader.databases.get('ledger') };
}

type Opened = Awaited<ReturnType<typeof opened>>;

/** An old leader and the present one. Both have the same documents up to here. */
async function parted(ids: readonly string[], settings = ack) {
  const [old, now] = [await opened(settings), await opened(settings)];
  const bases = new Map<string, string>();
  for (const id of ids) {
    bases.set(id, await writeDocument(old.ledger, id, { id }));
    expect(await writeDocument(now.ledger, id, { id })).toBe(bases.get(id));
  }
  const kept = old.log.entries.length;
  const tail = () => old.log.entries.slice(kept);
  return { old, now, bases, tail };
}

interface Taking {
  readonly asked: DeposedLeaderWrite[];
  readonly logged: string[];
}

/**
 * Brings entries from the disk of the old leader to the present one, over the same bytes as between nodes. The old leader knows
 * its databases by indexes.
 */
async function bringBack(
  { leader, log, ledger }: Opened,
  entries: readonly CommittedLogEntry[],
  old?: Opened,
): Promise<Taking> {
  const { catalog, cluster, databases } = leader;
  const arrivals = new RecoveredWriteReceiver({ catalog, databases, log: cluster.log });
  const taking: Taking = { asked: [], logged: [] };
  const complain = (fields: object) => taking.logged.push(JSON.stringify(fields));
  const context = {
    ...(old?.leader ?? leader),
    log: { info: complain, warn: complain, error: complain },
    sendToLeader: async (late: DeposedLeaderWrite) => {
      taking.asked.push(late);
      // Both sides have the ledger from before they parted.
      const told = {
        ...late,
        identity: late.identity === old?.ledger.incarnation ? ledger.incarnation : late.identity,
      };
      const { decode, encode } = deposedLeaderWritesPeerRequest.response;
      return decode(encode(await arrivals.take(decodeDeposedLeaderWrite(encodeDeposedLeaderWrite(told)))));
    },
  };
  await bring(context, entries, { epoch, lineage: log.lineage });
  await log.whenApplied();
  return taking;
}

async function remove(database: Database, id: string, base: string | undefined): Promise<string> {
  return writtenRevisionOf((await database.edit([documentEdit(id, {}, base, true)]))[0]);
}

function noteOf(database: Database): { id: string; rev: string; kept_by?: string }[] {
  const note = database.readLocal(`_local/recovered-epoch-${epoch}`);
  return note === undefined ? [] : JSON.parse(new TextDecoder().decode(note.body)).revisions;
}

const winnerOf = (database: Database, id: string) => {
  const read = database.read(id, { conflicts: true });
  return read.kind === 'found' ? read.document : read.kind;
};

describe('A write that comes back', () => {
  it('is current again where nobody wrote since', async () => {
    const { now, old, bases, tail } = await parted(['x']);
    const changed = await writeDocument(old.ledger, 'x', { by: 'old' }, bases.get('x'));
    const created = await writeDocument(old.ledger, 'new', { by: 'old' });
    await bringBack(now, tail());
    expect(winnerOf(now.ledger, 'x')).toMatchObject({ revision: changed });
    expect(winnerOf(now.ledger, 'new')).toMatchObject({ revision: created });
    expect(noteOf(now.ledger)).toEqual([
      { id: 'x', rev: changed },
      { id: 'new', rev: created },
    ]);
  });

  it('leaves current what somebody wrote since, however the digests compare', async () => {
    const ids = Array.from({ length: 24 }, (_, n) => `doc-${n}`);
    const { now, old, bases, tail } = await parted(ids);
    for (const id of ids) await writeDocument(old.ledger, id, { by: 'old' }, bases.get(id));
    const current = new Map<string, string>();
    for (const id of ids) current.set(id, await writeDocument(now.ledger, id, { by: 'new' }, bases.get(id)));
    await bringBack(now, tail());
    for (const id of ids) {
      expect(winnerOf(now.ledger, id)).toMatchObject({ revision: current.get(id) });
      expect(winnerOf(now.ledger, id)).toHaveProperty('conflicts', undefined);
    }
    const notes = noteOf(now.ledger);
    expect(notes.map(({ id }) => id)).toEqual(ids);
    for (const { id, rev, kept_by: keptBy } of notes) {
      expect(readBodyValue(now.ledger, id, rev)).toEqual({ by: 'old' });
      expect(readBodyValue(now.ledger, id, keptBy)).toEqual({ by: 'old' });
    }
  });

  it('gives its author a conflict as to everybody who was overtaken, and others none', async () => {
    const { now, old, bases, tail } = await parted(['x']);
    const late = await writeDocument(old.ledger, 'x', { by: 'old' }, bases.get('x'));
    const current = await writeDocument(now.ledger, 'x', { by: 'new' }, bases.get('x'));
    await bringBack(now, tail());
    expect(await now.ledger.edit([documentEdit('x', { by: 'author' }, late)])).toMatchObject([
      { kind: 'failed', error: { status: 409 } },
    ]);
    const next = await writeDocument(now.ledger, 'x', { by: 'reader' }, current);
    await now.log.whenApplied();
    expect(winnerOf(now.ledger, 'x')).toMatchObject({ revision: next });
  });

  it('does not bring back what was deleted since, and deletes nothing that was written since', async () => {
    const { now, old, bases, tail } = await parted(['deleted', 'written', 'both']);
    await writeDocument(old.ledger, 'deleted', { by: 'old' }, bases.get('deleted'));
    await remove(old.ledger, 'written', bases.get('written'));
    await remove(old.ledger, 'both', bases.get('both'));
    await remove(now.ledger, 'deleted', bases.get('deleted'));
    const current = await writeDocument(now.ledger, 'written', { by: 'new' }, bases.get('written'));
    await remove(now.ledger, 'both', bases.get('both'));
    await bringBack(now, tail());
    expect(winnerOf(now.ledger, 'deleted')).toBe('deleted');
    expect(winnerOf(now.ledger, 'written')).toMatchObject({ revision: current });
    expect(winnerOf(now.ledger, 'both')).toBe('deleted');
    // A client that creates the document again goes on as after any deletion.
    await writeDocument(now.ledger, 'deleted', { by: 'new' });
  });

  it('adds nothing when it comes again, from the same disk or another', async () => {
    const { now, old, bases, tail } = await parted(['x', 'y']);
    await writeDocument(old.ledger, 'x', { by: 'old' }, bases.get('x'));
    await writeDocument(old.ledger, 'y', { by: 'old' }, bases.get('y'));
    await writeDocument(now.ledger, 'x', { by: 'new' }, bases.get('x'));
    await bringBack(now, tail());
    const before = [now.log.entries.length, await feedOf(now.ledger), noteOf(now.ledger)];
    await bringBack(now, tail());
    // A node that was cut off earlier has only a part of these entries.
    await bringBack(now, tail().slice(0, 1));
    expect([now.log.entries.length, await feedOf(now.ledger), noteOf(now.ledger)]).toEqual(before);
  });

  it('stays where it is when several deposed leaders bring branches of one document', async () => {
    const first = await parted(['x']);
    const second = await parted(['x']);
    const base = first.bases.get('x');
    await writeDocument(first.old.ledger, 'x', { by: 'first' }, base);
    await writeDocument(second.old.ledger, 'x', { by: 'second' }, base);
    const current = await writeDocument(first.now.ledger, 'x', { by: 'new' }, base);
    await bringBack(first.now, first.tail());
    await bringBack(first.now, second.tail());
    expect(winnerOf(first.now.ledger, 'x')).toMatchObject({ revision: current });
    expect(noteOf(first.now.ledger).map(({ kept_by: keptBy }) => keptBy)).toEqual([
      expect.stringMatching(/^3-/),
      expect.stringMatching(/^3-/),
    ]);
  });

  it('has the tombstone in the journal also when an earlier try ended before writing that', async () => {
    const { now, old, bases, tail } = await parted(['x']);
    await writeDocument(old.ledger, 'x', { by: 'old' }, bases.get('x'));
    await writeDocument(now.ledger, 'x', { by: 'new' }, bases.get('x'));
    const answer = now.log.answer;
    now.log.answer = (entry, rule) =>
      decodeRaftCommand(entry.data).kind === 'local'
        ? { kind: 'rejected', reason: 'not_leader', leader: undefined }
        : answer(entry, rule);
    await expect(bringBack(now, tail())).rejects.toMatchObject({ status: 503 });
    now.log.answer = answer;
    await bringBack(now, tail());
    expect(noteOf(now.ledger)).toMatchObject([{ id: 'x', kept_by: expect.stringMatching(/^3-/) }]);
  });

  it('looks alike on every replica, and takes its attachments along', async () => {
    const { now, old, bases, tail } = await parted(['x']);
    const content = (async function* () {
      yield Buffer.from('kept');
    })();
    const blob = await old.ledger.storeBlob(content, 1e6);
    const attachments = [{ kind: 'stored', name: 'file', contentType: 'text/plain', blob }] as const;
    await old.ledger.edit([{ ...documentEdit('x', { by: 'old' }, bases.get('x')), attachments }]);
    await writeDocument(now.ledger, 'x', { by: 'new' }, bases.get('x'));
    await bringBack(now, tail());
    const keptBy = noteOf(now.ledger)[0]?.kept_by;
    for (const sizes of [[1], [3, 1], [1_000]]) {
      const follower = await openScriptedFollower();
      await applyEntriesInBatches(follower, now.log.entries, sizes);
      const copy = follower.databases.get('ledger');
      expect(await feedOf(copy)).toEqual(await feedOf(now.ledger));
      expect(copy.readOpenRevisions('x', [keptBy!])).toMatchObject([
        { document: { deleted: true, attachments: [{ name: 'file', length: 4 }] } },
      ]);
    }
  });
});

describe('Late writes on their way', () => {
  it('take along contents that the group has lost since, from the disk of the node that brings them', async () => {
    const { now, old, tail } = await parted([]);
    const content = (async function* () {
      yield Buffer.alloc(600_000, 'kept');
    })();
    const blob = await old.ledger.storeBlob(content, 1e6);
    const attachments = [{ kind: 'stored', name: 'file', contentType: 'text/plain', blob }] as const;
    const before = tail().length;
    await old.ledger.edit([{ ...documentEdit('x', { by: 'old' }), attachments }]);
    await writeDocument(old.ledger, 'y', { by: 'old' });
    await bringBack(now, tail().slice(before), old);
    expect(winnerOf(now.ledger, 'x')).toMatchObject({ attachments: [{ name: 'file', length: 600_000 }] });
    expect(winnerOf(now.ledger, 'y')).toMatchObject({ id: 'y' });
  });

  it('are not held up by one that cannot be taken: that stays where it was, and the log says which it is', async () => {
    const { now, old } = await parted([]);
    const isToldEarly = { isToldEarly: true } as const;
    const lost = revisionNaming('b'.repeat(64));
    const commands: RaftCommand[] = [
      { kind: 'write', database: 1, revisions: [lost], ...isToldEarly },
      { kind: 'write', database: 1, revisions: [plainRevision('y')], ...isToldEarly },
    ];
    const { logged } = await bringBack(now, entriesOf(commands), old);
    expect(winnerOf(now.ledger, lost.id)).toBe('missing');
    expect(winnerOf(now.ledger, 'y')).toMatchObject({ id: 'y' });
    const aside = `ledger-local-${old.ledger.incarnation}`;
    expect(winnerOf(old.leader.databases.get(aside), lost.id)).toMatchObject({ revision: lost.revision });
    expect(logged.map((line) => JSON.parse(line))).toEqual([
      { database: 'ledger', document: lost.id, reason: expect.stringContaining('"a"'), keptIn: aside },
      { epoch, brought: 1, keptHere: 1 },
    ]);
  });

  it('leave out what the group has from before it went on by itself, and only that', async () => {
    const { now } = await parted([]);
    const { store } = now.leader;
    const databases = [[1, { name: 'ledger', identity: now.ledger.incarnation }]] as const;
    const commands = ['x', 'y'].map((id): RaftCommand => {
      return { kind: 'write', database: 1, revisions: [plainRevision(id)], isToldEarly: true };
    });
    const note = (lineage: number, term: number) =>
      store.commit(buildLogDivergenceWrites(store, { lineage, through: { term, index: 1 }, databases }));
    await note(epoch + 2, epoch);
    await bringBack(now, entriesOf(commands));
    expect([winnerOf(now.ledger, 'x'), winnerOf(now.ledger, 'y')]).toMatchObject(['missing', { id: 'y' }]);
    // The group has these indexes, too, but with entries of a later term.
    await note(epoch + 1, epoch - 1);
    await bringBack(now, entriesOf(commands));
    expect(winnerOf(now.ledger, 'x')).toMatchObject({ id: 'x' });
  });

  it('go many at a time, and are listed in parts', async () => {
    const { now } = await parted([]);
    const ids = Array.from({ length: 1_300 }, (_, n) => `doc-${n}`);
    const commands = ids.map((id): RaftCommand => {
      return { kind: 'write', database: 1, revisions: [plainRevision(id)], isToldEarly: true };
    });
    const { asked } = await bringBack(now, entriesOf(commands));
    expect(asked).toHaveLength(6);
    // Each batch is one entry, and its note is another one.
    expect(now.log.entries).toHaveLength(1 + 2 * asked.length);
    const parts = ['', '-2', '-3'].map((part) => now.ledger.readLocal(`_local/recovered-epoch-${epoch}${part}`));
    const noted = parts.map((part) => part && JSON.parse(Buffer.from(part.body).toString()).revisions);
    expect(noted.map((revisions) => revisions?.length)).toEqual([1_024, 276, undefined]);
    const before = now.log.entries.length;
    await bringBack(now, entriesOf(commands));
    expect(now.log.entries).toHaveLength(before);
  });
});

describe('A node that is brought what it cannot take now', () => {
  afterEach(closeClusterNodes);

  it('refuses it, to be offered again, and does not call that a defect', async () => {
    const nodes = [await startClusterNode('n1', ['n1', 'n2']), await startClusterNode('n2', ['n1', 'n2'])];
    const leader = await waitForLeaderAmong(nodes);
    const follower = nodes.find((node) => node !== leader)!;
    const command = { kind: 'write', database: 1, revisions: [] } as const;
    const late = encodeDeposedLeaderWrite({ epoch, identity: 'aa', command });
    const asked = leader.ask(follower.name, deposedLeaderWritesPeerRequest.kind, late);
    await expect(asked).rejects.toMatchObject({ kind: 'refused', delivery: 'not_delivered' });
    expect(follower.defects).toEqual([]);
  });
});

describe('What is worth bringing back', () => {
  it('is what somebody was told of; everything older, once a forced membership gave up what was committed', async () => {
    const { now, old, tail } = await parted([], { ...ack, policy: 'semi-sync' });
    await writeDocument(old.ledger, 'x', { by: 'old' });
    const current = await writeDocument(now.ledger, 'x', { by: 'new' });
    await bringBack(now, tail());
    expect(now.ledger.readOpenRevisions('x', 'all')).toMatchObject([{ document: { revision: current } }]);
    now.log.lineage = epoch + 1;
    await bringBack(now, tail());
    expect(now.ledger.readOpenRevisions('x', 'all')).toHaveLength(2);
    expect(winnerOf(now.ledger, 'x')).toMatchObject({ revision: current });
  });

  it('is neither what was purged since nor anything but documents', () => {
    const commands: RaftCommand[] = [
      { kind: 'chunk', database: 1, chunkSet: 'c1', index: 0, bytes: Uint8Array.of(1) },
      { kind: 'blob', database: 1, blob: 'b1', digest: 'md5-', length: 1, chunkSet: 'c1' },
      { kind: 'write', database: 1, revisions: [revisionNaming('b1')] },
      { kind: 'write', database: 1, isToldEarly: true, revisions: [revisionNaming('b2')] },
      { kind: 'write', database: 1, isToldEarly: true, revisions: [revisionNaming('b3')] },
      { kind: 'local', database: 1, id: 'l', revision: '0-1', body: Uint8Array.of(1) },
      { kind: 'purge', database: 1, request: [['b3', ['1-b3']]] },
      { kind: 'settings', database: 1, change: {} },
      { kind: 'drop', database: 1 },
    ];
    const brought = (lineage: number) =>
      selectRevisionsToRecover(entriesOf(commands), epoch, lineage).flatMap(({ revisions }) =>
        revisions.map(({ id }) => id),
      );
    expect(brought(0)).toEqual(['b2']);
    expect(brought(epoch + 1)).toEqual(['b1', 'b2']);
  });

  it('is nothing that the present leader has purged since it came back the first time', async () => {
    const { now, old, tail } = await parted([]);
    const revision = await writeDocument(old.ledger, 'late', {});
    await bringBack(now, tail());
    await now.ledger.purge(new Map([['late', [revision]]]));
    await bringBack(now, tail());
    expect(winnerOf(now.ledger, 'late')).toBe('missing');
  });

  it('is nothing that was purged later, nor what that was made from', async () => {
    const { now, old, tail } = await parted([]);
    for (const id of ['purged', 'written again']) {
      const first = await writeDocument(old.ledger, id, { n: 1 });
      const second = await writeDocument(old.ledger, id, { n: 2 }, first);
      await old.ledger.purge(new Map([[id, [second]]]));
    }
    const again = await writeDocument(old.ledger, 'written again', { n: 3 });
    await bringBack(now, tail());
    expect(winnerOf(now.ledger, 'purged')).toBe('missing');
    expect(winnerOf(now.ledger, 'written again')).toMatchObject({ revision: again });
  });

  it('is the last of revisions made one from the other, with the way back', async () => {
    const { now, old, bases, tail } = await parted(['x']);
    let last = bases.get('x');
    for (const n of [1, 2, 3]) last = await writeDocument(old.ledger, 'x', { n }, last);
    const current = await writeDocument(now.ledger, 'x', { by: 'new' }, bases.get('x'));
    await bringBack(now, tail().toReversed());
    expect(winnerOf(now.ledger, 'x')).toMatchObject({ revision: current });
    const [kept, ...others] = noteOf(now.ledger);
    expect([kept?.rev, others]).toEqual([last, []]);
    expect(now.ledger.readOpenRevisions('x', [kept!.kept_by!], { path: true })).toMatchObject([
      { document: { path: { start: 5, ids: { length: 5 } } } },
    ]);
  });
});

function revisionNaming(blob: string): RaftLoggedRevision {
  const attachments = [{ name: 'a', contentType: 'text/plain', revpos: 1, digest: 'md5-', length: 1, blob }];
  return {
    id: blob,
    revision: `1-${blob}` as RaftLoggedRevision['revision'],
    deleted: false,
    attachments,
    path: { start: 1, ids: [blob] },
    body: new Uint8Array(0),
  };
}

function plainRevision(id: string): RaftLoggedRevision {
  const digest = 'c'.repeat(32);
  return {
    id,
    revision: `1-${digest}` as RaftLoggedRevision['revision'],
    deleted: false,
    attachments: [],
    path: { start: 1, ids: [digest] },
    body: Buffer.from('{}'),
  };
}

function entriesOf(commands: readonly RaftCommand[]): CommittedLogEntry[] {
  return commands.map((command, at) => ({
    index: asLogIndex(at + 1),
    term: asRaftTerm(epoch),
    data: encodeRaftCommand(command),
  }));
}

async function feedOf(database: Database) {
  const { rows, lastSequence } = await collectChanges(database.changes({ since: '0', style: 'all_docs' }));
  return { rows, lastSequence };
}

describe('a transaction that only a deposed leader had', () => {
  it.each([
    ['an election', 0],
    ['a forced membership', epoch + 1],
  ])('does not come back in part after %s', async (_, lineage) => {
    const { bases, now, old, tail } = await parted(['lamp']);
    const edits = [documentEdit('lamp', { left: 0 }, bases.get('lamp')), documentEdit('order', {})];
    const [, order] = await old.ledger.transact({ reads: new Map(), edits });
    if (lineage > 0) await writeDocument(old.ledger, 'order', { isPaid: true }, order);
    await writeDocument(old.ledger, 'other', {});
    await writeDocument(now.ledger, 'lamp', { soldTo: 'another' }, bases.get('lamp'));
    now.log.lineage = lineage;
    await bringBack(now, tail(), old);
    expect(['order', 'other'].map((id) => now.ledger.read(id).kind)).toEqual(['missing', 'found']);
    const { databases } = old.leader;
    const aside = `ledger-local-${old.ledger.incarnation}`;
    expect(databases.has(aside) && databases.get(aside).documentCount()).toBe(lineage > 0 && 2);
  });
});

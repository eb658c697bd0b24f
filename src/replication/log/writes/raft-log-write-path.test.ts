import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import {
  collectChanges,
  documentEdit,
  readBodyValue,
  replicatedRevision,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { applyEntriesInBatches, openScriptedFollower, ScriptedRaftLog } from '../../../../test/support/scripted-log.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AckSettings } from '../../../storage/database/model.ts';
import type { SingleLeaderAckReceipt } from '../../../storage/database/writing/write-path.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 };

async function opened(settings = ack) {
  const log = new ScriptedRaftLog();
  const leader = await log.openLeader();
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack: settings });
  return { log, leader, ledger: leader.databases.get('ledger') };
}

async function feedOf(database: Database) {
  const { rows, lastSequence } = await collectChanges(database.changes({ since: '0', style: 'all_docs' }));
  return { rows, lastSequence };
}

describe('Writes through a log', () => {
  it('give exactly one of many simultaneous edits of one revision, also across requests', async () => {
    const { ledger, log } = await opened();
    const base = await writeDocument(ledger, 'x', {});
    const racing = Array.from({ length: 30 }, (_, n) => ledger.edit([documentEdit('x', { n }, base)]));
    const outcomes = (await Promise.all(racing)).flat();
    expect(outcomes.filter((outcome) => outcome.kind === 'written')).toHaveLength(1);
    await log.whenApplied();
    expect(ledger.read('x', { conflicts: true })).toHaveProperty('document.conflicts', undefined);
  });

  it('check the second write of a document in one request against the first', async () => {
    const { ledger, log } = await opened();
    const outcomes = await ledger.edit([
      documentEdit('x', { n: 1 }),
      documentEdit('y', {}),
      documentEdit('x', { n: 2 }),
    ]);
    expect(outcomes.map((outcome) => outcome.kind)).toEqual(['written', 'written', 'failed']);
    await log.whenApplied();
    expect(readBodyValue(ledger, 'x')).toEqual({ n: 1 });
  });

  it('need as many entries for revisions of one document as for as many documents', async () => {
    const { ledger, log } = await opened();
    const entriesOf = async (writing: () => Promise<unknown>) => {
      const before = log.entries.length;
      await writing();
      return log.entries.length - before;
    };
    const numbers = Array.from({ length: 300 }, (_, n) => n);
    const sides = numbers.map((n) => replicatedRevision('wide', 2, [`side${n}`, 'root']));
    const chain = numbers.map((n) => replicatedRevision('long', n + 2, [`step${n + 1}`, `step${n}`], { n }));
    const ends = sides.slice(1).map(({ revision }) => documentEdit('wide', {}, revision, true));
    const usual = await entriesOf(() => ledger.edit(numbers.map((n) => documentEdit(`other-${n}`, {}))));
    expect(await entriesOf(() => ledger.insert(sides))).toBe(usual);
    expect(await entriesOf(() => ledger.insert(chain))).toBe(usual);
    expect(await entriesOf(() => ledger.edit(ends))).toBe(usual);
    await log.whenApplied();
    expect([ledger.openConflicts(), readBodyValue(ledger, 'long')]).toEqual([0, { n: 299 }]);
    const follower = await openScriptedFollower();
    await applyEntriesInBatches(follower, log.entries, [3]);
    expect(await feedOf(follower.databases.get('ledger'))).toEqual(await feedOf(ledger));
  });

  it('log no further revisions of a document once an entry of their request has failed', async () => {
    const { ledger, log } = await opened();
    const { answer, entries } = log;
    const before = entries.length;
    log.answer = (entry, rule) => ({ ...answer(entry, rule), outcome: 'timed_out' }) as ReturnType<typeof answer>;
    const sides = Array.from({ length: 600 }, (_, n) => replicatedRevision('wide', 1, [`side${n}`]));
    await expect(ledger.insert(sides)).rejects.toMatchObject({ writeOutcome: 'unknown' });
    expect(entries.length - before).toBe(1);
  });

  it('make the same revisions, sequences and tokens on every replica, however entries are batched', async () => {
    const { ledger, log } = await opened();
    let base = await writeDocument(ledger, 'x', { n: 0 });
    for (let n = 1; n < 10; n++) {
      base = await writeDocument(ledger, 'x', { n }, base);
      await writeDocument(ledger, `doc-${n}`, { n });
    }
    const gone = writtenRevisionOf((await ledger.edit([documentEdit('x', {}, base, true)]))[0]);
    await ledger.purge(
      new Map([
        [
          'doc-3',
          [ledger.readOpenRevisions('doc-3', 'all')]
            .flat()
            .map((leaf) => (leaf.kind === 'found' ? leaf.document.revision : '')),
        ],
      ]),
    );
    await ledger.writeLocal('checkpoint', undefined, new TextEncoder().encode('{"at":1}'));
    expect(gone).toMatch(/^11-/);
    await log.whenApplied();
    for (const sizes of [[1], [7, 2], [1_000]]) {
      const follower = await openScriptedFollower();
      await applyEntriesInBatches(follower, log.entries, sizes);
      const copy = follower.databases.get('ledger');
      expect(await feedOf(copy)).toEqual(await feedOf(ledger));
      expect(copy.currentSequence()).toBe(ledger.currentSequence());
      expect(copy.readLocal('checkpoint')).toEqual(ledger.readLocal('checkpoint'));
    }
  });

  it('change nothing when a crash repeats the last entries', async () => {
    const { ledger, log } = await opened();
    const base = await writeDocument(ledger, 'x', { n: 1 });
    await writeDocument(ledger, 'x', { n: 2 }, base);
    await log.whenApplied();
    const follower = await openScriptedFollower();
    await applyEntriesInBatches(follower, log.entries, [2]);
    await applyEntriesInBatches(follower, log.entries.slice(1), [1]);
    expect(await feedOf(follower.databases.get('ledger'))).toEqual(await feedOf(ledger));
  });

  it('change nothing when a crash repeats them after what they made was purged or forgotten', async () => {
    const { ledger, log } = await opened();
    await ledger.setRevisionsLimit(2);
    let base: string | undefined;
    for (let n = 0; n < 6; n++) base = await writeDocument(ledger, 'long', { n }, base);
    await ledger.purge(new Map([['gone', [await writeDocument(ledger, 'gone', {})]]]));
    await log.whenApplied();
    const follower = await openScriptedFollower();
    await applyEntriesInBatches(follower, log.entries, [1_000]);
    // Applies entries again, as after a crash that lost the record of how far they were applied.
    await applyEntriesInBatches(follower, log.entries.slice(1), [3]);
    const copy = follower.databases.get('ledger');
    expect(copy.read('long', { path: true })).toEqual(ledger.read('long', { path: true }));
    expect(copy.currentSequence()).toBe(ledger.currentSequence());
    expect(await feedOf(copy)).toEqual(await feedOf(ledger));
  });

  it('replace what they were made from where a document keeps a single revision of its history', async () => {
    const { ledger, log } = await opened();
    await ledger.setRevisionsLimit(1);
    const first = await writeDocument(ledger, 'x', { n: 1 });
    const second = await writeDocument(ledger, 'x', { n: 2 }, first);
    const gone = await writeDocument(ledger, 'gone', {});
    writtenRevisionOf((await ledger.edit([documentEdit('gone', {}, gone, true)]))[0]);
    await log.whenApplied();
    const follower = await openScriptedFollower();
    await applyEntriesInBatches(follower, log.entries, [1]);
    for (const replica of [ledger, follower.databases.get('ledger')]) {
      const leaves = replica.readOpenRevisions('x', 'all');
      expect(leaves).toMatchObject([{ kind: 'found', document: { revision: second } }]);
      expect(replica.read('gone')).toEqual({ kind: 'deleted' });
    }
  });

  it('carry attachments to every replica', async () => {
    const { ledger, log } = await opened();
    const content = Buffer.alloc(600_000, 'ledger ');
    const blob = await ledger.storeBlob(
      (async function* () {
        yield content;
      })(),
      1e9,
    );
    const attachments = [{ kind: 'stored', name: 'file', contentType: 'text/plain', blob }] as const;
    writtenRevisionOf((await ledger.edit([{ ...documentEdit('x', {}), attachments }]))[0]);
    const follower = await openScriptedFollower();
    await applyEntriesInBatches(follower, log.entries, [1]);
    const copy = follower.databases.get('ledger');
    const parts: Uint8Array[] = [];
    for await (const part of copy.readBlob(blob.blob)) parts.push(part);
    expect(Buffer.concat(parts).equals(content)).toBe(true);
    expect(copy.read('x')).toMatchObject({ document: { attachments: [{ name: 'file', length: 600_000 }] } });
  });

  it('bring many small attachments to the disk of a replica together', async () => {
    const { ledger, log } = await opened();
    const contents = Array.from({ length: 200 }, (_, n) => Buffer.from(`content ${n}`));
    const blobs = await Promise.all(contents.map((content) => ledger.storeBlob(Readable.from([content]), 100)));
    const attachments = blobs.map((blob, n) => ({
      ...({ kind: 'stored', contentType: 'text/plain' } as const),
      name: `a${n}`,
      blob,
    }));
    writtenRevisionOf((await ledger.edit([{ ...documentEdit('x', {}), attachments }]))[0]);
    const following = createMemoryStore();
    const follower = await openScriptedFollower(following);
    const beforeApplying = following.syncCount();
    await applyEntriesInBatches(follower, log.entries, [log.entries.length]);
    expect(following.syncCount() - beforeApplying).toBeLessThan(20);
    const copy = follower.databases.get('ledger').read('x');
    expect(copy).toMatchObject({ document: { attachments: { length: 200 } } });
  });

  it('are refused where nobody leads, and did not happen', async () => {
    const { ledger, log } = await opened();
    log.leads = false;
    await expect(ledger.edit([documentEdit('x', {})])).rejects.toMatchObject({
      status: 503,
      writeOutcome: 'did_not_happen',
    });
    log.leads = true;
    log.answer = () => ({ kind: 'rejected', reason: 'not_leader', leader: 'n2' });
    await expect(ledger.edit([documentEdit('x', {})])).rejects.toMatchObject({
      status: 503,
      writeOutcome: 'did_not_happen',
      reason: expect.stringContaining('n2 does'),
    });
    expect(readBodyValue(ledger, 'x')).toBeUndefined();
  });

  it('say so when nobody knows whether they happened, and let later writes of the document go on', async () => {
    const { ledger, log } = await opened();
    const answer = log.answer;
    log.answer = () => {
      log.leads = false; // An unknown outcome means that leadership was lost. Nothing is checked until the fate of the write is settled.
      return { kind: 'unknown' };
    };
    await expect(ledger.edit([documentEdit('x', {})])).rejects.toMatchObject({
      error: 'write_outcome_unknown',
      writeOutcome: 'unknown',
    });
    log.answer = answer;
    await log.whenApplied();
    log.leads = true;
    await expect(ledger.edit([documentEdit('x', {})])).resolves.toMatchObject([{ kind: 'failed' }]);
  });

  it('keep a document locked while a write of it is in the log, though it was not acknowledged in time', async () => {
    const { ledger, log } = await opened();
    const answer = log.answer;
    log.answer = (entry, rule) => ({ ...answer(entry, rule), outcome: 'timed_out' }) as ReturnType<typeof answer>;
    const late = ledger.edit([documentEdit('x', { n: 1 })]);
    const next = ledger.edit([documentEdit('x', { n: 2 })]);
    await expect(late).rejects.toMatchObject({ error: 'write_outcome_unknown' });
    expect(await next).toMatchObject([{ kind: 'failed', error: { status: 409 } }]);
  });

  it('refuse an edit only while a majority confirms the leader, who may not know of newer ones', async () => {
    const { ledger, log } = await opened();
    await writeDocument(ledger, 'x', {});
    await log.whenApplied();
    log.confirms = false;
    await expect(ledger.edit([documentEdit('x', {})])).rejects.toMatchObject({ status: 503 });
    log.confirms = true;
    expect(await ledger.edit([documentEdit('x', {})])).toMatchObject([{ kind: 'failed', error: { status: 409 } }]);
  });

  it('tell how they were acknowledged, by the request’s own options', async () => {
    const { ledger, log } = await opened();
    const rules: string[] = [];
    const answer = log.answer;
    log.answer = (entry, rule) => {
      rules.push(`${rule.policy.kind} ${rule.onTimeout} ${rule.timeoutTicks}`);
      return { ...answer(entry, rule), outcome: 'degraded' } as ReturnType<typeof answer>;
    };
    const receipts: SingleLeaderAckReceipt[] = [];
    const requestedAck = { policy: 'sync', followers: undefined, onTimeout: 'degrade', timeoutMs: 500 } as const;
    await ledger.edit([documentEdit('x', {})], { ack: requestedAck, onReceipt: (receipt) => receipts.push(receipt) });
    const counted = { ...requestedAck, policy: 'semi-sync', followers: 2 } as const;
    await ledger.edit([documentEdit('y', {})], { ack: counted, onReceipt: (receipt) => receipts.push(receipt) });
    expect(rules).toEqual(['sync degrade 10', 'semi_sync degrade 10']);
    expect(receipts).toMatchObject([
      { met: false, policy: 'sync', term: 1, index: 2 },
      { met: false, policy: 'semi-sync(2)', term: 1, index: 3 },
    ]);
  });

  it('of settings wait for a majority whatever the policy of the database', async () => {
    const { ledger, log } = await opened({ ...ack, policy: 'async' });
    const rules: object[] = [];
    const { answer } = log;
    log.answer = (entry, rule) => {
      rules.push({ ...rule.policy, onTimeout: rule.onTimeout });
      return answer(entry, rule);
    };
    await ledger.setRevisionsLimit(7);
    expect(rules).toEqual([{ kind: 'semi_sync', followers: 'majority', onTimeout: 'fail' }]);
  });

  it('are not judged by what a node reads that does not lead, or does not know it any more', async () => {
    const { ledger, log } = await opened();
    await writeDocument(ledger, 'x', {});
    await expect(ledger.readable('x')).resolves.toBeUndefined();
    log.confirms = false;
    await expect(ledger.readable('x')).rejects.toMatchObject({ code: 'service_unavailable' });
    log.leads = false;
    await expect(ledger.readable('x')).rejects.toMatchObject({ code: 'not_leader' });
  });

  it('did not happen where the content of an attachment is not acknowledged as the request asks', async () => {
    const { ledger, log } = await opened();
    const { answer } = log;
    log.answer = (entry, rule) => {
      const outcome = rule.policy.kind === 'sync' ? 'timed_out' : 'met';
      return { ...answer(entry, rule), outcome } as ReturnType<typeof answer>;
    };
    const requestedAck = { followers: undefined, onTimeout: undefined, timeoutMs: undefined };
    const store = (policy: 'sync' | undefined) =>
      ledger.storeBlob(Readable.from([Buffer.from('hello')]), 1e9, { ack: { ...requestedAck, policy } });
    await expect(store(undefined)).resolves.toMatchObject({ length: 5 });
    await expect(store('sync')).rejects.toMatchObject({ status: 503, writeOutcome: 'did_not_happen' });
  });
});

describe('Databases of a group', () => {
  it('are created, configured and dropped by the log', async () => {
    const { leader, log } = await opened();
    await expect(leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack })).rejects.toMatchObject({
      status: 412,
    });
    await leader.cluster.setReplication('ledger', { strategy: 'single-leader', ack: { ...ack, policy: 'async' } });
    await leader.databases.get('ledger').setRevisionsLimit(7);
    const follower = await openScriptedFollower();
    await applyEntriesInBatches(follower, log.entries, [1]);
    expect(follower.databases.replication('ledger')).toMatchObject({
      strategy: 'single-leader',
      ack: { policy: 'async' },
    });
    expect(follower.databases.get('ledger').revisionsLimit()).toBe(7);
    await leader.cluster.deleteDatabase('ledger');
    await applyEntriesInBatches(follower, log.entries.slice(-1), [1]);
    expect(follower.databases.has('ledger')).toBe(false);
  });

  it('are dropped once, however many ask for it at the same time', async () => {
    const { leader, log } = await opened();
    const before = log.entries.length;
    const drops = Array.from({ length: 3 }, () => leader.cluster.deleteDatabase('ledger'));
    expect(await Promise.allSettled(drops)).toMatchObject([
      { status: 'fulfilled' },
      { status: 'rejected', reason: { code: 'not_found' } },
      { status: 'rejected', reason: { code: 'not_found' } },
    ]);
    expect(log.entries).toHaveLength(before + 1);
  });

  it('take a name from a database of one node alone, whose data stays under another', async () => {
    const { ledger, log } = await opened();
    await writeDocument(ledger, 'x', { of: 'the group' });
    const follower = await openScriptedFollower();
    const own = await follower.databases.create('ledger');
    await writeDocument(own, 'x', { of: 'this node' });
    await applyEntriesInBatches(follower, log.entries, [1]);
    expect(readBodyValue(follower.databases.get('ledger'), 'x')).toEqual({ of: 'the group' });
    const moved = follower.databases.names().find((name) => name.startsWith('ledger-local-'));
    expect(readBodyValue(follower.databases.get(moved!), 'x')).toEqual({ of: 'this node' });
  });

  it('are there again after a restart, with how far the log is applied', async () => {
    const { ledger, log } = await opened();
    await writeDocument(ledger, 'x', { n: 1 });
    const follower = await openScriptedFollower();
    await applyEntriesInBatches(follower, log.entries, [1]);
    const restarted = await openScriptedFollower(follower.store.crash());
    expect(restarted.catalog.appliedIndex()).toBe(log.entries.length);
    expect(readBodyValue(restarted.databases.get('ledger'), 'x')).toEqual({ n: 1 });
  });
});

describe('What is applied', () => {
  it('goes to the disk as one batch with how far that is', async () => {
    const { ledger, log } = await opened();
    await writeDocument(ledger, 'x', { n: 1 });
    const follower = await openScriptedFollower();
    const [last, ...before] = log.entries.toReversed();
    await applyEntriesInBatches(follower, before.toReversed(), [1]);
    const syncs = follower.store.syncCount();
    await follower.catalog.apply([last!], last!, () => false);
    expect(follower.store.syncCount()).toBe(syncs + 1);
    expect(follower.catalog.appliedIndex()).toBe(last!.index);
    expect(readBodyValue(follower.databases.get('ledger'), 'x')).toEqual({ n: 1 });
  });
});

describe('A function that decides on writes', () => {
  it('is in force for a leader from the moment when its design document was acknowledged', async () => {
    const { ledger } = await opened();
    const author = { name: 'kim', roles: [], isAdmin: false };
    // The design document is in the log, and not applied yet.
    await writeDocument(ledger, '_design/v', { validate_doc_update: `function () { throw 'never'; }` });
    expect(ledger.read('_design/v').kind).toBe('missing');
    const outcomes = await Promise.all([
      ledger.edit([{ ...documentEdit('alone', {}), author }]),
      ledger.edit([
        { ...documentEdit('one', {}), author },
        { ...documentEdit('other', {}), author },
      ]),
    ]);
    expect(outcomes.flat()).toMatchObject(Array(3).fill({ kind: 'failed', error: { reason: 'never' } }));
  });

  it('judges a write whose predecessor was acknowledged, and is not yet applied', async () => {
    const { ledger, log } = await opened();
    const author = { name: 'kim', roles: [], isAdmin: false };
    const source = `function (doc, old) { if (old && doc.n < old.n) throw 'down'; }`;
    await writeDocument(ledger, '_design/v', { validate_doc_update: source });
    await log.whenApplied();
    const base = await writeDocument(ledger, 'x', { n: 2 });
    expect(ledger.read('x').kind).toBe('missing');
    const outcomes = await ledger.edit([{ ...documentEdit('x', { n: 1 }, base), author }]);
    expect(outcomes).toMatchObject([{ kind: 'failed', error: { reason: 'down' } }]);
  });
});

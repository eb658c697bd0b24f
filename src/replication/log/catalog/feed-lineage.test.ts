import { expect, it } from 'vitest';
import { collectChanges, writeDocument } from '../../../../test/support/memory-database.ts';
import {
  applyEntriesInBatches,
  openScriptedFollower,
  type ScriptedLogReplica,
  ScriptedRaftLog,
} from '../../../../test/support/scripted-log.ts';
import { transferSnapshot } from '../../../../test/support/state-transfer.ts';
import type { AckSettings } from '../../../storage/database/model.ts';
import { asLogIndex, asRaftTerm, type LogPosition } from '../group/raft/log-entry.ts';

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 };
const lineage = asRaftTerm(1_766_000_000_000);

async function opened() {
  const log = new ScriptedRaftLog();
  const leader = await log.openLeader();
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  await leader.cluster.createDatabase('notes', { strategy: 'multi-leader' });
  for (const id of ['a', 'b', 'c']) await writeDocument(leader.databases.get('ledger'), id, {});
  await log.whenApplied();
  /** Applies entries as if the next one had forced a membership. */
  const forced: LogPosition = { index: asLogIndex(log.entries.length), term: lineage };
  return { log, leader, forced };
}

function incarnationsOf({ databases }: ScriptedLogReplica): Record<string, string> {
  return Object.fromEntries(databases.names().map((name) => [name, databases.get(name).incarnation]));
}

async function idsSince({ databases }: ScriptedLogReplica, since: string): Promise<string[]> {
  const { rows } = await collectChanges(databases.get('ledger').changes({ since, style: 'main_only' }));
  return rows.map(({ id }) => id);
}

it('a sequence from before a forced membership begins again, and feeds that are open end', async () => {
  const { log, leader, forced } = await opened();
  const ledger = leader.databases.get('ledger');
  const before = ledger.currentSequence();
  const { notes } = incarnationsOf(leader);
  const feed = collectChanges(ledger.changes({ since: before, style: 'main_only', live: true }));
  const ended = expect(feed).rejects.toMatchObject({ status: 503 });
  expect(await idsSince(leader, before)).toEqual([]);
  await leader.catalog.enterLineage(forced);
  await ended;
  expect(await idsSince(leader, before)).toEqual(['a', 'b', 'c']);
  expect(incarnationsOf(leader).notes).toBe(notes);
  const now = leader.databases.get('ledger').currentSequence();
  await writeDocument(leader.databases.get('ledger'), 'd', {});
  await log.whenApplied();
  expect(await idsSince(leader, now)).toEqual(['d']);
});

it('all replicas count alike after it, wherever in the log they heard of it, and however often', async () => {
  const { log, leader, forced } = await opened();
  const [early, late] = [await openScriptedFollower(), await openScriptedFollower()];
  await early.catalog.enterLineage(forced);
  await applyEntriesInBatches(early, log.entries, [1]);
  await applyEntriesInBatches(late, log.entries, [2]);
  await late.catalog.enterLineage(forced);
  await leader.catalog.enterLineage(forced);
  await leader.cluster.createDatabase('younger', { strategy: 'single-leader', ack });
  await log.whenApplied();
  for (const replica of [early, late, leader]) {
    await applyEntriesInBatches(replica, log.entries.slice(replica.catalog.appliedIndex()), [1]);
    // A restart repeats this call, and so does an older batch that comes late.
    replica.catalog.snapshotInstalled(replica.catalog.appliedIndex());
    await replica.catalog.enterLineage(forced);
    await replica.catalog.enterLineage({ ...forced, term: asRaftTerm(lineage - 1) });
  }
  const { ledger, younger } = incarnationsOf(leader);
  expect(ledger).toMatch(/^[0-9a-f]{16}\.[0-9a-f]+$/);
  expect(younger).toMatch(/^[0-9a-f]{16}$/);
  for (const replica of [early, late]) expect(incarnationsOf(replica)).toMatchObject({ ledger, younger });
  const again = { ...forced, term: asRaftTerm(lineage + 1) };
  for (const replica of [early, late]) await replica.catalog.enterLineage(again);
  expect(incarnationsOf(early).ledger).toBe(incarnationsOf(late).ledger);
  expect(incarnationsOf(early).ledger).not.toBe(ledger);
});

it.each(['changes', 'whole'] as const)('a snapshot that is fetched as %s brings it along', async (scope) => {
  const { log, leader, forced } = await opened();
  const follower = await openScriptedFollower();
  await applyEntriesInBatches(follower, log.entries, [1]);
  const before = follower.databases.get('ledger').currentSequence();
  await leader.catalog.enterLineage(forced);
  await writeDocument(leader.databases.get('ledger'), 'd', {});
  await log.whenApplied();
  await transferSnapshot({ from: leader, to: follower, scope });
  expect(incarnationsOf(follower).ledger).toBe(incarnationsOf(leader).ledger);
  expect(await idsSince(follower, before)).toEqual(['a', 'b', 'c', 'd']);
});

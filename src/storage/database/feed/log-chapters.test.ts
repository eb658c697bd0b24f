import { expect, it } from 'vitest';
import { collectChanges, writeDocument } from '../../../../test/support/memory-database.ts';
import {
  applyEntriesInBatches,
  openScriptedFollower,
  type ScriptedLogReplica,
  ScriptedRaftLog,
} from '../../../../test/support/scripted-log.ts';
import { transferSnapshot } from '../../../../test/support/state-transfer.ts';
import { decodeRaftCommand, encodeRaftCommand } from '../../../replication/log/catalog/raft-commands.ts';
import type { CommittedLogEntry } from '../../../replication/log/group/raft-group.ts';
import type { AckSettings } from '../model.ts';

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 };

const ids = 'wxyz';

/** The entries of a log that creates a database, and writes one document after the other. */
async function loggedEntries(): Promise<readonly CommittedLogEntry[]> {
  const log = new ScriptedRaftLog();
  const leader = await log.openLeader();
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  for (const id of ids) await writeDocument(leader.databases.get('ledger'), id, {});
  await log.whenApplied();
  return log.entries;
}

/** @param chapters one for each write; `-` for a write that names none, as those of earlier releases */
async function replicaOf(
  entries: readonly CommittedLogEntry[],
  chapters: string,
  batch = 1,
): Promise<ScriptedLogReplica> {
  const names = [...chapters];
  const renamed = entries.slice(0, entries.length - ids.length + names.length).map((entry) => {
    const command = decodeRaftCommand(entry.data);
    if (command.kind !== 'write') return entry;
    const [{ chapter: _, ...unnamed }, chapter] = [command, names.shift()!];
    return { ...entry, data: encodeRaftCommand(chapter === '-' ? unnamed : { ...unnamed, chapter }) };
  });
  const replica = await openScriptedFollower();
  await applyEntriesInBatches(replica, renamed, [batch]);
  return replica;
}

function sequencesOf({ databases }: ScriptedLogReplica): readonly string[] {
  return [1, 2, 3, 4].map((place) => databases.get('ledger').feed.sequenceAt(place));
}

async function idsSince({ databases }: ScriptedLogReplica, since: string): Promise<string> {
  const { rows } = await collectChanges(databases.get('ledger').changes({ since, style: 'main_only' }));
  return rows.map(({ id }) => id).join('');
}

it.each([
  ['of another history', '1122', '1133', ['xyz', 'yz', 'wxyz', 'wxyz']],
  ['of a chapter that has ended earlier here', '1111', '1133', ['xyz', 'yz', 'wxyz', 'wxyz']],
  ['of a chapter that has come again after a switch', '1211', '1211', ['xyz', 'yz', 'z', '']],
  ['of a replica that knows no chapters', '----', '1122', ['xyz', 'yz', 'z', '']],
  ['at a replica that knows no chapters', '1122', '----', ['xyz', 'yz', 'z', '']],
  ['at a replica that was upgraded within a chapter', '1222', '---2', ['xyz', 'yz', 'z', '']],
  ['of a replica that was upgraded within a chapter', '--22', '1222', ['xyz', 'yz', 'z', '']],
])('sequences %s begin again only where the changes may differ', async (_, given, here, expected) => {
  const entries = await loggedEntries();
  const [giver, asked] = [await replicaOf(entries, given), await replicaOf(entries, here)];
  expect(await Promise.all(sequencesOf(giver).map((since) => idsSince(asked, since)))).toEqual(expected);
});

it('replicas give the same sequences, in whatever batches they apply the log, and after a snapshot', async () => {
  const entries = await loggedEntries();
  const [single, together, behind] = [
    await replicaOf(entries, '1-23'),
    await replicaOf(entries, '1-23', entries.length),
    await replicaOf(entries, '1'),
  ];
  await transferSnapshot({ from: single, to: behind });
  expect(sequencesOf(single).map((sequence) => sequence.split('~')[1])).toEqual(['c1', 'c1', 'c2', 'c3']);
  for (const replica of [together, behind]) expect(sequencesOf(replica)).toEqual(sequencesOf(single));
});

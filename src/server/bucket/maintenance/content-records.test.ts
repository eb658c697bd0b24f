import { expect, it } from 'vitest';
import { openTestDatabases } from '../../../../test/support/memory-database.ts';
import { encodeRaftCommand } from '../../../replication/log/catalog/raft-commands.ts';
import { raftLogEntryKey, truncatedEntryRecoveryKey } from '../../../replication/log/group/log-storage.ts';
import { asLogIndex, asRaftTerm } from '../../../replication/log/group/raft/log-entry.ts';
import { putJsonRecordOperation } from '../../../storage/database/storage/records.ts';
import { appliedLogPositionKey, DatabaseKeyBuilder } from '../../../storage/store/keys.ts';
import type { StoreOperation } from '../../../storage/store/store.ts';
import { readContentRecords, recordsPerPage } from './content-records.ts';

it('gives each name once, in pages: of databases, of a copy, and of the entries of both logs', async () => {
  const databases = await openTestDatabases();
  for (const name of ['empty', 'photos']) await databases.create(name);
  const copy = (await databases.reserve(3)) + 2;
  const expected: string[] = [];
  const recordIn = (holder: string) => {
    const blob = expected.length.toString(16).padStart(64, '0');
    expected.push(`${holder} ${blob}`);
    return { blob, digest: '', length: 300_000, chunkSet: '00', bucket: { name: blob, key: '', length: 300_000 } };
  };
  const record = (number: number, holder: string) => {
    const { blob, ...rest } = recordIn(holder);
    return putJsonRecordOperation(new DatabaseKeyBuilder(number).blob(blob), rest);
  };
  const entry = (key: Uint8Array, holder: string): StoreOperation => {
    const command = encodeRaftCommand({ kind: 'blob', database: 1, ...recordIn(holder) });
    return { kind: 'put', key, value: Buffer.concat([Buffer.alloc(7), command]) };
  };
  await databases.store.commit([
    ...Array.from({ length: recordsPerPage + 1 }, () => record(databases.numberOf('photos'), 'database')),
    record(copy, 'copy'),
    ...Array.from({ length: recordsPerPage }, (_, index) => entry(raftLogEntryKey(1, index + 1), 'applied_entry')),
    entry(raftLogEntryKey(1, recordsPerPage + 1), 'waiting_entry'),
    entry(truncatedEntryRecoveryKey(1, { term: asRaftTerm(1), index: asLogIndex(1) }), 'waiting_entry'),
    entry(raftLogEntryKey(2, 1), 'waiting_entry'),
    putJsonRecordOperation(appliedLogPositionKey(1), { index: recordsPerPage }),
  ]);
  const pages = [await readContentRecords(databases, { place: 'bucket' })];
  for (let after = pages[0]!.next; after !== undefined; after = pages.at(-1)!.next)
    pages.push(await readContentRecords(databases, { place: 'bucket', after }));
  expect(pages).toHaveLength(3);
  expect(pages.flatMap(({ rows }) => rows.map(({ holder, name }) => `${holder} ${name}`))).toEqual(expected);
  await databases.close();
});

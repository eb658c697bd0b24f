/** Nodes in one process for the tests of copying and gathering: replicas in memory, random writes, and lines that lose messages. */

import { setImmediate as nextTick } from 'node:timers/promises';
import * as fc from 'fast-check';
import type { Clock } from '../../src/core/runtime/ports.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { replicaCopyStreamPeerRequest } from '../../src/replication/log/state-transfer/replica-stream-codec.ts';
import { ReplicaCopyStreamServer } from '../../src/replication/log/state-transfer/replica-stream-server.ts';
import {
  type SnapshotServerSettings,
  snapshotServerDefaults,
} from '../../src/replication/log/state-transfer/snapshot-server.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { PeerRequestRefusal } from '../../src/replication/peers/peer-acceptor.ts';
import { PeerRequestError } from '../../src/replication/peers/peer-link.ts';
import type { Database } from '../../src/storage/database/database.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import type { DatabaseReplicationConfig } from '../../src/storage/database/model.ts';
import { createMemoryStore, type MemoryStore } from '../../src/storage/store/memory-store.ts';
import {
  documentEdit,
  encodeTestBody,
  leaderlessTestConfig,
  openTestDatabases,
  replicatedRevision,
} from './memory-database.ts';

export const testDatabaseIdentity = 'f00';

/** Pauses of up to a second take one turn of the event loop. */
export const skipShortDelaysClock: Clock = {
  ...systemClock,
  after: (delayMs, work) => {
    if (delayMs > 1_000) return systemClock.after(delayMs, work);
    const immediate = setImmediate(work);
    return () => clearImmediate(immediate);
  },
};

export interface ReplicaStreamTestNode {
  readonly store: MemoryStore;
  readonly databases: Databases;
  readonly database: Database;
  readonly inbox: PeerInbox;
  readonly source: ReplicaCopyStreamServer;
}

export async function openReplicaStreamNode(
  strategy: 'leaderless' | 'multi-leader',
  settings: Partial<SnapshotServerSettings> = {},
): Promise<ReplicaStreamTestNode> {
  const store = createMemoryStore({ sync: () => nextTick() });
  const databases = await openTestDatabases(store);
  const replication: DatabaseReplicationConfig =
    strategy === 'leaderless' ? leaderlessTestConfig() : { strategy, reference: 1, identity: testDatabaseIdentity };
  const database = await databases.create('notes', { incarnation: systemRandom.hex(8), replication });
  const source = new ReplicaCopyStreamServer({
    databases,
    clock: skipShortDelaysClock,
    settings: { ...snapshotServerDefaults, ...settings },
  });
  const inbox = new PeerInbox('peer');
  inbox.handleRequest(replicaCopyStreamPeerRequest, (from, request) => source.serve(from, request));
  return { store, databases, database, inbox, source };
}

type RequestOutcome = 'answered' | 'question_lost' | 'answer_lost';

export const anyRequestOutcomes = fc.array(
  fc.constantFrom<RequestOutcome>('answered', 'answered', 'question_lost', 'answer_lost'),
  {
    maxLength: 40,
  },
);

/** The context of a reader. The first requests have these fates, and later ones are answered. */
export function createLossyReaderContext(
  inboxOf: (peer: string) => Promise<PeerInbox> | PeerInbox,
  outcomes: readonly RequestOutcome[] = [],
) {
  const left = [...outcomes];
  const defects: unknown[] = [];
  const request = async (peer: string, kind: number, bytes: Uint8Array): Promise<Uint8Array> => {
    const outcome = left.shift() ?? 'answered';
    await nextTick();
    const inbox = await inboxOf(peer);
    try {
      const response = outcome === 'question_lost' ? undefined : await inbox.onRequest('reader', kind, bytes, false);
      if (response !== undefined && outcome === 'answered') return response;
    } catch (error) {
      throw error instanceof PeerRequestRefusal
        ? new PeerRequestError('refused', 'not_delivered', error.message)
        : error;
    }
    throw new PeerRequestError('link_lost', 'unknown', 'the line was cut');
  };
  const onDefect = (error: unknown) => void defects.push(error);
  return {
    transport: { request, reportMalformed: onDefect },
    clock: skipShortDelaysClock,
    random: systemRandom,
    onDefect,
    defects,
  };
}

const kinds = ['edit', 'edit', 'many', 'delete', 'branch', 'attach', 'local', 'purge', 'forget', 'compact'] as const;

export interface RandomWrite {
  readonly kind: (typeof kinds)[number];
  readonly id: string;
  readonly value: number;
}

export function anyRandomWrites(except: readonly RandomWrite['kind'][] = []): fc.Arbitrary<RandomWrite[]> {
  const write = fc.record({
    kind: fc.constantFrom(...kinds.filter((kind) => !except.includes(kind))),
    id: fc.constantFrom('a', 'b', 'c', 'm', 'z'),
    value: fc.nat(1_000_000),
  });
  return fc.array(write, { maxLength: 40, size: 'max' });
}

export async function applyRandomWrite(database: Database, { id, kind, value }: RandomWrite): Promise<unknown> {
  const found = database.read(id);
  const base = found.kind === 'found' ? found.document.revision : undefined;
  const leaves = database
    .readOpenRevisions(id, 'all')
    .flatMap((leaf) => (leaf.kind === 'found' ? leaf.document.revision : []));
  switch (kind) {
    case 'edit':
    case 'delete':
      return database.edit([documentEdit(id, { value }, base, kind === 'delete')]);
    case 'many':
      return database.edit(Array.from({ length: 12 }, (_, at) => documentEdit(`${id}${value}-${at}`, { at })));
    case 'branch':
      return database.insert([replicatedRevision(id, 1, [value.toString(16).padStart(32, '1')], { value })]);
    case 'attach': {
      const blob = await database.storeBlob(contentOf(value), 1_000);
      const attachments = [{ kind: 'stored', name: 'file', contentType: 'text/plain', blob } as const];
      return database.edit([{ ...documentEdit(id, { value }, base), attachments }]);
    }
    case 'local':
      return database.replaceLocal({ id: `_local/${id}`, named: undefined, body: encodeTestBody({ value }) });
    case 'purge':
      return database.purge(new Map([[id, leaves]]));
    case 'forget':
      return database.leaderless?.forgetTombstones(new Map([[id, leaves]]));
    case 'compact':
      database.compact();
      return (await database.holdCompaction())();
  }
}

async function* contentOf(value: number): AsyncIterable<Uint8Array> {
  yield Buffer.from(`content ${value}`);
}

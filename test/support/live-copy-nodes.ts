/** Nodes in one process for the tests of copying and gathering: replicas in memory, random writes, and lines that lose messages. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import fc from 'fast-check';
import type { Database } from '../../src/database/database.ts';
import type { Databases } from '../../src/database/databases.ts';
import type { Replication } from '../../src/database/model.ts';
import { liveRecordsMessage } from '../../src/log/state-transfer/live-codec.ts';
import { LiveSource } from '../../src/log/state-transfer/live-source.ts';
import { type StateSourceSettings, stateSourceDefaults } from '../../src/log/state-transfer/source.ts';
import { Inbox } from '../../src/peers/inbox.ts';
import { PeerRefusal } from '../../src/peers/peer-acceptor.ts';
import { PeerRequestError } from '../../src/peers/peer-link.ts';
import type { Clock } from '../../src/runtime/ports.ts';
import { systemClock } from '../../src/runtime/system-clock.ts';
import { systemRandom } from '../../src/runtime/system-random.ts';
import { createMemoryStore, type MemoryStore } from '../../src/store/memory-store.ts';
import { arrival, bodyOf, edit, leaderlessReplication, openTestDatabases } from './memory-database.ts';

export const identity = 'f00';

/** Pauses of up to a second take one turn of the event loop. */
export const hastyClock: Clock = {
  ...systemClock,
  after: (delayMs, work) => {
    if (delayMs > 1_000) return systemClock.after(delayMs, work);
    const turn = setImmediate(work);
    return () => clearImmediate(turn);
  },
};

export interface LiveNode {
  readonly store: MemoryStore;
  readonly databases: Databases;
  readonly database: Database;
  readonly inbox: Inbox;
  readonly source: LiveSource;
}

export async function liveNode(
  strategy: 'leaderless' | 'multi-leader',
  settings: Partial<StateSourceSettings> = {},
): Promise<LiveNode> {
  const store = createMemoryStore({ sync: () => nextTurn() });
  const databases = await openTestDatabases(store);
  const replication: Replication =
    strategy === 'leaderless' ? leaderlessReplication() : { strategy, reference: 1, identity };
  const database = await databases.create('notes', { incarnation: systemRandom.hex(8), replication });
  const source = new LiveSource({
    databases,
    clock: hastyClock,
    settings: { ...stateSourceDefaults, ...settings },
  });
  const inbox = new Inbox('peer');
  inbox.answer(liveRecordsMessage, (from, request) => source.serve(from, request));
  return { store, databases, database, inbox, source };
}

type Fate = 'answered' | 'question_lost' | 'answer_lost';

export const anyFates = fc.array(fc.constantFrom<Fate>('answered', 'answered', 'question_lost', 'answer_lost'), {
  maxLength: 40,
});

/** The context of a reader. The first requests have these fates, and later ones are answered. */
export function readerOf(inboxOf: (peer: string) => Promise<Inbox> | Inbox, fates: readonly Fate[] = []) {
  const left = [...fates];
  const defects: unknown[] = [];
  const request = async (peer: string, kind: number, bytes: Uint8Array): Promise<Uint8Array> => {
    const fate = left.shift() ?? 'answered';
    await nextTurn();
    const inbox = await inboxOf(peer);
    try {
      const answer = fate === 'question_lost' ? undefined : await inbox.onRequest('reader', kind, bytes, false);
      if (answer !== undefined && fate === 'answered') return answer;
    } catch (error) {
      throw error instanceof PeerRefusal ? new PeerRequestError('refused', 'not_delivered', error.message) : error;
    }
    throw new PeerRequestError('link_lost', 'unknown', 'the line was cut');
  };
  const onDefect = (error: unknown) => void defects.push(error);
  return {
    transport: { request, reportMalformed: onDefect },
    clock: hastyClock,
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

export function anyWrites(except: readonly RandomWrite['kind'][] = []): fc.Arbitrary<RandomWrite[]> {
  const write = fc.record({
    kind: fc.constantFrom(...kinds.filter((kind) => !except.includes(kind))),
    id: fc.constantFrom('a', 'b', 'c', 'm', 'z'),
    value: fc.nat(1_000_000),
  });
  return fc.array(write, { maxLength: 40, size: 'max' });
}

export async function makeWrite(database: Database, { id, kind, value }: RandomWrite): Promise<unknown> {
  const found = database.read(id);
  const base = found.kind === 'found' ? found.document.revision : undefined;
  const leaves = database
    .readOpenRevisions(id, 'all')
    .flatMap((leaf) => (leaf.kind === 'found' ? leaf.document.revision : []));
  switch (kind) {
    case 'edit':
    case 'delete':
      return database.edit([edit(id, { value }, base, kind === 'delete')]);
    case 'many':
      return database.edit(Array.from({ length: 12 }, (_, at) => edit(`${id}${value}-${at}`, { at })));
    case 'branch':
      return database.insert([arrival(id, 1, [value.toString(16).padStart(32, '1')], { value })]);
    case 'attach': {
      const blob = await database.storeBlob(contentOf(value), 1_000);
      const attachments = [{ kind: 'stored', name: 'file', contentType: 'text/plain', blob } as const];
      return database.edit([{ ...edit(id, { value }, base), attachments }]);
    }
    case 'local':
      return database.replaceLocal({ id: `_local/${id}`, named: undefined, body: bodyOf({ value }) });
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

import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { openTestDatabases, writeDocument } from '../../../test/support/memory-database.ts';
import { failure } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { createLogger } from '../../core/runtime/pino-logger.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { defaultAckSettings } from '../../storage/database/replication-default.ts';
import {
  ReplicatorDatabaseMigration,
  type ReplicatorDatabaseMigrationContext,
} from './replicator-database-migration.ts';

async function openShared(): Promise<Databases> {
  const databases = await openTestDatabases();
  const replication = { strategy: 'single-leader', ack: defaultAckSettings, reference: 1 } as const;
  await databases.create('_replicator', { incarnation: 'a'.repeat(16), replication });
  return databases;
}

/** The nodes share one set of databases, in which each sees only its own renamed one. */
function startNode(databases: Databases, self: string, own: Partial<ReplicatorDatabaseMigrationContext> = {}) {
  const follow: Databases['follow'] = (listener) => databases.follow((name) => name.endsWith(self) && listener(name));
  const node = new ReplicatorDatabaseMigration({
    self,
    databases: new Proxy(databases, {
      get: (real, member: 'get') => ((member as string) === 'follow' ? follow : real[member].bind(real)),
    }),
    cluster: {
      hasDocuments: () => true,
      onLeaderChange: () => () => {},
      readBarrier: async () => ({ index: 0, by: 'quorum' }),
    },
    edit: (edit) => databases.get('_replicator').edit([edit]),
    peers: () => [],
    digest: sha256Digest128,
    clock: { ...systemClock, after: (_, callback) => systemClock.after(0, callback) },
    log: createLogger('silent', self),
    onDefect: (error) => expect.unreachable(String(error)),
    ...own,
  });
  node.start();
  return node;
}

async function documentsOf(databases: Databases): Promise<Record<string, unknown>[]> {
  const found = [];
  for await (const { rows } of databases
    .get('_replicator')
    .changes({ since: '0', style: 'main_only', includeDocuments: true }))
    for (const { deleted, document, id } of rows)
      if (!deleted) found.push({ id, ...JSON.parse(Buffer.from(document!.body).toString()) });
  return found;
}

const untilMoved = (databases: Databases) =>
  vi.waitUntil(() => !databases.names().some((name) => name.startsWith('replicator-local-')), {
    interval: 1,
    timeout: 30_000,
  });

test('each stored replication arrives once and a deleted one stays away, wherever moves break off', async () => {
  const ofNode = fc.dictionary(fc.constantFrom('a', 'b', 'c'), fc.constantFrom('x', 'y', 'z'));
  const fates = fc.array(fc.constantFrom('written', 'lost', 'unanswered', 'deleted by a user'), { maxLength: 12 });
  const law = fc.property(fc.array(ofNode, { minLength: 1, maxLength: 3 }), fates, async (stored, drawn) => {
    const databases = await openShared();
    const shared = databases.get('_replicator');
    const expected = new Set<string>();
    for (const [at, documents] of stored.entries()) {
      const own = await databases.create(`replicator-local-n${at}`);
      for (const [id, target] of Object.entries(documents)) {
        await writeDocument(own, id, { source: 'orders', target });
        expected.add(`${id} ${target}`);
      }
    }
    const left = [...drawn];
    const edit: ReplicatorDatabaseMigrationContext['edit'] = async (wanted) => {
      const fate = left.pop() ?? 'written';
      if (fate === 'lost') throw failure('not_leader');
      const [outcome] = await shared.edit([wanted]);
      if (fate === 'written' || outcome?.kind !== 'written') return [outcome!];
      if (fate === 'deleted by a user') {
        await shared.edit([{ ...wanted, base: outcome.revision, deleted: true }]);
        expected.delete(`${wanted.id[0]} ${JSON.parse(Buffer.from(wanted.body).toString()).target}`);
      }
      throw failure('write_outcome_unknown');
    };
    const nodes = stored.map((_, at) => startNode(databases, `n${at}`, { edit }));
    await untilMoved(databases);
    await Promise.all(nodes.map((node) => node.close()));
    const arrived = (await documentsOf(databases)).map(({ id, target }) => `${String(id)[0]} ${target}`);
    await databases.close();
    expect(arrived.toSorted()).toEqual([...expected].toSorted());
  });
  await fc.assert(law, { numRuns: 100 });
});

test('a replication stays on its node if only that node has one of its ends', async () => {
  const databases = await openShared();
  await databases.create('mine');
  const own = await databases.create('replicator-local-n1');
  await writeDocument(own, 'database', { source: 'mine', target: 'https://example.com/copy' });
  await writeDocument(own, 'tunnel', { source: 'orders', target: 'http://localhost:15984/copy' });
  await writeDocument(own, 'anywhere', { source: 'orders', target: 'https://example.com/copy' });
  const node = startNode(databases, 'n1', { peers: () => [{ url: 'https://n2.example.com' }] });
  await untilMoved(databases);
  await node.close();
  const ties = (await documentsOf(databases)).map(({ id, tercet_node }) => [id, tercet_node]);
  expect(Object.fromEntries(ties)).toEqual({ database: 'n1', tunnel: 'n1', anywhere: undefined });
  await databases.close();
});

test('a node keeps the renamed database if the cluster refuses one of its documents', async () => {
  const databases = await openShared();
  const own = await databases.create('replicator-local-n1');
  await writeDocument(own, 'copy', { source: 'a', target: 'b' });
  const node = startNode(databases, 'n1', {
    edit: async ({ id }) => [{ kind: 'failed', id, error: failure('forbidden', 'No.') }],
  });
  await vi.waitUntil(() => own.readLocal('_local/moved'), { timeout: 30_000 });
  await node.close();
  expect(databases.get('replicator-local-n1').read('copy').kind).toBe('found');
  await databases.close();
});

/**
 * `tree-node.ts PORT DIRECTORY plain|tree`: a leaderless database over HTTP whose writes go straight into the store, and whose
 * hash tree is kept or not. A real one also asks its replicas, which would hide what the tree costs.
 */

import { join } from 'node:path';
import { buildLeaderlessSettings } from '../simulation/leaderless/settings.ts';
import { limits } from '../src/core/config/config.ts';
import { sha256Digest128 } from '../src/core/runtime/digest.ts';
import { systemClock } from '../src/core/runtime/system-clock.ts';
import { systemRandom } from '../src/core/runtime/system-random.ts';
import { createAccessControl } from '../src/server/access/authentication.ts';
import { createHttpApp } from '../src/server/http/app.ts';
import { type CreateDatabaseOptions, Databases } from '../src/storage/database/databases.ts';
import { LeaderlessWriteBatch } from '../src/storage/database/leaderless/leaderless-write-batch.ts';
import { openLevelDbStore } from '../src/storage/store/leveldb-store.ts';
import { noDesignFunctions } from '../test/support/no-functions.ts';
import { database } from './database-requests.ts';

export const leaderless: CreateDatabaseOptions = {
  incarnation: 'bench',
  replication: {
    ...{ strategy: 'leaderless', reference: 1, identity: 'bench' },
    settings: buildLeaderlessSettings({}, 3),
  },
};

export async function openStore(directory: string): Promise<{ readonly databases: Databases; close(): Promise<void> }> {
  const store = await openLevelDbStore(directory, { createdBy: 'bench' });
  const databases = await new Databases({
    ...{ store, digest: sha256Digest128, clock: systemClock, random: systemRandom, node: 'n1' },
    onBackgroundFailure: (work, cause) => {
      throw new Error(`${work} failed`, { cause });
    },
  }).open();
  const close = async () => {
    await databases.close();
    await store.close();
  };
  return { databases, close };
}

async function serve(port: number, directory: string, kind: string): Promise<void> {
  const { databases } = await openStore(join(directory, 'data'));
  await databases.create(database, leaderless);
  // Stamps and the rest stay: what is compared differs in the tree alone.
  if (kind === 'plain') LeaderlessWriteBatch.prototype.replaced = () => {};
  const access = await createAccessControl({
    ...{ admins: new Map(), readUser: () => undefined, peerSecrets: [], clock: systemClock },
    loginKeys: ['for one measurement'],
    sessionMs: 60_000,
  });
  const app = createHttpApp({
    ...{ databases, access, functions: noDesignFunctions, clock: systemClock, random: systemRandom },
    replications: {
      replicate: () => Promise.reject(new Error('nothing is replicated here')),
      ...{ jobs: () => [], documents: () => [], activeTasks: () => [] },
    },
    node: {
      ...{ name: 'n1', peers: [], region: undefined, clusterUuid: 'c'.repeat(32), version: 'bench' },
      storeHealth: () => ({ kind: 'writable' }),
    },
    http: { cors: undefined, limits },
  });
  await app.listen('127.0.0.1', port);
}

const [port, directory, kind] = process.argv.slice(2);
if (process.argv[1]?.endsWith('tree-node.ts') && directory !== undefined && kind !== undefined) {
  await serve(Number(port), directory, kind);
}

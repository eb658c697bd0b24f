/**
 * Brings the purges of a replaced replica to the database into which it moves, before a replication brings its documents
 * (create-endpoints.ts). The replica may have acknowledged a purge of which no other node has heard.
 */

import type { Database } from '../../storage/database/database.ts';
import type { ReplicatedPurge } from '../../storage/database/model.ts';
import { type RemoteDatabaseAddress, ReplicatorHttpClient, type ReplicatorHttpClientOptions } from './http-client.ts';

export interface MoveTarget extends ReplicatorHttpClientOptions {
  readonly replica: Database;
  /** Present when another node may have to take the writes. */
  readonly address: RemoteDatabaseAddress | undefined;
}

export async function movePurges(from: Database, target: MoveTarget, signal: AbortSignal): Promise<void> {
  for (let after: string | undefined, hasMore = from.counters.purgeSequence > 0; hasMore;) {
    const page = from.replicatedPurges(after);
    if (target.address === undefined) await target.replica.insertPurges(page.purges);
    else if (page.purges.length > 0) await post(new ReplicatorHttpClient(target.address, target), page.purges, signal);
    [after, hasMore] = [page.through, page.hasMore];
  }
}

async function post(client: ReplicatorHttpClient, purges: readonly ReplicatedPurge[], signal: AbortSignal) {
  try {
    const response = await client.json({
      method: 'POST',
      path: '/_purge',
      body: Buffer.from(JSON.stringify(purges)),
      signal,
    });
    // A leader before 0.5.0 refuses the array. The documents must not wait for its upgrade.
    if (response.status !== 400) client.requireSuccess(response, 'Moving purges');
  } finally {
    client.close();
  }
}

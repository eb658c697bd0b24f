/**
 * What a multi-leader node fetches from its peers on demand, beside the replication stream: copies of damaged documents
 * for the repair task, revisions that a roaming client asks for, and all changes for a caller that must catch up.
 */

import type { Clock } from '../../core/runtime/ports.ts';
import { Semaphore } from '../../core/runtime/semaphore.ts';
import { withTimeoutSignal } from '../../core/runtime/timeouts.ts';
import type { Database } from '../../storage/database/database.ts';
import type { ReplicatedRevision } from '../../storage/database/model.ts';
import type { RepairCopyFetcher } from '../../storage/database/repair/replica-repairer.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { revisionsMissingInReplica, writeRevisionsToReplica } from '../replicator/local-endpoint.ts';
import {
  AttachmentReadError,
  classifyReplicationError,
  type RevisionsByDocumentId,
} from '../replicator/replication-endpoint.ts';
import type { ReplicationStrategy } from '../services/strategy.ts';
import { fetchRepairCopiesFromPeer } from './stream/repair-copies.ts';
import type { MultiLeaderReplicaRegistry } from './stream/replica-registry.ts';
import { MultiLeaderStreamClient } from './stream/stream-client.ts';
import { fetchRevisionsFromPeer, type RemoteDatabaseHandle } from './stream/write-changes.ts';

/** The longest time for fetching the revisions of one request. */
const fetchMsMax = 10_000;
/** Clients cause these fetches, and must not use up the open requests that the transport allows for a peer. */
const fetchesAtOnce = 16;
/** The longest time for the copies of damaged documents from one peer. */
const copiesMsMax = 60_000;

export interface MultiLeaderStrategyContext {
  readonly clock: Clock;
  readonly copied: Pick<MultiLeaderReplicaRegistry, 'identityOf'>;
  readonly transport: Pick<PeerTransport, 'linkState' | 'request' | 'reportMalformed'>;
  readonly peers: () => readonly string[];
  /** Copies everything that other nodes have now. Returns the nodes from which changes may be missing. */
  readonly copyAll: () => Promise<readonly string[]>;
}

export class MultiLeaderStrategy implements ReplicationStrategy {
  readonly #context: MultiLeaderStrategyContext;
  readonly #fetches = new Semaphore(fetchesAtOnce);

  constructor(context: MultiLeaderStrategyContext) {
    this.#context = context;
  }

  /** By default it asks all peers, because each may have leaves that no other has. */
  readonly copies: RepairCopyFetcher = async (replica, ids, stopped, from) => {
    const { clock, copied, peers, transport } = this.#context;
    const revisions = new Map<string, ReplicatedRevision[]>();
    const silent: string[] = [];
    const database = copied.identityOf(replica.name);
    if (database === undefined) return { revisions, silent, forgotten: new Map() };
    for (const peer of from ?? peers()) {
      await withTimeoutSignal(clock, copiesMsMax, async (overdue) => {
        const signal = AbortSignal.any([stopped, overdue]);
        const source = new MultiLeaderStreamClient(transport, peer, signal, copiesMsMax);
        try {
          for await (const copy of fetchRepairCopiesFromPeer({ source, database }, { replica, ids, signal })) {
            const others = revisions.get(copy.id) ?? [];
            if (others.every(({ revision }) => revision !== copy.revision)) revisions.set(copy.id, [...others, copy]);
          }
        } catch (error) {
          if (isDefect(error, signal)) throw error;
          silent.push(peer);
        }
      });
    }
    return { revisions, silent, forgotten: new Map() };
  };

  /** Asks one peer after the other, until no revision is missing. */
  async fetchMissing(replica: Database, wanted: RevisionsByDocumentId): Promise<void> {
    const { clock, copied, peers, transport } = this.#context;
    const database = copied.identityOf(replica.name);
    if (database === undefined) return;
    await withTimeoutSignal(clock, fetchMsMax, async (signal) => {
      const release = await this.#fetches.acquire(1);
      try {
        for (const peer of peers().filter((name) => transport.linkState(name).kind === 'up')) {
          const missing = revisionsMissingInReplica(replica, wanted);
          if (missing.size === 0) return;
          const source = new MultiLeaderStreamClient(transport, peer, signal, fetchMsMax);
          // The next peer may have revisions that this one cannot give. Revisions that no peer gives are reported as missing.
          await fetchMissingFrom({ source, database }, replica, missing, signal).catch((error: unknown) => {
            if (isDefect(error, signal)) throw error;
          });
        }
      } finally {
        release();
      }
    });
  }

  async catchUp(): Promise<readonly string[]> {
    const silent = await this.#context.copyAll();
    return silent.map((node) => `what ${node} alone has of multi-leader databases`);
  }
}

async function fetchMissingFrom(
  remote: RemoteDatabaseHandle,
  replica: Database,
  missing: RevisionsByDocumentId,
  signal: AbortSignal,
): Promise<void> {
  const { database, source } = remote;
  // A request for revisions has to name the end of the peer's feed, which any batch tells.
  const batch = await source.batch({ database, ids: [], since: undefined, size: 'short', wantsBodies: false });
  if (batch === undefined) return;
  for await (const { documents } of fetchRevisionsFromPeer(remote, batch.reach.end, missing))
    await writeRevisionsToReplica(replica, documents, { author: undefined, signal });
}

function isDefect(error: unknown, signal: AbortSignal): boolean {
  const isExpected = signal.aborted || error instanceof PeerRequestError || error instanceof AttachmentReadError;
  return !isExpected && classifyReplicationError(error).isDefect;
}

/**
 * Stores the checkpoints of a `_replicator` job for a database of this cluster, so that the next leader can resume the job.
 *
 * Each replica of a multi-leader or leaderless database has its own local documents, and the next node would not find them. So these
 * checkpoints are local documents of `_replicator`. The cluster's log brings them to every node, and only the leader can write them.
 *
 * 1. The checkpoint of a target is named after its identity, so it never counts for another database of the same name.
 * 2. A sequence of the source may be given to any replica or database: a feed that does not know the sequence begins earlier, and skips nothing.
 * 3. One replica of a multi-leader target takes the writes, and may be lost with them. So the checkpoint has the sequence of that
 *    replica, and counts only at a replica that has copied it so far.
 */

import { usesPullReplication } from '../../core/config/strategies.ts';
import { feedPositionsInToken, parseSinceToken } from '../../core/replication/feed-position.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import { parseReplicationCheckpoint, type ReplicationCheckpoint } from './core/checkpoint.ts';
import {
  checkpointChangedError,
  type ReplicationCheckpointStore,
  type ReplicationEndpoint,
} from './replication-endpoint.ts';

export interface ClusterReplicatorCheckpointsOptions {
  readonly databases: Databases;
  readonly name: string;
  readonly endpoint: Pick<ReplicationEndpoint, 'newestSequence'>;
  readonly isTarget: boolean;
}

export class ClusterReplicatorCheckpoints implements ReplicationCheckpointStore {
  readonly #options: ClusterReplicatorCheckpointsOptions;
  /** The identity that the database had when the checkpoint was read. */
  #identity: string | undefined;

  constructor(options: ClusterReplicatorCheckpointsOptions) {
    this.#options = options;
  }

  async readCheckpoint(id: string): Promise<ReplicationCheckpoint | undefined> {
    this.#identity = this.#currentIdentity();
    const replicator = this.#options.databases.get('_replicator');
    const found = readUnlessDamaged(() => replicator.readLocal(this.#documentId(id)));
    if (found === undefined) return undefined;
    const stored = JSON.parse(Buffer.from(found.body).toString()) as { readonly target_seq?: string };
    return this.#hasReached(stored.target_seq) ? parseReplicationCheckpoint(stored) : undefined;
  }

  async writeCheckpoint(id: string, checkpoint: ReplicationCheckpoint, signal: AbortSignal): Promise<void> {
    const { databases, endpoint, isTarget, name } = this.#options;
    const isOfOneReplica = isTarget && usesPullReplication(databases.replication(name));
    const sequence = isOfOneReplica ? await endpoint.newestSequence(signal) : undefined;
    await this.verifyCheckpoint();
    const body = Buffer.from(JSON.stringify({ ...checkpoint, target_seq: sequence }));
    await databases.get('_replicator').replaceLocal({ id: this.#documentId(id), named: undefined, body });
  }

  async verifyCheckpoint(): Promise<void> {
    if (this.#currentIdentity() !== this.#identity) throw checkpointChangedError(this.#options.name);
  }

  #documentId(id: string): string {
    return `_local/${id}-${this.#identity}`;
  }

  #currentIdentity(): string | undefined {
    const { databases, isTarget, name } = this.#options;
    if (!isTarget) return 'source';
    if (!databases.has(name)) return undefined;
    const replication = databases.replication(name);
    return 'identity' in replication ? replication.identity : databases.get(name).incarnation;
  }

  #hasReached(sequence: string | undefined): boolean {
    const [position] = sequence === undefined ? [] : feedPositionsInToken(parseSinceToken(sequence));
    if (position === undefined) return true;
    const { databases, name } = this.#options;
    const { chapter, incarnation: feed, place: through } = position;
    return databases.get(name).feed.hasReached({ kind: 'place', feed, through, ...(chapter && { chapter }) });
  }
}

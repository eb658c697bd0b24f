/** Writes revisions and graves of other leaderless replicas into the local one, for read repair and anti-entropy. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { createDocumentGrave, revisionGraphFromTombstones } from '../../../core/leaderless/graves.ts';
import { hashDocumentId } from '../../../core/leaderless/merkle-buckets.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { awaitWithTimeout } from '../../../core/runtime/timeouts.ts';
import { takeRevisionsUntilWriteBatchFull } from '../../../storage/database/conflicts/in-batch-resolution.ts';
import { leaderlessReadContextOf } from '../../../storage/database/leaderless/leaderless-replica.ts';
import type { ReplicatedRevision } from '../../../storage/database/model.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import { applyReplicatedRevisions } from '../../../storage/database/writing/apply-writes.ts';
import { processInWriteBatches } from '../../../storage/database/writing/write-batch-cost.ts';
import { isDamagedDataError } from '../../../storage/store/damaged-values.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { type PeerRequester, sendPeerRequest } from '../../peers/typed-requests.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import { blobsThatReplaceRecords } from './attachment-transfer.ts';
import { graveToJson, replicaControlPeerRequest } from './control-messages.ts';
import type { ReplicaRpcClient } from './replica-rpc-client.ts';
import type { ReplicaDocumentResponse } from './revision-codec.ts';

export interface RemoteRevisionApplierOptions {
  readonly self: string;
  readonly transport: PeerRequester;
  readonly caller: ReplicaRpcClient;
  readonly clock: Clock;
  readonly log: Logger;
}

export type RevisionApplyOutcome = 'durable' | 'rejected' | 'not_now';

type ReplicaTarget = Pick<LeaderlessReplicaSet, 'database' | 'identity'>;

const attachmentsTimeoutMs = 60_000;
/** How long a write waits for the other replicas to send the revision that it is based on. */
const catchUpMsMax = 1_000;

export class RemoteRevisionApplier {
  readonly #options: RemoteRevisionApplierOptions;

  constructor(options: RemoteRevisionApplierOptions) {
    this.#options = options;
  }

  /** `rejected`: this replica will never take some of the revisions. `not_now`: a later try may succeed. */
  async applyLocally(
    { database }: ReplicaTarget,
    revisions: readonly ReplicatedRevision[],
  ): Promise<RevisionApplyOutcome> {
    try {
      const settings = database.applySettings();
      const outcomes = await processInWriteBatches(revisions, (rest) =>
        database.submit((batch) =>
          applyReplicatedRevisions(
            batch,
            takeRevisionsUntilWriteBatchFull(batch, rest, ({ id }) => id),
            settings,
          ),
        ),
      );
      const failed = outcomes.filter((outcome) => outcome.kind === 'failed');
      if (failed.some(({ error }) => error.code === 'missing_stub' || isDamagedDataError(error))) return 'not_now';
      return failed.length === 0 ? 'durable' : 'rejected';
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      this.#options.log.warn({ err: error }, 'revisions of another replica cannot be joined');
      return 'not_now';
    }
  }

  /** Fetches contents that revisions name and that are not here. The join notices contents that could not be fetched. */
  async fetchAttachments(
    from: string,
    { database, identity }: ReplicaTarget,
    revisions: readonly RevisionWithHistory[],
  ): Promise<void> {
    const named = revisions.flatMap(({ attachments }) => attachments.map(({ blob }) => blob.blob));
    const outdated = blobsThatReplaceRecords(database, revisions).filter((blob) => database.blobs.bucketPartOf(blob));
    const blobs = [...new Set([...named.filter((blob) => !database.blobs.isWhole(blob)), ...outdated])];
    if (blobs.length === 0) return;
    const request = { op: 'contents', identity, blobs } as const;
    try {
      await sendPeerRequest(this.#options.transport, from, replicaControlPeerRequest, request, attachmentsTimeoutMs);
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      this.#options.log.warn({ err: error, from }, 'contents of attachments cannot be had from a replica');
    }
  }

  /** Tells a replica, this one or another, that a document is forgotten. Resolves with whether it knows that now. */
  async sendGrave(
    to: string,
    { database, identity }: ReplicaTarget,
    id: string,
    tombstones: readonly RevisionId[],
  ): Promise<boolean> {
    const { log, self, transport } = this.#options;
    const grave = createDocumentGrave(
      hashDocumentId(id, leaderlessReadContextOf(database).digest),
      revisionGraphFromTombstones(tombstones),
    );
    try {
      if (to === self) return (await database.leaderless?.bury([grave])) === 0;
      const request = { op: 'bury', identity, graves: [graveToJson(grave)] } as const;
      await sendPeerRequest(transport, to, replicaControlPeerRequest, request);
      return true;
    } catch (error) {
      if (!(error instanceof TercetError || error instanceof PeerRequestError)) throw error;
      log.warn({ err: error, to }, 'a replica cannot be told that a document is forgotten');
      return false;
    }
  }

  /** Joins the revisions of these documents from all other owners that answer in time. */
  catchUp(set: LeaderlessReplicaSet, ids: readonly string[]): Promise<void> {
    return this.#fetchFromOtherOwners(set, ids, async (node, responses) => {
      const revisions = responses.flatMap((response) => (typeof response === 'string' ? [] : response.revisions));
      if (revisions.length === 0) return;
      await this.fetchAttachments(node, set, revisions);
      await this.applyLocally(set, revisions);
    });
  }

  /** Takes over the graves of this document from all other owners that answer in time. Resolves with whether there is one. */
  async fetchGraves(set: LeaderlessReplicaSet, id: string): Promise<boolean> {
    let isBuried = false;
    await this.#fetchFromOtherOwners(set, [id], async (_, [response]) => {
      if (response === undefined || typeof response === 'string' || response.grave.length === 0) return;
      if (await this.sendGrave(this.#options.self, set, id, response.grave)) isBuried = true;
    });
    return isBuried;
  }

  async #fetchFromOtherOwners(
    set: LeaderlessReplicaSet,
    ids: readonly string[],
    take: (node: string, responses: readonly ReplicaDocumentResponse[]) => Promise<void>,
  ): Promise<void> {
    const { caller, clock, self } = this.#options;
    const others = set.owners.filter((node) => node !== self);
    const names = ids.map((id) => ({ identity: set.identity, id }));
    const fetches = others.map(async (node) => {
      const responses = await new Promise<readonly ReplicaDocumentResponse[]>((resolve) => {
        caller.documents(node, names, (reply) => resolve(reply.kind === 'answered' ? reply.answers : []));
      });
      await take(node, responses);
    });
    await awaitWithTimeout(clock, catchUpMsMax, Promise.all(fetches));
  }
}

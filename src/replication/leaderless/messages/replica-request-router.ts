/** Registers the handlers for all peer requests about leaderless databases, when the node opens that strategy. */

import { TercetError } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import { merkleTreeNotReadyMessage } from '../../../storage/database/leaderless/leaderless-replica.ts';
import type { PeerInbox, PeerInboxRequestHandler, PeerRequestRegistryRow } from '../../peers/inbox.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { PeerRequestRefusal, toPeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { handleMerkleTreeRequest } from '../anti-entropy/anti-entropy-round.ts';
import { handleMerkleRootsRequest } from '../anti-entropy/merkle-roots.ts';
import type { LeaderlessReplicaSetRegistry } from '../owners/replica-sets.ts';
import { handlePurgeMessage } from '../purge.ts';
import { type PeerAttachmentSender, receiveAttachmentChunk } from './attachment-transfer.ts';
import {
  graveFromJson,
  type ReplicaCaughtUpStatus,
  type ReplicaControlRequest,
  type ReplicaControlResponse,
  replicaControlPeerRequest,
} from './control-messages.ts';
import { requireClusterMember } from './members-only.ts';
import { decodeMerkleTreeRequest, encodeMerkleTreeResponse } from './merkle-tree-codec.ts';
import type { ReplicaRpcServer } from './replica-rpc-server.ts';

export interface ReplicaRequestRouterContext {
  readonly server: ReplicaRpcServer;
  readonly attachments: PeerAttachmentSender;
  readonly sets: LeaderlessReplicaSetRegistry;
  readonly waitForNewDatabases: () => Promise<void>;
  /** Whether the replica here still has to bootstrap from that peer. */
  readonly willFetch: (identity: string, peer: string) => boolean;
  /** @throws TercetError of the store */
  readonly readiness: (identity: string) => Promise<ReplicaCaughtUpStatus>;
}

export class ReplicaRequestRouter {
  readonly #context: ReplicaRequestRouterContext;

  constructor(context: ReplicaRequestRouterContext) {
    this.#context = context;
  }

  listen(inbox: PeerInbox): void {
    const { server, sets } = this.#context;
    const isMember = (node: string) => sets.isMember(node);
    const route = (message: PeerRequestRegistryRow, handler: PeerInboxRequestHandler) =>
      inbox.handleRequest(message, (from, bytes, isOldest) => {
        requireClusterMember(from, isMember);
        return handler(from, bytes, isOldest);
      });
    route(peerMessageRegistry.replicaInsert, (from, bytes) => server.insert(from, bytes));
    route(peerMessageRegistry.replicaDigests, (from, bytes) => server.digests(from, bytes));
    route(peerMessageRegistry.replicaDocuments, (_, bytes, isOldest) => server.documents(bytes, isOldest));
    route(peerMessageRegistry.replicaRead, (from, bytes, isOldest) => server.read(from, bytes, isOldest));
    route(peerMessageRegistry.replicaPart, (from, bytes, isOldest) => server.part(from, bytes, isOldest));
    route(peerMessageRegistry.replicaContent, (_, bytes) =>
      receiveAttachmentChunk(bytes, (identity) => sets.databaseOf(identity)),
    );
    route(peerMessageRegistry.replicaRoots, (from, bytes) =>
      handleMerkleRootsRequest(
        bytes,
        (identity) => sets.databaseOf(identity),
        (identity) => this.#context.willFetch(identity, from),
      ),
    );
    route(peerMessageRegistry.replicaCompare, (_, bytes) => this.#compare(bytes));
    inbox.handleRequest(replicaControlPeerRequest, (from, request) => {
      requireClusterMember(from, isMember);
      return this.#handleControlRequest(from, request);
    });
  }

  async #compare(bytes: Uint8Array): Promise<Uint8Array> {
    const { identity, request } = decodeMerkleTreeRequest(bytes);
    const database = this.#databaseOf(identity);
    if (database.leaderless?.isTreeStale === true) throw new PeerRequestRefusal(merkleTreeNotReadyMessage);
    return encodeMerkleTreeResponse(await handleMerkleTreeRequest({ database }, request));
  }

  async #handleControlRequest(from: string, request: ReplicaControlRequest): Promise<ReplicaControlResponse> {
    switch (request.op) {
      case 'contents': {
        const { identity, blobs } = request;
        const database = this.#databaseOf(identity);
        await new Promise<void>((resolve) => {
          this.#context.attachments.send(from, { identity, database }, blobs, resolve);
        });
        return { kind: 'done' };
      }
      case 'bury': {
        const { leaderless } = this.#databaseOf(request.identity);
        await leaderless?.bury(request.graves.map(graveFromJson)).catch((error: unknown) => {
          throw toPeerRequestRefusal(error);
        });
        return { kind: 'done' };
      }
      case 'standing':
        return { kind: 'standing', ...(await this.#readiness(request.identity)) };
      case 'purge':
        // A restore sends its purges right after it has created the database.
        if (this.#context.sets.databaseOf(request.identity) === undefined) await this.#context.waitForNewDatabases();
        return handlePurgeMessage(this.#databaseOf(request.identity), request).catch((error: unknown) => {
          throw toPeerRequestRefusal(error);
        });
    }
  }

  #readiness(identity: string): Promise<ReplicaCaughtUpStatus> {
    return this.#context.readiness(identity).catch((error: unknown) => {
      if (error instanceof TercetError) throw new PeerRequestRefusal(error.message);
      throw error;
    });
  }

  #databaseOf(identity: string): Database {
    const database = this.#context.sets.databaseOf(identity);
    if (database === undefined) throw new PeerRequestRefusal('the database is not here');
    return database;
  }
}

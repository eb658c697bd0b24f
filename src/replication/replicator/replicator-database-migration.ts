/**
 * A background task for upgrades: moves the documents of a node's own `_replicator` database into the cluster-wide one.
 *
 * When the cluster's `_replicator` arrives, the catalog renames the node's own to `replicator-local-…`, and its replications stop.
 * Each of its documents is then written anew, and at last the renamed database is deleted.
 *
 *     n1  copy: A → B        copy            A → B
 *     n2  copy: A → B   ─►
 *     n3  copy: A → C        copy-7f3a91c2   A → C
 *
 * A document arrives as a first revision, whose id follows from its content. The cluster knows that revision from then on, also
 * after an edit or a deletion. So equal documents of several nodes become one, and a move that is repeated after a crash adds nothing.
 */

import { isLoopbackHost, limits } from '../../core/config/config.ts';
import { type DigestFunction, deriveRevisionId, revisionDigestOf } from '../../core/document/graph/revision.ts';
import { canonicalJson } from '../../core/document/json/canonical-json.ts';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { createThrottledLogger } from '../../core/runtime/throttled-logger.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { DocumentEdit, DocumentRevision, EditOutcome } from '../../storage/database/model.ts';
import type { ClusterServices } from '../services/node-services.ts';
import {
  isReplicatorDbClusterWide,
  pinnedNodeField,
  type ReplicatorDocumentBody,
  replicatorDatabaseName,
} from './replication-assignment.ts';
import { type ReplicationEndpointSpec, tryParseReplicationRequest } from './replication-request.ts';

const renamedPrefix = 'replicator-local-';
/** The marker of a renamed database that stays after its move. */
const movedMarkerId = '_local/moved';
const retryMs = 500;

export interface ReplicatorDatabaseMigrationContext {
  readonly self: string;
  readonly databases: Databases;
  readonly cluster: Pick<ClusterServices, 'hasDocuments' | 'onLeaderChange' | 'readBarrier'>;
  /** Edits the cluster's `_replicator` at its leader. */
  readonly edit: (edit: DocumentEdit) => Promise<EditOutcome[]>;
  readonly peers: () => readonly { readonly url: string }[];
  readonly digest: DigestFunction;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
}

export class ReplicatorDatabaseMigration extends BackgroundTask {
  readonly #context: ReplicatorDatabaseMigrationContext;
  readonly #waiting = new Set<string>();
  #stops: readonly (() => void)[] = [];

  constructor(context: ReplicatorDatabaseMigrationContext) {
    const { clock, onDefect } = context;
    const log = createThrottledLogger(context.log, clock);
    super({
      clock,
      run: () => this.#moveAll(),
      onFailure: (cause) => {
        if (!(cause instanceof TercetError)) onDefect(cause);
        else if (!this.isClosed)
          log.warn({ reason: cause.reason }, "the replications of this node are not yet the cluster's");
      },
      backoff: { firstMs: retryMs },
    });
    this.#context = { ...context, log };
  }

  override start(): void {
    const { cluster, databases } = this.#context;
    const onDatabaseChange = (name: string) => {
      if (name.startsWith(renamedPrefix)) this.#waiting.add(name);
      if (name.startsWith(renamedPrefix) || name === replicatorDatabaseName) this.wake();
    };
    this.#stops = [databases.follow(onDatabaseChange), cluster.onLeaderChange(() => this.wake())];
  }

  override close(): Promise<void> {
    for (const stop of this.#stops) stop();
    return super.close();
  }

  async #moveAll(): Promise<void> {
    const { cluster, databases } = this.#context;
    // The catalog may be in the middle of the change that has woken the task.
    await Promise.resolve();
    // A witness gets no database of the cluster. Without one of its own, it passes requests on to the leader.
    if (!cluster.hasDocuments()) await databases.deleteUnused(replicatorDatabaseName);
    for (const name of this.#waiting) {
      if (this.isClosed || !isReplicatorDbClusterWide(databases)) return;
      if (this.#isOwn(name)) await this.#move(databases.get(name));
      this.#waiting.delete(name);
    }
  }

  async #move(own: Database): Promise<void> {
    const { cluster, databases, log } = this.#context;
    if (own.readLocal(movedMarkerId) !== undefined) return;
    await cluster.readBarrier();
    let isFullyMoved = true;
    for await (const { rows } of own.changes({
      since: '0',
      style: 'main_only',
      includeDocuments: true,
      conflicts: true,
    })) {
      for (const { deleted, document } of rows) {
        if (this.isClosed) return;
        if (deleted || document === undefined) continue;
        const isTaken = await this.#copyDocument(document);
        isFullyMoved &&= isTaken && document.attachments.length === 0 && document.conflicts === undefined;
      }
    }
    if (isFullyMoved) return databases.delete(own.name);
    await own.writeLocal(movedMarkerId, undefined, Buffer.from('{}'));
    log.warn(
      { keptAs: own.name },
      'this node keeps attachments, conflicts or refused documents of its former _replicator',
    );
  }

  /** False: the cluster's `_replicator` refuses the document. @throws TercetError when a later try may succeed */
  async #copyDocument(document: DocumentRevision): Promise<boolean> {
    const { databases, digest, edit } = this.#context;
    const shared = databases.get(replicatorDatabaseName);
    const body = this.#pinToNodeIfNeeded(document.body);
    const first = deriveRevisionId({ parents: [], deleted: false, body, attachmentDigests: [] }, digest);
    const has = (id: string) => shared.revisionsDifference(new Map([[id, [first]]])).size === 0;
    const ids = [document.id, `${document.id}-${revisionDigestOf(first).slice(0, 8)}`];
    if (ids.some(has)) return true;
    const id = ids.find((each) => shared.countRevisions(each) === 0);
    if (id === undefined) return false;
    const [outcome] = await edit({ id, base: undefined, deleted: false, body, attachments: [] });
    if (outcome?.kind !== 'failed') return true;
    // After a conflict, the next try sees what another node has just brought.
    if (outcome.error.code === 'conflict' || outcome.error.status >= 500) throw outcome.error;
    return false;
  }

  /** A replication stays on this node if one of its endpoints would be missing, or another one, at the other nodes. */
  #pinToNodeIfNeeded(stored: Uint8Array): Uint8Array {
    const { peers, self } = this.#context;
    const body = parseLosslessJson(stored) as ReplicatorDocumentBody;
    const request = tryParseReplicationRequest(body);
    const isOnThisMachine = ({ url }: { readonly url: string }) => isLoopbackHost(new URL(url).hostname);
    const isOnlyHere = (endpoint: ReplicationEndpointSpec) =>
      endpoint.kind === 'local'
        ? this.#isOwn(endpoint.name)
        : isOnThisMachine(endpoint) && !peers().every(isOnThisMachine);
    if (request === undefined || ![request.source, request.target].some(isOnlyHere)) return stored;
    return Buffer.from(canonicalJson({ [pinnedNodeField]: self, ...body }, limits.jsonDepthMax));
  }

  #isOwn(name: string): boolean {
    const { databases } = this.#context;
    return databases.has(name) && databases.replication(name).reference === undefined;
  }
}

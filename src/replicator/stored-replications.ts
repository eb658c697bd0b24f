/**
 * Moves the replications that this node has stored by itself into the cluster's `_replicator`.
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

import { isLoopback, limits } from '../config/config.ts';
import type { Database } from '../database/database.ts';
import type { Databases } from '../database/databases.ts';
import type { DocumentEdit, DocumentRevision, EditOutcome } from '../database/model.ts';
import { type Digest, deriveRevision, digestOf } from '../document/graph/revision.ts';
import { canonicalJson } from '../document/json/canonical-json.ts';
import { readJsonText } from '../document/json/json-text.ts';
import { TercetError } from '../errors/errors.ts';
import { BackgroundTask } from '../runtime/background-task.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock } from '../runtime/ports.ts';
import { sparingLog } from '../runtime/sparing-log.ts';
import type { ClusterServices } from '../services/services.ts';
import { type EndSpec, tryParseRequest } from './replication-request.ts';
import { type Body, isShared, nodeMember, replicatorName } from './runners.ts';

const asidePrefix = 'replicator-local-';
/** Marks a renamed database that stays after its move. */
const movedId = '_local/moved';
const retryMs = 500;

export interface StoredReplicationsContext {
  readonly self: string;
  readonly databases: Databases;
  readonly cluster: Pick<ClusterServices, 'hasDocuments' | 'onLeaderChange' | 'readBarrier'>;
  /** Edits the cluster's `_replicator` at its leader. */
  readonly edit: (edit: DocumentEdit) => Promise<EditOutcome[]>;
  readonly peers: () => readonly { readonly url: string }[];
  readonly digest: Digest;
  readonly clock: Clock;
  readonly log: Log;
  readonly onDefect: (error: unknown) => void;
}

export class StoredReplications extends BackgroundTask {
  readonly #context: StoredReplicationsContext;
  readonly #waiting = new Set<string>();
  #stops: readonly (() => void)[] = [];

  constructor(context: StoredReplicationsContext) {
    const { clock, onDefect } = context;
    const log = sparingLog(context.log, clock);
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
    const note = (name: string) => {
      if (name.startsWith(asidePrefix)) this.#waiting.add(name);
      if (name.startsWith(asidePrefix) || name === replicatorName) this.wake();
    };
    this.#stops = [databases.follow(note), cluster.onLeaderChange(() => this.wake())];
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
    if (!cluster.hasDocuments()) await databases.deleteUnused(replicatorName);
    for (const name of this.#waiting) {
      if (this.isClosed || !isShared(databases)) return;
      if (this.#isOwn(name)) await this.#move(databases.get(name));
      this.#waiting.delete(name);
    }
  }

  async #move(own: Database): Promise<void> {
    const { cluster, databases, log } = this.#context;
    if (own.readLocal(movedId) !== undefined) return;
    await cluster.readBarrier();
    let isWhole = true;
    for await (const { rows } of own.changes({
      since: '0',
      style: 'main_only',
      includeDocuments: true,
      conflicts: true,
    })) {
      for (const { deleted, document } of rows) {
        if (this.isClosed) return;
        if (deleted || document === undefined) continue;
        const isTaken = await this.#bring(document);
        isWhole &&= isTaken && document.attachments.length === 0 && document.conflicts === undefined;
      }
    }
    if (isWhole) return databases.delete(own.name);
    await own.writeLocal(movedId, undefined, Buffer.from('{}'));
    log.warn(
      { keptAs: own.name },
      'this node keeps attachments, conflicts or refused documents of its former _replicator',
    );
  }

  /** False: the cluster's `_replicator` refuses the document. @throws TercetError when a later try may succeed */
  async #bring(document: DocumentRevision): Promise<boolean> {
    const { databases, digest, edit } = this.#context;
    const shared = databases.get(replicatorName);
    const body = this.#tiedIfNeeded(document.body);
    const first = deriveRevision({ parents: [], deleted: false, body, attachmentDigests: [] }, digest);
    const has = (id: string) => shared.revisionsDifference(new Map([[id, [first]]])).size === 0;
    const ids = [document.id, `${document.id}-${digestOf(first).slice(0, 8)}`];
    if (ids.some(has)) return true;
    const id = ids.find((each) => shared.countRevisions(each) === 0);
    if (id === undefined) return false;
    const [outcome] = await edit({ id, base: undefined, deleted: false, body, attachments: [] });
    if (outcome?.kind !== 'failed') return true;
    // After a conflict, the next try sees what another node has just brought.
    if (outcome.error.code === 'conflict' || outcome.error.status >= 500) throw outcome.error;
    return false;
  }

  /** A replication stays on this node if one of its ends would be missing, or another one, at the other nodes. */
  #tiedIfNeeded(stored: Uint8Array): Uint8Array {
    const { peers, self } = this.#context;
    const body = readJsonText(stored) as Body;
    const request = tryParseRequest(body);
    const isOnThisMachine = ({ url }: { readonly url: string }) => isLoopback(new URL(url).hostname);
    const isOnlyHere = (end: EndSpec) =>
      end.kind === 'local' ? this.#isOwn(end.name) : isOnThisMachine(end) && !peers().every(isOnThisMachine);
    if (request === undefined || ![request.source, request.target].some(isOnlyHere)) return stored;
    return Buffer.from(canonicalJson({ [nodeMember]: self, ...body }, limits.jsonDepthMax));
  }

  #isOwn(name: string): boolean {
    const { databases } = this.#context;
    return databases.has(name) && databases.replication(name).reference === undefined;
  }
}

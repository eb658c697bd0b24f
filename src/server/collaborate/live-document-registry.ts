/**
 * A node's service for live text editing: it accepts editors' WebSockets from the HTTP layer and frames from other
 * nodes, and opens, limits and closes the `LiveDocument`s. Each is open once: all who come during its load wait for the
 * same load.
 */

import { WebSocketServer } from 'ws';
import { ownFieldIfJsonObject } from '../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { areRivalDatabaseStamps, databaseStampOf } from '../../core/document/text/database-stamps.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import { MemoryLedger } from '../../core/runtime/memory-ledger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { Tenant } from '../../core/runtime/time-slices.ts';
import { awaitWithTimeout } from '../../core/runtime/timeouts.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import { peerMessageRegistry } from '../../replication/peers/messages.ts';
import { toPeerRequestRefusal } from '../../replication/peers/peer-acceptor.ts';
import type {
  IncomingLiveEditorConnection,
  LiveEditingMetrics,
  LiveEditingService,
} from '../../replication/services/live-editing.ts';
import { restoredFromId } from '../../storage/database/backup/backed-up-locals.ts';
import { withMergeJobsInline } from '../../storage/database/conflicts/merge-queue.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { identityForInstanceStartTime } from '../../storage/database/instance-start-time.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import { watchDocumentChanges } from './document-changes.ts';
import {
  EditorConnection,
  EditorWebSocket,
  editorWebSocketCloseCodes,
  erasedWebSocketCloseReason,
  nodeLeavingWebSocketCloseReason,
} from './editor-connection.ts';
import { type LiveEditingLimits, liveEditingLimits } from './limits.ts';
import { LiveDocument } from './live-document.ts';
import { LiveDocumentMemoryAccount } from './live-document-memory.ts';
import {
  decodeLiveEditingFrame,
  type LiveEditingPeerFrame,
  liveDocumentNotOpenResponse,
  persistLiveEditsFrameKind,
} from './live-document-peers.ts';

/** A user may open this part of the documents that the others leave. */
const shareOfUser = 0.9;
/** A node that stops or leaves waits so long between its attempts to store a document. */
const lastAttemptsMs = 250;
const stoppingReason = 'The node stops: connect again.';
const closedReason = 'The document is closed: connect again.';
const replacedReason = 'The database has been switched or replaced: connect again.';

export interface LiveDocumentRegistryContext {
  readonly node: string;
  readonly clusterUuid: string;
  readonly databases: Databases;
  readonly clock: Clock;
  readonly log: Logger;
  readonly documentBytesMax: number;
  readonly memoryOfUserBytesMax: number;
  readonly peers: () => readonly string[];
  /** The name of the node that leads a database, if it has a leader that is known. */
  readonly leader: (database: string) => string | undefined;
  /** Whether this node is being removed from the cluster, or has been. */
  readonly isLeaving: () => boolean;
  /** False while a node runs a release that would store an editor's stamps as an edit. */
  readonly mayStampEditors: () => boolean;
  readonly inbox: PeerInbox;
  readonly request: (
    peer: string,
    kind: number,
    bytes: Uint8Array,
    options: { readonly timeoutMs: number },
  ) => Promise<Uint8Array>;
  readonly onDefect: (error: unknown) => void;
  readonly limits?: Partial<LiveEditingLimits>;
}

interface Erasures {
  readonly purges: number;
  /** Only those that somebody has asked for. */
  readonly compactions: number | undefined;
}

interface OpenDatabase {
  readonly liveDocuments: Map<string, LiveDocument>;
  database: Database;
  /** Tells a replica that follows this one from another database of the same name. */
  stamp: number;
  /** As of the last look for erased documents. */
  erasures: Erasures;
  stopWatching: () => void;
}

export class LiveDocumentRegistry implements LiveEditingService {
  readonly #context: LiveDocumentRegistryContext;
  readonly #limits: LiveEditingLimits;
  readonly #open = new Map<string, OpenDatabase>();
  readonly #sockets: WebSocketServer;
  readonly #memory = new MemoryLedger();
  readonly #heartbeats: BackgroundTask;
  #isClosing = false;

  constructor(context: LiveDocumentRegistryContext) {
    this.#context = context;
    context.inbox.handleRequest(peerMessageRegistry.liveEditing, (from, bytes) =>
      this.#serve(from, bytes).catch((error: unknown) => Promise.reject(toPeerRequestRefusal(error))),
    );
    this.#limits = { ...liveEditingLimits, ...context.limits };
    this.#sockets = new WebSocketServer({
      noServer: true,
      WebSocket: EditorWebSocket,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: this.#limits.messageBytesMax,
    });
    this.#heartbeats = new BackgroundTask({
      clock: context.clock,
      run: () => {
        for (const liveDocument of this.#all()) for (const editor of liveDocument.editors) editor.checkHeartbeat();
      },
      onFailure: context.onDefect,
      pace: { afterMs: this.#limits.beatMs },
    });
    this.#heartbeats.start();
    context.databases.follow((name) => this.#follow(name));
    context.databases.onCommit((name) => this.#dropErased(this.#open.get(name)));
  }

  async join(database: Database, id: string, arriving: IncomingLiveEditorConnection): Promise<void> {
    const { countRefusal, holdRights, principal, request, takeOver, tenant } = arriving;
    const liveDocument = this.#getOrOpen(database.name, id, tenant);
    await liveDocument.loaded;
    await liveDocument.afterLoading();
    if (liveDocument.doc.isDestroyed)
      throw this.#isClosing ? stoppingError() : failure('service_unavailable', closedReason);
    if (liveDocument.database !== database) throw failure('service_unavailable', replacedReason);
    if (liveDocument.editors.size >= this.#limits.editorsPerDocumentMax && !freesSeat(liveDocument, tenant))
      throw failure('service_unavailable', `${liveDocument.editors.size} people edit this document already.`, {
        limit: 'liveEditorsMax',
      });
    const source = this.#stampOf(database.name, sourceClusterOf(this.#context.databases));
    const stamps = { own: this.#openDatabase(database.name).stamp, source };
    const { head, socket } = takeOver();
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) => {
      const { clock, isLeaving, mayStampEditors, onDefect } = this.#context;
      const editor = new EditorConnection(webSocket, {
        clock,
        liveDocument,
        principal: principal(),
        tenant,
        countRefusal,
        isLeaving,
        stamps,
        mayStampEditors,
        onDefect,
        limits: this.#limits,
      });
      holdRights(editor);
      liveDocument.enter(editor);
    });
  }

  async #serve(from: string, bytes: Uint8Array): Promise<Uint8Array> {
    const frame = decodeLiveEditingFrame(bytes);
    const open = this.#open.get(frame.database);
    const mustStore = frame.kind === persistLiveEditsFrameKind && this.#context.databases.has(frame.database);
    const stamp = mustStore ? this.#stampOf(frame.database) : open?.stamp;
    // One of the two nodes may not have heard yet that the database was replaced.
    if (stamp === undefined || areRivalDatabaseStamps(frame.stamp, stamp)) return liveDocumentNotOpenResponse;
    if (mustStore) return this.#storeFor(from, frame);
    return open?.liveDocuments.get(frame.id)?.serve(from, frame) ?? liveDocumentNotOpenResponse;
  }

  /** Stores a document for a node that cannot do it. The document is opened here, if nobody has. */
  async #storeFor(from: string, frame: LiveEditingPeerFrame): Promise<Uint8Array> {
    const liveDocument = this.#getOrOpen(frame.database, frame.id);
    await liveDocument.loaded;
    const response = await liveDocument.serve(from, frame);
    if (await liveDocument.saveNow()) return response;
    if (liveDocument.doc.isDestroyed) return liveDocumentNotOpenResponse;
    throw failure('service_unavailable', 'This node could not store the text.');
  }

  /** Stores all documents, and tells their editors to connect to another node. */
  async close(): Promise<void> {
    this.#isClosing = true;
    void this.#heartbeats.close();
    await this.storeAndDismiss(stoppingReason);
    for (const liveDocument of this.#all())
      this.#drop(liveDocument, editorWebSocketCloseCodes.stopping, stoppingReason);
  }

  /** Closes all editors and stores their documents. Returns the databases of the documents that could not be stored in time. */
  async storeAndDismiss(reason = nodeLeavingWebSocketCloseReason): Promise<readonly string[]> {
    const { clock } = this.#context;
    const unstored = new Set(this.#all());
    let isOver = false;
    const store = async (liveDocument: LiveDocument) => {
      // The document must take no words after its last save.
      for (const editor of liveDocument.editors) editor.close(editorWebSocketCloseCodes.stopping, reason);
      while (!isOver && !(await storeNow(liveDocument)) && !liveDocument.isRefused)
        await sleepOnClock(clock, lastAttemptsMs);
      unstored.delete(liveDocument);
    };
    await awaitWithTimeout(clock, this.#limits.closeMsMax, Promise.all([...unstored].map(store)));
    isOver = true;
    return [...new Set([...unstored].map(({ database }) => database.name))];
  }

  metrics(): LiveEditingMetrics {
    const liveDocuments = this.#all();
    return {
      liveDocuments: liveDocuments.length,
      failing: liveDocuments.filter(({ isFailing }) => isFailing).length,
      editors: liveDocuments.reduce((sum, { editors }) => sum + editors.size, 0),
    };
  }

  #all(): readonly LiveDocument[] {
    return [...this.#open.values()].flatMap(({ liveDocuments }) => [...liveDocuments.values()]);
  }

  #getOrOpen(name: string, id: string, opener?: Tenant): LiveDocument {
    if (this.#isClosing) throw stoppingError();
    const known = this.#open.get(name)?.liveDocuments.get(id);
    if (known !== undefined) return known;
    const all = this.#all();
    const own = opener === undefined ? 0 : all.filter((liveDocument) => liveDocument.opener === opener).length;
    if (own >= (this.#limits.documentsMax - all.length + own) * shareOfUser)
      throw failure('service_unavailable', 'Too many documents are open for live editing on this node.', {
        limit: 'liveDocumentsMax',
      });
    const refused = this.#memoryQuotaError(opener);
    if (refused !== undefined) throw refused;
    const open = this.#openDatabase(name);
    const { request, ...context } = this.#context;
    const liveDocument = new LiveDocument({
      ...context,
      database: () => open.database,
      stamp: () => open.stamp,
      id,
      limits: this.#limits,
      opener,
      memory: new LiveDocumentMemoryAccount(this.#memory),
      memoryQuotaError: (user) => this.#memoryQuotaError(user),
      request: (peer, bytes, timeoutMs) => request(peer, peerMessageRegistry.liveEditing.kind, bytes, { timeoutMs }),
      onFailure: (error, failed) => this.#reportFailure(error, failed),
      onIdle: (idle) => this.#drop(idle, editorWebSocketCloseCodes.stopping, closedReason),
      onErased: (erased) => this.#drop(erased, editorWebSocketCloseCodes.gone, erasedWebSocketCloseReason),
    });
    open.liveDocuments.set(id, liveDocument);
    // Everybody who waits for the document gets the error. The next one begins anew.
    liveDocument.loaded.catch(() =>
      this.#drop(liveDocument, editorWebSocketCloseCodes.stopping, 'The document could not be read.'),
    );
    return liveDocument;
  }

  /** Undefined if the user is within the quota, or is so after idle documents have been evicted. */
  #memoryQuotaError(user: Tenant | undefined): TercetError | undefined {
    const isWithinShare = () => this.#memory.bytesOf(user) < this.#context.memoryOfUserBytesMax;
    if (user === undefined || isWithinShare()) return undefined;
    for (const liveDocument of this.#all())
      if (liveDocument.isEvictableFor(user))
        this.#drop(liveDocument, editorWebSocketCloseCodes.stopping, 'Nobody was here.');
    if (isWithinShare()) return undefined;
    const limit = 'liveMemoryOfUserBytesMax';
    const reason = `Your open documents take more memory than ${limit} allows.`;
    return failure('service_unavailable', reason, { limit });
  }

  #openDatabase(name: string): OpenDatabase {
    const known = this.#open.get(name);
    if (known !== undefined) return known;
    const database = this.#context.databases.get(name);
    const liveDocuments = new Map<string, LiveDocument>();
    const open = {
      liveDocuments,
      database,
      stamp: this.#stampOf(name),
      erasures: erasuresOf(database),
      stopWatching: this.#watch(database, liveDocuments),
    };
    this.#open.set(name, open);
    return open;
  }

  #watch(database: Database, liveDocuments: OpenDatabase['liveDocuments']): () => void {
    return watchDocumentChanges(database, {
      onChange: (id) => this.#onStoredChange(liveDocuments.get(id)),
      onEnd: (error) => {
        if (!(error instanceof TercetError)) this.#context.onDefect(error);
        // The documents wait for the replica that follows.
        if (!database.isRetired && !database.needsBootstrap) this.#dropAsGone(liveDocuments);
      },
    });
  }

  #follow(name: string): void {
    const { databases } = this.#context;
    const open = this.#open.get(name);
    if (open === undefined) return;
    const database = databases.has(name) ? databases.get(name) : undefined;
    const isSame =
      database !== undefined &&
      (this.#stampOf(name) === open.stamp || database.incarnation === open.database.incarnation);
    if (!isSame) {
      this.#dropAsGone(open.liveDocuments);
      return;
    }
    open.stamp = this.#stampOf(name);
    if (database !== open.database) this.#move(open, database);
    // This node may be no owner of the database that follows the switch.
    if (database.gate.isClosed)
      for (const liveDocument of open.liveDocuments.values())
        void database.gate.expect(storeNow(liveDocument).then(() => {}));
  }

  /** The documents go on with a new replica. Their editors connect again, because the old replica has given them their rights. */
  #move(open: OpenDatabase, database: Database): void {
    open.stopWatching();
    open.database = database;
    open.stopWatching = this.#watch(database, open.liveDocuments);
    for (const liveDocument of open.liveDocuments.values()) {
      for (const editor of liveDocument.editors) editor.close(editorWebSocketCloseCodes.stopping, replacedReason);
      this.#onStoredChange(liveDocument);
    }
    this.#dropErased(open);
  }

  /** A page that stays open would keep an erased text on this node, and its next edit would store all of it again. */
  #dropErased(open: OpenDatabase | undefined): void {
    if (open === undefined || open.database.needsBootstrap) return;
    const [before, now] = [open.erasures, erasuresOf(open.database)];
    open.erasures = now;
    // The changes feed has no row for a document that is purged whole.
    if (now.purges !== before.purges)
      for (const liveDocument of open.liveDocuments.values()) this.#onStoredChange(liveDocument);
    if (now.compactions !== before.compactions)
      for (const liveDocument of open.liveDocuments.values())
        if (liveDocument.isRemovedFromStorage)
          this.#drop(liveDocument, editorWebSocketCloseCodes.gone, erasedWebSocketCloseReason);
  }

  /** It follows from the identity with which the database was created. It stays through switches and forced memberships. */
  #stampOf(name: string, clusterUuid = this.#context.clusterUuid): number {
    const { databases, node } = this.#context;
    const replication = databases.replication(name);
    const identity = 'identity' in replication ? replication.identity : databases.get(name).incarnation;
    const origin = identityForInstanceStartTime(identity, replication).split('.', 1)[0]!;
    // A node-local database has another origin on each node, and none of them has replaced another.
    const place = replication.reference === undefined ? `${clusterUuid}/${node}` : clusterUuid;
    return databaseStampOf({ place, name, origin }, sha256Digest128);
  }

  #dropAsGone(liveDocuments: OpenDatabase['liveDocuments']): void {
    for (const liveDocument of liveDocuments.values())
      this.#drop(liveDocument, editorWebSocketCloseCodes.gone, 'The database is gone.');
  }

  #onStoredChange(liveDocument: LiveDocument | undefined): void {
    // The document goes on with what it has. The next change of the document tries again.
    liveDocument?.onStoredChange().catch((error: unknown) => this.#reportFailure(error, liveDocument));
  }

  #drop(liveDocument: LiveDocument, code: number, reason: string): void {
    const open = this.#open.get(liveDocument.database.name);
    if (open?.liveDocuments.get(liveDocument.id) !== liveDocument) return;
    open.liveDocuments.delete(liveDocument.id);
    liveDocument.close(code, reason);
    if (open.liveDocuments.size > 0) return;
    this.#open.delete(liveDocument.database.name);
    open.stopWatching();
  }

  #reportFailure(error: unknown, { database, id }: LiveDocument): void {
    if (!(error instanceof TercetError)) this.#context.onDefect(error);
    const fields = { database: database.name, id, err: error };
    this.#context.log.warn(fields, 'a document of live editing could not be stored; the node tries again');
  }
}

function sourceClusterOf(databases: Databases): string | undefined {
  const note = databases.has('_users') && readUnlessDamaged(() => databases.get('_users').readLocal(restoredFromId));
  const cluster = note && ownFieldIfJsonObject(parseLosslessJson(note.body), 'cluster');
  return typeof cluster === 'string' ? cluster : undefined;
}

function erasuresOf(database: Database): Erasures {
  return { purges: database.counters.purgeSequence, compactions: database.applySettings().compactions };
}

/** Returns whether the changes from before the call are stored. */
async function storeNow(liveDocument: LiveDocument): Promise<boolean> {
  return (
    !liveDocument.hasUnstored ||
    withMergeJobsInline(`database:${liveDocument.database.name}`, () => liveDocument.saveNow())
  );
}

/** Closes an editor of the user who has most of them in the document, if the newcomer has fewer even then. */
function freesSeat({ editors }: LiveDocument, newcomer: Tenant): boolean {
  const seats = new Map<Tenant, EditorConnection[]>();
  const seated = [...editors].filter(({ isAcceptingMessages }) => isAcceptingMessages);
  for (const editor of seated) seats.set(editor.tenant, [editor, ...(seats.get(editor.tenant) ?? [])]);
  const [most = []] = [...seats.values()].sort((a, b) => b.length - a.length);
  if (most.length <= (seats.get(newcomer)?.length ?? 0) + 1) return false;
  most[0]!.close(editorWebSocketCloseCodes.stopping, 'Another user needs the place: connect again.');
  return true;
}

function stoppingError(): TercetError {
  return failure('service_unavailable', 'This node stops: ask another one.');
}

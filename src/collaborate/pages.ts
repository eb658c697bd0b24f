/**
 * The documents that are open for live editing on this node. Each is open once: everybody who comes while it is being loaded
 * waits for the same load.
 */

import { WebSocketServer } from 'ws';
import { withoutWaiting } from '../database/conflicts/merge-queue.ts';
import type { Database } from '../database/database.ts';
import type { Databases } from '../database/databases.ts';
import { instanceName } from '../database/instance.ts';
import { failure, TercetError } from '../errors/errors.ts';
import type { Inbox } from '../peers/inbox.ts';
import { messages } from '../peers/messages.ts';
import { asRefusal } from '../peers/peer-acceptor.ts';
import { BackgroundTask } from '../runtime/background-task.ts';
import type { Log } from '../runtime/log.ts';
import { MemoryLedger } from '../runtime/memory-ledger.ts';
import { pause } from '../runtime/pause.ts';
import type { Clock } from '../runtime/ports.ts';
import type { Tenant } from '../runtime/time-slices.ts';
import { within } from '../runtime/within.ts';
import type { ArrivingEditor, Collaboration, LiveFigures } from '../services/collaboration.ts';
import { closeCodes, Editor, EditorSocket, nodeLeaves } from './editor.ts';
import { type LiveLimits, liveLimits } from './limits.ts';
import { closedPage, decodeFrame, type Frame, storeWord } from './other-nodes.ts';
import { Page } from './page.ts';
import { PageMemory } from './page-memory.ts';
import { watchDocuments } from './watching.ts';

/** A user may open this part of the pages that the others leave. */
const shareOfUser = 0.9;
/** A node that stops or leaves waits so long between its attempts to store a page. */
const lastAttemptsMs = 250;
const stops = 'The node stops: connect again.';
const replaced = 'The database has been switched or replaced: connect again.';

export interface PagesContext {
  readonly node: string;
  readonly databases: Databases;
  readonly clock: Clock;
  readonly log: Log;
  readonly documentBytesMax: number;
  readonly memoryOfUserBytesMax: number;
  readonly peers: () => readonly string[];
  /** The name of the node that leads a database, if it has a leader that is known. */
  readonly leader: (database: string) => string | undefined;
  /** Whether this node is being removed from the cluster, or has been. */
  readonly isLeaving: () => boolean;
  readonly inbox: Inbox;
  readonly request: (
    peer: string,
    kind: number,
    bytes: Uint8Array,
    options: { readonly timeoutMs: number },
  ) => Promise<Uint8Array>;
  readonly onDefect: (error: unknown) => void;
  readonly limits?: Partial<LiveLimits>;
}

/** The open pages of one database. */
interface OpenDatabase {
  readonly pages: Map<string, Page>;
  database: Database;
  /** Tells a replica that follows this one from another database of the same name. */
  origin: string;
  stopWatching: () => void;
}

export class Pages implements Collaboration {
  readonly #context: PagesContext;
  readonly #limits: LiveLimits;
  readonly #open = new Map<string, OpenDatabase>();
  readonly #sockets: WebSocketServer;
  readonly #memory = new MemoryLedger();
  readonly #beats: BackgroundTask;
  #isClosing = false;

  constructor(context: PagesContext) {
    this.#context = context;
    context.inbox.answer(messages.liveEditing, (from, bytes) =>
      this.#serve(from, bytes).catch((error: unknown) => Promise.reject(asRefusal(error))),
    );
    this.#limits = { ...liveLimits, ...context.limits };
    this.#sockets = new WebSocketServer({
      noServer: true,
      WebSocket: EditorSocket,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: this.#limits.messageBytesMax,
    });
    this.#beats = new BackgroundTask({
      clock: context.clock,
      run: () => {
        for (const page of this.#all()) for (const editor of page.editors) editor.beat();
      },
      onFailure: context.onDefect,
      pace: { afterMs: this.#limits.beatMs },
    });
    this.#beats.start();
    context.databases.follow((name) => this.#follow(name));
  }

  async join(database: Database, id: string, arriving: ArrivingEditor): Promise<void> {
    const { countRefusal, holdRights, principal, request, takeOver, tenant } = arriving;
    const page = this.#page(database.name, id, tenant);
    await page.loaded;
    if (page.doc.isDestroyed) throw stopping();
    if (page.database !== database) throw failure('service_unavailable', replaced);
    if (page.editors.size >= this.#limits.editorsOfPageMax && !freesSeat(page, tenant))
      throw failure('service_unavailable', `${page.editors.size} people edit this document already.`, {
        limit: 'liveEditorsMax',
      });
    const { head, socket } = takeOver();
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) => {
      const { clock, isLeaving, onDefect } = this.#context;
      const editor = new Editor(webSocket, {
        clock,
        page,
        principal: principal(),
        tenant,
        countRefusal,
        isLeaving,
        onDefect,
        limits: this.#limits,
      });
      holdRights(editor);
      page.enter(editor);
    });
  }

  async #serve(from: string, bytes: Uint8Array): Promise<Uint8Array> {
    const frame = decodeFrame(bytes);
    if (frame.word === storeWord && this.#context.databases.has(frame.database)) return this.#storeFor(from, frame);
    return this.#open.get(frame.database)?.pages.get(frame.id)?.serve(from, frame) ?? closedPage();
  }

  /** Stores a page for a node that cannot do it. The page is opened here, if nobody has. */
  async #storeFor(from: string, frame: Frame): Promise<Uint8Array> {
    const page = this.#page(frame.database, frame.id);
    await page.loaded;
    const answer = await page.serve(from, frame);
    if (await page.saveNow()) return answer;
    if (page.doc.isDestroyed) return closedPage();
    throw failure('service_unavailable', 'This node could not store the text.');
  }

  /** Stores all pages, and tells their editors to connect to another node. */
  async close(): Promise<void> {
    this.#isClosing = true;
    void this.#beats.close();
    await this.storeAndDismiss(stops);
    for (const page of this.#all()) this.#drop(page, closeCodes.stopping, stops);
  }

  /** Closes all editors and stores their pages. Returns the databases of the pages that could not be stored in time. */
  async storeAndDismiss(reason = nodeLeaves): Promise<readonly string[]> {
    const { clock } = this.#context;
    const unstored = new Set(this.#all());
    let isOver = false;
    const store = async (page: Page) => {
      // The page must take no words after its last save.
      for (const editor of page.editors) editor.close(closeCodes.stopping, reason);
      while (!isOver && !(await storeNow(page)) && !page.isRefused) await pause(clock, lastAttemptsMs);
      unstored.delete(page);
    };
    await within(clock, this.#limits.closeMsMax, Promise.all([...unstored].map(store)));
    isOver = true;
    return [...new Set([...unstored].map(({ database }) => database.name))];
  }

  figures(): LiveFigures {
    const pages = this.#all();
    return {
      pages: pages.length,
      failing: pages.filter(({ isFailing }) => isFailing).length,
      editors: pages.reduce((sum, { editors }) => sum + editors.size, 0),
    };
  }

  #all(): readonly Page[] {
    return [...this.#open.values()].flatMap(({ pages }) => [...pages.values()]);
  }

  #page(name: string, id: string, opener?: Tenant): Page {
    if (this.#isClosing) throw stopping();
    const known = this.#open.get(name)?.pages.get(id);
    if (known !== undefined) return known;
    const all = this.#all();
    const own = opener === undefined ? 0 : all.filter((page) => page.opener === opener).length;
    if (own >= (this.#limits.pagesMax - all.length + own) * shareOfUser)
      throw failure('service_unavailable', 'Too many documents are open for live editing on this node.', {
        limit: 'liveDocumentsMax',
      });
    const refused = this.#refusalOfMemory(opener);
    if (refused !== undefined) throw refused;
    const open = this.#openDatabase(name);
    const { request, ...context } = this.#context;
    const page = new Page({
      ...context,
      database: () => open.database,
      id,
      limits: this.#limits,
      opener,
      memory: new PageMemory(this.#memory),
      refusalOfMemory: (user) => this.#refusalOfMemory(user),
      request: (peer, bytes, timeoutMs) => request(peer, messages.liveEditing.kind, bytes, { timeoutMs }),
      onFailure: (error, failed) => this.#tellOfFailure(error, failed),
      onIdle: (idle) => this.#drop(idle, closeCodes.stopping, 'The document is closed: connect again.'),
    });
    open.pages.set(id, page);
    // Everybody who waits for the page gets the error. The next one begins anew.
    page.loaded.catch(() => this.#drop(page, closeCodes.stopping, 'The document could not be read.'));
    return page;
  }

  /** Pages that nobody uses go first. */
  #refusalOfMemory(user: Tenant | undefined): TercetError | undefined {
    const isWithinShare = () => this.#memory.bytesOf(user) < this.#context.memoryOfUserBytesMax;
    if (user === undefined || isWithinShare()) return undefined;
    for (const page of this.#all()) if (page.isSpareOf(user)) this.#drop(page, closeCodes.stopping, 'Nobody was here.');
    if (isWithinShare()) return undefined;
    const limit = 'liveMemoryOfUserBytesMax';
    const reason = `Your open documents take more memory than ${limit} allows.`;
    return failure('service_unavailable', reason, { limit });
  }

  #openDatabase(name: string): OpenDatabase {
    const known = this.#open.get(name);
    if (known !== undefined) return known;
    const database = this.#context.databases.get(name);
    const pages = new Map<string, Page>();
    const open = {
      pages,
      database,
      origin: this.#originOf(name),
      stopWatching: this.#watch(database, pages),
    };
    this.#open.set(name, open);
    return open;
  }

  #watch(database: Database, pages: OpenDatabase['pages']): () => void {
    return watchDocuments(database, {
      onChange: (id) => this.#storedChanged(pages.get(id)),
      onEnd: (error) => {
        if (!(error instanceof TercetError)) this.#context.onDefect(error);
        // The pages wait for the replica that follows.
        if (!database.isRetired && !database.isLacking) this.#dropAsGone(pages);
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
      (this.#originOf(name) === open.origin || database.incarnation === open.database.incarnation);
    if (!isSame) {
      this.#dropAsGone(open.pages);
      return;
    }
    open.origin = this.#originOf(name);
    if (database !== open.database) this.#move(open, database);
    // This node may be no owner of the database that follows the switch.
    if (database.gate.isClosed)
      for (const page of open.pages.values()) void database.gate.expect(storeNow(page).then(() => {}));
  }

  /** The pages go on with a new replica. Their editors connect again, because the old replica has given them their rights. */
  #move(open: OpenDatabase, database: Database): void {
    open.stopWatching();
    open.database = database;
    open.stopWatching = this.#watch(database, open.pages);
    for (const page of open.pages.values()) {
      for (const editor of page.editors) editor.close(closeCodes.stopping, replaced);
      this.#storedChanged(page);
    }
  }

  /** The identity with which the database was created. It stays through switches and forced memberships. */
  #originOf(name: string): string {
    const { databases } = this.#context;
    const replication = databases.replication(name);
    const identity = 'identity' in replication ? replication.identity : databases.get(name).incarnation;
    return instanceName(identity, replication).split('.', 1)[0]!;
  }

  #dropAsGone(pages: OpenDatabase['pages']): void {
    for (const page of pages.values()) this.#drop(page, closeCodes.gone, 'The database is gone.');
  }

  #storedChanged(page: Page | undefined): void {
    // The page goes on with what it has. The next change of the document tries again.
    page?.storedChanged().catch((error: unknown) => this.#tellOfFailure(error, page));
  }

  #drop(page: Page, code: number, reason: string): void {
    const open = this.#open.get(page.database.name);
    if (open?.pages.get(page.id) !== page) return;
    open.pages.delete(page.id);
    page.close(code, reason);
    if (open.pages.size > 0) return;
    this.#open.delete(page.database.name);
    open.stopWatching();
  }

  #tellOfFailure(error: unknown, { database, id }: Page): void {
    if (!(error instanceof TercetError)) this.#context.onDefect(error);
    const fields = { database: database.name, id, err: error };
    this.#context.log.warn(fields, 'a document of live editing could not be stored; the node tries again');
  }
}

/** Returns whether the changes from before the call are stored. */
async function storeNow(page: Page): Promise<boolean> {
  return !page.hasUnstored || withoutWaiting(`database:${page.database.name}`, () => page.saveNow());
}

/** Closes an editor of the user who has most of them on the page, if the newcomer has fewer even then. */
function freesSeat({ editors }: Page, newcomer: Tenant): boolean {
  const seats = new Map<Tenant, Editor[]>();
  const seated = [...editors].filter(({ isHeard }) => isHeard);
  for (const editor of seated) seats.set(editor.tenant, [editor, ...(seats.get(editor.tenant) ?? [])]);
  const [most = []] = [...seats.values()].sort((a, b) => b.length - a.length);
  if (most.length <= (seats.get(newcomer)?.length ?? 0) + 1) return false;
  most[0]!.close(closeCodes.stopping, 'Another user needs the place: connect again.');
  return true;
}

function stopping(): TercetError {
  return failure('service_unavailable', 'This node stops: ask another one.');
}

/**
 * Relays the edits and presence of a collaboratively edited text between the nodes that have it open. Each
 * `LiveDocument` sends those of its own editors to the other nodes.
 *
 *     n1 opens the text   ── join: what I have ──►   n2 has it open   ── what you lack, what I have ──►   n1
 *     typing on n1        ── edit ──►                n2, n3
 *
 * Every frame is a request with an answer, so the sender learns when one was lost. It then joins again, and both nodes send what
 * the other one lacks. A node without the document says so and is left alone until it joins by itself.
 */

import { createDecoder, hasContent, readVarString, readVarUint, readVarUint8Array } from 'lib0/decoding';
import { createEncoder, toUint8Array, writeVarString, writeVarUint, writeVarUint8Array } from 'lib0/encoding';
import {
  type Awareness,
  applyAwarenessUpdate,
  encodeAwarenessUpdate,
  removeAwarenessStates,
} from 'y-protocols/awareness';
import { type Doc, decodeSnapshot, encodeSnapshot, encodeStateAsUpdate, encodeStateVector } from 'yjs';
import type { Clock } from '../../core/runtime/ports.ts';
import { PeerRequestError } from '../../replication/peers/peer-link.ts';
import type { Principal } from '../../replication/services/node-services.ts';
import { formatOnBehalfOfHeader } from '../access/on-behalf-of.ts';
import type { PresenceChange } from './editor-messages.ts';
import type { LiveEditingLimits } from './limits.ts';
import type { LiveDocumentBaseRevisions } from './live-document-storage.ts';

/** The kinds of frames. Their numbers are part of the protocol between nodes. */
const joinKind = 0;
const editKind = 1;
const presenceKind = 2;
const leaveKind = 3;
/** Asks a node that may write the document to store these edits. */
export const persistLiveEditsFrameKind = 4;

/** With more frames on their way, edits wait until an answer comes. */
const framesMax = 8;

export const liveDocumentNotOpenResponse = Uint8Array.of(0);
const acceptedResponse = Uint8Array.of(1);

export interface LiveDocumentKey {
  readonly database: string;
  readonly id: string;
}

export interface LiveEditingPeerFrame extends LiveDocumentKey {
  readonly kind: number;
  /** The user who made the edit, in the form that nodes send to each other. */
  readonly onBehalfOf: string;
  readonly bytes: Uint8Array;
  /** The stamp of the sender's database. Releases up to 0.5.0 neither send nor read it, and have 0. */
  readonly stamp: number;
}

export interface LiveDocumentPeersContext {
  readonly key: LiveDocumentKey;
  readonly stamp: () => number;
  readonly doc: Doc;
  readonly awareness: Awareness;
  readonly clock: Clock;
  readonly limits: LiveEditingLimits;
  readonly peers: () => readonly string[];
  readonly request: (peer: string, bytes: Uint8Array, timeoutMs: number) => Promise<Uint8Array>;
  /** The user of the latest edit, in the form that nodes send to each other. */
  readonly author: () => string;
  readonly editors: () => Iterable<{ readonly clients: ReadonlySet<number>; readonly principal: Principal }>;
  /** The stored revisions that the document has taken in. */
  readonly loadedRevisions: () => LiveDocumentBaseRevisions;
  /** Takes the edits of another node. */
  readonly edit: (updates: readonly Uint8Array[], node: LiveDocumentPeerNode) => Promise<void>;
  /** Takes all edits of a node that asks this one to store them. */
  readonly takeWholeState: LiveDocumentPeersContext['edit'];
  /** Takes the edits that a node with this state vector has made apart. Returns false if they do not fit the document. */
  readonly mergeOnJoin: (update: Uint8Array, node: LiveDocumentPeerNode, known: Uint8Array) => Promise<boolean>;
  /** Runs work in a time slice, while no edits are half applied. */
  readonly runExclusive: <Result>(work: () => Result) => Promise<Result>;
  /** Another node with the document open has these revisions in it, and so has this node now. */
  readonly onLoadedRevisions: (loaded: LiveDocumentBaseRevisions) => void;
  readonly onDefect: (error: unknown) => void;
  /** Called when another node has opened the document, has closed it, or is gone. */
  readonly onChange: () => void;
}

/** Another node, as one live document sees it. It is also the origin of the changes that come from there. */
export class LiveDocumentPeerNode {
  readonly name: string;
  state: 'asked' | 'open' | 'closed' | 'lost' = 'asked';
  /** The user of the latest edit that this node sent. */
  author = '';
  /** The user behind the presence that came last. */
  presenceUser = '';
  /** The editors that are connected there. */
  readonly clients = new Set<number>();
  /** How often the node has joined this document. */
  joins = 0;
  framesOut = 0;
  /** Edits that wait until fewer frames are on their way. */
  waiting: Uint8Array[] = [];

  constructor(name: string) {
    this.name = name;
  }
}

export class LiveDocumentPeers {
  readonly #context: LiveDocumentPeersContext;
  readonly #nodes = new Map<string, LiveDocumentPeerNode>();
  #cancel: (() => void) | undefined;
  #isClosed = false;

  constructor(context: LiveDocumentPeersContext) {
    this.#context = context;
    context.awareness.on('update', ({ added, updated }: PresenceChange, origin: unknown) => {
      if (origin instanceof LiveDocumentPeerNode)
        for (const client of [...added, ...updated]) origin.clients.add(client);
    });
  }

  /** The names of the nodes that have the document open, without this one. */
  get open(): readonly string[] {
    return [...this.#nodes.values()].filter(({ state }) => state === 'open').map(({ name }) => name);
  }

  /** Asks all nodes whether they have the document open. Resolves when each has answered or is out of reach. */
  async join(): Promise<void> {
    await Promise.all(this.#context.peers().map((peer) => this.#join(this.#node(peer))));
  }

  /** The updates go in one frame, so that they are one change there too. */
  sendChange(updates: readonly Uint8Array[]): void {
    for (const node of this.#nodes.values())
      if (node.state === 'open') for (const update of updates) this.#sendEdit(node, update);
  }

  /** @param author the user who shows this, in the form that nodes send to each other */
  sendPresence(update: Uint8Array, author: string): void {
    for (const node of this.#nodes.values())
      if (node.state === 'open') void this.#send(node, presenceKind, update, author);
  }

  async #sendLocalPresence(node: LiveDocumentPeerNode): Promise<void> {
    const { awareness, editors, runExclusive } = this.#context;
    for (const { clients, principal } of [...editors()])
      await runExclusive(() => {
        if (clients.size === 0 || node.state !== 'open') return;
        const presence = encodeAwarenessUpdate(awareness, [...clients]);
        void this.#send(node, presenceKind, presence, formatOnBehalfOfHeader(principal));
      });
  }

  /** Lets another node store the document. Returns whether it has done so. */
  async storeAt(name: string): Promise<boolean> {
    const { doc, runExclusive } = this.#context;
    const edits = createEncoder();
    writeVarUint8Array(edits, await runExclusive(() => encodeStateAsUpdate(doc)));
    return (await this.#send(this.#node(name), persistLiveEditsFrameKind, toUint8Array(edits))) !== undefined;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
    for (const node of this.#nodes.values())
      if (node.state === 'open') void this.#send(node, leaveKind, new Uint8Array(0));
  }

  async serve(from: string, { bytes, onBehalfOf, kind }: LiveEditingPeerFrame): Promise<Uint8Array> {
    const { awareness, edit, runExclusive, takeWholeState } = this.#context;
    const node = this.#node(from);
    switch (kind) {
      case joinKind:
        return runExclusive(() => this.#respondToJoin(node, bytes));
      case editKind:
      case persistLiveEditsFrameKind:
        node.author = onBehalfOf;
        await (kind === editKind ? edit : takeWholeState)(updatesIn(bytes), node);
        return acceptedResponse;
      case presenceKind:
        node.presenceUser = onBehalfOf;
        applyAwarenessUpdate(awareness, bytes, node);
        return acceptedResponse;
      default:
        this.#setState(node, 'closed');
        return acceptedResponse;
    }
  }

  /** The answer to a node that joins. @param known its state vector */
  #respondToJoin(node: LiveDocumentPeerNode, known: Uint8Array): Uint8Array {
    if (this.#isClosed) return liveDocumentNotOpenResponse;
    const { author, doc, onDefect, loadedRevisions: loaded } = this.#context;
    const { revisions, state } = loaded();
    const response = createEncoder();
    writeVarUint(response, 1);
    writeVarString(response, author());
    writeVarString(response, revisions);
    writeVarUint8Array(response, encodeStateAsUpdate(doc, known));
    writeVarUint8Array(response, encodeStateVector(doc));
    if (state !== undefined) writeVarUint8Array(response, encodeSnapshot(state));
    node.joins += 1;
    this.#setState(node, 'open');
    this.#sendLocalPresence(node).catch(onDefect);
    return toUint8Array(response);
  }

  #node(name: string): LiveDocumentPeerNode {
    const node = this.#nodes.get(name) ?? new LiveDocumentPeerNode(name);
    this.#nodes.set(name, node);
    return node;
  }

  async #join(node: LiveDocumentPeerNode): Promise<void> {
    const { doc, runExclusive, mergeOnJoin, onDefect, onLoadedRevisions } = this.#context;
    const response = await this.#send(node, joinKind, encodeStateVector(doc));
    if (response === undefined || this.#isClosed) return;
    const decoder = createDecoder(response);
    readVarUint(decoder);
    node.author = readVarString(decoder);
    const revisions = readVarString(decoder);
    const update = readVarUint8Array(decoder);
    const known = readVarUint8Array(decoder);
    const state = hasContent(decoder) ? decodeSnapshot(readVarUint8Array(decoder)) : undefined;
    const hasMerged = await mergeOnJoin(update, node, known);
    await runExclusive(() => {
      if (this.#isClosed) return;
      if (hasMerged) onLoadedRevisions({ revisions, state });
      this.#setState(node, 'open');
      if (hasMerged) this.#sendEdit(node, encodeStateAsUpdate(doc, known));
      this.#sendLocalPresence(node).catch(onDefect);
    });
  }

  /** Edits of one tick go together, as do those that come while many frames are on their way. */
  #sendEdit(node: LiveDocumentPeerNode, update: Uint8Array): void {
    node.waiting.push(update);
    if (node.waiting.length === 1) queueMicrotask(() => this.#sendWaiting(node));
  }

  #sendWaiting(node: LiveDocumentPeerNode): void {
    if (node.waiting.length === 0 || node.framesOut >= framesMax || node.state !== 'open') return;
    const edits = createEncoder();
    for (const update of node.waiting) writeVarUint8Array(edits, update);
    node.waiting = [];
    void this.#send(node, editKind, toUint8Array(edits));
  }

  /** The answer of the node. Undefined when the document is not open there, or when no answer comes. */
  async #send(
    node: LiveDocumentPeerNode,
    kind: number,
    bytes: Uint8Array,
    onBehalfOf = this.#context.author(),
  ): Promise<Uint8Array | undefined> {
    const { limits, key, request, stamp } = this.#context;
    const frame = encodeFrame({ ...key, kind, onBehalfOf, bytes, stamp: stamp() });
    const { joins } = node;
    node.framesOut += 1;
    try {
      const response = await request(node.name, frame, limits.responseTimeMsMax);
      if (response[0] === 1) return response;
      // The node may have opened the document after it gave this answer, and its join may have come first.
      if (node.joins === joins) this.#setState(node, 'closed');
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      this.#setState(node, 'lost');
    } finally {
      node.framesOut -= 1;
      this.#sendWaiting(node);
    }
    return undefined;
  }

  #setState(node: LiveDocumentPeerNode, state: LiveDocumentPeerNode['state']): void {
    if (state !== 'open') {
      node.waiting = [];
      removeAwarenessStates(this.#context.awareness, [...node.clients], node);
      node.clients.clear();
    }
    if (state === 'lost') this.#scheduleRejoin();
    if (node.state === state) return;
    node.state = state;
    if (!this.#isClosed) this.#context.onChange();
  }

  #scheduleRejoin(): void {
    if (this.#isClosed || this.#cancel !== undefined) return;
    this.#cancel = this.#context.clock.after(this.#context.limits.rejoinDelayMs, () => {
      this.#cancel = undefined;
      for (const node of this.#nodes.values())
        if (node.state === 'lost') this.#join(node).catch(this.#context.onDefect);
    });
  }
}

function updatesIn(frame: Uint8Array): readonly Uint8Array[] {
  const decoder = createDecoder(frame);
  const updates: Uint8Array[] = [];
  while (hasContent(decoder)) updates.push(readVarUint8Array(decoder));
  return updates;
}

function encodeFrame({ bytes, database, id, onBehalfOf, kind, stamp }: LiveEditingPeerFrame): Uint8Array {
  const encoder = createEncoder();
  writeVarUint(encoder, kind);
  writeVarString(encoder, database);
  writeVarString(encoder, id);
  writeVarString(encoder, onBehalfOf);
  writeVarUint8Array(encoder, bytes);
  writeVarUint(encoder, stamp);
  return toUint8Array(encoder);
}

export function decodeLiveEditingFrame(bytes: Uint8Array): LiveEditingPeerFrame {
  const decoder = createDecoder(bytes);
  return {
    kind: readVarUint(decoder),
    database: readVarString(decoder),
    id: readVarString(decoder),
    onBehalfOf: readVarString(decoder),
    bytes: readVarUint8Array(decoder),
    stamp: hasContent(decoder) ? readVarUint(decoder) : 0,
  };
}

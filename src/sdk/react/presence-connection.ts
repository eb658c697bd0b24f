/**
 * A page's connection to the people who have the same database open, for `usePresence`. It joins the live editing of a document that
 * nobody writes, and uses only the awareness that the nodes relay there. So it has the rights of a reader, and stores nothing.
 *
 * The device's sync says when to connect: a database that is offline, denied or not yet created causes no request.
 */

import type { Device, DeviceDatabase } from '../device/ports/device-types.ts';
import { decodeAwarenessMessage, encodeAwarenessMessage } from './awareness-messages.ts';
import type { DataSource } from './data-source.ts';

/** Another tab or device. It says itself who it is: nodes check only that it may read the database. */
export interface Peer<State> {
  /** Differs between tabs, also between those of one person. */
  readonly key: string;
  /** Undefined for somebody who is not signed in. */
  readonly user: string | undefined;
  readonly state: Partial<State>;
}

type PresenceDevice = Pick<Device, 'request' | 'user'>;
type PresenceDatabase = Pick<DeviceDatabase<object>, 'key' | 'name' | 'subscribe' | 'sync'> & DataSource;

/** A node forgets a state that is not renewed for 30 seconds. It sends each one back, which shows that the connection lives. */
const beatMs = 10_000;
/** A moving pointer changes the state more often than others need to hear. */
const sendMs = 50;
const retryMsMax = 15_000;
/** The node has not understood a message, or has met a limit. */
const faultCodes = [4400, 4413];

export class PresenceConnection {
  readonly #device: PresenceDevice;
  readonly #database: PresenceDatabase;
  readonly #user: string | undefined;
  readonly #path: string;
  readonly #onPeers: (peers: readonly Peer<object>[]) => void;
  readonly #unsubscribe: () => void;
  readonly #client = Math.floor(Math.random() * 2 ** 48);
  readonly #peers = new Map<number, { readonly json: string; readonly peer: Peer<object> }>();
  #state: object = {};
  #clock = 0;
  #sentAtMs = 0;
  #failures = 0;
  /** Counts sockets that did not open, and so chooses the node. A witness refuses them, as does a node without a replica. */
  #refusals = 0;
  /** The node at which the device synced when the present attempt began. */
  #node: string | undefined;
  #attempt: AbortController | undefined;
  #socket: WebSocket | undefined;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #sendTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    device: PresenceDevice,
    database: PresenceDatabase,
    channel: string,
    onPeers: (peers: readonly Peer<object>[]) => void,
  ) {
    this.#device = device;
    this.#database = database;
    this.#user = device.user;
    this.#path = `/${encodeURIComponent(database.name)}/_collaborate/${encodeURIComponent(`tercet:presence:${channel}`)}`;
    this.#onPeers = onPeers;
    this.#unsubscribe = database.subscribe(() => this.#followSync());
    this.#followSync();
  }

  setState(state: object): void {
    if (JSON.stringify(state) === JSON.stringify(this.#state)) return;
    this.#state = state;
    this.#sendTimer ??= setTimeout(() => this.#send(), Math.min(sendMs, this.#sentAtMs + sendMs - Date.now()));
  }

  close(): void {
    this.#unsubscribe();
    clearTimeout(this.#sendTimer);
    this.#disconnect();
  }

  #followSync(): void {
    const { isFilled, node, state } = this.#database.sync;
    const isOut = ['offline', 'signed-out', 'denied', 'outdated'].includes(state) || this.#device.user !== this.#user;
    if (isOut || (node && node !== this.#node)) this.#disconnect();
    if (isOut || !isFilled || !node || this.#attempt) return;
    if (node !== this.#node) this.#refusals = 0;
    this.#node = node;
    this.#attempt = new AbortController();
    void this.#connect(node, this.#attempt.signal);
  }

  async #connect(node: string, signal: AbortSignal): Promise<void> {
    const fail = () => signal.aborted || this.#retryLater();
    let isHeard = false;
    const beat = setInterval(() => {
      if (isHeard) this.#send();
      else fail();
      isHeard = false;
    }, beatMs);
    signal.addEventListener('abort', () => clearInterval(beat));
    // The sync reports the reason why a node does not answer or refuses the person.
    const url = await this.#askForUrl(node, signal).catch(() => undefined);
    if (!url || signal.aborted) return void fail();
    const socket = new WebSocket(url);
    this.#socket = socket;
    socket.binaryType = 'arraybuffer';
    this.#refusals++;
    socket.onopen = () => {
      this.#refusals--;
      this.#send();
    };
    socket.onmessage = ({ data }) => {
      isHeard = true;
      if (!signal.aborted) this.#receive(new Uint8Array(data));
    };
    socket.onclose = ({ code, reason }) => {
      fail();
      if (faultCodes.includes(code)) throw new Error(`The node has ended the presence: ${reason}`);
    };
  }

  /** A WebSocket can send no header, and no cookie to another site, so its URL has a token. Each node takes that. */
  async #askForUrl(node: string, signal: AbortSignal): Promise<string | undefined> {
    const response = await this.#device.request(this.#path, { method: 'POST', signal });
    const { token } = (await response.json()) as { token?: string };
    // The token is empty for somebody who is not signed in.
    if (token === undefined) return undefined;
    const nodes = (await this.#database.link?.().nodes.urls()) ?? [node];
    const url = `${nodes[this.#refusals % nodes.length]}${this.#path}?token=${encodeURIComponent(token)}`;
    // The address of a node may be relative to the page.
    return (/^https?:/.test(url) ? url : new URL(url, response.url).href).replace(/^http/, 'ws');
  }

  #retryLater(): void {
    this.#disconnect();
    // It stands for the wait, so that a change of the sync's status does not cut that short.
    this.#attempt = new AbortController();
    const ms = Math.min(retryMsMax, 250 * 2 ** this.#failures++) * (0.5 + Math.random());
    this.#retryTimer = setTimeout(() => {
      this.#attempt = undefined;
      this.#followSync();
    }, ms);
  }

  #disconnect(): void {
    clearTimeout(this.#retryTimer);
    this.#attempt?.abort();
    this.#attempt = undefined;
    const socket = this.#socket;
    this.#socket = undefined;
    socket?.close();
    if (this.#peers.size === 0) return;
    this.#peers.clear();
    this.#onPeers([]);
  }

  #send(): void {
    clearTimeout(this.#sendTimer);
    this.#sendTimer = undefined;
    if (this.#socket?.readyState !== 1) return;
    this.#sentAtMs = Date.now();
    const json = JSON.stringify({ user: this.#user, state: this.#state });
    this.#socket.send(encodeAwarenessMessage({ client: this.#client, clock: ++this.#clock, json }));
  }

  #receive(message: Uint8Array): void {
    let hasChanged = false;
    // A hidden tab gets its timers once a minute, and its messages at once.
    let isDue = Date.now() - this.#sentAtMs > 1.5 * beatMs;
    for (const { client, clock, json } of decodeAwarenessMessage(message)) {
      if (client === this.#client) {
        this.#clock = Math.max(this.#clock, clock);
        // The end of an earlier connection removes this client, too.
        if (json === 'null') isDue = true;
        else this.#failures = 0;
      } else if (json !== this.#peers.get(client)?.json) {
        const peer = peerOf(client, json);
        hasChanged ||= peer !== undefined || this.#peers.has(client);
        if (peer) this.#peers.set(client, { json, peer });
        else this.#peers.delete(client);
      }
    }
    if (isDue) this.#send();
    if (hasChanged) this.#onPeers([...this.#peers.values()].map(({ peer }) => peer));
  }
}

/** A node passes on any JSON. Undefined for somebody who has left, and for another shape. */
function peerOf(client: number, json: string): Peer<object> | undefined {
  const { state, user } = JSON.parse(json) ?? {};
  const isPeer = state && typeof state === 'object' && !Array.isArray(state) && /string|undefined/.test(typeof user);
  return isPeer ? { key: String(client), user, state } : undefined;
}

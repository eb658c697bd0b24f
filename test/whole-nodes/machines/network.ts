/**
 * TCP between machines, in memory and on the held clock. Bytes take a few milliseconds and keep their order. A cut holds them back
 * until it heals, as TCP sends them again.
 */

import { Agent } from 'node:http';
import { Duplex } from 'node:stream';
import type { SeededRandom } from '../../../simulation/random.ts';
import type { Clock } from '../../../src/core/runtime/ports.ts';
import type { NodePlatform } from '../../../src/server/wiring/host-machine.ts';

type Packet = Buffer | 'open' | 'end' | 'reset';

/** Gives the packets that arrive in place of one. */
type Damage = (bytes: Buffer, from: string, to: string) => readonly Buffer[];

export class Network {
  /** By host name: its packets take up to so much longer. */
  readonly extraDelayMs = new Map<string, number>();
  /** Called when a link is cut or a node ends. The returned function is called when that link or node is back. */
  onOutage: (() => () => void) | undefined;
  readonly #clock: Clock;
  readonly #random: SeededRandom;
  readonly #ports = new Map<string, (socket: Socket) => void>();
  readonly #cuts = new Set<(from: string, to: string) => boolean>();
  readonly #dialDelayMs = new Map<string, number>();
  readonly #damages = new Set<Damage>();
  /** The deliveries that wait for a cut to heal. */
  readonly #held: (() => void)[] = [];

  constructor(clock: Clock, random: SeededRandom) {
    this.#clock = clock;
    this.#random = random;
  }

  /** Stops the packets for which `isCut` holds. @returns a function that heals the cut */
  cut(isCut: (from: string, to: string) => boolean): () => void {
    this.#cuts.add(isCut);
    const endOutage = this.onOutage?.();
    return () => {
      endOutage?.();
      this.#cuts.delete(isCut);
      for (const deliver of this.#held.splice(0)) deliver();
    };
  }

  /** The connections that a host dials open late, while those to it open on time. @returns a function that ends the delay */
  delayDials(host: string, delayMs: number): () => void {
    this.#dialDelayMs.set(host, delayMs);
    return () => void this.#dialDelayMs.delete(host);
  }

  /** @returns a function that ends the damage */
  damage(damage: Damage): () => void {
    this.#damages.add(damage);
    return () => this.#damages.delete(damage);
  }

  /** The network of one process. When the process has `ended`, its connections close, and it reaches nobody. */
  attach(host: string, ended: AbortSignal): NonNullable<NodePlatform['network']> {
    const dialled = new Set<Socket>();
    const createConnection = ({ host: to, timeout = 0 }: { readonly host: string; readonly timeout?: number }) => {
      const socket = keptIn(dialled, this.#socket(host, to)).setTimeout(timeout);
      if (ended.aborted) process.nextTick(() => socket.destroy(errorOf('ENETDOWN')));
      else socket.dial();
      return socket;
    };
    ended.addEventListener('abort', () => destroyAll(dialled));
    return {
      agent: Object.assign(new Agent(), { createConnection }),
      listen: (accept) => {
        const accepted = new Set<Socket>();
        const port = (socket: Socket) => accept(keptIn(accepted, socket));
        const close = () => {
          if (this.#ports.get(host) === port) this.#ports.delete(host);
          destroyAll(accepted);
        };
        if (!ended.aborted) this.#ports.set(host, port);
        ended.addEventListener('abort', close);
        return close;
      },
    };
  }

  #damaged(packet: Packet, from: string, to: string): readonly Packet[] {
    if (!Buffer.isBuffer(packet)) return [packet];
    let packets: readonly Buffer[] = [packet];
    for (const damage of this.#damages) packets = packets.flatMap((bytes) => damage(bytes, from, to));
    return packets;
  }

  #socket(from: string, to: string, other?: Socket): Socket {
    const packets: Packet[] = [];
    const delayMsMax = () => 4 + (this.extraDelayMs.get(from) ?? 0) + (this.extraDelayMs.get(to) ?? 0);
    const lateMs = () => (packets[0] === 'open' && this.#dialDelayMs.get(from)) || 0;
    const travel = () => this.#clock.after(lateMs() + this.#random.between(1, delayMsMax()), arrive);
    const arrive = () => {
      if ([...this.#cuts].some((isCut) => isCut(from, to))) return void this.#held.push(travel);
      for (const packet of packets.splice(0)) {
        if (packet === 'open') answer();
        else for (const each of this.#damaged(packet, from, to)) other?.receive(each);
      }
    };
    const answer = () => {
      const port = this.#ports.get(to);
      if (socket.destroyed) return;
      if (port === undefined) return void socket.destroy(errorOf('ECONNREFUSED'));
      other = this.#socket(to, from, socket);
      port(other);
      socket.receive('open');
    };
    const socket: Socket = new Socket(
      this.#clock,
      other !== undefined,
      (packet) => packets.push(packet) === 1 && travel(),
    );
    return socket;
  }
}

function keptIn(sockets: Set<Socket>, socket: Socket): Socket {
  sockets.add(socket);
  return socket.once('close', () => sockets.delete(socket));
}

function destroyAll(sockets: ReadonlySet<Socket>): void {
  for (const socket of sockets) socket.destroy();
}

function errorOf(code: string): Error {
  return Object.assign(new Error(code), { code });
}

/** One end of a connection. The dialling end has no `remoteAddress`, so a leader sends no pulse, which would need real sockets. */
class Socket extends Duplex {
  readonly remoteAddress?: string;
  connecting = false;
  bytesRead = 0;
  readonly #clock: Clock;
  readonly #send: (packet: Packet) => void;
  #idleMs = 0;
  #cancelTimeout: (() => void) | undefined;

  constructor(clock: Clock, isAccepted: boolean, send: (packet: Packet) => void) {
    super({ allowHalfOpen: isAccepted });
    if (isAccepted) this.remoteAddress = '127.0.0.1';
    this.#clock = clock;
    this.#send = send;
  }

  readonly setNoDelay = () => this;
  readonly setKeepAlive = () => this;
  readonly ref = () => this;
  readonly unref = () => this;

  setTimeout(idleMs: number): this {
    this.#idleMs = idleMs;
    this.#cancelTimeout?.();
    if (idleMs > 0) this.#cancelTimeout = this.#clock.after(idleMs, () => this.emit('timeout'));
    return this;
  }

  dial(): void {
    this.connecting = true;
    this.#send('open');
  }

  receive(packet: Packet): void {
    if (this.destroyed) {
      if (Buffer.isBuffer(packet)) this.#send('reset');
    } else if (packet === 'open') {
      this.connecting = false;
      this.emit('connect');
    } else if (packet === 'reset') this.destroy(errorOf('ECONNRESET'));
    else if (packet === 'end') this.push(null);
    else {
      this.setTimeout(this.#idleMs);
      this.bytesRead += packet.length;
      this.push(packet);
    }
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#send(Buffer.from(chunk));
    done();
  }

  override _final(done: () => void): void {
    this.#send('end');
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.setTimeout(0);
    if (!this.writableFinished) this.#send('end');
    done(error);
  }
}

/**
 * etcd over gRPC on a raw socket, so that the client costs as little as the one for Tercet's HTTP. All wires to one node share a
 * channel, as gRPC's clients do: what counts is how many requests are on their way.
 *
 * It speaks as much HTTP/2 (RFC 9113) and HPACK (RFC 7541) as two calls with short ASCII texts need. It reads no headers, because a
 * call that fails ends without a message. It keeps no window for sending, because all its requests together fit into the first one.
 */

import { connect, type Socket } from 'node:net';
import type { HostAndPort } from '../http-connection.ts';
import { documentBytes } from '../workloads.ts';
import type { WireConnection } from './wire.ts';

const types = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 };
const flags = { none: 0, endStream: 1, acknowledge: 1, endHeaders: 4 };
const frameHeadBytes = 9;
const firstTableIndex = 62;
const preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
/** `:method: POST` and `:scheme: http` in HPACK's static table. */
const postOverHttp = '\x83\x86';

const channels = new Map<string, Channel>();

export async function openGrpcWire(address: HostAndPort): Promise<WireConnection> {
  const name = `${address.host}:${address.port}`;
  const channel = channels.get(name) ?? new Channel(address);
  channels.set(name, channel);
  return {
    put: async (key, value) => {
      await channel.call(putHeaders, bytesField(1, key) + bytesField(2, value));
    },
    get: async (key) => {
      const answerBytes = await channel.call(rangeHeaders, bytesField(1, key));
      if (answerBytes < documentBytes) throw new Error(`${key} is missing`);
    },
    close: () => {
      if (channels.delete(name)) channel.close();
    },
  };
}

interface Call {
  readonly resolve: (answerBytes: number) => void;
  readonly reject: (error: Error) => void;
  answerBytes: number;
}

/** Its strings hold one byte in each character. */
class Channel {
  readonly #socket: Socket;
  readonly #calls = new Map<number, Call>();
  /** HPACK's dynamic table, the newest header first. */
  readonly #table: string[] = [];
  #nextStream = 1;
  #unsent = '';
  #received: Buffer = Buffer.alloc(0);

  constructor({ host, port }: HostAndPort) {
    this.#socket = connect({ host, port, noDelay: true });
    this.#socket.on('data', (bytes: Buffer) => this.#receive(bytes));
    this.#socket.on('error', (error) => this.#fail(error));
    this.#socket.on('close', () => this.#fail(new Error('etcd closed the connection')));
    const windowForAllResponses = frame(types.windowUpdate, flags.none, 0, uint32(0x7f00_0000));
    this.#send(preface + frame(types.settings, flags.none, 0, '') + windowForAllResponses);
  }

  /** Gives the size of the answer. */
  call(headers: readonly string[], message: string): Promise<number> {
    const stream = this.#nextStream;
    this.#nextStream += 2;
    let block = postOverHttp;
    for (const header of headers) block += this.#compressed(header);
    this.#send(frame(types.headers, flags.endHeaders, stream, block));
    this.#send(frame(types.data, flags.endStream, stream, `\0${uint32(message.length)}${message}`));
    return new Promise((resolve, reject) => this.#calls.set(stream, { resolve, reject, answerBytes: 0 }));
  }

  close(): void {
    this.#calls.clear();
    this.#socket.destroy();
  }

  /** A header goes whole once and then as its number, which spares etcd the parsing. */
  #compressed(header: string): string {
    const at = this.#table.indexOf(header);
    if (at >= 0) return String.fromCharCode(0x80 | (firstTableIndex + at));
    this.#table.unshift(header);
    return header;
  }

  /** The requests that follow the answers of one read share a system call. */
  #send(bytes: string): void {
    if (this.#unsent === '')
      process.nextTick(() => {
        this.#socket.write(this.#unsent, 'latin1');
        this.#unsent = '';
      });
    this.#unsent += bytes;
  }

  #receive(chunk: Buffer): void {
    const bytes = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk]);
    let at = 0;
    while (at + frameHeadBytes <= bytes.length) {
      const end = at + frameHeadBytes + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      this.#take(bytes.subarray(at, end));
      at = end;
    }
    this.#received = bytes.subarray(at);
  }

  #take(whole: Buffer): void {
    const [type, set, stream] = [whole[3]!, whole[4]!, whole.readUInt32BE(5)];
    const call = this.#calls.get(stream);
    if (type === types.goAway) this.#fail(new Error('etcd ended the channel'));
    else if ((type === types.settings || type === types.ping) && (set & flags.acknowledge) === 0) {
      const echo = type === types.ping ? whole.toString('latin1', frameHeadBytes) : '';
      this.#send(frame(type, flags.acknowledge, 0, echo));
    } else if (call && type === types.data) call.answerBytes += whole.length - frameHeadBytes;
    else if (call && (type === types.reset || (type === types.headers && set & flags.endStream))) {
      this.#calls.delete(stream);
      if (call.answerBytes > 0) call.resolve(call.answerBytes);
      else call.reject(new Error('etcd refused a call'));
    }
  }

  #fail(error: Error): void {
    for (const call of this.#calls.values()) call.reject(error);
    this.#calls.clear();
  }
}

function frame(type: number, set: number, stream: number, payload: string): string {
  return uint32((payload.length << 8) | type) + String.fromCharCode(set) + uint32(stream) + payload;
}

function uint32(value: number): string {
  return String.fromCharCode(value >>> 24, (value >>> 16) & 0xff, (value >>> 8) & 0xff, value & 0xff);
}

/** A field of Protocol Buffers with fewer than 16,384 bytes. */
function bytesField(number: number, text: string): string {
  const length = text.length < 0x80 ? [text.length] : [0x80 | (text.length & 0x7f), text.length >> 7];
  return String.fromCharCode((number << 3) | 2, ...length) + text;
}

/** Each as a literal that enters HPACK's table. */
function headersOf(method: string): readonly string[] {
  const counted = (text: string) => String.fromCharCode(text.length) + text;
  return Object.entries({
    ':path': `/etcdserverpb.KV/${method}`,
    ':authority': 'localhost',
    'content-type': 'application/grpc',
    te: 'trailers',
  }).map(([name, value]) => `\x40${counted(name)}${counted(value)}`);
}

const putHeaders = headersOf('Put');
const rangeHeaders = headersOf('Range');

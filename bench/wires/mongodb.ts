/**
 * MongoDB's OP_MSG on a raw socket, with as much BSON as an insert and the commands for a replica set need.
 * https://www.mongodb.com/docs/manual/reference/mongodb-wire-protocol/ and https://bsonspec.org/spec.html
 */

import type { HostAndPort } from '../http-connection.ts';
import { AnsweringSocket } from './socket.ts';
import type { WireConnection } from './wire.ts';

type Fields = Readonly<Record<string, unknown>>;

const opMsg = 2_013;
/** Length, two ids, the operation, flags, and the kind of the one section. */
const headBytes = 21;
const types = { double: 1, string: 2, document: 3, array: 4, boolean: 8, int32: 16 };
/** Object id, date, null, timestamp and int64: answers have them, and the benchmark does not read them. */
const skippedBytes: Readonly<Record<number, number>> = { 7: 12, 9: 8, 10: 0, 17: 8, 18: 8 };
const onMostDisks = { w: 'majority', j: true };

export async function openMongoWire(address: HostAndPort): Promise<WireConnection> {
  const socket = await AnsweringSocket.open(address, endOfAnswer);
  return {
    put: async (_key, value) => {
      const insert = { insert: 'bench', documents: [JSON.parse(value)], writeConcern: onMostDisks };
      const answer = await run(socket, { ...insert, $db: 'bench' });
      if (answer.n !== 1 || 'writeConcernError' in answer) throw new Error('MongoDB refused an insert');
    },
    get: () => Promise.reject(new Error('the benchmark does not read from MongoDB')),
    close: () => socket.close(),
  };
}

/** Gives the plain fields at the top of the answer. */
export async function askMongoAdmin(address: HostAndPort, command: Fields): Promise<Fields> {
  const socket = await AnsweringSocket.open(address, endOfAnswer);
  return run(socket, { ...command, $db: 'admin' }).finally(() => socket.close());
}

async function run(socket: AnsweringSocket, command: Fields): Promise<Fields> {
  const body = documentOf(command);
  const request = `${int32(headBytes + body.length)}${int32(0)}${int32(0)}${int32(opMsg)}${int32(0)}\0${body}`;
  const answer = fieldsOf((await socket.ask(Buffer.from(request, 'latin1'))).subarray(headBytes));
  if (answer.ok !== 1) throw new Error(`MongoDB answered ${answer.errmsg}`);
  return answer;
}

function endOfAnswer(bytes: Buffer): number | undefined {
  return bytes.length >= 4 && bytes.length >= bytes.readInt32LE(0) ? bytes.readInt32LE(0) : undefined;
}

/** One byte in each character. Texts are ASCII, and numbers are whole. */
function documentOf(fields: object): string {
  let elements = '';
  for (const [name, value] of Object.entries(fields)) {
    const [type, bytes] = encoded(value);
    elements += `${String.fromCharCode(type)}${name}\0${bytes}`;
  }
  return `${int32(elements.length + 5)}${elements}\0`;
}

function encoded(value: string | number | boolean | object): readonly [type: number, bytes: string] {
  if (typeof value === 'string') return [types.string, `${int32(value.length + 1)}${value}\0`];
  if (typeof value === 'number') return [types.int32, int32(value)];
  if (typeof value === 'boolean') return [types.boolean, value ? '\x01' : '\0'];
  return [Array.isArray(value) ? types.array : types.document, documentOf(value)];
}

function int32(value: number): string {
  return String.fromCharCode(value & 0xff, (value >>> 8) & 0xff, (value >>> 16) & 0xff, value >>> 24);
}

function fieldsOf(document: Buffer): Fields {
  const fields: Record<string, unknown> = {};
  for (let at = 4; document[at] !== 0;) {
    const start = document.indexOf(0, at + 1) + 1;
    const [value, bytes] = decoded(document[at]!, document, start);
    fields[document.toString('latin1', at + 1, start - 1)] = value;
    at = start + bytes;
  }
  return fields;
}

function decoded(type: number, bytes: Buffer, at: number): readonly [value: unknown, bytes: number] {
  if (type === types.double) return [bytes.readDoubleLE(at), 8];
  if (type === types.int32) return [bytes.readInt32LE(at), 4];
  if (type === types.boolean) return [bytes[at] === 1, 1];
  if (type === types.document || type === types.array) return [undefined, bytes.readInt32LE(at)];
  if (type === types.string) {
    const length = bytes.readInt32LE(at);
    return [bytes.toString('utf8', at + 4, at + 3 + length), 4 + length];
  }
  const skipped = skippedBytes[type];
  if (skipped === undefined) throw new Error(`MongoDB answered with the BSON type ${type}`);
  return [undefined, skipped];
}

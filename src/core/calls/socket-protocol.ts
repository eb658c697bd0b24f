/**
 * The messages of `/_calls`, the WebSocket over which a server program's client makes its frequent calls.
 *
 * A message has the records of one tick. A record is a head and a body, and the byte 0x1E stands between all parts, because JSON
 * cannot contain it. A call has the method, URL and headers that its HTTP request would have:
 *
 *     client   [7,"PUT","/shop/lamp",{"authorization":"Basic …"}] ␞ {"left":3}
 *     node     [7,201,["Tercet-Position","2-918"]] ␞ {"ok":true,"id":"lamp","rev":"1-…"}
 *
 * A head with only the id has an empty body. From the client it cancels the call. From the node it declines the call: the node has
 * written nothing, and the client has to use HTTP. A cancelled call may get that head too, although it has written.
 */

export type SocketCallHead = readonly [id: number, method: string, url: string, headers: Record<string, string>];
/** The headers are alternating names and values. */
export type SocketAnswerHead = readonly [id: number, status?: number, headers?: readonly string[]];

export const callSocketProtocol = {
  name: 'tercet.calls.1',
  path: '/_calls',
  separator: '\x1e',
  /** Of a client's message. */
  messageBytesMax: 65_536,
  /** The calls of a connection that wait for their answers, and the records of a client's message. */
  callsMax: 256,
  /** The node closes with this code when it has answered every call that it has begun. */
  drainedCode: 4_000,
  /** An HTTP request asks with this header whether its database can be reached over the socket. The answer names the cluster. */
  offerHeader: 'tercet-socket',
  /** The answer to the upgrade names the node. */
  nodeHeader: 'tercet-node',
  /** An answer names the node that leads its database. */
  leaderHeader: 'tercet-leader-name',
} as const;

export type SocketOperationName = 'read' | 'write' | 'delete' | 'patch' | 'find' | 'transact';

const operationsOnDocument: ReadonlyMap<string, SocketOperationName> = new Map([
  ['GET', 'read'],
  ['PUT', 'write'],
  ['DELETE', 'delete'],
  ['PATCH', 'patch'],
]);
const operationsByPost: ReadonlyMap<string | undefined, SocketOperationName> = new Map([
  [undefined, 'write'],
  ['_find', 'find'],
  ['_transact', 'transact'],
]);

/** Undefined: the request needs HTTP. Databases and documents whose names begin with an underscore have rules of their own. */
export function socketOperationOf(method: string, segments: readonly string[]): SocketOperationName | undefined {
  const [database, second] = segments;
  if (!database || database.startsWith('_') || segments.length > 2) return undefined;
  if (method === 'POST') return operationsByPost.get(second);
  return second && !second.startsWith('_') ? operationsOnDocument.get(method) : undefined;
}

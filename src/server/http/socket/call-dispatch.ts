/**
 * Takes one call of a WebSocket through the steps that request/router.ts takes with an HTTP request: login, time slice, routing, rights.
 * The law: a call ends as its HTTP request would, or the node declines it before it has written anything.
 */

import { callSocketProtocol, socketOperationOf } from '../../../core/calls/socket-protocol.ts';
import { usesLogReplication } from '../../../core/config/strategies.ts';
import { assert, TercetError } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { clientDisconnectedError } from '../exchange/exchange.ts';
import { countHttpRequest } from '../exchange/http-counters.ts';
import { completeAnswerHead, refusalHeaders, toErrorForClient, toErrorJson } from '../exchange/respond.ts';
import type { SocketAnswer } from '../exchange/socket-call.ts';
import { callDeclinedError, type SocketCall } from '../exchange/socket-call.ts';
import { authorizeDatabaseRequest } from '../request/access-control.ts';
import { requireLoopbackHost } from '../request/browser-guard.ts';
import { routeToDatabase } from '../request/database-routing.ts';
import { refuseRetiredApp } from '../request/retired-apps.ts';
import { classifyReadOrWrite } from '../request/strategy-routing.ts';
import { writeTraceHeaderName } from '../request/tracing.ts';
import { socketRoutes } from './call-routes.ts';

/** The socket takes no cookie, and no proof of a peer. */
const knownHeaders: ReadonlySet<string> = new Set([
  'authorization',
  'idempotency-key',
  'tercet-after',
  writeTraceHeaderName,
]);

/** Undefined: the call is declined or cancelled. Otherwise `call.result` has the body. */
export async function dispatchSocketCall(call: SocketCall): Promise<SocketAnswer | undefined> {
  let answer: SocketAnswer;
  try {
    answer = await run(call);
  } catch (thrown) {
    if (thrown === callDeclinedError || (thrown === clientDisconnectedError && call.isClientGone)) return undefined;
    const error = toErrorForClient(call, thrown);
    call.result = [JSON.stringify(toErrorJson(error))];
    answer = { status: error.status, headers: refusalHeaders(call, error) };
  }
  call.shared.counters.socketCalls += 1;
  countHttpRequest(call.shared.counters, call.method);
  const { headers, status } = completeAnswerHead(call, answer.status, answer.headers);
  const leader = status < 400 ? await leaderNameOf(call, call.segments[0]!) : undefined;
  return { status, headers: leader === undefined ? headers : [...headers, callSocketProtocol.leaderHeader, leader] };
}

async function run(call: SocketCall): Promise<SocketAnswer> {
  const route = routeOf(call);
  const { headers, method, remoteAddress = '', services, url } = call;
  const name = call.segments[0]!;
  call.principal = await services.access.authenticate({
    authorization: headers.authorization,
    cookie: undefined,
    peerProof: undefined,
    onBehalfOf: undefined,
    method,
    target: url,
    remoteAddress,
  });
  if (call.principal.by === 'admin-party') requireLoopbackHost(call.transport.upgrade);
  const pause = yieldIfTimeSliceOver(call.tenant);
  if (pause !== undefined) await pause;
  call.mustHaveLogin();
  refuseRetiredApp(call);
  await routeToDatabase(call, name, async () => {
    const access = classifyReadOrWrite(call);
    // One barrier releases all reads of a message at once. A write that waited twice could be overtaken by the next one.
    const wait = access === 'read' ? call.yieldWhileConnected() : undefined;
    if (wait !== undefined) await wait;
    const database = services.databases.get(name);
    const authorize = () => {
      call.mustHaveClient();
      call.mustHaveLogin();
      refuseRetiredApp(call);
      authorizeDatabaseRequest(call, database, route.level, access);
    };
    call.mustBeRoutedTo(database);
    authorize();
    // The call may begin anew on a replaced replica.
    call.result = [];
    const answer = await route.run(call, database);
    // A right may end while a query waits for its index.
    if (access === 'read') authorize();
    call.answer = answer;
  });
  assert(call.answer !== undefined, 'the route or another node has answered');
  return call.answer;
}

/** Declines every head that HTTP might refuse or change, because the node may have to forward the call as a request. */
function routeOf({ bufferedBody, headers, method, query, segments, services, url }: SocketCall) {
  const { headerBytesMax, requestBodyBytesMax } = services.http.limits;
  const operation = socketOperationOf(method, segments);
  if (operation === undefined || !/^[!-~]+$/.test(url)) throw callDeclinedError;
  const route = socketRoutes[operation];
  for (const name of query.keys()) if (!route.parameters.includes(name)) throw callDeclinedError;
  let headBytes = url.length;
  for (const [name, value] of Object.entries(headers)) {
    if (!knownHeaders.has(name) || typeof value !== 'string' || !/^(?! )[ -~]*(?<! )$/.test(value))
      throw callDeclinedError;
    headBytes += value.length;
  }
  if (headBytes > headerBytesMax / 2 || bufferedBody!.length > requestBodyBytesMax) throw callDeclinedError;
  return route;
}

/** Undefined: any node can answer for this database, or nobody leads. */
async function leaderNameOf(
  { services: { cluster, databases, node, region } }: SocketCall,
  database: string,
): Promise<string | undefined> {
  const replication = databases.replication(database);
  const group =
    replication.region !== undefined ? region?.leadership : usesLogReplication(replication) ? cluster : undefined;
  try {
    const leader = await group?.leader(0);
    return leader?.kind === 'here' ? node.name : leader?.kind === 'there' ? leader.name : undefined;
  } catch (error) {
    // A node that is entering its region has no group.
    if (error instanceof TercetError) return undefined;
    throw error;
  }
}

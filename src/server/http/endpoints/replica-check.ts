/** HTTP handlers (routes.ts) of `/_check`, through which `tercet check` compares and repairs replicas at any node. */

import { failure } from '../../../core/errors/errors.ts';
import { json, requireBodyShape } from '../../../replication/peers/json-shapes.ts';
import type { ReplicaCheckService } from '../../../replication/services/replica-check.ts';
import { isDifferingDatabase, readCheckRecord } from '../../../storage/database/check-record.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { forwardAdminRequestIfNotLeader, readForwardableBody } from './leader-requests.ts';

const bodyLimits = { bytesMax: 16_000_000, depthMax: 8 };
const replica = { database: json.string, node: json.string };
const stepShape = json.object({ database: json.string, after: json.string.optional() });
const leafShape = json.object({ ...replica, id: json.string, revision: json.string });
const repairShape = json.object({
  ...replica,
  from: json.strings,
  documents: json.array(json.object({ id: json.string, changed: json.strings, ended: json.strings })),
});
const outcomeShape = json.object({
  databases: json.strings.optional(),
  complete: json.boolean,
  differing: json.array(json.satisfying(isDifferingDatabase, 'a database with `documents` and `nodes`')),
});

export function handleGetCheckRecord(exchange: HttpExchange): void {
  sendJsonResponse(exchange, 200, readCheckRecord(exchange.services.databases));
}

export async function handleRecordCheckOutcome(exchange: HttpExchange): Promise<void> {
  const outcome = requireBodyShape(outcomeShape, await readForwardableBody(exchange, bodyLimits));
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  sendJsonResponse(exchange, 200, await checkerOf(exchange).record(outcome));
}

export async function handleCheckStep(exchange: HttpExchange): Promise<void> {
  const { after, database } = requireBodyShape(stepShape, await readForwardableBody(exchange, bodyLimits));
  sendJsonResponse(exchange, 200, await checkerOf(exchange).step(database, after));
}

export async function handleReadOddLeaf(exchange: HttpExchange): Promise<void> {
  const request = requireBodyShape(leafShape, await readForwardableBody(exchange, bodyLimits));
  sendJsonResponse(exchange, 200, await checkerOf(exchange).readLeaf(request));
}

export async function handleRepairReplica(exchange: HttpExchange): Promise<void> {
  await checkerOf(exchange).repair(requireBodyShape(repairShape, await readForwardableBody(exchange, bodyLimits)));
  sendJsonResponse(exchange, 200, { ok: true });
}

function checkerOf({ services }: HttpExchange): ReplicaCheckService {
  if (services.replicaCheck === undefined) throw failure('not_found');
  return services.replicaCheck;
}

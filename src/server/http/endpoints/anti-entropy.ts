/** HTTP handler (routes.ts) of `_anti_entropy`, which compares leaderless replicas now, and their status as JSON. */

import { failure } from '../../../core/errors/errors.ts';
import type {
  AntiEntropyResult,
  LeaderlessReplicaStatus,
  ReplicaBootstrapProgress,
  ReplicaReadiness,
} from '../../../replication/services/leaderless-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readOptionalJsonBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';

export async function handleRunAntiEntropy(exchange: HttpExchange, database: Database): Promise<void> {
  await readOptionalJsonBody(exchange);
  const { leaderless } = exchange.services;
  if (leaderless?.placementOf(database.name) === undefined) {
    throw failure('bad_request', 'Only a leaderless database has replicas to compare.');
  }
  const rounds = await leaderless.compareNow(database.name);
  const ok = rounds.every(({ outcome }) => outcome !== 'failed');
  sendJsonResponse(exchange, 200, { ok, replicas: rounds.map(roundToJson) });
}

/** As `GET /{db}/_replication` shows it. */
export function leaderlessReplicaStatusToJson(
  status: LeaderlessReplicaStatus,
  readiness: ReplicaReadiness | undefined,
): object {
  const { compared, health, hintBytes, hints, kind, latencyMs, node, phi } = status;
  return {
    node,
    kind,
    health,
    state: readiness === undefined ? null : readiness.isWhole ? 'whole' : 'filling',
    ...(readiness?.fill && { filling: bootstrapProgressToJson(readiness.fill) }),
    phi: Math.round(Math.min(phi, 1_000) * 100) / 100,
    latency_ms: Math.round(latencyMs * 100) / 100,
    hints_pending: hints,
    hint_bytes: hintBytes,
    last_anti_entropy: compared === undefined ? null : roundToJson(compared),
  };
}

function bootstrapProgressToJson(progress: ReplicaBootstrapProgress): object {
  const { documents, error, expected, needed, present, startedAtMs, taken } = progress;
  return {
    documents_done: documents,
    documents_total: expected,
    filled_from: taken.map(({ node }) => node),
    replicas_needed: needed,
    from: present,
    error,
    started_at: new Date(startedAtMs).toISOString(),
  };
}

function roundToJson(round: AntiEntropyResult): object {
  const { comparedBytes, elapsedMs, error, fetched, outcome, peer, sent, startedAtMs } = round;
  return {
    node: peer,
    outcome,
    documents_fetched: fetched,
    documents_sent: sent,
    compared_bytes: comparedBytes,
    started_at: new Date(startedAtMs).toISOString(),
    elapsed_ms: Math.round(elapsedMs),
    ...(error === undefined ? {} : { error }),
  };
}

/** HTTP handlers of `/_backup/targets`, where `tercet backup` reports each stored point, so that all nodes know its age. */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import {
  type BackupTarget,
  backupTargetsId,
  isBackupTarget,
  readBackupTargets,
} from '../../../storage/database/backup-targets.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { forwardAdminRequestIfNotLeader, readForwardableBody } from './leader-requests.ts';

/** Each target is a label of the metrics, and a row in every status. */
const targetsMax = 32;
/** Commands for other targets may report at the same time. */
const attemptsMax = targetsMax;

export async function handleListBackupTargets(exchange: HttpExchange): Promise<void> {
  await exchange.services.cluster?.readBarrier();
  sendJsonResponse(exchange, 200, { targets: readBackupTargets(exchange.services.databases) });
}

export async function handleReportBackupPoint(exchange: HttpExchange): Promise<void> {
  const body = await readForwardableBody(exchange, { bytesMax: 4_096, depthMax: 2 });
  if (!isBackupTarget(body))
    throw failure('bad_request', 'A point has `target`, the time `made_at`, `complete`, and perhaps `interval_ms`.');
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  const { complete, target } = body;
  // The time is that of another node. One in the future would silence the alert.
  const madeAt = new Date(Math.min(Date.parse(body.made_at), exchange.services.clock.now())).toISOString();
  await changeTargets(exchange, (targets) => {
    const others = targets.filter((each) => each.target !== target);
    if (others.length >= targetsMax)
      throw failure(
        'precondition_failed',
        `The cluster knows ${targetsMax} targets: "tercet backup TARGET --forget" removes one.`,
      );
    const earlier = targets.find((each) => each.target === target);
    const completeAt = complete ? madeAt : earlier?.complete_at;
    // A single point must not end the alert for the command that runs with --every.
    const intervalMs = body.interval_ms ?? earlier?.interval_ms;
    const reported = { target, made_at: madeAt, interval_ms: intervalMs, complete, complete_at: completeAt };
    const kept = { ...reported, verified: earlier?.verified };
    return [...others, kept].sort((one, other) => (one.target < other.target ? -1 : 1));
  });
}

export async function handleReportBackupVerification(exchange: HttpExchange): Promise<void> {
  const { damaged, target } = await readForwardableBody(exchange, { bytesMax: 4_096, depthMax: 2 });
  if (typeof target !== 'string' || typeof damaged !== 'boolean')
    throw failure('bad_request', 'A verification has `target` and `damaged`.');
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  const verified = { at: new Date(exchange.services.clock.now()).toISOString(), damaged };
  await changeTargets(exchange, (targets) => {
    if (!targets.some((each) => each.target === target))
      throw failure('not_found', `The cluster knows no points in ${target}.`);
    return targets.map((each) => (each.target === target ? { ...each, verified } : each));
  });
}

export async function handleForgetBackupTarget(exchange: HttpExchange): Promise<void> {
  const target = exchange.query.get('target');
  if (target === undefined) throw failure('bad_request', '`?target=` must name the target to forget.');
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  await changeTargets(exchange, (targets) => {
    const others = targets.filter((each) => each.target !== target);
    if (others.length < targets.length) return others;
    const known = targets.map((each) => each.target).join(', ') || 'none';
    throw failure('not_found', `The cluster knows no points in ${target}. Its targets: ${known}.`);
  });
}

async function changeTargets(
  exchange: HttpExchange,
  change: (targets: readonly BackupTarget[]) => readonly BackupTarget[],
): Promise<void> {
  const { databases } = exchange.services;
  if (!databases.has('_users')) throw failure('precondition_failed', 'The record of points needs the database _users.');
  for (let attempt = 1; ; attempt += 1) {
    const users = databases.get('_users');
    await users.readable(backupTargetsId);
    const body = Buffer.from(JSON.stringify({ targets: change(readBackupTargets(databases)) }));
    try {
      await users.writeLocal(backupTargetsId, users.readLocal(backupTargetsId)?.revision, body);
      return sendJsonResponse(exchange, 200, { ok: true });
    } catch (error) {
      if (!(error instanceof TercetError && error.code === 'conflict') || attempt === attemptsMax) throw error;
    }
  }
}

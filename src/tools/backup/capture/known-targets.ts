/** Reads and changes the cluster's record of targets (database/backup-targets.ts), for `tercet backup` and for sweeps. */

import { resolve } from 'node:path';
import type { BackupTarget } from '../../../storage/database/backup-targets.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';

const timeoutMs = 30_000;

/** @throws NodeAdminRequestError */
export async function fetchBackupTargets(node: RunningNodeClient): Promise<readonly BackupTarget[]> {
  return (await node.json<{ targets: BackupTarget[] }>('GET', '/_backup/targets', { timeoutMs })).targets;
}

/** The name under which the cluster has a target that the operator has typed. Its store may be gone, or on another machine. */
export function recordedTargetName(typed: string, known: readonly BackupTarget[]): string {
  if (known.some(({ target }) => target === typed)) return typed;
  return typed.startsWith('s3://') ? `s3://${typed.split('/').filter(Boolean).slice(1).join('/')}` : resolve(typed);
}

/** Tells status and alerts what `--verify` has found. @throws NodeAdminRequestError */
export async function reportBackupVerification(
  node: RunningNodeClient,
  target: string,
  damaged: boolean,
): Promise<void> {
  await node.json('POST', '/_backup/verified', { body: { target, damaged }, timeoutMs });
}

/** Makes status, alerts and sweeps forget a target. @returns its name @throws NodeAdminRequestError */
export async function forgetBackupTarget(node: RunningNodeClient, typed: string): Promise<string> {
  const target = recordedTargetName(typed, await fetchBackupTargets(node));
  await node.json('DELETE', `/_backup/targets?target=${encodeURIComponent(target)}`, { timeoutMs });
  return target;
}

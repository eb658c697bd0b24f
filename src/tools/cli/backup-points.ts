/** The part of `tercet backup` whose target is a directory or a bucket: makes points, lists them and verifies them. */

import { setMaxListeners } from 'node:events';
import { OptionsError } from '../../core/config/config.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { systemRandom } from '../../core/runtime/system-random.ts';
import type { BackupTarget } from '../../storage/database/backup-targets.ts';
import { type ObjectStore, ObjectStoreError } from '../../storage/objects/object-store.ts';
import { openObjectStore } from '../../storage/objects/open-object-store.ts';
import { NodeAdminRequestError, type RunningNodeClient, retryNodeRequestWhile } from '../admin/running-node-client.ts';
import { fetchBackupTargets, forgetBackupTarget, reportBackupVerification } from '../backup/capture/known-targets.ts';
import { createPointCapturer } from '../backup/capture/point-capturer.ts';
import { backupRequestTimeoutMs } from '../backup/create/backup-collector.ts';
import { ContinuousBackup } from '../backup/points/continuous-backup.ts';
import { listPoints } from '../backup/points/list-points.ts';
import { isCompletePoint } from '../backup/points/manifest.ts';
import { AnotherPointWriterError } from '../backup/points/point-writer.ts';
import { verifyPoints } from '../backup/points/verify-points.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import { namedNodeUrl } from './input/connection-flags.ts';
import { parseDurationFlag } from './input/durations.ts';
import type { CliFlagValues } from './input/flags.ts';
import { onShutdownSignal } from './input/process-signals.ts';
import { s3SettingsFromFlags } from './input/s3-flags.ts';
import { formatPointList, formatPointsVerification } from './output/points-text.ts';
import { type CliCommandContext, incompleteBackupExitCode } from './run-command.ts';

/** A lasting command repeats a failed point anyway, so it says early that the store fails. A silent request still gets a second attempt. */
const lastingRetryMs = 15_000;

/** @returns the exit code @throws OptionsError, NodeAdminRequestError */
export async function runBackupOnPoints(command: CliCommandContext): Promise<number> {
  const { operands, progress, values } = command;
  if (values.has('database'))
    throw new OptionsError('--database needs a FILE: points have all databases, and a restore can choose one.');
  const [reading, other] = ['list', 'verify', 'forget', 'every', 'keep', 'full'].filter((flag) => values.has(flag));
  if ((reading === 'list' || reading === 'verify' || reading === 'forget') && other !== undefined)
    throw new OptionsError(`--${reading} makes no point and takes no --${other}: run two commands.`);
  if (reading === 'forget') return forget(command);
  const retryMs = values.has('every') ? lastingRetryMs : undefined;
  const open = (location: string) =>
    openObjectStore(location, s3SettingsFromFlags(values, process.env), { clock: systemClock, retryMs });
  try {
    const store = open(operands[0]!);
    if (reading === 'verify') return await verify(store, open, command);
    if (reading !== 'list') return await addPoints(store, command);
    const chains = await listPoints(store, progress);
    progress.clear();
    process.stdout.write(formatPointList(chains, Date.now()));
    return chains.some(({ damage }) => damage !== undefined) ? 1 : 0;
  } catch (error) {
    if (!(error instanceof ObjectStoreError || error instanceof AnotherPointWriterError)) throw error;
    progress.print(`tercet: ${error.message}`);
    return 1;
  }
}

async function addPoints(store: ObjectStore, { node, progress, values }: CliCommandContext): Promise<number> {
  const [everyMs, keepMs] = [durationOf(values, 'every'), durationOf(values, 'keep')];
  if (everyMs === 0) throw new OptionsError('--every needs at least 1s.');
  const stop = new AbortController();
  const { signal } = stop;
  // Each request to the store listens, and more than ten run at once.
  setMaxListeners(100, signal);
  if (everyMs !== undefined)
    onShutdownSignal((reason) => {
      progress.print(`The backup stops: ${reason}.`);
      stop.abort();
    });
  try {
    const cluster = await (everyMs === undefined ? fetchClusterUuid(node) : awaitClusterUuid(node, progress, signal));
    // Points are also made without a leader. A node that cannot give them says why at the first one.
    const known = await fetchBackupTargets(node).catch((error: unknown) =>
      error instanceof NodeAdminRequestError ? [] : Promise.reject(error),
    );
    const backup = await ContinuousBackup.open({
      ...{ store, cluster, everyMs, keepMs, progress, signal, clock: systemClock, random: systemRandom },
      capturer: createPointCapturer(node, progress),
      beginsChain: values.has('full'),
    });
    const loss = describeLostPoints(store, known, backup.newestAtMs);
    if (loss !== undefined) progress.print(`Warning: ${loss}`);
    if (everyMs === undefined) return (await backup.runOnce()) ? 0 : incompleteBackupExitCode;
    await backup.runUntilAborted(everyMs, signal);
    return 0;
  } catch (error) {
    if (signal.aborted) return 0;
    throw error;
  } finally {
    // An expiry must not outlive a command that has failed.
    stop.abort();
  }
}

/**
 * A target cannot tell by itself that its newest points are gone, or that its disk is not mounted.
 * @param known fetched before the target was listed
 */
function describeLostPoints({ location }: ObjectStore, known: readonly BackupTarget[], newestAtMs: number) {
  const madeAt = known.find(({ target }) => target === location)?.made_at;
  if (madeAt === undefined || Date.parse(madeAt) <= newestAtMs) return undefined;
  return `${location} has lost its newest points: the cluster stored one there at ${madeAt}.`;
}

async function forget({ node, operands: [target = ''], progress }: CliCommandContext): Promise<number> {
  progress.print(`The cluster has forgotten the points in ${await forgetBackupTarget(node, target)}.`);
  return 0;
}

function durationOf(values: CliFlagValues, flag: string): number | undefined {
  const text = values.get(flag)?.[0];
  return text === undefined ? undefined : parseDurationFlag(flag, text);
}

/** A lasting command may start while its node restarts, and knows no other node yet. Nobody would notice if it ended. */
function awaitClusterUuid(
  node: RunningNodeClient,
  progress: CliProgressReporter,
  signal: AbortSignal,
): Promise<string> {
  let hasWarned = false;
  return retryNodeRequestWhile(
    () => fetchClusterUuid(node),
    ({ isUnreachable, message }) => {
      if (isUnreachable && !hasWarned) progress.print(`${message} The backup waits for that node.`);
      hasWarned = true;
      return isUnreachable && !signal.aborted;
    },
  );
}

async function fetchClusterUuid(node: RunningNodeClient): Promise<string> {
  const { uuid } = await node.json<{ readonly uuid?: unknown }>('GET', '/', { timeoutMs: backupRequestTimeoutMs });
  if (typeof uuid === 'string') return uuid;
  throw new NodeAdminRequestError(`${node.url} names no cluster, so it is no node: name one with --url.`);
}

/** Undefined without a node. The variable often stays set while its cluster is lost, which must not keep points from being verified. */
async function targetsOfNamedNode({ node, progress, values }: CliCommandContext) {
  if (values.has('url')) return fetchBackupTargets(node);
  if (namedNodeUrl(values, process.env) === undefined) return undefined;
  return fetchBackupTargets(node).catch((error: unknown) => {
    if (!(error instanceof NodeAdminRequestError)) throw error;
    progress.print(`Warning: without a node, the loss of the newest points goes unnoticed. ${error.message}`);
    return undefined;
  });
}

async function verify(
  store: ObjectStore,
  openBucket: (location: string) => ObjectStore,
  command: CliCommandContext,
): Promise<number> {
  const { node, progress } = command;
  const targets = await targetsOfNamedNode(command);
  const known = targets ?? [];
  const result = await verifyPoints(store, { openBucket, progress });
  progress.clear();
  process.stdout.write(formatPointsVerification(result));
  if (result.chains.at(-1)?.isArchived) return 1;
  const loss = describeLostPoints(store, known, result.chains.at(-1)?.chain.lastAtMs ?? 0);
  if (loss !== undefined) process.stdout.write(`${loss}\n`);
  const isDamaged =
    result.lostAttachments.length > 0 ||
    result.chains.some(({ damage, unreadable }) => damage.length + unreadable.length > 0);
  // The exit code speaks of the backup, whether or not the cluster takes the report.
  if (known.some(({ target }) => target === store.location))
    await reportBackupVerification(node, store.location, loss !== undefined || isDamaged).catch((error: unknown) => {
      if (!(error instanceof NodeAdminRequestError)) throw error;
      progress.print(`Warning: "tercet status" will not know of this result. ${error.message}`);
    });
  if (isDamaged && targets === undefined)
    progress.print('With --url, "tercet status" and the alerts learn of the damage.');
  if (loss !== undefined || isDamaged) return 1;
  return isCompletePoint(result.chains.at(-1)!.whole.at(-1)!) ? 0 : incompleteBackupExitCode;
}

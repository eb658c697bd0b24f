/** Chooses the point of a restore for `tercet restore`, tells the operator of it, and words the way back from an overwrite. */

import { OptionsError } from '../../../core/config/config.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { ObjectStore } from '../../../storage/objects/object-store.ts';
import { requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatTimeSpan } from '../../reporting/counts.ts';
import { type FoundPoint, findPoint } from '../points/find-point.ts';
import { formatPointTime, isCompletePoint } from '../points/manifest.ts';
import { type PointRestoreRun, RestoreJournal } from './journal.ts';
import type { RestoreOptions } from './options.ts';

/** A point is much earlier than asked when this many others should have followed it. */
const missedIntervalsMax = 3;
const intervalMsMin = 20_000;
/** Later, the same words may come from somebody who knows nothing of the interrupted restore, and means another point. */
const resumeMsMax = 3_600_000;

interface PointRequest
  extends Pick<RestoreOptions, 'as' | 'database' | 'ids' | 'overwrites' | 'progress' | 'replaces'> {
  /** `--at` as it was typed. Undefined: the last point. */
  readonly at: string | undefined;
  /** A restore that was just interrupted does not call it, because `10m ago` has moved since. @throws OptionsError */
  readonly parseTime: (text: string) => number;
  readonly undoFlags: readonly string[];
}

export interface ChosenPoint {
  readonly point: FoundPoint;
  readonly run: PointRestoreRun;
  /** Whether an interrupted restore of this point has written to the same databases. */
  readonly isResumed: boolean;
  /** Whether the newest points of the target are of another cluster than the one that is restored into. */
  readonly isOfOtherCluster: boolean;
  readonly undoAdvice: string;
}

/** @throws OptionsError, ObjectStoreError, NodeAdminRequestError */
export async function choosePointToRestore(
  store: ObjectStore,
  node: RunningNodeClient,
  request: PointRequest,
): Promise<ChosenPoint> {
  const { as, at = '', database, ids = [], overwrites, progress, replaces } = request;
  const subject = sha256Digest128(
    Buffer.from(JSON.stringify([store.location, database, as, overwrites, replaces, [...ids].sort()])),
  );
  const unfinished = (await RestoreJournal.read(node)).unfinishedRuns(subject);
  const same = unfinished.find((run) => run.at === at);
  const isRecent = same !== undefined && Date.now() - same.began_ms < resumeMsMax;
  const point = isRecent ? await findPointAgain(store, same, request) : await findAskedPoint(store, request);
  if (same !== undefined && same.point !== point.at)
    throw new OptionsError(
      `The same restore began at ${formatPointTime(same.began_ms)} with the point of ${same.point}, and was interrupted. Go on with --at ${same.point}, or start anew with --at ${point.at}.`,
    );
  const earlier = same ?? unfinished.find((run) => run.point === point.at);
  progress.print(`${earlier ? 'An interrupted restore goes on with' : 'The restore uses'} the point of ${point.at}.`);
  if (!isCompletePoint(point.manifests.at(-1)!))
    progress.print('Warning: this point is incomplete, because nodes did not answer or data could not be read.');
  const { cluster, lastAtMs } = point.archive.chains.at(-1)!;
  const { began_ms = Date.now(), last = formatPointTime(lastAtMs) } = earlier ?? {};
  const run = { subject, at, point: point.at, last, began_ms };
  const { uuid } = await requestJsonWithRetry<{ readonly uuid: string }>(node, 'GET', '/');
  const isOfOtherCluster = cluster !== uuid;
  const undoAdvice =
    run.last === run.point || isOfOtherCluster
      ? 'No point here covers the present state, so only a backup from just before this overwrite can undo it.'
      : formatUndoCommand(store, run, request);
  return { point, run, isResumed: earlier !== undefined, isOfOtherCluster, undoAdvice };
}

async function findAskedPoint(store: ObjectStore, { at, parseTime, progress }: PointRequest): Promise<FoundPoint> {
  const askedMs = at === undefined ? undefined : parseTime(at);
  const point = await findPoint(store, askedMs, progress);
  const { at: pointMs, every_ms = 0 } = point.manifests.at(-1)!;
  const nowMs = Date.now();
  // The clock of a node may be ahead, and the time of each listed point has to work.
  if (askedMs !== undefined && askedMs > Math.max(nowMs, point.archive.chains.at(-1)!.lastAtMs))
    throw new OptionsError(
      `--at ${at} is in the future: it is ${formatPointTime(nowMs)} now. Without --at, the restore takes the last point.`,
    );
  const earlierMs = (askedMs ?? nowMs) - pointMs;
  if (earlierMs > missedIntervalsMax * Math.max(every_ms, intervalMsMin))
    progress.print(
      `Warning: the last point before ${at === undefined ? 'now' : 'that time'} is ${formatTimeSpan(earlierMs)} earlier, and lacks the writes in between.`,
    );
  return point;
}

async function findPointAgain(
  store: ObjectStore,
  run: PointRestoreRun,
  { progress }: PointRequest,
): Promise<FoundPoint> {
  const advice = `An interrupted restore used the point of ${run.point}. "tercet restore --abandon" gives it up.`;
  const point = await findPoint(store, Date.parse(run.point), progress).catch((error: unknown) => {
    throw error instanceof OptionsError ? new OptionsError(`${error.message} ${advice}`) : error;
  });
  if (point.at !== run.point) throw new OptionsError(`${store.location} has lost a point. ${advice}`);
  return point;
}

function formatUndoCommand(
  { location }: ObjectStore,
  { last }: PointRestoreRun,
  { as, database, ids, undoFlags }: PointRequest,
): string {
  const quote = (word: string) => (/^[\w/:.+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  const only = database === undefined ? [] : ['--database', as ?? database];
  const words = [location, '--at', last, '--overwrite', ...only, ...undoFlags];
  const limit =
    ids === undefined
      ? 'Databases and accounts that this restore brings back stay.'
      : 'Leave out the documents that this restore brings back, and delete them.';
  return [
    `To undo the overwrite: tercet restore ${words.map(quote).join(' ')}`,
    `  That is the last point before it. Writes after that point do not come back. ${limit}`,
  ].join('\n');
}

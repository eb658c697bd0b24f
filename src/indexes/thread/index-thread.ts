/** The thread that keeps the indexes of a node. It runs users' functions, so the node may end it in the middle of a question. */

import { workerData } from 'node:worker_threads';
import { TercetError } from '../../errors/errors.ts';
import { endOnlyAtSafepoints } from '../../runtime/safepoints.ts';
import type { ThreadData } from '../../runtime/thread.ts';
import { answerQuestions } from '../../runtime/thread-port.ts';
import { discardPlainLevel, failureOfLevel } from '../../store/plain-level.ts';
import { IndexClosed, type IndexQuestion, type ToldError } from '../questions.ts';
import { IndexWork, type IndexWorkOptions } from './index-work.ts';

const { data: options, state } = workerData as ThreadData<IndexWorkOptions>;
endOnlyAtSafepoints(state);
let work: Promise<IndexWork> | undefined;

answerQuestions<IndexQuestion>(async (question, giveSign) => {
  work ??= IndexWork.begin(options);
  try {
    return await (await work).answer(question, giveSign);
  } catch (error) {
    const failed = failureOfLevel(error);
    if (failed === undefined) throw error;
    // LevelDB accepts no more writes after a failed one, so it is reopened. Damaged indexes are built again.
    const opened = work;
    work = undefined;
    await opened.then((one) => one.close()).catch(() => undefined);
    if (failed.kind !== 'damaged') throw failed.error;
    if (options.directory !== undefined) await discardPlainLevel(options.directory);
    throw new IndexClosed();
  }
}, told);

function told(error: unknown): ToldError {
  if (error instanceof TercetError) return { code: error.code, reason: error.reason };
  const reason = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return { code: 'defect', reason, isClosed: error instanceof IndexClosed };
}

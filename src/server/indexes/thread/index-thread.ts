/**
 * Entry of the worker thread that builds and queries the view and Mango indexes of a node; thread-client.ts starts it.
 * It runs users' functions, so the node may end it in the middle of a request.
 */

import { workerData } from 'node:worker_threads';
import { TercetError } from '../../../core/errors/errors.ts';
import { enableThreadSafepoints } from '../../../core/runtime/safepoints.ts';
import type { WorkerThreadData } from '../../../core/runtime/thread.ts';
import { serveThreadRequests } from '../../../core/runtime/thread-server.ts';
import { classifyLevelDbError, deleteIndexLevelDb } from '../../../storage/store/index-leveldb.ts';
import { IndexNotOpenError, type IndexThreadError, type IndexThreadRequest } from '../thread-messages.ts';
import { IndexThreadDispatcher, type IndexThreadOptions } from './index-request-handler.ts';

const { data: options, state } = workerData as WorkerThreadData<IndexThreadOptions>;
enableThreadSafepoints(state);
let handler: Promise<IndexThreadDispatcher> | undefined;

serveThreadRequests<IndexThreadRequest>(async (request, reportProgress) => {
  handler ??= IndexThreadDispatcher.begin(options);
  try {
    const present = await handler;
    if (request.kind !== 'reopen') return await present.handle(request, reportProgress);
    if (present.isQueryBeingRead && !request.interrupts) return false;
    handler = undefined;
    handler = Promise.resolve(await present.reopen(options));
    return true;
  } catch (error) {
    const failed = classifyLevelDbError(error);
    if (failed === undefined) throw error;
    // LevelDB accepts no more writes after a failed one, so it is reopened. Damaged indexes are built again.
    const opened = handler;
    handler = undefined;
    await opened?.then((one) => one.close()).catch(() => undefined);
    if (failed.kind !== 'damaged') throw failed.error;
    if (options.directory !== undefined) await deleteIndexLevelDb(options.directory);
    throw new IndexNotOpenError();
  }
}, serializeError);

function serializeError(error: unknown): IndexThreadError {
  if (error instanceof TercetError) return { code: error.code, reason: error.reason };
  const reason = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return { code: 'defect', reason, isClosed: error instanceof IndexNotOpenError };
}

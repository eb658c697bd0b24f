/**
 * Entry of the worker threads in which merge-queue.ts merges documents. They keep no state, and may end at any time.
 */

import { serveThreadRequests } from '../../runtime/thread-server.ts';
import { executeMergeJob, type MergeJob } from './merge-jobs.ts';

serveThreadRequests<MergeJob>(executeMergeJob, (error) => error);

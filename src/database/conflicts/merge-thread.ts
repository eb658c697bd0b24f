/** Entry of the stateless worker threads in which merge-queue.ts merges documents. It may end them at any time. */

import { serveThreadRequests } from '../../runtime/thread-server.ts';
import { executeMergeJob, type MergeJob } from './merge-jobs.ts';

serveThreadRequests<MergeJob>(executeMergeJob, (error) => error);

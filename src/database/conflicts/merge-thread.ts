/** A thread for the jobs of merge-queue.ts. It keeps nothing, so the node may end it at any moment. */

import { serveThreadRequests } from '../../runtime/thread-server.ts';
import { executeMergeJob, type MergeJob } from './merge-jobs.ts';

serveThreadRequests<MergeJob>(executeMergeJob, (error) => error);

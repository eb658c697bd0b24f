/** Entry of the stateless worker threads in which merge-queue.ts merges documents. It may end them at any time. */

import { serveThreadRequests } from '../../../core/runtime/thread-server.ts';
import { executeMergeJob, type MergeJobInvocation } from './merge-jobs.ts';

serveThreadRequests<MergeJobInvocation>(executeMergeJob, (error) => error);

/** A thread for the jobs of merge-queue.ts. It keeps nothing, so the node may end it at any moment. */

import { answerQuestions } from '../../runtime/thread-port.ts';
import { doJob, type Job } from './merge-jobs.ts';

answerQuestions<Job>(doJob, (error) => error);

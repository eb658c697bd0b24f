/** Asks a cluster's nodes what has changed since the last point, for the command that stores points. */

import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import type { CapturedPoint, CaptureOptions, StoredPointReport } from './pieces.ts';

/** A command keeps one for all its points, because it remembers the members and what each of them knows already. */
export interface PointCapturer {
  /** It may be called again after a failure, and after a point that was not stored. @throws NodeAdminRequestError when no node answers */
  capture<Stored>(options: CaptureOptions<Stored>): Promise<CapturedPoint<Stored>>;
  /** Tells the cluster of a stored point, for status and alerts. @returns the reason when that fails */
  report(point: StoredPointReport): Promise<string | undefined>;
}

export declare function createPointCapturer(node: RunningNodeClient, progress: CliProgressReporter): PointCapturer;

/** The writes of a run's clients, with facts about them that only the world knows. */

import type { RevisionId } from '../../src/core/document/graph/revision.ts';

export interface RegionsRecord {
  /** The region that acknowledged the write, or the phone that made it. */
  readonly place: string;
  readonly id: string;
  readonly base: RevisionId | undefined;
  readonly deleted: boolean;
  /** Undefined: the client got no acknowledgement. */
  readonly revision: RevisionId | undefined;
  /** The nodes that had the write on their disks when it was acknowledged. */
  readonly durableOn: readonly string[];
  readonly at: number;
}

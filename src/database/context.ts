/** The parts that a database is built from, and its callbacks. */

import type { Digest } from '../document/graph/revision.ts';
import type { Clock, Random } from '../runtime/ports.ts';
import type { DatabaseKeys } from '../store/keys.ts';
import type { KeyRange, Store } from '../store/store.ts';
import type { SizeRules } from './admission/size-limit.ts';
import type { Judge, ValidationContext } from './admission/validation.ts';
import type { Database } from './database.ts';
import type { LeaderlessOptions } from './leaderless/leaderless.ts';
import type { RecordHolds } from './storage/record-holds.ts';
import type { Writes } from './writing/writes.ts';

export interface DatabaseContext {
  readonly name: string;
  readonly incarnation: string;
  readonly keys: DatabaseKeys;
  /** All keys of the database. */
  readonly range: KeyRange;
  readonly store: Store;
  readonly holds: RecordHolds;
  readonly digest: Digest;
  readonly clock: Clock;
  readonly random: Random;
  /** The name of this node, for the stamps that it makes: at most 255 ASCII characters. */
  readonly node: string;
  /** Present for a leaderless database. */
  readonly leaderless?: LeaderlessOptions | undefined;
  /** Returns the way of writes when the database does not write directly into its store. */
  readonly routeWrites?: ((database: Database, local: Writes) => Writes) | undefined;
  /** Asks functions that decide on writes. When it is absent, writes that need a decision fail with `not_implemented`. */
  readonly judge?: Judge | undefined;
  readonly inherited?: ValidationContext['inherited'];
  /** Whether the replica is getting the documents of the others, so that it may lack a design document that they all have. */
  readonly isBootstrapping?: (database: string) => boolean;
  /** Absent: the database may have any size. */
  readonly sizes?: SizeRules | undefined;
  /** See BlobContext. */
  readonly isLogged?: boolean;
  /** Whether the log is that of a region: other regions write, too, so revisions have stamps and conflicts are settled. */
  readonly isOfRegion?: boolean;
  /** The records are a copy that another part writes, so no work in the background may change them. */
  readonly isCopy?: boolean;
  /** Called after every commit, with whether it added to the changes feed. */
  readonly onCommit: (hasChanges: boolean) => void;
  /** Called with the cause when background work fails. */
  readonly onBackgroundFailure: (work: string, cause: unknown) => void;
}

/**
 * The client for whom an operation runs. An operation takes a caller, a database and arguments, and gives a result. It does not know
 * whether the call came as an HTTP request or over a WebSocket.
 *
 * Before an operation begins, the caller is authenticated, has the right to the database, and has waited for the consistency that
 * it asked for (http/request/database-routing.ts).
 */

import type { Tenant } from '../../core/runtime/time-slices.ts';
import type { NodeServices, Principal } from '../../replication/services/node-services.ts';
import type { DocumentReader } from '../../storage/database/reading/overlay-reads.ts';
import type { DatabaseWriteOptions } from '../../storage/database/writing/write-path.ts';

export interface Caller {
  readonly services: NodeServices;
  readonly principal: Principal;
  readonly tenant: Tenant;
  /** By the monotonic clock. */
  readonly startedAtMs: number;
  readonly contentLimits: { readonly documentBytesMax: number; readonly attachmentBytesMax: number };
  readonly writeOptions: DatabaseWriteOptions;
  /** Reads documents in the joined state of several replicas, if that is newer than this node's. */
  readonly documents: DocumentReader | undefined;
  /** As the client sent it. */
  readonly idempotencyKey: string | undefined;
  /** The key that a client sends to each replica when it coordinates a quorum itself. */
  readonly coordinatorKey: string | undefined;
  /** Whether an earlier attempt of this write may have arrived. The outcome of a refusal then speaks of all attempts. */
  readonly isRetry: boolean;
  /** When the client sent this write first, by this node's clock, if it tells that. @throws TercetError `query_parse_error` */
  readonly firstAttemptMs: number | undefined;
  /** The parameter of this name; see claimed-upgrades.ts. @throws TercetError `bad_request` */
  readonly upgrades: unknown;
  /** Whether the call names the app that has sent it. */
  readonly namesApp: boolean;
  /** Whether the call is too short to hold a document that needs time slices. */
  readonly hasShortArguments: boolean;
  newId(): string;
  /** Parses JSON within the caller's share of memory and time. For all but short texts it returns a promise. */
  parseDocuments(bytes: Buffer): unknown;
  /** Throws once the client has gone. To be called after a wait, so that no more work is done for nobody. */
  mustHaveClient(): void;
  /** Waits for the caller's next time slice if this one is over. Rejects as soon as the client goes. */
  yieldWhileConnected(): Promise<void> | undefined;
}

/**
 * The messages between the main thread (thread-client.ts) and the worker thread that builds and queries view and Mango
 * indexes (thread/index-request-handler.ts).
 */

import type { ErrorCode } from '../../core/errors/errors.ts';
import type {
  IndexDefinition,
  IndexRowQuery,
  IndexScanQuery,
  ReduceFunctionSource,
} from '../../replication/services/indexes.ts';
import type { IndexerFeedPosition } from '../../storage/database/feed/index-feed.ts';
import type { MapFunctionFailures } from './map-failures.ts';

/** After this time a request ends at its next chance, so that other databases get the thread. */
export const indexTimeSliceMs = 150;

/** Tells the main thread that the thread is alive, and what it works on. */
export type IndexProgressCallback = (progress: unknown) => void;

/** The replica of a database that an index follows. If the incarnation or the number changes, it is another database. */
export interface IndexedReplicaIdentity {
  readonly number: number;
  readonly incarnation: string;
}

export interface IndexBuildState extends MapFunctionFailures {
  /** Identifies the index in later requests. */
  readonly index: number;
  /** Undefined: the index is still empty. */
  readonly at: IndexerFeedPosition | undefined;
  readonly rowCount: number;
}

/** A document as JSON, in the form that clients see. Without text it loses its rows. */
export interface DocumentToIndex {
  readonly id: string;
  readonly text: string | undefined;
}

/** The revision of a document; empty when it was deleted. */
export function revisionOfDocumentToIndex({ text }: DocumentToIndex): string {
  return text === undefined ? '' : (JSON.parse(text) as { readonly _rev: string })._rev;
}

export type IndexThreadRequest =
  /** Answered once the thread is ready. */
  | { readonly kind: 'begin' }
  /** Opens an index, or creates it. Answers {@link IndexBuildState}. */
  | { readonly kind: 'open'; readonly database: IndexedReplicaIdentity; readonly definition: IndexDefinition }
  /** Adds changes to an index. Answers {@link IndexBuildState}; undefined: the batch is not finished, go on with `resume`. */
  | {
      readonly kind: 'take';
      readonly index: number;
      readonly documents: readonly DocumentToIndex[];
      /**
       * The revisions, by id, for which the function did not return, so that it is not called for them again. If given, the
       * documents are processed one by one and each is named first, because a document has ended the thread.
       */
      readonly blamed: ReadonlyMap<string, string> | undefined;
      /** The index has no rows of these documents. */
      readonly areNew: boolean;
      /** The place at which the index must be. An earlier batch may have failed. */
      readonly after: number;
      /** The place in the feed up to which the batch goes. */
      readonly through: IndexerFeedPosition;
      /** Documents that were over a limit and have changed since, so they no longer count. */
      readonly changed: readonly string[];
      /** The number of the database, and the space for all its indexes if it has a size. */
      readonly size: { readonly database: number; readonly bytesMax: number } | undefined;
    }
  /** Answers the bytes of all indexes of a database. */
  | { readonly kind: 'bytes'; readonly database: number; readonly reclaims: boolean }
  | { readonly kind: 'resume'; readonly index: number }
  /** Empties an index. Answers {@link IndexBuildState}. */
  | { readonly kind: 'clear'; readonly index: number }
  /** Computes some of the reductions that a query needs. Answers whether all of them are ready. */
  | { readonly kind: 'reduce'; readonly index: number; readonly reduce: ReduceFunctionSource | undefined }
  /** Answers the number of rows before the first one of the query; undefined: a part of the rows is counted, ask again. */
  | { readonly kind: 'offset'; readonly index: number; readonly query: IndexRowQuery }
  /** Answers {@link IndexResultPage}. */
  | { readonly kind: 'rows'; readonly index: number; readonly query: IndexRowQuery }
  | { readonly kind: 'scan'; readonly index: number; readonly query: IndexScanQuery }
  | {
      readonly kind: 'groups';
      readonly index: number;
      readonly query: IndexRowQuery;
      readonly reduce: ReduceFunctionSource;
      readonly level: number | undefined;
    }
  | { readonly kind: 'next'; readonly cursor: number }
  | { readonly kind: 'leave'; readonly cursors: readonly number[] }
  /** Removes indexes of a database that are not in this list, and have not been for the given time. */
  | {
      readonly kind: 'keep';
      readonly database: IndexedReplicaIdentity;
      readonly definitions: readonly IndexDefinition[];
      readonly nowMs: number;
      readonly unusedMsMax: number;
    }
  /** Removes the indexes of all databases except these, which are named by their numbers. */
  | { readonly kind: 'keepDatabases'; readonly numbers: readonly number[] }
  /** Frees the indexes of a database of all traces of removed rows, and notes that their files have to be rewritten. */
  | { readonly kind: 'erase'; readonly database: number }
  /** Answers whether files have to be rewritten: after `erase`, or after an index was removed. */
  | { readonly kind: 'isRewriteDue' }
  /** Rewrites some of these files. Answers whether all are done. */
  | { readonly kind: 'rewrite' }
  /** Closes and opens LevelDB. Answers false, and does nothing, while a query is being read, unless it `interrupts` that. */
  | { readonly kind: 'reopen'; readonly interrupts: boolean }
  /** Answers IndexStats for each definition; undefined where there is no such index. */
  | {
      readonly kind: 'describe';
      readonly database: IndexedReplicaIdentity;
      readonly definitions: readonly IndexDefinition[];
    };

export type IndexThreadRequestOf<Kind extends IndexThreadRequest['kind']> = Extract<IndexThreadRequest, { kind: Kind }>;

/** Whether this is a user's function, and no built-in one such as `_sum`. */
export function isCustomReduceFunction(reduce: ReduceFunctionSource | undefined): boolean {
  return reduce?.source.startsWith('_') === false;
}

/** The index has to be opened before this request: the thread is new, or the index was removed. */
export class IndexNotOpenError extends Error {}

/** Some items of a result. A cursor asks for more. */
export interface IndexResultPage<Item> {
  readonly items: readonly Item[];
  readonly cursor: number | undefined;
}

export interface IndexThreadError {
  /** The reason of a `defect` is its stack, which is for the log and not for clients. */
  readonly code: ErrorCode | 'defect';
  readonly reason: string;
  /** The thread does not have the index open: open it and ask again. */
  readonly isClosed?: boolean;
}

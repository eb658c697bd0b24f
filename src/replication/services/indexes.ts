/** The interface by which HTTP endpoints for views and Mango queries read secondary indexes (src/server/indexes). */

import type { Database } from '../../storage/database/database.ts';

/** The definition of an index. Equal definitions share one index, whichever design documents have them. */
export type IndexDefinition =
  | {
      readonly kind: 'map';
      /** JavaScript, for example `function (doc) { emit(doc.year, 1); }`. */
      readonly source: string;
      /** The fields of the design document that `require` can load. */
      readonly library: unknown;
      /** Design documents have rows, too. An option that is off is left out, because a definition names its stored index. */
      readonly includesDesigns?: true;
      /** The function sees a document's sequence in the changes feed as `_local_seq`. */
      readonly showsPlace?: true;
      readonly collation?: 'raw';
    }
  | {
      readonly kind: 'fields';
      /** Paths as Mango writes them. A row's key is the array of their values; a document that lacks one has no row. */
      readonly fields: readonly string[];
      /** A selector. Documents that do not match have no row. */
      readonly filter: unknown;
      /** The position of `_id` among the fields, if it sorts by code units. Left out: all fields are collated. */
      readonly idPlace?: number;
    };

/** An end of a range of rows. The id distinguishes rows with the same key. */
export interface IndexRowBound {
  readonly key: unknown;
  readonly id?: string | undefined;
  /** Whether the key is an array that stands for all keys that begin with it. */
  readonly isPrefix?: boolean;
}

export interface IndexRowQuery {
  /** Where reading begins; in a descending query, at the greatest key. Undefined: at the first row, or at the last one. */
  readonly start?: IndexRowBound | undefined;
  readonly end?: IndexRowBound | undefined;
  readonly inclusiveEnd: boolean;
  readonly descending: boolean;
  readonly skip?: number | undefined;
  readonly limit?: number | undefined;
  /** Leaves out the rows up to this one, in the direction of reading. */
  readonly after?: { readonly key: unknown; readonly id: string } | undefined;
  /**
   * Puts a line before each row that names the document for `include_docs`: `{"id":…,"rev":…}`. The row's value may name it, and
   * may be too large to parse on the main thread.
   */
  readonly namesDocuments?: boolean | undefined;
}

/** The rows of several ranges, for a reader that may stop at any row. */
export interface IndexScanQuery extends Pick<IndexRowQuery, 'after' | 'descending'> {
  /** In ascending order. A key that begins with an end belongs to the range. */
  readonly ranges: readonly { readonly low: readonly unknown[]; readonly high: readonly unknown[] }[];
  /** The size of the first page. Further pages are larger. */
  readonly rowsAtFirst: number;
}

export interface ScannedIndexRow {
  readonly id: string;
  readonly key: readonly unknown[];
}

/** When an index takes in earlier writes: `true` before the query, `lazy` after it, `false` not at all. */
export type IndexUpdateMode = 'true' | 'false' | 'lazy';

/** An index as it was at one time. */
export interface IndexSnapshot {
  readonly rowCount: number;
  /** How often a document got no rows because of an error, even if it has changed since. */
  readonly failures: number;
  /** The last such document. An erasure forgets it. */
  readonly lastFailedId: string | undefined;
  /** The last change that the index contains, for `update_seq`. */
  readonly sequence: string;
  /** Rows as JSON texts in the form for clients: `{"id":"a","key":2001,"value":null}`. */
  rows(query: IndexRowQuery): AsyncIterable<readonly string[]>;
  /**
   * All ranges of a Mango index as of one moment, so that a document whose key changes meanwhile has exactly one row. If the index
   * thread restarts, the scan goes on behind its last row, as of a later moment.
   * @param onResumed runs after that moment, and before its rows come
   */
  scan(query: IndexScanQuery, onResumed?: () => Promise<void>): AsyncIterable<readonly ScannedIndexRow[]>;
  /** The number of rows before the first row of a query. */
  offset(query: IndexRowQuery): Promise<number>;
  /**
   * @param level how many items of an array key form a group; 0: all rows are one group; undefined: each key is a
   * group
   * @throws TercetError when a reduce function fails
   */
  groups(
    query: IndexRowQuery,
    reduce: ReduceFunctionSource,
    level: number | undefined,
  ): AsyncIterable<readonly ReducedViewRow[]>;
}

/** A group of rows in the form for clients. */
export type ReducedViewRow =
  | { readonly key: unknown; readonly value: unknown }
  /** A long value. */
  | { readonly key: unknown; readonly valueJson: string }
  | { readonly key: null; readonly error: string; readonly reason: string };

/** A design document, stored or derived from a template. */
export interface IndexDesign {
  readonly id: string;
  /** Changes with the body. */
  readonly key: string;
  readonly body: Uint8Array;
}

/** The indexes of one design document of one database. Queries pass the same list for as long as the document stays the same. */
export type DesignDocumentIndexes = readonly IndexDefinition[];

export interface IndexOpenOptions {
  /** The function that queries of this index use, which is then ready for the next of them after a long update. */
  readonly reduce?: ReduceFunctionSource | undefined;
  /** The design document through which the index is read. Its other indexes are updated, too. */
  readonly design?: DesignDocumentIndexes | undefined;
  /** The user who asks, unless he is a server admin. His databases share one slot in the queue of the thread. */
  readonly requester?: string | undefined;
}

export interface ReduceFunctionSource {
  /** The name of a built-in function, such as `_sum`, or JavaScript. */
  readonly source: string;
  readonly library: unknown;
}

export interface IndexService {
  /** @throws TercetError `compilation_error`, or the reason why the index cannot be built */
  open(
    database: Database,
    definition: IndexDefinition,
    update: IndexUpdateMode,
    options?: IndexOpenOptions,
  ): Promise<IndexSnapshot>;
  /** Deletes the indexes of a database that none of these definitions describes. */
  cleanUp(database: Database, used: readonly IndexDefinition[]): Promise<void>;
  /** The state of each of these indexes; undefined when no query has used it yet. */
  describe(database: Database, definitions: readonly IndexDefinition[]): Promise<readonly (IndexStats | undefined)[]>;
  /** The indexes that are being built, for `_active_tasks`. */
  activeTasks(): readonly IndexBuildProgress[];
}

export interface IndexStats {
  /** The sequence of the last change of the database that the index contains. */
  readonly place: number;
  /** The approximate size on disk. */
  readonly fileBytes: number;
  /** How many times a document got no rows because the function failed. `lastFailure` is the latest of these. */
  readonly failures: number;
  readonly lastFailure: { readonly id: string; readonly reason: string } | undefined;
}

export interface IndexBuildProgress {
  readonly database: string;
  readonly definition: IndexDefinition;
  readonly startedAtMs: number;
  readonly changesDone: number;
  readonly changesTotal: number;
  /** The number of queries that wait for the index. */
  readonly waiting: number;
}

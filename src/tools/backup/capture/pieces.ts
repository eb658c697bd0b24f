/**
 * The shapes in which point-capturer.ts hands the changes of a cluster to the code that stores points. README.md in this
 * folder describes the lines of a piece.
 */

import type { BackupMissingData } from '../format/lines.ts';

/** For each database, the position of its last stored piece. Only nodes read a position, which has about 100 characters. */
export type PiecePositions = ReadonlyMap<string, string>;

/** `whole` replaces all earlier pieces of the database. `changes` continues them. */
export type PieceExtent = 'whole' | 'changes';

export interface IncomingPiece {
  readonly database: string;
  readonly extent: PieceExtent;
  /** Lines without their line feeds. They end early and without an error when a node fails, and the piece then does not count. */
  readonly lines: AsyncIterable<string>;
}

export interface CapturedPiece<Stored> {
  readonly database: string;
  readonly extent: PieceExtent;
  readonly position: string;
  /** The result of `storePiece`. */
  readonly stored: Stored;
}

export interface CapturedPoint<Stored> {
  /** The time of the snapshot by the clock of `node`, as in the header of a backup. */
  readonly madeAt: string;
  readonly node: string;
  readonly cluster: string;
  /** Tells clusters with one uuid apart. Undefined: the node does not know it. */
  readonly founding?: string | undefined;
  readonly version: string;
  /** The pieces that count, at most one for each database. Other pieces that were stored belong to no point. */
  readonly pieces: readonly CapturedPiece<Stored>[];
  /** Databases that have a position, and exist no more. */
  readonly deleted: readonly string[];
  /** Databases that no node could read. Each keeps its earlier pieces, if it has any, and is named in `lacks`. */
  readonly unread: readonly string[];
  /** Says what the point may lack, because nodes did not answer. */
  readonly behind: readonly string[];
  /** Says what the point certainly lacks. */
  readonly lacks: readonly BackupMissingData[];
}

export interface CaptureOptions<Stored> {
  /** From one capture to the next, only the databases in `pieces`, `deleted` and `unread` may change here, unless a flag below is set. */
  readonly positions: PiecePositions;
  /** Another command has stored a point since the last capture, so any position may have changed. */
  readonly hasForeignPositions?: boolean;
  /** Asks for every database whole. The positions then still keep a lagging node from giving an earlier state. */
  readonly isFull: boolean;
  /** Reads all lines of one piece. Calls do not overlap. A rejection ends the capture with that error. */
  readonly storePiece: (piece: IncomingPiece) => Promise<Stored>;
  readonly signal?: AbortSignal | undefined;
}

/** What the cluster is told of a stored point. */
export interface StoredPointReport {
  /** The location of the object store, which has no credential. */
  readonly target: string;
  readonly madeAt: string;
  /** Undefined: the command makes one point and ends. */
  readonly intervalMs: number | undefined;
  /** Whether `behind` and `lacks` are empty. */
  readonly isComplete: boolean;
}

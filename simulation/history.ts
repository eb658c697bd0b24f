/**
 * The observations of a run's clients, together with facts about them that only the world knows. Checkers see nothing else.
 *
 * A document holds one value. Every write has a unique value, so a value identifies its write, and `absent` stands for a
 * document that was never written. A write is a compare-and-set: it replaces `expected`, or is a conflict.
 */

export const absent = 0;

/** Stands in for the end of time: an operation that may take effect at any moment after its call. */
export const never = Number.POSITIVE_INFINITY;

export type ReadLevel = 'linearizable' | 'session' | 'bounded' | 'eventual';

/** A place in the one order of writes. */
export type LogIndex = number;

/** The promise that a client got with its acknowledgement. */
export interface AckPromise {
  readonly kind: 'async' | 'semi-sync' | 'sync';
  /** Number of disks that must have the write by then, the leader's included. */
  readonly disksMin: number;
}

export type WriteResult =
  | {
      readonly kind: 'acknowledged';
      readonly at: number;
      readonly index: LogIndex;
      readonly term: number;
      /** The leader that acknowledged. */
      readonly leader: string;
      /** The nodes that really had the write on their disks at that moment. Clients cannot know this, but the world does. */
      readonly durableOn: readonly string[];
      /** The lineage of the node that answered; 0 unless a membership was forced. */
      readonly lineage: number;
    }
  | {
      readonly kind: 'conflict';
      readonly at: number;
      /** The place of the state that shows the conflict. */
      readonly index: LogIndex;
      readonly lineage: number;
    }
  /** The write definitely did not happen, and never will. */
  | { readonly kind: 'refused'; readonly at: number }
  /** There was no answer, or one that leaves the outcome open. */
  | { readonly kind: 'unknown' };

export interface WriteRecord {
  readonly kind: 'write';
  readonly client: string;
  readonly document: string;
  readonly expected: number;
  readonly value: number;
  readonly ack: AckPromise;
  readonly invokedAt: number;
  readonly result: WriteResult;
}

export type ReadResult =
  | {
      readonly kind: 'answered';
      readonly at: number;
      readonly value: number;
      /** The place of the state from which the answer was read. */
      readonly index: LogIndex;
      /** As in WriteResult. For a weaker level it is the term of the state's epoch, which is never lower than its lineage. */
      readonly lineage: number;
    }
  | { readonly kind: 'refused' }
  | { readonly kind: 'unknown' };

export interface ReadRecord {
  readonly kind: 'read';
  readonly client: string;
  readonly document: string;
  readonly level: ReadLevel;
  readonly node: string;
  /** With `session`: the place that the client has already seen. */
  readonly after: LogIndex;
  /** With `bounded`: the greatest allowed age of the state, in microseconds. */
  readonly staleMicrosecondsMax: number;
  readonly invokedAt: number;
  readonly result: ReadResult;
}

export type ClientRecord = WriteRecord | ReadRecord;

/** Gives all documents of `writes` a unique value, if all those of `reads` have the values named there. */
export interface SimulatedTransaction {
  readonly reads: ReadonlyMap<string, number>;
  readonly writes: readonly string[];
  readonly value: number;
}

export interface TransactionResult {
  readonly kind: 'committed' | 'conflict';
  /** As in WriteResult. */
  readonly index: LogIndex;
  readonly lineage: number;
}

/** A transaction with all its repetitions. */
export interface TransactionRecord extends SimulatedTransaction {
  readonly client: string;
  readonly invokedAt: number;
  /** Undefined: the outcome is open. */
  readonly result: (TransactionResult & { readonly at: number }) | undefined;
}

/** A write that took effect, in the one order of writes. */
export interface AppliedWrite {
  readonly index: LogIndex;
  readonly document: string;
  readonly expected: number;
  readonly value: number;
  /** Whether it was recovered from the disk of a deposed leader. */
  readonly isLate: boolean;
}

/** A broken promise: its checker, and the evidence in a sentence. */
export interface Violation {
  readonly checker: string;
  readonly message: string;
  /** The time at which it showed, in microseconds, if that is known. */
  readonly at?: number;
}

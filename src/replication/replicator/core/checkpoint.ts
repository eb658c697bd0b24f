/**
 * Builds, parses and compares the checkpoints of CouchDB's replication protocol. The replicator's core finds with them
 * where a replication resumes.
 *
 * Both the source and the target keep a `_local/<replication id>` document. Each names sessions (one run of a
 * replicator) and the source's sequence up to which everything is on the target. The next run compares the two:
 *
 *     source: s3@90 s2@60 s1@20        target: s2@60 s1@20      → resume at 60
 *
 * In this example the target was restored from a backup that was made during s2, so the claim of s3 is no longer true of
 * it. Therefore only a session counts that both sides have recorded. Within one session, a crash may have left one side
 * a step behind. Each entry has its `ordinal` within the session, and the entry with the lower one is true of both
 * sides.
 *
 * An entry also has the record of the documents that are missing in spite of its sequence. Only the source's checkpoint
 * has their ids: the target's readers must not learn of documents that the target has refused.
 *
 * Left out: CouchDB's older checkpoint formats. A checkpoint that cannot be read counts as none.
 */

import type { DigestFunction } from '../../../core/document/graph/revision.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { parseStoredMissingDocuments, type StoredMissingDocuments } from './missing-documents.ts';

/** The number of sessions that a checkpoint keeps; older ones are dropped. */
export const checkpointHistoryEntriesMax = 50;

/** One session in a checkpoint's history. The field names are CouchDB's, and the sequences are the source's. */
export interface CheckpointHistoryEntry {
  readonly session_id: string;
  readonly start_time: string;
  readonly end_time: string;
  readonly start_last_seq: string;
  readonly end_last_seq: string;
  /** The target has everything up to this sequence, but for `missing_documents`. */
  readonly recorded_seq: string;
  /** The number of this checkpoint within its session, from 1. */
  readonly ordinal: number;
  readonly missing_checked: number;
  readonly missing_found: number;
  readonly docs_read: number;
  readonly docs_written: number;
  readonly doc_write_failures: number;
  /** Null: none is missing. Absent in the entries of releases up to 0.4.0, which only counted `doc_write_failures`. */
  readonly missing_documents?: StoredMissingDocuments | null;
}

/** The body of a `_local/<replication id>` document. */
export interface ReplicationCheckpoint {
  readonly session_id: string;
  readonly source_last_seq: string;
  readonly replication_id_version: number;
  readonly replicator: string;
  /** Newest session first. */
  readonly history: readonly CheckpointHistoryEntry[];
}

const replicationIdVersion = 4;

/**
 * The properties that identify a replication. One with the same properties resumes from the other's checkpoint.
 * `continuous` and batch sizes are not among them.
 */
export interface ReplicationIdentity {
  /** A stable name of the source, without credentials. */
  readonly source: string;
  readonly target: string;
  readonly documentIds: readonly string[] | undefined;
  /** The selector as canonical JSON. */
  readonly selector: string | undefined;
  readonly filter: string | undefined;
  /** The filter's parameters as canonical JSON. */
  readonly filterParameters: string | undefined;
  readonly winningRevisionsOnly: boolean;
}

/** The id of the `_local` documents: 32 lowercase hex digits. */
export function computeReplicationId(identity: ReplicationIdentity, digest: DigestFunction): string {
  const parts = [
    'tercet-replication',
    replicationIdVersion,
    identity.source,
    identity.target,
    identity.documentIds === undefined ? null : [...identity.documentIds].sort(),
    identity.selector ?? null,
    identity.filter ?? null,
    identity.filterParameters ?? null,
    identity.winningRevisionsOnly,
  ];
  return digest(new TextEncoder().encode(JSON.stringify(parts)));
}

/** Where to resume. `shared` names the latest session that both sides have recorded. */
export type CheckpointComparison =
  | {
      readonly kind: 'shared';
      readonly sessionId: string;
      readonly sequence: string;
      readonly ordinal: number;
      readonly missing: StoredMissingDocuments | null;
      /** The target has lost checkpoints of this session, so the source's entry is not true of it. */
      readonly isTargetBehind: boolean;
    }
  | { readonly kind: 'nothing_shared' };

export function compareCheckpoints(
  source: ReplicationCheckpoint | undefined,
  target: ReplicationCheckpoint | undefined,
): CheckpointComparison {
  if (source === undefined || target === undefined) return { kind: 'nothing_shared' };
  const onTarget = new Map(target.history.map((entry) => [entry.session_id, entry]));
  for (const [index, entry] of source.history.entries()) {
    const targetEntry = onTarget.get(entry.session_id);
    if (targetEntry === undefined) continue;
    const older = targetEntry.ordinal < entry.ordinal ? targetEntry : entry;
    return {
      kind: 'shared',
      sessionId: entry.session_id,
      sequence: older.recorded_seq,
      ordinal: older.ordinal,
      isTargetBehind: older === targetEntry,
      missing: missingDocumentsAt(older, source.history.slice(index + 1)),
    };
  }
  return { kind: 'nothing_shared' };
}

/** Without a record, the skipped documents may be anywhere in the feed. */
function missingDocumentsAt(
  entry: CheckpointHistoryEntry,
  earlier: readonly CheckpointHistoryEntry[],
): StoredMissingDocuments | null {
  if (entry.missing_documents !== undefined) return entry.missing_documents;
  const count = earlier.reduce((sum, one) => sum + one.doc_write_failures, entry.doc_write_failures);
  return count > 0 ? { since: '0', count } : null;
}

/** The history from the shared session on, which is true of both sides; empty without a shared session. */
export function commonCheckpointHistory(
  source: ReplicationCheckpoint | undefined,
  comparison: CheckpointComparison,
): readonly CheckpointHistoryEntry[] {
  if (source === undefined || comparison.kind === 'nothing_shared') return [];
  const from = source.history.findIndex((entry) => entry.session_id === comparison.sessionId);
  const shared = {
    recorded_seq: comparison.sequence,
    ordinal: comparison.ordinal,
    missing_documents: comparison.missing,
  };
  return source.history.slice(from).map((entry, index) => (index === 0 ? { ...entry, ...shared } : entry));
}

/**
 * Puts a session's newest entry in front of the older sessions. When old sessions are dropped, the oldest remaining one
 * takes over their count of refused documents.
 */
export function buildReplicationCheckpoint(
  entry: CheckpointHistoryEntry,
  older: readonly CheckpointHistoryEntry[],
): ReplicationCheckpoint {
  const others = older.filter((one) => one.session_id !== entry.session_id);
  const history = [entry, ...others.map(withoutMissingIds)];
  const forgotten = history.splice(checkpointHistoryEntriesMax);
  const oldest = history.at(-1)!;
  const failures = forgotten.reduce((sum, one) => sum + one.doc_write_failures, oldest.doc_write_failures);
  history[history.length - 1] = { ...oldest, doc_write_failures: failures };
  return {
    session_id: entry.session_id,
    source_last_seq: entry.recorded_seq,
    replication_id_version: replicationIdVersion,
    replicator: 'tercet',
    history,
  };
}

/** The form of a checkpoint that is written to the target. */
export function checkpointForTarget(checkpoint: ReplicationCheckpoint): ReplicationCheckpoint {
  return { ...checkpoint, history: checkpoint.history.map(withoutMissingIds) };
}

function withoutMissingIds(entry: CheckpointHistoryEntry): CheckpointHistoryEntry {
  if (!entry.missing_documents) return entry;
  const { count, since } = entry.missing_documents;
  return { ...entry, missing_documents: { since, count } };
}

/** Reads a checkpoint from another system's JSON. Undefined unless all fields that are needed have the right form. */
export function parseReplicationCheckpoint(value: unknown): ReplicationCheckpoint | undefined {
  if (!isJsonObject(value) || typeof value.session_id !== 'string') return undefined;
  if (typeof value.source_last_seq !== 'string' || !Array.isArray(value.history)) return undefined;
  if (value.replication_id_version !== replicationIdVersion) return undefined;
  const history: CheckpointHistoryEntry[] = [];
  for (const item of value.history.slice(0, checkpointHistoryEntriesMax)) {
    const entry = parseEntry(item);
    if (entry === undefined) return undefined;
    history.push(entry);
  }
  return {
    session_id: value.session_id,
    source_last_seq: value.source_last_seq,
    replication_id_version: replicationIdVersion,
    replicator: typeof value.replicator === 'string' ? value.replicator : '',
    history,
  };
}

function parseEntry(value: unknown): CheckpointHistoryEntry | undefined {
  if (!isJsonObject(value)) return undefined;
  const { session_id: sessionId, recorded_seq: recorded, ordinal } = value;
  if (typeof sessionId !== 'string' || typeof recorded !== 'string') return undefined;
  if (!Number.isSafeInteger(ordinal)) return undefined;
  const missing = value.missing_documents === null ? null : parseStoredMissingDocuments(value.missing_documents);
  if (missing === undefined && value.missing_documents !== undefined) return undefined;
  return {
    session_id: sessionId,
    recorded_seq: recorded,
    ordinal: ordinal as number,
    start_time: stringOrEmpty(value.start_time),
    end_time: stringOrEmpty(value.end_time),
    start_last_seq: stringOrEmpty(value.start_last_seq),
    end_last_seq: stringOrEmpty(value.end_last_seq),
    missing_checked: integerOrZero(value.missing_checked),
    missing_found: integerOrZero(value.missing_found),
    docs_read: integerOrZero(value.docs_read),
    docs_written: integerOrZero(value.docs_written),
    doc_write_failures: integerOrZero(value.doc_write_failures),
    ...(missing !== undefined && { missing_documents: missing }),
  };
}

function stringOrEmpty(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

function integerOrZero(value: unknown): number {
  return Number.isSafeInteger(value) ? (value as number) : 0;
}

/** Reads and builds the fields that a node writes into a `_replicator` document, for the watcher of that database. */

import { limits } from '../../core/config/config.ts';
import { canonicalJson } from '../../core/document/json/canonical-json.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import {
  fromStoredMissingDocuments,
  type MissingDocument,
  type MissingDocuments,
  parseStoredMissingDocuments,
} from './core/missing-documents.ts';
import { formatIsoSeconds, missingDocumentsView } from './job-views.ts';
import type { ReplicatorDocumentBody } from './replication-assignment.ts';
import type { ReplicationJobResult } from './replication-job.ts';

const stateFields: readonly string[] = [
  '_replication_state',
  '_replication_state_time',
  '_replication_state_reason',
  '_replication_stats',
  '_replication_id',
];

export interface ReplicationDocumentEnd {
  readonly state: 'completed' | 'failed' | 'paused';
  /** `_replication_stats`, without the missing documents. */
  readonly stats?: object | undefined;
  readonly reason?: string | undefined;
  /** The documents that the replication has passed over. */
  readonly missing?: MissingDocuments | undefined;
  /** With `missing`: the time of the target's checkpoint. A target without it has lost documents, too. */
  readonly checkpointTimeMs?: number | undefined;
  /** Of the request that has failed. It shows that a user has edited the request and sent the state back. */
  readonly requestDigest?: string | undefined;
}

/** The requested replication without the fields that nodes write. */
export function replicationRequestJsonOf(body: ReplicatorDocumentBody): string {
  return canonicalJson(withoutState(body), limits.jsonDepthMax);
}

export function parseReplicationDocumentEnd(body: ReplicatorDocumentBody): ReplicationDocumentEnd | undefined {
  const { _replication_state: state, _replication_state_reason: reason, _replication_stats: stored } = body;
  if (state !== 'completed' && state !== 'failed' && state !== 'paused') return undefined;
  const { missing, request_digest: digest, ...stats } = isJsonObject(stored) ? stored : {};
  const time = isJsonObject(missing) ? missing.checkpoint_time : undefined;
  const end = {
    state,
    missing: parseMissing(missing),
    checkpointTimeMs: (typeof time === 'string' && Date.parse(time)) || undefined,
    requestDigest: state === 'failed' && typeof digest === 'string' ? digest : undefined,
  } as const;
  return Object.keys(stats).length > 0
    ? { ...end, stats }
    : { ...end, reason: typeof reason === 'string' ? reason : undefined };
}

/** Without an end, the document asks for its replication again. */
export function withReplicationDocumentEnd(
  body: ReplicatorDocumentBody,
  end: ReplicationDocumentEnd | undefined,
  nowMs: number,
): ReplicatorDocumentBody {
  if (end === undefined) return withoutState(body);
  const { checkpointTimeMs, missing, reason, requestDigest, state, stats } = end;
  const checkpoint = checkpointTimeMs !== undefined && { checkpoint_time: formatIsoSeconds(checkpointTimeMs) };
  const stored = {
    ...stats,
    ...(missing && { missing: { ...missingDocumentsView(missing).missing, since: missing.since, ...checkpoint } }),
    ...(requestDigest !== undefined && { request_digest: requestDigest }),
  };
  return {
    ...withoutState(body),
    _replication_state: state,
    _replication_state_time: formatIsoSeconds(nowMs),
    ...(reason !== undefined && { _replication_state_reason: reason }),
    ...(Object.keys(stored).length > 0 && { _replication_stats: stored }),
  };
}

export function replicationDocumentEndOf({
  checkpointTimeMs,
  error,
  missing,
  outcome,
  report,
}: ReplicationJobResult): ReplicationDocumentEnd {
  if (outcome.kind === 'failed') return { state: 'failed', reason: `${error ?? 'failed'}: ${outcome.reason}`, missing };
  const entry = report?.history[0];
  const stats = entry && {
    revisions_checked: entry.missing_checked,
    missing_revisions_found: entry.missing_found,
    docs_read: entry.docs_read,
    docs_written: entry.docs_written,
    doc_write_failures: entry.doc_write_failures,
    checkpointed_source_seq: entry.recorded_seq,
    start_time: formatIsoSeconds(Date.parse(entry.start_time)),
  };
  return { state: 'completed', stats, missing, checkpointTimeMs };
}

/** A user may have written anything into the document. */
function parseMissing(value: unknown): MissingDocuments | undefined {
  if (!isJsonObject(value) || !Array.isArray(value.documents)) return undefined;
  const documents = (value.documents as unknown[]).filter(
    (each): each is MissingDocument =>
      isJsonObject(each) && typeof each.id === 'string' && typeof each.reason === 'string',
  );
  const stored = parseStoredMissingDocuments({ ...value, ids: documents.map(({ id }) => id) });
  return stored && fromStoredMissingDocuments(stored, documents);
}

function withoutState(body: ReplicatorDocumentBody): ReplicatorDocumentBody {
  return Object.fromEntries(Object.entries(body).filter(([name]) => !stateFields.includes(name)));
}

/**
 * Retries single documents that a replication fails to read or write, for `ReplicationJob` and the multi-leader stream.
 *
 * One document must never stop the replication of a whole database, because everybody who may write a document could
 * then stop it. A document that is refused for good is logged, counted and skipped. When reading or writing it merely
 * fails, that is tried a few times again before the document is skipped. The caller then records it as
 * missing (core/missing-documents.ts).
 *
 * An end that fails over all documents of a request counts as broken. So revisions that have failed are tried one by one.
 */

import type { Clock } from '../../core/runtime/ports.ts';
import { sleepUnlessAborted } from '../../core/runtime/sleep.ts';
import { FailedRevisions, groupWithTombstonesLast } from '../../storage/database/admission/ends-of-sides.ts';
import type {
  ReplicationEndpoint,
  RevisionInTransit,
  RevisionSkippedByReplication,
  RevisionsByDocumentId,
} from './replication-endpoint.ts';

const triesMaxDefault = 4;

export interface ReplicationDocumentRetryContext {
  readonly source: Pick<ReplicationEndpoint, 'fetchDocuments'>;
  readonly target: Pick<ReplicationEndpoint, 'writeDocuments'>;
  readonly clock: Clock;
  readonly pauses: { readonly firstMs: number; readonly maxMs: number };
  readonly triesMax?: number;
  readonly onRefused: (refusal: RevisionSkippedByReplication) => void;
  /** The reasons of the revisions that were skipped with this context. */
  readonly skipReasons: FailedRevisions<string>;
  readonly signal: AbortSignal;
}

function skip(
  refusal: RevisionSkippedByReplication,
  { onRefused, skipReasons }: ReplicationDocumentRetryContext,
): void {
  const { id, reason, revision } = refusal;
  skipReasons.add(refusal, reason);
  onRefused({ id, revision, reason });
}

/** Leaves out the tombstones that may rely on a revision with one of these reasons. */
export function withoutHeldTombstones(
  documents: readonly RevisionInTransit[],
  reasons: FailedRevisions<string>,
  onHeld: (tombstone: RevisionSkippedByReplication) => void,
): RevisionInTransit[] {
  return documents.filter((document) => {
    const reason = reasons.causeFor(document);
    if (reason !== undefined) onHeld({ id: document.id, revision: document.revision, reason });
    return reason === undefined;
  });
}

/** Writes all documents that can be written. Returns their number. */
export async function writeDocumentsWithRetries(
  documents: readonly RevisionInTransit[],
  retryContext: ReplicationDocumentRetryContext,
): Promise<{ readonly written: number }> {
  const { target, onRefused, signal, skipReasons, triesMax = triesMaxDefault } = retryContext;
  let written = 0;
  let requests = documents.length > 0 ? [documents] : [];
  for (let tries = 1; requests.length > 0; tries++) {
    const isLast = tries === triesMax;
    const failed: RevisionSkippedByReplication[] = [];
    const failReasons = new FailedRevisions<string>();
    for (const request of requests) {
      const possible = withoutHeldTombstones(request, skipReasons, onRefused);
      const due = withoutHeldTombstones(possible, failReasons, (held) => failed.push(held));
      if (due.length === 0) continue;
      const report = await target.writeDocuments(due, signal);
      signal.throwIfAborted();
      for (const refusal of isLast ? [...report.refused, ...report.failed] : report.refused)
        skip(refusal, retryContext);
      for (const failure of isLast ? [] : report.failed) {
        failed.push(failure);
        failReasons.add(failure, failure.reason);
      }
      written += report.written;
    }
    if (failed.length > 0) await pauseBeforeRetry(tries, retryContext);
    // The documents are read again: a missing content may have belonged to a revision that was replaced in the meantime.
    const again: RevisionInTransit[] = [];
    for await (const chunk of fetchDocumentsWithRetries(toRevisionsByDocument(failed), retryContext))
      again.push(...chunk.documents);
    requests = groupWithTombstonesLast(again)
      .flat()
      .map((document) => [document]);
  }
  return { written };
}

/** Fetches all revisions that can be fetched, in chunks. Each chunk has the number of skipped revisions. */
export async function* fetchDocumentsWithRetries(
  wanted: RevisionsByDocumentId,
  retryContext: ReplicationDocumentRetryContext,
): AsyncIterable<{ readonly documents: readonly RevisionInTransit[]; readonly refused: number }> {
  const { source, signal, triesMax = triesMaxDefault } = retryContext;
  let requests = wanted.size > 0 ? [wanted] : [];
  for (let tries = 1; requests.length > 0; tries++) {
    const isLast = tries === triesMax;
    const failed: RevisionSkippedByReplication[] = [];
    for (const request of requests) {
      for await (const chunk of source.fetchDocuments(request, signal)) {
        signal.throwIfAborted();
        const skipped = isLast ? [...chunk.refused, ...chunk.failed] : chunk.refused;
        for (const refusal of skipped) skip(refusal, retryContext);
        if (!isLast) failed.push(...chunk.failed);
        yield { documents: chunk.documents, refused: skipped.length };
      }
    }
    requests = failed.map((revision) => toRevisionsByDocument([revision]));
    if (failed.length > 0) await pauseBeforeRetry(tries, retryContext);
  }
}

export function toRevisionsByDocument(
  named: readonly Omit<RevisionSkippedByReplication, 'reason'>[],
): RevisionsByDocumentId {
  const wanted = new Map<string, string[]>();
  for (const { id, revision } of named) wanted.set(id, [...(wanted.get(id) ?? []), revision]);
  return wanted;
}

/** Ends early, with an error, when the attempt is abandoned. */
async function pauseBeforeRetry(
  tries: number,
  { clock, pauses, signal }: ReplicationDocumentRetryContext,
): Promise<void> {
  await sleepUnlessAborted(clock, Math.min(pauses.maxMs, pauses.firstMs * 2 ** (tries - 1)), signal);
  signal.throwIfAborted();
}

/** Collects which documents the target of a replication refused or failed to write, for local and HTTP endpoints. */

import { FailedRevisions } from '../../storage/database/admission/ends-of-sides.ts';
import {
  DocumentTransferError,
  isPermanentDocumentError,
  ReplicationEndpointError,
  type ReplicationTargetWriteReport,
  type RevisionInTransit,
  type RevisionSkippedByReplication,
} from './replication-endpoint.ts';

interface Failure {
  readonly kind: 'refused' | 'failed';
  readonly reason: string;
}

export class ReplicationWriteFailureCollector {
  readonly #failures = new Map<RevisionInTransit, Failure>();
  readonly #causes = new FailedRevisions<Failure>();
  readonly #failedRows = new Set<RevisionInTransit>();

  refuse(document: RevisionInTransit, reason: string): void {
    this.#record(document, { kind: 'refused', reason });
  }

  fail(document: RevisionInTransit, reason: string): void {
    this.#record(document, { kind: 'failed', reason });
  }

  /** Whether this is a tombstone that may rely on a revision which has failed. It then gets the same failure. */
  holdsBack(document: RevisionInTransit): boolean {
    const cause = this.#causes.causeFor(document);
    if (cause) this.#record(document, cause);
    return cause !== undefined;
  }

  /** Several errors may stand for all revisions of a document. Each revision counts once, and is tried again if one error may pass. */
  #record(document: RevisionInTransit, failure: Failure): void {
    if (this.#failures.get(document)?.kind !== 'failed') this.#failures.set(document, failure);
    this.#causes.add(document, failure);
  }

  /** Records a target's error for one of several documents. */
  rowFailed(document: RevisionInTransit, error: string, reason: string): void {
    if (isPermanentDocumentError(error)) {
      this.refuse(document, reason);
    } else {
      this.fail(document, reason);
      this.#failedRows.add(document);
    }
  }

  /**
   * Called after the rows of one request.
   * @throws ReplicationEndpointError when several documents were sent and all failed, because the target itself then has a problem
   */
  requireSomeSuccess(sent: readonly RevisionInTransit[]): void {
    if (this.#failedRows.size >= sent.length && sent.some(({ id }) => id !== sent[0]!.id))
      throw new ReplicationEndpointError(
        'transient',
        'failed',
        `the target writes nothing: ${this.report(sent.length).failed[0]?.reason}`,
      );
    this.#failedRows.clear();
  }

  /** Runs work that reads a document's attachments. Returns undefined and records a failure when one cannot be read or sent. */
  async unlessUnreadable<Result>(
    document: RevisionInTransit,
    work: () => Promise<Result>,
  ): Promise<Result | undefined> {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof DocumentTransferError)) throw error;
      this.fail(document, error.message);
      return undefined;
    }
  }

  report(documents: number): ReplicationTargetWriteReport {
    const skipped: Record<Failure['kind'], RevisionSkippedByReplication[]> = { refused: [], failed: [] };
    for (const [{ deleted, id, revision }, { kind, reason }] of this.#failures)
      skipped[kind].push({ id, revision, reason, ...(deleted && { deleted }) });
    return { written: documents - this.#failures.size, ...skipped };
  }
}

/** Collects which documents the target of a replication refused or failed to write, for local and HTTP endpoints. */

import { isEndOfSide } from '../../storage/database/admission/ends-of-sides.ts';
import {
  DocumentTransferError,
  isPermanentDocumentError,
  ReplicationEndpointError,
  type ReplicationTargetWriteReport,
  type RevisionInTransit,
  type RevisionSkippedByReplication,
} from './replication-endpoint.ts';

export class ReplicationWriteFailureCollector {
  readonly #refused: RevisionSkippedByReplication[] = [];
  readonly #failed: RevisionSkippedByReplication[] = [];
  #rowsFailed = 0;

  refuse({ id, revision }: RevisionInTransit, reason: string): void {
    this.#refused.push({ id, revision, reason });
  }

  fail({ id, revision }: RevisionInTransit, reason: string): void {
    this.#failed.push({ id, revision, reason });
  }

  /** The end of a side must not go without the other revisions of its document. It is recorded with their reason. */
  holdsBack(document: RevisionInTransit): boolean {
    if (!isEndOfSide(document)) return false;
    const [failed, refused] = [this.#failed, this.#refused].map((list) => list.find(({ id }) => id === document.id));
    if (failed) this.fail(document, failed.reason);
    else if (refused) this.refuse(document, refused.reason);
    return Boolean(failed ?? refused);
  }

  /** Records a target's error for one of several documents. */
  rowFailed(document: RevisionInTransit, error: string, reason: string): void {
    if (isPermanentDocumentError(error)) {
      this.refuse(document, reason);
    } else {
      this.fail(document, reason);
      if (!isEndOfSide(document)) this.#rowsFailed += 1;
    }
  }

  /**
   * Called after the rows of one request.
   * @param sent does not count the ends of sides, which fail with their documents
   * @throws ReplicationEndpointError when several documents were sent and all failed, because the target itself then has a problem
   */
  requireSomeSuccess(sent: number): void {
    if (sent > 1 && this.#rowsFailed >= sent)
      throw new ReplicationEndpointError(
        'transient',
        'failed',
        `the target writes nothing: ${this.#failed[0]?.reason}`,
      );
    this.#rowsFailed = 0;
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
    const written = documents - this.#refused.length - this.#failed.length;
    return { written, refused: this.#refused, failed: this.#failed };
  }
}

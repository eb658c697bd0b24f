/**
 * Compares, fetches and writes the revisions of a page of changes, for `ReplicationJob`. A batch takes these steps one by one,
 * and a retry of missing documents takes them together.
 */

import { isEndOfSide } from '../../storage/database/admission/ends-of-sides.ts';
import type { ReplicationJobStats } from './core/replicator-model.ts';
import type { ReplicationEndpoints } from './create-endpoints.ts';
import {
  fetchDocumentsWithRetries,
  type ReplicationDocumentRetryContext,
  withoutHeldTombstones,
  writeDocumentsWithRetries,
} from './document-retries.ts';
import {
  ReplicationEndpointError,
  type RevisionInTransit,
  type RevisionsByDocumentId,
  type SourceChangeRow,
} from './replication-endpoint.ts';

/** When a batch holds this many bytes of documents, some of them are written early. */
const batchBytesMax = 8_000_000;

/** Asks the target which revisions of the rows it lacks. */
export async function compareChangeRows(
  rows: readonly SourceChangeRow[],
  { target, verifyMergeSettings }: ReplicationEndpoints,
  signal: AbortSignal,
) {
  const named = new Map<string, readonly string[]>();
  for (const { id, revisions } of rows) {
    // A filter may pass the end of a side without its merge. That is no deletion of the document.
    if (revisions.every((revision) => isEndOfSide({ id, revision }))) continue;
    named.set(id, [...(named.get(id) ?? []), ...revisions]);
  }
  const [lacking] = await Promise.all([target.missingRevisions(named, signal), verifyMergeSettings?.(signal)]);
  signal.throwIfAborted();
  return { lacking, revisionsChecked: countRevisions(named), revisionsMissing: countRevisions(lacking) };
}

/** Returns the documents that are still to be written. */
export async function fetchLackingRevisions(lacking: RevisionsByDocumentId, context: ReplicationDocumentRetryContext) {
  const counts = { documentsRead: 0, documentsWritten: 0 };
  let documents: RevisionInTransit[] = [];
  let bytes = 0;
  const fetched = new Map<string, number>();
  // The revision on which a tombstone relies may come in a later chunk.
  const waits = ({ deleted, id }: RevisionInTransit) => deleted && fetched.get(id)! < (lacking.get(id)?.length ?? 0);
  for await (const chunk of fetchDocumentsWithRetries(lacking, context)) {
    counts.documentsRead += chunk.documents.length + chunk.refused;
    documents.push(...chunk.documents);
    for (const { body, id } of chunk.documents) {
      bytes += body.byteLength;
      fetched.set(id, (fetched.get(id) ?? 0) + 1);
    }
    if (bytes < batchBytesMax) continue;
    const early = documents.filter((each) => !waits(each));
    counts.documentsWritten += (await writeDocumentsWithRetries(early, context)).written;
    documents = documents.filter(waits);
    bytes = 0;
  }
  context.signal.throwIfAborted();
  return { documents: withoutHeldTombstones(documents, context.skipReasons, context.onRefused), ...counts };
}

/** Copies what the target lacks of the rows. Each document gets one try, because the next retry will come. */
export async function copyChangeRowsAgain(
  rows: readonly SourceChangeRow[],
  endpoints: ReplicationEndpoints,
  retryContext: ReplicationDocumentRetryContext,
): Promise<Partial<ReplicationJobStats>> {
  if (rows.length === 0) return {};
  const context = { ...retryContext, triesMax: 1 };
  const { lacking, revisionsChecked, revisionsMissing } = await compareChangeRows(rows, endpoints, context.signal);
  const counts = { revisionsChecked, missingRevisionsFound: revisionsMissing, documentsRead: 0, documentsWritten: 0 };
  const read = async (wanted: RevisionsByDocumentId) => {
    const { documents, documentsRead, documentsWritten } = await fetchLackingRevisions(wanted, context);
    counts.documentsRead += documentsRead;
    counts.documentsWritten += documentsWritten;
    return documents;
  };
  const write = async (documents: readonly RevisionInTransit[]) => {
    counts.documentsWritten += (await writeDocumentsWithRetries(documents, context)).written;
  };
  try {
    await write(await read(lacking));
  } catch (error) {
    // An end that fails over all documents of a request counts as broken. Here all of them may well be bad ones.
    if (!(error instanceof ReplicationEndpointError && ['bad_reply', 'failed'].includes(error.error))) throw error;
    for (const [id, revisions] of lacking) {
      const tombstones: RevisionInTransit[] = [];
      for (const revision of revisions) {
        const found = await read(new Map([[id, [revision]]]));
        tombstones.push(...found.filter(({ deleted }) => deleted));
        await write(found.filter(({ deleted }) => !deleted));
      }
      await write(tombstones);
    }
  }
  return counts;
}

function countRevisions(revisions: RevisionsByDocumentId): number {
  let count = 0;
  for (const ofOne of revisions.values()) count += ofOne.length;
  return count;
}

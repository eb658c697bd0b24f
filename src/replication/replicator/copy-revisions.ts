/**
 * Compares, fetches and writes the revisions of a page of changes, for `ReplicationJob`. A batch takes these steps one by one,
 * and a retry of missing documents takes them together.
 */

import { splitOffEnds, withEndsLast } from '../../storage/database/admission/ends-of-sides.ts';
import type { ReplicationJobStats } from './core/replicator-model.ts';
import type { ReplicationEndpoints } from './create-endpoints.ts';
import {
  fetchDocumentsWithRetries,
  type ReplicationDocumentRetryContext,
  withoutHeldEnds,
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
  for (const { id, revisions } of rows) named.set(id, [...(named.get(id) ?? []), ...revisions]);
  const [lacking] = await Promise.all([target.missingRevisions(named, signal), verifyMergeSettings?.(signal)]);
  signal.throwIfAborted();
  return { lacking, revisionsChecked: countRevisions(named), revisionsMissing: countRevisions(lacking) };
}

/** Returns the documents that are still to be written. */
export async function fetchLackingRevisions(lacking: RevisionsByDocumentId, context: ReplicationDocumentRetryContext) {
  const counts = { documentsRead: 0, documentsWritten: 0 };
  let documents: RevisionInTransit[] = [];
  let bytes = 0;
  for await (const chunk of fetchDocumentsWithRetries(lacking, context)) {
    counts.documentsRead += chunk.documents.length + chunk.refused;
    documents.push(...chunk.documents);
    for (const document of chunk.documents) bytes += document.body.byteLength;
    if (bytes < batchBytesMax) continue;
    // The revision on which the end of a side relies may come in a later chunk.
    const [early, ends] = splitOffEnds(documents);
    counts.documentsWritten += (await writeDocumentsWithRetries(early, context)).written;
    documents = ends;
    bytes = 0;
  }
  context.signal.throwIfAborted();
  return { documents: withoutHeldEnds(documents, context.skipReasons, context.onRefused), ...counts };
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
  const copy = async (wanted: RevisionsByDocumentId) => {
    const { documents, documentsRead, documentsWritten } = await fetchLackingRevisions(wanted, context);
    const { written } = await writeDocumentsWithRetries(documents, context);
    counts.documentsRead += documentsRead;
    counts.documentsWritten += documentsWritten + written;
  };
  try {
    await copy(lacking);
  } catch (error) {
    // An end that fails over all documents of a request counts as broken. Here all of them may well be bad ones.
    if (!(error instanceof ReplicationEndpointError && ['bad_reply', 'failed'].includes(error.error))) throw error;
    const named = [...lacking].flatMap(([id, revisions]) => revisions.map((revision) => ({ id, revision })));
    for (const { id, revision } of withEndsLast(named)) await copy(new Map([[id, [revision]]]));
  }
  return counts;
}

function countRevisions(revisions: RevisionsByDocumentId): number {
  let count = 0;
  for (const ofOne of revisions.values()) count += ofOne.length;
  return count;
}

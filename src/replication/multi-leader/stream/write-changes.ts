/**
 * Writes a batch of another leader's changes into a replica, for the multi-leader stream and for switches of strategy.
 * It takes the revisions that came along and fetches the other missing ones. Validation functions do not run again.
 */

import { limits } from '../../../core/config/config.ts';
import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { exceedsJsonDepth } from '../../../core/document/json/nesting.ts';
import { assert } from '../../../core/errors/errors.ts';
import type { FeedPosition } from '../../../core/replication/feed-position.ts';
import type { MultiLeaderRevisionCounts } from '../../../core/replication/stream-progress.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { mapInTimeSlices, runInTimeSlices } from '../../../core/runtime/time-slices.ts';
import { FailedRevisions } from '../../../storage/database/admission/ends-of-sides.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import {
  outgrownLeavesOf,
  stemmableGenerationMax,
  tombstoneOfStemmedLeaf,
} from '../../../storage/database/storage/stemmed-revisions.ts';
import {
  fetchDocumentsWithRetries,
  type ReplicationDocumentRetryContext,
  writeDocumentsWithRetries,
} from '../../replicator/document-retries.ts';
import { writeRevisionsToReplica } from '../../replicator/local-endpoint.ts';
import type {
  FetchedRevisionsChunk,
  RevisionInTransit,
  RevisionSkippedByReplication,
  RevisionsByDocumentId,
} from '../../replicator/replication-endpoint.ts';
import type { ChangeFeedBatch } from '../core/stream-model.ts';
import { decodeLeafRevisions, type EncodedChangeRows } from './codec.ts';
import { copyPurges } from './copy-purges.ts';
import type { MultiLeaderStreamClient } from './stream-client.ts';

/** One part is compared while others wait for the disk or the network. */
const partsAtOnce = 3;
const pauses = { firstMs: 500, maxMs: 5_000 } as const;

export interface RemoteDatabaseHandle {
  readonly source: MultiLeaderStreamClient;
  /** The identity of the database. */
  readonly database: string;
}

export interface ChangeBatchApplyOptions
  extends RemoteDatabaseHandle,
    Pick<ReplicationDocumentRetryContext, 'clock' | 'onRefused' | 'signal'> {
  readonly replica: Database;
  readonly batch: ChangeFeedBatch<EncodedChangeRows>;
  /** The replica has the purges of the source through this cursor. */
  readonly purgesAfter: string | undefined;
  /** The source has forgotten purges after that cursor. */
  readonly onPurgesMissed?: () => void;
  /** See DatabaseWriteOptions. */
  readonly isGathered?: true;
}

/** Resolves when each revision of the batch is committed here, or was passed over. */
export async function applyChangeBatch(options: ChangeBatchApplyOptions): Promise<MultiLeaderRevisionCounts> {
  const { batch, clock, isGathered, replica, signal } = options;
  const counts = { checked: 0, missing: 0, written: 0, passedOver: 0 };
  const retryContext: ReplicationDocumentRetryContext = {
    clock,
    signal,
    pauses,
    skipReasons: new FailedRevisions(),
    source: { fetchDocuments: (wanted) => fetchRevisionsFromPeer(options, batch.reach.end, wanted) },
    target: {
      writeDocuments: (documents) =>
        writeRevisionsToReplica(replica, documents, { author: undefined, isGathered, signal }),
    },
    onRefused: (refusal) => {
      counts.passedOver += 1;
      options.onRefused(refusal);
    },
  };
  const write = async (documents: readonly RevisionInTransit[]) => {
    const { written } = await writeDocumentsWithRetries(documents, retryContext);
    counts.written += written;
  };
  const fetch = async (wanted: RevisionsByDocumentId) => {
    for await (const fetched of fetchDocumentsWithRetries(wanted, retryContext)) await write(fetched.documents);
  };
  for await (const missing of copyPurges(options)) await fetch(missing);
  for (const [id, revision] of batch.functions ?? []) {
    const wanted = new Map([[id, [revision]]]);
    if (replica.revisionsDifference(wanted).has(id)) await fetch(wanted);
  }
  await forEachConcurrently(batch.rows, partsAtOnce, async (part) => {
    signal.throwIfAborted();
    const { all, carried, missingById } = await runInTimeSlices(
      `database:${replica.name}`,
      compareLeaves(replica, part),
    );
    signal.throwIfAborted();
    for (const leaves of all.values()) counts.checked += leaves.length;
    for (const missing of missingById.values()) counts.missing += missing.size;
    const taken = carried.filter(({ id, revision }) => missingById.get(id)?.has(revision));
    for (const { id } of taken) missingById.delete(id);
    const { documents, refused } = toFetchedChunk(taken, [], options);
    for (const refusal of refused) retryContext.onRefused(refusal);
    await write(documents);
    await fetch(new Map([...missingById].map(([id, missing]) => [id, [...missing]])));
    const ends = await fetchEndsOfStemmedLeaves(options, all);
    if (ends.length > 0) await write(ends);
  });
  return counts;
}

/**
 * The tombstones for leaves here that the source has stemmed. The source would end such a leaf when it arrives there, but a session
 * reads here as soon as the batch is committed.
 */
async function fetchEndsOfStemmedLeaves(options: ChangeBatchApplyOptions, leavesAtSource: RevisionsByDocumentId) {
  const { replica, source } = options;
  const limit = replica.revisionsLimit();
  const isLong = (leaf: string) => stemmableGenerationMax(generationOf(leaf as RevisionId), limit) > 0;
  const long = [...leavesAtSource].filter(([, leaves]) => leaves.some(isLong));
  if (long.length === 0) return [];
  const outgrown = await mapInTimeSlices(`database:${replica.name}`, long, ([id, leaves]) => {
    const shared = new Set(leaves);
    return outgrownLeavesOf(id, replica.leaves(id), limit).filter(({ revision }) => !shared.has(revision));
  });
  const stemmed = await source.stemmed(replica.name, outgrown.flat());
  const ends = stemmed.map((leaf) => tombstoneOfStemmedLeaf(leaf, replica.applySettings().digest));
  return toFetchedChunk(ends, [], options).documents;
}

/** The leaves of a part, and those that the replica lacks. Each document is a step, because its graph may be large. */
function* compareLeaves(replica: Database, part: EncodedChangeRows[number]) {
  const { all, carried } = decodeLeafRevisions(part);
  const missingById = new Map<string, ReadonlySet<string>>();
  for (const [id, leaves] of all) {
    const difference = replica
      .revisionsDifference(new Map([[id, leaves]]), { includesUnknownTombstones: true })
      .get(id);
    if (difference !== undefined) missingById.set(id, new Set(difference.missing));
    yield;
  }
  return { all, carried, missingById };
}

/** @param end that of the feed which named the revisions */
export async function* fetchRevisionsFromPeer(
  remote: RemoteDatabaseHandle,
  end: FeedPosition,
  wanted: RevisionsByDocumentId,
): AsyncIterable<FetchedRevisionsChunk> {
  const { database, source } = remote;
  const leaves = [...wanted].flatMap(([id, revisions]) => revisions.map((revision) => [id, revision] as const));
  for await (const { failed, revisions } of source.revisions({ database, end, leaves }))
    yield toFetchedChunk(revisions, failed, remote);
}

function neverRead(): never {
  assert(false, 'the contents of a peer go only into replicas, which take copies');
}

function toFetchedChunk(
  revisions: readonly RevisionWithHistory[],
  failed: readonly RevisionSkippedByReplication[],
  { database, source }: RemoteDatabaseHandle,
): FetchedRevisionsChunk {
  const documents: RevisionInTransit[] = [];
  const refused: RevisionSkippedByReplication[] = [];
  for (const full of revisions) {
    const { body, deleted, id, parents, path, revision, stamp } = full;
    // An operator may have raised this limit on the other node. Every replication keeps the default.
    if (exceedsJsonDepth(body, limits.jsonDepthMax)) {
      refused.push({ id, revision, reason: 'The JSON is nested too deeply.' });
      continue;
    }
    const attachments = full.attachments.map(({ blob, contentType, name, revpos = 1 }) => {
      const copy = () => source.content(database, blob);
      return { name, contentType, revpos, length: blob.length, digest: blob.digest, copy, open: neverRead };
    });
    documents.push({ id, revision, path, deleted, body, stamp, parents, marks: full.marks, attachments });
  }
  return { documents, refused, failed };
}

/**
 * Writes a batch of a stream into a replica: compares its leaves, takes those that came along, and fetches the others. Functions
 * of design documents are not asked, because they have decided where the revisions were first written.
 */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import { isNestedDeeper } from '../../document/json/nesting.ts';
import type { Position } from '../../replication/position.ts';
import type { Tally } from '../../replication/stream-progress.ts';
import { fetchPatiently, type Patience, writePatiently } from '../../replicator/document-retries.ts';
import type { FetchedChunk, Refusal, TransferDocument, WantedRevisions } from '../../replicator/endpoint.ts';
import { writeDocuments } from '../../replicator/local-endpoint.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import { runInSlices } from '../../runtime/time-slices.ts';
import type { Batch } from '../core/stream-model.ts';
import { decodeLeaves, type Rows } from './codec.ts';
import type { RemoteSource } from './remote-source.ts';

/** One part is compared while others wait for the disk or the network. */
const partsAtOnce = 3;
const pauses = { firstMs: 500, maxMs: 5_000 } as const;

/** A database at another node. */
export interface RemoteDatabase {
  readonly source: RemoteSource;
  /** The identity of the database. */
  readonly database: string;
}

export interface Writing extends RemoteDatabase, Pick<Patience, 'clock' | 'onRefused' | 'signal'> {
  readonly replica: Database;
  readonly batch: Batch<Rows>;
  /** See WriteOptions. */
  readonly isGathered?: true;
}

/** Resolves when each revision of the batch is committed here, or was passed over. */
export async function writeBatch(writing: Writing): Promise<Tally> {
  const { batch, clock, isGathered, replica, signal } = writing;
  const tally = { checked: 0, missing: 0, written: 0, passedOver: 0 };
  const patience: Patience = {
    clock,
    signal,
    pauses,
    source: { fetchDocuments: (wanted) => fetchDocuments(writing, batch.reach.end, wanted) },
    target: {
      writeDocuments: (documents) => writeDocuments(replica, documents, { author: undefined, isGathered, signal }),
    },
    onRefused: (refusal) => {
      tally.passedOver += 1;
      writing.onRefused(refusal);
    },
  };
  const write = async (documents: readonly TransferDocument[]) => {
    const { written } = await writePatiently(documents, patience);
    tally.written += written;
  };
  const fetch = async (wanted: WantedRevisions) => {
    for await (const fetched of fetchPatiently(wanted, patience)) await write(fetched.documents);
  };
  for (const [id, revision] of batch.functions ?? []) {
    const wanted = new Map([[id, [revision]]]);
    if (replica.revisionsDifference(wanted).has(id)) await fetch(wanted);
  }
  await eachSideBySide(batch.rows, partsAtOnce, async (part) => {
    signal.throwIfAborted();
    const { all, carried, lacking } = await runInSlices(`database:${replica.name}`, compared(replica, part));
    signal.throwIfAborted();
    for (const leaves of all.values()) tally.checked += leaves.length;
    for (const missing of lacking.values()) tally.missing += missing.size;
    const taken = carried.filter(({ id, revision }) => lacking.get(id)?.has(revision));
    for (const { id } of taken) lacking.delete(id);
    const { documents, refused } = chunkOf(taken, [], writing);
    for (const refusal of refused) patience.onRefused(refusal);
    await write(documents);
    await fetch(new Map([...lacking].map(([id, missing]) => [id, [...missing]])));
  });
  return tally;
}

/** The leaves of a part, and those that the replica lacks. Each document is a step, because its graph may be large. */
function* compared(replica: Database, part: Rows[number]) {
  const { all, carried } = decodeLeaves(part);
  const lacking = new Map<string, ReadonlySet<string>>();
  for (const [id, leaves] of all) {
    const difference = replica.revisionsDifference(new Map([[id, leaves]]), { waysBack: true }).get(id);
    if (difference !== undefined) lacking.set(id, new Set(difference.missing));
    yield;
  }
  return { all, carried, lacking };
}

/** @param end that of the feed which named the revisions */
export async function* fetchDocuments(
  remote: RemoteDatabase,
  end: Position,
  wanted: WantedRevisions,
): AsyncIterable<FetchedChunk> {
  const { database, source } = remote;
  const leaves = [...wanted].flatMap(([id, revisions]) => revisions.map((revision) => [id, revision] as const));
  for await (const { failed, revisions } of source.revisions({ database, end, leaves }))
    yield chunkOf(revisions, failed, remote);
}

function chunkOf(
  revisions: readonly WholeRevision[],
  failed: readonly Refusal[],
  { database, source }: RemoteDatabase,
): FetchedChunk {
  const documents: TransferDocument[] = [];
  const refused: Refusal[] = [];
  for (const { attachments: stored, body, deleted, id, marks, parents, path, revision, stamp } of revisions) {
    // An operator may have raised this limit on the other node. Every replication keeps the default.
    if (isNestedDeeper(body, limits.jsonDepthMax)) {
      refused.push({ id, revision, reason: 'The JSON is nested too deeply.' });
      continue;
    }
    const attachments = stored.map(({ blob, contentType, name, revpos = 1 }) => {
      const open = () => source.content(database, blob);
      return { name, contentType, revpos, length: blob.length, digest: blob.digest, open };
    });
    documents.push({ id, revision, path, deleted, body, stamp, parents, marks, attachments });
  }
  return { documents, refused, failed };
}

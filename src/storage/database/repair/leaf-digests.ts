/**
 * Computes the digests of one replica's documents from the stored bytes, for the comparison of replicas (replication/check/).
 * It trusts no index, counter or Merkle tree, because those were computed when the bytes were still right.
 */

import { createHash } from 'node:crypto';
import { type InspectedCopy, type InspectedLeaf, unknownRevision } from '../../../core/check/odd-copies.ts';
import { type DocumentDigest, digestOfLeafContent, type LeafDigest } from '../../../core/check/replica-digests.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode, type RevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds, documentIdOfKey, successorKey } from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import type { Database } from '../database.ts';
import { readDocumentHeadRecord, readRevisionBody } from '../reading/reads.ts';
import type { SnapshotReadContext } from '../reading/snapshot.ts';
import { type BlobRecord, diskChunksOf } from '../storage/blob-record.ts';
import {
  type DocumentHead,
  decodeDocumentHead,
  decodeDocumentHeadSummary,
  decodeJsonRecord,
  decodeSoleLeafRevision,
  decodeWinnerBody,
  type RevisionBodyRecord,
} from '../storage/records.ts';
import { purgeCovers } from '../writing/purge-fence.ts';
import { isProvenById } from './proven-contents.ts';

/** The ids above `after`, up to and including `through`. Without one of them, the range is open at that end. */
interface IdRangeOfPage {
  readonly after?: string | undefined;
  readonly through?: string | undefined;
}

export interface DocumentDigestPage {
  /** The live documents, in the order of their ids. */
  readonly documents: readonly DocumentDigest[];
  /** The last id that was read, if the range goes on behind it. */
  readonly cutAt?: string | undefined;
}

export type NamedLeaf = Pick<InspectedLeaf, 'revision' | 'stamp'>;

/** A document whose head is lost has no known revision. */
const lostHead: InspectedLeaf = { revision: unknownRevision, digest: null, isProven: false };
/** A head costs about as much time as digesting so many bytes. */
const headCostBytes = 4_096;

export class LeafDigestReader {
  readonly #database: Database;
  readonly #records: SnapshotReadContext;
  readonly #tenant: Tenant;
  /** Many documents may name one content. */
  readonly #verifiedContents = new Map<string, boolean>();
  #costBytes = 0;

  /** All reads see one moment, so no compaction or move takes a content away between a leaf and its chunks. */
  static async use<Result>(database: Database, read: (reader: LeafDigestReader) => Promise<Result>): Promise<Result> {
    const snapshot = database.batchContext.store.snapshot();
    try {
      return await read(new LeafDigestReader(database, database.readSnapshot(snapshot).records));
    } finally {
      await snapshot.close();
    }
  }

  private constructor(database: Database, records: SnapshotReadContext) {
    this.#database = database;
    this.#records = records;
    this.#tenant = `database:${database.name}`;
  }

  /** @param headsMax the page ends after the work for so many small documents */
  async page({ after, through }: IdRangeOfPage, headsMax: number): Promise<DocumentDigestPage> {
    const { keys, store } = this.#records;
    const behind = (id: string | undefined) =>
      id === undefined ? undefined : successorKey(keys.ofText(databaseKeyKinds.head, id));
    const lost: StoreEntry[] = [];
    const range = keys.range(databaseKeyKinds.head, behind(after), behind(through));
    const documents: DocumentDigest[] = [];
    /** The scan reports lost heads ahead of the chunk in which they would stand. */
    const addLostBefore = (key: Uint8Array) => {
      while (lost.length > 0 && Buffer.compare(lost[0]!.key, key) < 0)
        documents.push({ id: documentIdOfKey(lost.shift()!.key), leaves: [lostHead] });
    };
    for await (const entries of store.scan(range, { onLost: (entry) => lost.push(entry) })) {
      for (const { key, value } of entries) {
        addLostBefore(key);
        const id = documentIdOfKey(key);
        const leaves = this.#plainLeavesOf(value) ?? (await this.#leavesOf(decodeDocumentHead(id, value)));
        if (leaves.length > 0) documents.push({ id, leaves });
        this.#costBytes += headCostBytes + value.length;
        if (this.#costBytes >= headsMax * headCostBytes && id !== through) return { documents, cutAt: id };
      }
      await yieldIfTimeSliceOver(this.#tenant);
    }
    addLostBefore(range.to);
    return { documents };
  }

  /** @param elsewhere the leaves of other replicas, of which this one may know the end */
  async inspect(id: string, elsewhere: readonly NamedLeaf[]): Promise<InspectedCopy> {
    await yieldIfTimeSliceOver(this.#tenant);
    const read = readUnlessDamaged(() => ({ record: readDocumentHeadRecord(this.#records, id) }));
    if (read === undefined) return { leaves: [lostHead], ended: [], tombstones: [], mayHaveForgotten: true };
    const head = read.record && decodeDocumentHead(id, read.record);
    const leaves: InspectedLeaf[] = [];
    for (const leaf of liveLeavesOf(head)) leaves.push(await this.#inspectLeaf(head!, leaf));
    const graph = head?.graph ?? this.#database.leaderless?.grave(id);
    const purges = this.#database.purgeFencesOf(id);
    const isKnown = ({ revision, stamp }: NamedLeaf) =>
      (graph !== undefined && findRevisionGraphNode(graph, revision as RevisionId) !== undefined) ||
      purges.some((purge) => purgeCovers(purge, { revision: revision as RevisionId, stamp }));
    const live = new Set(leaves.map(({ revision }) => revision));
    const ended = elsewhere.filter((leaf) => !live.has(leaf.revision) && isKnown(leaf)).map(({ revision }) => revision);
    const tombstones = ended.filter((each) => graph?.leaves.some(({ revision }) => revision === each));
    return { leaves, ended, tombstones, mayHaveForgotten: graph !== undefined || !this.#remembersAllRemovals() };
  }

  /** The attachments of these documents' live leaves whose contents do not match their digests. */
  async findDamagedContents(ids: readonly string[]): Promise<readonly string[]> {
    for (const id of ids) await this.inspect(id, []);
    return [...this.#verifiedContents].flatMap(([blob, isWhole]) => (isWhole ? [] : blob));
  }

  /** Purges of early releases left no fence, and a replica that is no longer leaderless does not show its graves. */
  #remembersAllRemovals(): boolean {
    const { leaderless, purgeSequence } = this.#database.counters;
    return purgeSequence === 0 && (this.#database.leaderless !== undefined || (leaderless?.graves ?? 0) === 0);
  }

  /** Most documents need no graph and no further read. Undefined: this one does. */
  #plainLeavesOf(record: Uint8Array): readonly LeafDigest[] | undefined {
    if (decodeDocumentHeadSummary(record).deleted) return [];
    const revision = decodeSoleLeafRevision(record);
    const content = decodeWinnerBody(record);
    if (revision === undefined || content.attachments.length > 0) return undefined;
    return [{ revision, digest: digestOfLeafContent(content, this.#records.digest) }];
  }

  async #leavesOf(head: DocumentHead): Promise<readonly LeafDigest[]> {
    const leaves: LeafDigest[] = [];
    for (const { revision } of liveLeavesOf(head))
      leaves.push({ revision, digest: await this.#digestOf(this.#contentOf(head, revision)) });
    return leaves;
  }

  async #inspectLeaf(head: DocumentHead, node: RevisionGraphNode): Promise<InspectedLeaf> {
    const { revision } = node;
    const content = this.#contentOf(head, revision);
    if (content === undefined) return { ...lostHead, revision };
    const { attachments, stamp } = content;
    const digest = await this.#digestOf(content);
    const blobs = attachments.map(({ blob }) => blob).sort();
    const contents = blobs.length === 0 ? undefined : this.#records.digest(Buffer.from(blobs.join()));
    return { revision, digest, stamp, isProven: isProvenById(node, content, this.#records.digest), contents };
  }

  #contentOf(head: DocumentHead, revision: RevisionId): RevisionBodyRecord | undefined {
    return readUnlessDamaged(() => readRevisionBody(this.#records, head, revision));
  }

  async #digestOf(content: RevisionBodyRecord | undefined): Promise<string | null> {
    if (content === undefined) return null;
    let isWhole = true;
    for (const { blob } of content.attachments) {
      if (!this.#verifiedContents.has(blob)) this.#verifiedContents.set(blob, await this.#verifyContent(blob));
      isWhole &&= this.#verifiedContents.get(blob)!;
    }
    this.#costBytes += content.body.length;
    await yieldIfTimeSliceOver(this.#tenant);
    return isWhole ? digestOfLeafContent(content, this.#records.digest) : null;
  }

  /** All replicas share a content in the bucket, which `tercet attachments check` reads. */
  async #verifyContent(blob: string): Promise<boolean> {
    const { keys, store } = this.#records;
    const read = (key: Uint8Array) => readUnlessDamaged(() => store.get(key));
    const stored = read(keys.blob(blob));
    if (stored === undefined) return false;
    const record = decodeJsonRecord<BlobRecord>(stored);
    if (record.bucket !== undefined) return true;
    const hash = createHash('sha256');
    for (let index = 0; index < diskChunksOf(record).count; index += 1) {
      const chunk = read(keys.chunk(record.chunkSet, index));
      if (chunk === undefined) return false;
      hash.update(chunk);
      this.#costBytes += chunk.length;
      await yieldIfTimeSliceOver(this.#tenant);
    }
    return hash.digest('hex') === blob;
  }
}

function liveLeavesOf(head: DocumentHead | undefined): readonly RevisionGraphNode[] {
  return head?.graph.leaves.filter(({ deleted }) => !deleted) ?? [];
}

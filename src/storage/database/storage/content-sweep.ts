/**
 * Deletes the attachment contents of one database that no leaf names, for its compactor. Old bodies stay, because merges
 * need only their stubs. A sweep looks at the contents on the node's list (unnamed-contents.ts). A survey reads the whole
 * database, and lists what writes on this node did not see.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { isLeafRevision } from '../../../core/document/graph/revision-graph.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds, parseRevisionKey } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { readDocumentHead } from '../reading/reads.ts';
import type { DatabaseBatchWriter } from '../writing/batch-writer.ts';
import { storedBodyBytes } from './batch-garbage.ts';
import type { AttachmentBlobStore } from './blobs.ts';
import { findNamedBlobs, rewindContentReferences } from './content-references.ts';
import { type DocumentHead, decodeRevisionBody, decodeWinnerBody } from './records.ts';
import { contentPinMs, type UnnamedContent, type UnnamedContentName } from './unnamed-contents.ts';

export interface ContentSweepContext extends ServerDatabaseContext {
  readonly writer: DatabaseBatchWriter;
  readonly blobs: AttachmentBlobStore;
  /** Returns true after the database was deleted or closed. The work then stops where it is. */
  readonly stopped: () => boolean;
}

type ListedContent = readonly [UnnamedContentName, UnnamedContent];

const contentsPerCommit = 200;
const skipsLost = { onLost: () => {} };

/** Sweeps the contents whose hour was over at this monotonic time. */
export function sweepDueContents(context: ContentSweepContext, nowMs: number): Promise<void> {
  return sweep(context, ([, { dueAtMs }]) => dueAtMs <= nowMs);
}

/** Sweeps all contents that no write is about to name. In a logged database, a replica cannot know that. */
export function sweepUnwantedContents(context: ContentSweepContext): Promise<void> {
  const { clock, keys, unnamed } = context;
  const nowMs = clock.monotonic();
  return sweep(
    context,
    ([name, { wantedUntilMs }]) =>
      Math.max(wantedUntilMs, unnamed.uploadedAtMs(keys.number, digitsOf(name)) + contentPinMs) <= nowMs,
  );
}

async function sweep(context: ContentSweepContext, isDue: (content: ListedContent) => boolean): Promise<void> {
  const { blobs, keys, stopped, unnamed, writer } = context;
  const due = [...unnamed.of(keys.number)].filter((content) => content[0] !== 'survey' && isDue(content));
  if (due.length === 0) return;
  // The batch that has listed a content, or has asked for it, may still be on its way to the disk.
  await writer.submit(() => {});
  const isUnchanged = ([name, entry]: ListedContent) => unnamed.of(keys.number).get(name) === entry;
  const chunkSets = due.filter(([name]) => name.startsWith('chunks:'));
  const owned =
    chunkSets.length === 0 ? new Map() : await blobs.ownersOf(new Set(chunkSets.map(([name]) => digitsOf(name))));
  for (const content of chunkSets) {
    const chunkSet = digitsOf(content[0]);
    const chunks = owned.has(chunkSet) ? [] : await blobs.chunkKeysOf(chunkSet);
    if (stopped()) return;
    if (isUnchanged(content)) await blobs.deleteChunks(chunkSet, chunks);
  }
  const listed = due.filter(([name]) => name.startsWith('blob:'));
  const named = await findNamedBlobs(
    context,
    listed.map(([name]) => digitsOf(name)),
  );
  for (let at = 0; at < listed.length && !stopped(); at += contentsPerCommit) {
    const part = listed.slice(at, at + contentsPerCommit).filter(isUnchanged);
    await blobs.deleteUnlessNamed(
      part.map(([name]) => digitsOf(name)),
      named,
    );
  }
}

function digitsOf(name: UnnamedContentName): string {
  return name.slice(name.indexOf(':') + 1);
}

/** Lists the contents that seem to have no name, and counts the old bodies. A mistake here deletes nothing. */
export async function surveyDatabase(context: ContentSweepContext): Promise<void> {
  const { blobs, keys, stopped, store, unnamed, writer } = context;
  const request = unnamed.of(keys.number).get('survey');
  const contents = await blobs.list();
  const supersededBytes = await surveyBodies(context, (blob) => contents.delete(`blob:${blob}`));
  if (contents.size > 0) {
    for await (const entries of store.scan(keys.range(databaseKeyKinds.head), skipsLost)) {
      for (const { value } of entries)
        for (const { blob } of decodeWinnerBody(value).attachments) contents.delete(`blob:${blob}`);
      if (stopped()) return;
      await yieldIfTimeSliceOver(`database:${context.name}`);
    }
  }
  if (stopped()) return;
  if (supersededBytes > 0)
    await writer.submit((batch) => batch.addSupersededBytes(Math.max(supersededBytes - batch.supersededBytes, 0)));
  const operations: StoreOperation[] = [];
  for (const [name, bytes] of contents)
    if (!unnamed.of(keys.number).has(name)) operations.push(unnamed.add(keys.number, name, bytes));
  if (request !== undefined && unnamed.of(keys.number).get('survey') === request)
    operations.push(...unnamed.remove(keys.number, 'survey'), ...rewindContentReferences(context));
  if (operations.length > 0) await store.commit(operations);
}

/** Returns the bytes of the bodies that are no leaves. */
async function surveyBodies(context: ContentSweepContext, onNamedByLeaf: (blob: string) => void): Promise<number> {
  const { keys, name, stopped, store } = context;
  let head: DocumentHead | undefined;
  let bytes = 0;
  for await (const entries of store.scan(keys.range(databaseKeyKinds.body), skipsLost)) {
    for (const { key, value } of entries) {
      const { id, revision } = parseRevisionKey(key);
      if (head?.id !== id) head = readUnlessDamaged(() => readDocumentHead(context, id));
      if (head === undefined) continue;
      const record = decodeRevisionBody(value);
      if (!isLeafRevision(head.graph, revision as RevisionId)) bytes += storedBodyBytes(id, record);
      else for (const { blob } of record.attachments) onNamedByLeaf(blob);
    }
    if (stopped()) break;
    await yieldIfTimeSliceOver(`database:${name}`);
  }
  return bytes;
}

/**
 * Finds out what a write batch leaves behind, by comparing the leaves of each document before and after it. `WriteBatch`
 * adds the bytes of replaced bodies to its counters, and `Database` lists the contents (unnamed-contents.ts).
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { isLeafRevision } from '../../../core/document/graph/revision-graph.ts';
import { contentReferenceKey } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import { blobMetadataBytesMax } from './blobs.ts';
import type { DocumentHead, RevisionBodyRecord } from './records.ts';
import type { UnnamedContents } from './unnamed-contents.ts';

/** About what the key, the stamp and the checksum of a revision's record take, besides the id. */
export const revisionRecordBytes = 64;
const stubBytes = 200;

export function storedBodyBytes(id: string, { attachments, body }: RevisionBodyRecord): number {
  return revisionRecordBytes + id.length + body.length + attachments.length * stubBytes;
}

/** Reads the body of a leaf that is not the winner. */
interface LosingLeafReader {
  readonly before: (id: string, revision: RevisionId) => RevisionBodyRecord | undefined;
  readonly now: (id: string, revision: RevisionId) => RevisionBodyRecord | undefined;
}

export class BatchGarbage {
  /** The bodies of the revisions that are no longer leaves. */
  supersededBytes = 0;
  /** Revisions have left the quarantine. That is too rare to keep track of their contents. */
  needsSurvey = false;
  readonly #read: LosingLeafReader;
  readonly #released: { readonly id: string; readonly blob: string; readonly length: number }[] = [];
  readonly #named = new Set<string>();

  constructor(read: LosingLeafReader) {
    this.#read = read;
  }

  get concernsContents(): boolean {
    return this.#released.length > 0 || this.#named.size > 0 || this.needsSurvey;
  }

  replace(id: string, before: DocumentHead | undefined, now: DocumentHead | undefined): void {
    const named = [now, ...this.#losersOnlyOf(now, before, 'now')].flatMap((leaf) => leaf?.attachments ?? []);
    const kept = named.length === 0 ? undefined : new Set(named.map(({ blob }) => blob));
    for (const blob of kept ?? []) this.#named.add(blob);
    if (before === undefined) return;
    const isWinnerLeft = now === undefined || !isLeafRevision(now.graph, before.winner);
    for (const leaf of [...(isWinnerLeft ? [before] : []), ...this.#losersOnlyOf(before, now, 'before')]) {
      this.supersededBytes += storedBodyBytes(id, leaf);
      for (const { blob, length } of leaf.attachments)
        if (kept?.has(blob) !== true) this.#released.push({ id, blob, length });
    }
  }

  /** Changes the list, and returns the operations that store the change. */
  listContents(unnamed: UnnamedContents, number: number): readonly StoreOperation[] {
    const operations = this.needsSurvey ? [unnamed.add(number, 'survey')] : [];
    for (const { blob, id, length } of this.#released) {
      operations.push({ kind: 'delete', key: contentReferenceKey(number, blob, id) });
      if (!this.#named.has(blob)) operations.push(unnamed.add(number, `blob:${blob}`, blobMetadataBytesMax + length));
    }
    for (const blob of this.#named) operations.push(...unnamed.remove(number, `blob:${blob}`));
    return operations;
  }

  #losersOnlyOf(
    head: DocumentHead | undefined,
    other: DocumentHead | undefined,
    when: keyof LosingLeafReader,
  ): readonly RevisionBodyRecord[] {
    if (head === undefined || head.graph.leaves.length === 1) return [];
    return head.graph.leaves.flatMap(({ revision }) => {
      const isShared = other !== undefined && isLeafRevision(other.graph, revision);
      return revision === head.winner || isShared ? [] : (this.#read[when](head.id, revision) ?? []);
    });
  }
}

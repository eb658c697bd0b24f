/**
 * Remembers the documents that a node's broadcasts have sent lately. The next change of one is encoded as its difference from
 * that state, which the store cannot tell: it does not know when a revision arrived.
 *
 * The cache has two generations, and drops the older one when the younger one is full or old. So its size is bounded for the whole
 * node, and a node without changes ends up with no entry and no timer.
 */

import type { Clock } from '../../../core/runtime/ports.ts';
import { Ticker } from '../../../core/runtime/ticker.ts';
import type { SyncedDocument } from '../../../core/sync/synced-document.ts';

const generationLengthMax = 8_000_000;
const generationMs = 60_000;
/** The objects of a document, and its entry in a map. */
const overheadLength = 400;

export class SentDocumentCache {
  readonly #ticker: Ticker;
  #young = new Map<string, SyncedDocument>();
  #old = new Map<string, SyncedDocument>();
  #youngLength = 0;

  constructor(clock: Clock) {
    this.#ticker = new Ticker(clock, generationMs, () => {
      this.#dropOld();
      return this.#old.size > 0 ? 'again' : 'done';
    });
  }

  /** Returns the former document under this key, if the cache still has it. */
  replace(key: string, document: SyncedDocument): SyncedDocument | undefined {
    const young = this.#young.get(key);
    const former = young ?? this.#old.get(key);
    this.#old.delete(key);
    this.#young.set(key, document);
    this.#youngLength += estimateSyncedDocumentLength(document) - (young ? estimateSyncedDocumentLength(young) : 0);
    if (this.#youngLength > generationLengthMax) this.#dropOld();
    this.#ticker.start();
    return former;
  }

  close(): void {
    this.#ticker.close();
  }

  #dropOld(): void {
    this.#old = this.#young;
    this.#young = new Map();
    this.#youngLength = 0;
  }
}

/** Its memory, in characters. */
export function estimateSyncedDocumentLength({ history, id, versions }: SyncedDocument): number {
  return versions.reduce(
    (sum, { attachments = [], body, marks = '' }) =>
      sum + body.length + marks.length + attachments.length * overheadLength,
    overheadLength + id.length + history.length,
  );
}

/**
 * First-come, first-served locks by id. The leader's write path locks documents with them; the cluster's catalog, sharing and
 * per-user databases lock names.
 *
 * A leader checks an edit against applied state. An id stays locked from that check until the edit is applied, so no
 * other edit is checked against a state that is about to change. Edits of other documents go on beside it.
 */

import { assert } from '../../../core/errors/errors.ts';
import { isDesignDocId } from '../../../storage/database/writing/write-batch.ts';

export class DocumentIdLocks {
  /** For each id, a promise that resolves when its holder and all that wait for it are done. */
  readonly #tails = new Map<string, Promise<void>>();
  /** The locked ids of design documents, which may decide on writes of all other documents. */
  readonly #designs = new Set<string>();

  isFree(id: string): boolean {
    return !this.#tails.has(id);
  }

  areFree(ids: readonly string[]): boolean {
    return ids.every((id) => this.isFree(id));
  }

  /** Locks ids that are free; the returned function releases them. */
  hold(ids: readonly string[]): () => void {
    let release = () => {};
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    assert(this.areFree(ids), 'ids that are held were free');
    for (const id of ids) this.#setTail(id, held);
    return () => {
      release();
      for (const id of ids) if (this.#tails.get(id) === held) this.#deleteTail(id);
    };
  }

  /** Resolves once the holder of the id, and all that wait for it at the call, are done; undefined for a free id. */
  whenFree(id: string): Promise<void> | undefined {
    return this.#tails.get(id);
  }

  /** Whether a write of a design document holds its id, or waits for it. */
  get hasLockedDesignDocs(): boolean {
    return this.#designs.size > 0;
  }

  /** Does the same as {@link whenFree}, for several ids and all design documents. */
  whenAllFree(ids: readonly string[]): Promise<void> | undefined {
    const tails = [...ids, ...this.#designs].flatMap((id) => this.#tails.get(id) ?? []);
    return tails.length === 0 ? undefined : Promise.all(tails).then(() => undefined);
  }

  /** Resolves once all ids are held; the returned function lets them go. */
  async acquire(ids: readonly string[]): Promise<() => void> {
    let release = () => {};
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    // All ids are queued for in one go. Two writes that want the same ids then have the same order at each id, so they never wait
    // for each other.
    const before: Promise<void>[] = [];
    for (const id of ids) {
      const tail = this.#tails.get(id);
      if (tail !== undefined) before.push(tail);
      this.#setTail(id, tail === undefined ? held : tail.then(() => held));
    }
    const mine = new Map(ids.map((id) => [id, this.#tails.get(id)]));
    if (before.length > 0) await Promise.all(before);
    return () => {
      release();
      for (const [id, tail] of mine) if (this.#tails.get(id) === tail) this.#deleteTail(id);
    };
  }

  #setTail(id: string, tail: Promise<void>): void {
    this.#tails.set(id, tail);
    if (isDesignDocId(id)) this.#designs.add(id);
  }

  #deleteTail(id: string): void {
    this.#tails.delete(id);
    this.#designs.delete(id);
  }
}

/**
 * Counts the memory of open pages by user. An editor pays for the growth that its edits cause. The user who opened a page pays for
 * the rest of it. So a user who has used up his share cannot stop the people who edit a document with him.
 */

import type { Doc } from 'yjs';
import { failure, type TercetError } from '../errors.ts';
import type { Tenant } from '../runtime/time-slices.ts';

/** About the heap that Yjs needs for a run of characters that were typed together, apart from the characters. */
const pieceBytes = 250;

export class MemoryShares {
  readonly #bytesMax: number;
  readonly #used = new Map<Tenant, number>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Undefined while the user has room. */
  refusalFor(user: Tenant | undefined): TercetError | undefined {
    if (user === undefined || (this.#used.get(user) ?? 0) < this.#bytesMax) return undefined;
    const limit = 'liveMemoryOfUserBytesMax';
    return failure('service_unavailable', `Your open documents take more memory than ${limit} allows.`, {
      limit,
    });
  }

  add(user: Tenant, bytes: number): void {
    const used = (this.#used.get(user) ?? 0) + bytes;
    if (used > 0) this.#used.set(user, used);
    else this.#used.delete(user);
  }
}

export class PageMemory {
  readonly #shares: MemoryShares;
  readonly #paid = new Map<Tenant, number>();
  #pieces = 0;

  constructor(shares: MemoryShares) {
    this.#shares = shares;
  }

  isPaidBy(user: Tenant): boolean {
    return this.#paid.has(user);
  }

  /** @param user undefined for a page that another node has asked for */
  grew(doc: Doc, updateBytes: number, user: Tenant | undefined): void {
    let pieces = 0;
    for (const { length } of doc.store.clients.values()) pieces += length;
    const bytes = updateBytes + Math.max(0, pieces - this.#pieces) * pieceBytes;
    this.#pieces = Math.max(pieces, this.#pieces);
    if (user === undefined) return;
    this.#paid.set(user, (this.#paid.get(user) ?? 0) + bytes);
    this.#shares.add(user, bytes);
  }

  release(): void {
    for (const [user, bytes] of this.#paid) this.#shares.add(user, -bytes);
    this.#paid.clear();
  }
}

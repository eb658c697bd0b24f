/**
 * Counts the memory of open pages by user. An editor pays for its presence and for the growth that its edits cause. The user who opened
 * a page pays for the rest of it. So a user who has used up his share cannot stop the people who edit a document with him.
 */

import { failure, type TercetError } from '../errors/errors.ts';
import type { Tenant } from '../runtime/time-slices.ts';

/** A user who has used up his share may still watch a document, and show so much of himself there. */
const freePresenceBytes = 8_000;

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
  readonly #presence = new Map<Tenant, number>();
  #textBytes = 0;
  #isReleased = false;

  constructor(shares: MemoryShares) {
    this.#shares = shares;
  }

  isPaidBy(user: Tenant): boolean {
    return this.#paid.has(user);
  }

  /** @param user undefined for a page that another node has asked for */
  grew(textBytes: number, user: Tenant | undefined): void {
    const bytes = Math.max(0, textBytes - this.#textBytes);
    this.#textBytes += bytes;
    if (user !== undefined) this.#pay(user, bytes);
  }

  /** Whether the user needs room in his share for so much more presence. */
  isBeyondFree(bytes: number, user: Tenant): boolean {
    return bytes > 0 && (this.#presence.get(user) ?? 0) + bytes > freePresenceBytes;
  }

  /** @param bytes negative when a presence ends */
  showed(bytes: number, user: Tenant): void {
    this.#presence.set(user, (this.#presence.get(user) ?? 0) + bytes);
    this.#pay(user, bytes);
  }

  release(): void {
    for (const [user, bytes] of this.#paid) this.#pay(user, -bytes);
    this.#isReleased = true;
  }

  #pay(user: Tenant, bytes: number): void {
    if (this.#isReleased) return;
    this.#paid.set(user, (this.#paid.get(user) ?? 0) + bytes);
    this.#shares.add(user, bytes);
  }
}

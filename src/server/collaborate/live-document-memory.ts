/**
 * Charges the memory of a document in live editing to its users' quotas, for `LiveDocument`. An editor pays for its
 * presence and for the growth that its edits cause. The user who opened the document pays for the rest of it. So a user
 * who has used up the quota cannot stop the other people who edit the document.
 */

import type { MemoryLedger, MemoryReservation } from '../../core/runtime/memory-ledger.ts';
import type { Tenant } from '../../core/runtime/time-slices.ts';

/** A user who has used up the quota may still watch a document, and show so much presence there. */
const freePresenceBytes = 8_000;

export class LiveDocumentMemoryAccount {
  readonly #ledger: MemoryLedger;
  readonly #paid = new Map<Tenant, MemoryReservation>();
  readonly #presence = new Map<Tenant, number>();
  #textBytes = 0;
  #isReleased = false;

  constructor(ledger: MemoryLedger) {
    this.#ledger = ledger;
  }

  isPaidBy(user: Tenant): boolean {
    return this.#paid.has(user);
  }

  /** @param user undefined for a document that another node has asked for */
  accountTextSize(textBytes: number, user: Tenant | undefined): void {
    const bytes = Math.max(0, textBytes - this.#textBytes);
    this.#textBytes += bytes;
    if (user !== undefined) this.#pay(user, bytes);
  }

  /** Whether the user needs quota for so much more presence. */
  exceedsFreePresence(bytes: number, user: Tenant): boolean {
    return bytes > 0 && (this.#presence.get(user) ?? 0) + bytes > freePresenceBytes;
  }

  /** @param bytes negative when a presence ends */
  accountPresence(bytes: number, user: Tenant): void {
    this.#presence.set(user, (this.#presence.get(user) ?? 0) + bytes);
    this.#pay(user, bytes);
  }

  release(): void {
    for (const paid of this.#paid.values()) this.#ledger.release(paid);
    this.#isReleased = true;
  }

  #pay(user: Tenant, bytes: number): void {
    if (this.#isReleased) return;
    const paid = this.#paid.get(user) ?? { tenant: user, bytes: 0 };
    this.#paid.set(user, paid);
    this.#ledger.reserve(paid, paid.bytes + bytes);
  }
}

/**
 * Counts reserved memory, in total and by tenant. Request bodies, unread responses, live documents and the queues of threads each
 * have a ledger. The ledger refuses nothing: its caller has the limit, and decides who loses memory.
 *
 * The law: the total, and the bytes of each tenant, are the sum of the open reservations. So a second release changes nothing.
 */

/** A caller makes one with 0 bytes. After that only the ledger changes `bytes`, and the reservation is open while it has any. */
export interface MemoryReservation {
  readonly tenant: string | undefined;
  bytes: number;
}

export class MemoryLedger<Reservation extends MemoryReservation = MemoryReservation> {
  readonly #accounts = new Map<string | undefined, { bytes: number; readonly open: Set<Reservation> }>();
  #totalBytes = 0;

  get totalBytes(): number {
    return this.#totalBytes;
  }

  bytesOf(tenant: string | undefined): number {
    return this.#accounts.get(tenant)?.bytes ?? 0;
  }

  /** @param bytes the new size of the reservation, in place of its present one */
  reserve(reservation: Reservation, bytes: number): void {
    const more = bytes - reservation.bytes;
    if (more === 0) return;
    const account = this.#accounts.get(reservation.tenant) ?? { bytes: 0, open: new Set() };
    reservation.bytes = bytes;
    account.bytes += more;
    this.#totalBytes += more;
    if (bytes > 0) account.open.add(reservation);
    else account.open.delete(reservation);
    if (account.open.size > 0) this.#accounts.set(reservation.tenant, account);
    else this.#accounts.delete(reservation.tenant);
  }

  release(reservation: Reservation): void {
    this.reserve(reservation, 0);
  }

  /** The reservation that has been open for longest, of the tenant with the most bytes. This looks at every tenant. */
  oldestOfLargestTenant(): Reservation | undefined {
    const [first, ...others] = this.#accounts.values();
    const largest = first && others.reduce((most, each) => (each.bytes > most.bytes ? each : most), first);
    return largest?.open.values().next().value;
  }
}

/**
 * Tells the drop guard (cluster/readiness/drop-guard.ts) whether a node may delete its replica of a multi-leader or
 * leaderless database that the cluster's log drops. Such a node acknowledges writes without asking that log, so it may
 * have done so after the drop.
 *
 *     cluster   create todos ──────────── drop todos ── create todos
 *     n1        write, marker ── confirmed ── deletes its replica
 *     n2        cut off ────────────────────────────────── write, marker ── learns of the drop, keeps its replica
 *
 * 1. Applying a drop never deletes a write that was acknowledged after the drop was committed.
 * 2. A write is acknowledged only while its database has a marker on the disk. A drop keeps a replica that has a marker.
 * 3. A marker goes only after a read barrier of the cluster that began after the last acknowledgement. A drop that was committed
 *    before that acknowledgement is applied by then. No clocks are compared.
 *
 * The leader announces a drop before it logs it. A node that hears this holds its acknowledgements back and confirms the earlier
 * ones, so it has no marker when the drop comes. An announcement that is late or lost costs only a replica that stays.
 */

/** `note`: store a marker first. `wait`: a drop is announced. `refuse`: the database is dropped. */
export type DropGuardWriteDecision = 'acknowledge' | 'note' | 'wait' | 'refuse';

/** Databases are named by their identities. */
export class DropGuardWriteTracker {
  /** For each database with a marker, the last round in which it took a write. */
  readonly #markers: Map<string, number>;
  readonly #announced = new Map<string, number>();
  readonly #dropping = new Set<string>();
  #round = 0;

  constructor(stored: Iterable<string> = []) {
    this.#markers = new Map([...stored].map((identity) => [identity, 0]));
  }

  get hasMarkers(): boolean {
    return this.#markers.size > 0;
  }

  hasMarker(identity: string): boolean {
    return this.#markers.has(identity);
  }

  isClosed(identity: string): boolean {
    return this.#announced.has(identity) || this.#dropping.has(identity);
  }

  /** Decides on a write. After `note` the caller acknowledges no write of the database until the marker is durable, and asks again. */
  write(identity: string): DropGuardWriteDecision {
    if (this.#dropping.has(identity)) return 'refuse';
    if (this.#announced.has(identity)) return 'wait';
    const hasMarker = this.#markers.has(identity);
    this.#markers.set(identity, this.#round);
    return hasMarker ? 'acknowledge' : 'note';
  }

  /** Takes back a marker that is not on the disk. */
  withdraw(identity: string): void {
    this.#markers.delete(identity);
  }

  /** Returns the round for {@link confirm}. The read barrier has to begin after this call. */
  beginRound(): number {
    this.#round += 1;
    return this.#round;
  }

  /** The databases with a marker that took no write since the round began. */
  quietSince(round: number): readonly string[] {
    return [...this.#markers].flatMap(([identity, last]) => (last < round ? [identity] : []));
  }

  /** Call this when the read barrier has passed. Returns the databases whose markers go. */
  confirm(round: number): readonly string[] {
    const confirmed = this.quietSince(round);
    for (const identity of confirmed) this.#markers.delete(identity);
    return confirmed;
  }

  announce(identity: string): void {
    this.#announced.set(identity, (this.#announced.get(identity) ?? 0) + 1);
  }

  /** Ends one announcement. The leader may have failed before it logged the drop. */
  expire(identity: string): void {
    const left = (this.#announced.get(identity) ?? 0) - 1;
    if (left > 0) this.#announced.set(identity, left);
    else this.#announced.delete(identity);
  }

  /** No write of the database is acknowledged after this call. */
  drop(identity: string): 'delete' | 'keep' {
    this.#dropping.add(identity);
    return this.#markers.has(identity) ? 'keep' : 'delete';
  }

  /** Forgets the drops that are carried out. */
  forgetDropped(isHere: (identity: string) => boolean): void {
    for (const identity of this.#dropping) if (!isHere(identity)) this.#dropping.delete(identity);
  }
}

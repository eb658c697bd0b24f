/**
 * A round-robin queue, so that a tenant with a thousand waiting items does not delay a tenant with one. Time slices, threads, large
 * responses and password hashes wait in it. Each of these callers decides when to take an item, and whom to refuse.
 *
 *     anna  a1 a2 a3
 *     ben   b1          → a1 b1 a2 a3
 *
 * 1. `shift` serves a waiting tenant before it serves any other tenant twice, whatever the others add.
 * 2. The items of a tenant leave in the order in which they came. Each leaves once, and a deleted one never.
 * 3. No method walks through the waiting items.
 */

import { assert } from '../errors/errors.ts';

const noItems: ReadonlySet<never> = new Set();

export class FairQueue<Item extends object, Tenant extends string = string> {
  readonly #items = new Map<Tenant, Set<Item>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get hasTenants(): boolean {
    return this.#items.size > 0;
  }

  has(tenant: Tenant): boolean {
    return this.#items.has(tenant);
  }

  /** In the order of the round. The iterator follows later changes, so it meets a tenant again that has moved to the end. */
  tenants(): Iterable<Tenant> {
    return this.#items.keys();
  }

  /** Oldest first. */
  itemsOf(tenant: Tenant): ReadonlySet<Item> {
    return this.#items.get(tenant) ?? noItems;
  }

  /** A new tenant joins at the end of the round. An item that is waiting already keeps its position. */
  add(tenant: Tenant, item: Item): void {
    const items = this.#items.get(tenant) ?? new Set();
    if (!items.has(item)) this.#size += 1;
    this.#items.set(tenant, items.add(item));
  }

  /** A tenant that loses its last item in this way stays in the round, until `shift` or `moveTenant` comes to it. */
  delete(tenant: Tenant, item: Item): void {
    if (this.#items.get(tenant)?.delete(item)) this.#size -= 1;
  }

  /** Takes the oldest item of the next tenant, and moves that tenant to the end of the round of `to`. */
  shift(to: FairQueue<Item, Tenant> = this): Item | undefined {
    for (const [tenant, [oldest]] of this.#items) {
      if (oldest !== undefined) this.delete(tenant, oldest);
      this.moveTenant(tenant, to);
      if (oldest !== undefined) return oldest;
    }
    return undefined;
  }

  /** Moves a tenant with its items to the end of the round of `to`, which may be this queue. A tenant without items leaves instead. */
  moveTenant(tenant: Tenant, to: FairQueue<Item, Tenant>): void {
    const items = this.#items.get(tenant);
    this.#items.delete(tenant);
    if (items === undefined || items.size === 0) return;
    assert(!to.has(tenant), 'a tenant waits in only one of the queues between which it moves');
    to.#items.set(tenant, items);
    this.#size -= items.size;
    to.#size += items.size;
  }
}

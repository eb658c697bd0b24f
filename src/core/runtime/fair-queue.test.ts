import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FairQueue } from './fair-queue.ts';

const tenants = ['anna', 'ben', 'cleo'];
const steps = fc.record({
  kind: fc.constantFrom('add', 'add', 'add', 'shift', 'shift', 'delete', 'move'),
  item: fc.constantFrom(...tenants.flatMap((tenant) => [1, 2, 3, 4].map((id) => ({ tenant, id })))),
});

test('serves the items of a tenant in order and once, and nobody twice while another tenant waits', async () => {
  const holdsLaws = fc.property(fc.array(steps, { size: 'medium' }), (story) => {
    const queue = new FairQueue<(typeof story)[number]['item']>();
    /** The model: all waiting items, oldest first, and who was served while each tenant has waited. */
    let waiting: (typeof story)[number]['item'][] = [];
    const servedBefore = new Map<string, string[]>();
    const itemsOf = (tenant: string | undefined) => waiting.filter((each) => each.tenant === tenant);
    for (const { kind, item } of story) {
      const gone = kind === 'shift' ? queue.shift() : kind === 'delete' ? item : undefined;
      if (kind === 'add') queue.add(item.tenant, item);
      if (kind === 'add' && !waiting.includes(item)) waiting.push(item);
      if (kind === 'delete') queue.delete(item.tenant, item);
      if (kind === 'shift') expect(gone).toBe(gone ? itemsOf(gone.tenant)[0] : waiting[0]);
      if (kind === 'shift' && gone) for (const served of servedBefore.values()) served.push(gone.tenant);
      if (kind === 'move') {
        const other: typeof queue = new FairQueue();
        queue.moveTenant(item.tenant, other);
        expect([queue.has(item.tenant), other.size]).toEqual([false, itemsOf(item.tenant).length]);
        other.moveTenant(item.tenant, queue);
      }
      waiting = waiting.filter((each) => each !== gone);
      const movedBack = kind === 'move' ? item.tenant : kind === 'shift' ? gone?.tenant : undefined;
      for (const tenant of tenants) {
        const served = servedBefore.get(tenant) ?? [];
        expect(served).toEqual([...new Set(served)]);
        servedBefore.set(tenant, tenant === movedBack || itemsOf(tenant).length === 0 ? [] : served);
        expect([...queue.itemsOf(tenant)]).toEqual(itemsOf(tenant));
      }
      expect(queue.size).toBe(waiting.length);
      if (kind === 'shift' && !gone) expect(queue.hasTenants).toBe(false);
    }
  });
  await fc.assert(holdsLaws);
});

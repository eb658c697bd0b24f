import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { MemoryLedger } from './memory-ledger.ts';

const tenants = ['anna', 'ben', undefined];
/** The number of a reservation, and its new size. */
const steps = fc.tuple(fc.nat(8), fc.oneof(fc.constant(0), fc.nat(1_000)));

test('counts the sum of the open reservations, however often each is changed or released', async () => {
  const holdsLaw = fc.property(fc.array(steps, { size: 'medium' }), (story) => {
    const ledger = new MemoryLedger();
    const reservations = Array.from({ length: 9 }, (_, id) => ({ id, tenant: tenants[id % 3], bytes: 0 }));
    /** The model: the bytes of the open reservations, oldest first. */
    const open = new Map<(typeof reservations)[number], number>();
    for (const [id, bytes] of story) {
      const reservation = reservations[id]!;
      if (bytes === 0) ledger.release(reservation);
      else ledger.reserve(reservation, bytes);
      if (bytes === 0) open.delete(reservation);
      else open.set(reservation, bytes);
      const sumOf = (tenant: string | undefined) =>
        [...open].reduce((sum, [each, size]) => sum + (each.tenant === tenant ? size : 0), 0);
      const sums = tenants.map(sumOf);
      expect(tenants.map((tenant) => ledger.bytesOf(tenant))).toEqual(sums);
      expect(ledger.totalBytes).toBe(sums.reduce((sum, each) => sum + each));
      const oldest = ledger.oldestOfLargestTenant();
      expect(oldest ? sumOf(oldest.tenant) : 0).toBe(Math.max(...sums));
      expect(oldest).toBe([...open.keys()].find(({ tenant }) => tenant === oldest?.tenant));
    }
  });
  await fc.assert(holdsLaw);
});

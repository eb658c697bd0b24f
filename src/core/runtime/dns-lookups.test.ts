import { setImmediate as nextTick } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import { createSharedDnsResolver, slowDnsLookupMs } from './dns-lookups.ts';

const deadMs = 20_000;

/** A resolver like libuv's: two lookups run at once, and the others wait in their order. A name without an address fails slowly. */
function openDns(addresses: Map<string, string>) {
  const clock = new TestClock();
  const asked: string[] = [];
  const waiting: (() => void)[] = [];
  let running = 0;
  const resolve = createSharedDnsResolver(async (name) => {
    asked.push(name);
    if (running === 2) await new Promise<void>((begin) => waiting.push(begin));
    else running += 1;
    const address = addresses.get(name);
    if (address === undefined) await new Promise<void>((end) => clock.after(deadMs, end));
    asked.splice(asked.indexOf(name), 1);
    if (waiting.length === 0) running -= 1;
    waiting.shift()?.();
    if (address === undefined) throw new Error(`no answer for ${name}`);
    return [{ address, family: 4 }];
  }, clock);
  return {
    /** The names of the lookups that run or wait. */
    asked,
    /** The result is empty until the answer comes. */
    connect(name: string): readonly string[] {
      const result: string[] = [];
      resolve(name, {}).then(
        ([first]) => result.push(first!.address),
        (error: Error) => result.push(error.message),
      );
      return result;
    },
    async pass(ms: number): Promise<void> {
      await nextTick();
      clock.jump(ms);
      await nextTick();
    },
  };
}

it('a peer that was reached before is found within a moment, whichever others die and however often they are dialled', async () => {
  const others = ['n2', 'n3', 'n4', 'n5'];
  const step = fc.record({
    dies: fc.subarray(others, { maxLength: 2 }),
    dialled: fc.array(fc.constantFrom(...others)),
    ms: fc.constantFrom(0, 3_000, deadMs),
  });
  await fc.assert(
    fc.property(fc.array(step), async (steps) => {
      const addresses = new Map(['n1', ...others].map((name) => [name, `address of ${name}`]));
      const dns = openDns(addresses);
      dns.connect('n1');
      await dns.pass(0);
      for (const { dialled, dies, ms } of steps) {
        for (const name of dies) addresses.delete(name);
        for (const name of dialled) dns.connect(name);
        const living = dns.connect('n1');
        expect(dns.asked).toEqual([...new Set(dns.asked)]);
        await dns.pass(slowDnsLookupMs);
        expect(living).toEqual(['address of n1']);
        await dns.pass(ms);
      }
    }),
  );
});

it('names that are known to fail slowly leave a thread for a new name, and each is found when it returns', async () => {
  const addresses = new Map([['new', '10.0.0.9']]);
  const dns = openDns(addresses);
  const dead = ['n3', 'n4', 'n5'];
  const failed = dead.map((name) => dns.connect(name));
  for (const _ of dead) await dns.pass(deadMs);
  expect(failed.flat()).toEqual(dead.map((name) => `no answer for ${name}`));
  const [, , returning] = dead.map((name) => dns.connect(name));
  await dns.pass(0);
  const added = dns.connect('new');
  await dns.pass(0);
  expect(added).toEqual(['10.0.0.9']);
  addresses.set('n5', '10.0.0.5');
  for (const _ of dead) await dns.pass(deadMs);
  expect(returning).toEqual(['10.0.0.5']);
});

it('a name that has moved gets its new address at once, and one that is gone loses its old one', async () => {
  const addresses = new Map([['n2', '10.0.0.2']]);
  const dns = openDns(addresses);
  const answerWithin = async (ms: number) => {
    const result = dns.connect('n2');
    await dns.pass(ms);
    return result;
  };
  expect(await answerWithin(0)).toEqual(['10.0.0.2']);
  addresses.set('n2', '10.0.0.7');
  expect(await answerWithin(0)).toEqual(['10.0.0.7']);
  addresses.delete('n2');
  expect(await answerWithin(slowDnsLookupMs)).toEqual(['10.0.0.7']);
  await dns.pass(deadMs);
  expect(await answerWithin(deadMs)).toEqual(['no answer for n2']);
});

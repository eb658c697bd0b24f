import { expect, it } from 'vitest';
import { estimateJsonMemory } from './json-memory-estimate.ts';

const list = (count: number, item: (at: number) => string) => Array.from({ length: count }, (_, at) => item(at)).join();

/** The weight for each byte of the text. */
function density(text: string): number {
  return [...estimateJsonMemory(Buffer.from(text), 10)].at(-1)!.bytes / text.length;
}

it.each([
  ['ordinary documents', list(2_000, (at) => `{${list(20, (field) => `"field${field}":"value ${at} ${field}"`)}}`)],
  ['histories', list(10, () => `{"_revisions":{"ids":[${list(1_000, () => `"${'a'.repeat(32)}"`)}]}}`)],
  ['brackets in a long string', `"${'{},\\"'.repeat(100_000)}"`],
])('%s weigh so little that the largest body of them fits a heap of 512 MB', (_, items) => {
  expect(density(`[${items}]`)).toBeLessThan(3);
});

it.each([
  ['empty objects', list(10_000, () => '{}'), 21],
  ['objects that share no shape', list(10_000, (at) => `{"k${at}":1}`), 15],
  ['names that are indexes', list(10_000, () => '{"30":1}'), 35],
  ['numbers that are kept as text', list(10_000, () => '1e-400'), 9],
])('%s weigh many times their text', (_, items, densityMin) => {
  expect(density(`[${items}]`)).toBeGreaterThan(densityMin);
});

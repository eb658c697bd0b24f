/** What a client sends costs that client time, and nobody else a leader. */

import { afterAll, expect, test } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { openHarness } from './harness.ts';
import { agreedLeader, createLedger } from './single-leader-cluster.ts';

const harness = openHarness();
afterAll(() => harness.close());

/** Members are not in the order in which they are stored, which costs most. */
function largeDocument(bytes: number): string {
  const text = 'x'.repeat(60);
  return JSON.stringify({ items: Array.from({ length: bytes / 100 }, (_, number) => ({ text, number })) });
}

const put = (url: string, body: string) =>
  fetch(url, { method: 'PUT', headers: { 'content-type': 'application/json' }, body });

test('documents as large as they may be leave the leader in office, and small writes go on beside them', async () => {
  const nodes = await harness.startCluster(3);
  await createLedger(nodes, '&ack_timeout_ms=60000');
  const { term } = await agreedLeader(nodes);
  const body = largeDocument(limits.documentBytesMax);
  const large: string[] = [];
  const sending = nodes.map(async ({ name, url }) => {
    const reply = await put(`${url}/ledger/large-${name}`, body);
    large.push(`${reply.status} ${reply.ok ? '' : await reply.text()}`);
  });
  const small: number[] = [];
  const beside = nodes.map(async ({ name, url }) => {
    for (let number = 0; large.length < nodes.length; number += 1) {
      const { status } = await put(`${url}/ledger/small-${name}-${number}`, '{}');
      small.push(status);
    }
  });
  await Promise.all([...sending, ...beside]);
  expect(large).toEqual(['201 ', '201 ', '201 ']);
  expect(small.filter((status) => status !== 201)).toEqual([]);
  expect(small.length).toBeGreaterThan(30);
  expect((await agreedLeader(nodes)).term).toBe(term);
}, 180_000);

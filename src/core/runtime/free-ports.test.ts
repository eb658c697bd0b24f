import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, test } from 'vitest';
import { findFreePorts } from './free-ports.ts';

test('that are taken are skipped and told', async () => {
  const blocker = createServer().listen(0, '127.0.0.1');
  await once(blocker, 'listening');
  const { port } = blocker.address() as { port: number };
  const choice = await findFreePorts(port, 2);
  blocker.close();
  expect(choice.taken).toContain(port);
  expect(choice.ports).toHaveLength(2);
  expect(choice.ports.every((chosen) => chosen > port)).toBe(true);
});

test('from 0 on any do, all different', async () => {
  const { ports, taken } = await findFreePorts(0, 5);
  expect(new Set(ports).size).toBe(5);
  expect(taken).toEqual([]);
});

test('that do not exist are not offered', async () => {
  await expect(findFreePorts(65_535, 3)).rejects.toThrow('--port PORT');
});

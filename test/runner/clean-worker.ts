/**
 * Test files share a process, and some tests count its sockets, timers or calls. So a file fails when it leaves a server, a
 * connection, a child process or a fake clock to the next one.
 */

import { afterAll, expect, vi } from 'vitest';

const kinds = ['TCPServerWrap', 'TCPSocketWrap', 'ProcessWrap'];
const countOpen = (kind: string) => process.getActiveResourcesInfo().filter((each) => each === kind).length;
const before = new Map(kinds.map((kind) => [kind, countOpen(kind)]));

// The first hook that is registered runs last.
afterAll(async () => {
  const hadFakeTimers = vi.isFakeTimers();
  vi.useRealTimers();
  expect(hadFakeTimers, 'this file leaves fake timers').toBe(false);
  const left = () => kinds.filter((kind) => countOpen(kind) > before.get(kind)!);
  await vi.waitFor(() => expect(left(), 'this file leaves something open').toEqual([]), {
    interval: 5,
    timeout: 20_000,
  });
});

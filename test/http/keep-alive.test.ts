/** A node announces how long it keeps an idle connection, and keeps it that long. */

import { once } from 'node:events';
import { connect } from 'node:net';
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { openNode } from '../../src/node.ts';
import { startTestApp } from '../conformance/http-app.ts';
import { TestClock } from '../support/test-clock.ts';

it.each([
  [{}, 'timeout=75'],
  [{ keepAliveSeconds: 620 }, 'timeout=620'],
])('an embedded node with %o announces %s', async (options, header) => {
  const node = await openNode({ memory: true, listen: '127.0.0.1:0', ...options });
  onTestFinished(() => node.close());
  expect((await fetch(node.url)).headers.get('keep-alive')).toBe(header);
});

it('keeps an idle connection until its time is over', async () => {
  const clock = new TestClock();
  const app = await startTestApp({ clock, keepAliveMs: 620_000 });
  onTestFinished(app.close);
  const socket = connect({ host: '127.0.0.1', port: app.port });
  const closed = once(socket, 'close').then(() => 'closed');
  async function askAndRest(seconds: number): Promise<void> {
    socket.write('HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\n');
    expect(String(await Promise.race([once(socket, 'data'), closed]))).toContain('200 OK');
    for (let second = 0; second < seconds; second++) await nextTick(clock.jump(1_000));
  }
  await askAndRest(619);
  await askAndRest(625);
  await closed;
});

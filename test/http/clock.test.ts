/** HTTP has no time but that of the node's clock. */

import { once } from 'node:events';
import { connect } from 'node:net';
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { startTestApp } from '../conformance/http-app.ts';
import { TestClock } from '../support/test-clock.ts';

const dayMs = 86_400_000;

/** Knows the timers that have neither fired nor been cancelled. */
class WatchedClock extends TestClock {
  readonly pending = new Set<{ readonly delayMs: number }>();

  override after(delayMs: number, callback: () => void): () => void {
    const timer = { delayMs };
    this.pending.add(timer);
    const cancel = super.after(delayMs, () => {
      this.pending.delete(timer);
      callback();
    });
    return () => {
      this.pending.delete(timer);
      cancel();
    };
  }
}

async function start() {
  const clock = new WatchedClock();
  const app = await startTestApp({ clock });
  await app.request('PUT', '/shop');
  return { app, clock };
}

it('a feed ends when its timeout has passed on the clock since its last row', async () => {
  const { app, clock } = await start();
  onTestFinished(app.close);
  const feed = await fetch(`${app.url}/shop/_changes?feed=continuous&heartbeat=true&timeout=${30 * dayMs}`);
  const chunks = feed.body!.pipeThrough(new TextDecoderStream()).values();
  let text = '';
  const readUntil = async (words: string) => {
    while (!text.includes(words) && !text.includes('last_seq')) text += (await chunks.next()).value;
    expect(text).toContain(words);
  };
  for (const id of ['lamp', 'desk', 'sofa']) {
    clock.jump(29 * dayMs);
    // A jump closes idle connections, so each write takes a new one.
    await app.raw(`PUT /shop/${id} HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}`);
    await readUntil(id);
  }
  clock.jump(30 * dayMs);
  await readUntil('last_seq');
});

it('a closed node has no timer and no connection, whatever its clients were doing', async () => {
  const { app, clock } = await start();
  const send = async (bytes: string) => {
    const socket = connect({ host: '127.0.0.1', port: app.port });
    // The node may reset a connection that it cuts.
    socket.on('error', () => undefined).write(bytes);
    await once(socket, 'data');
    return { closed: new Promise((resolve) => socket.once('close', resolve)) };
  };
  const upload = 'HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n';
  const clients = await Promise.all([
    send('GET /shop/_changes?feed=continuous&heartbeat=true&timeout=60000 HTTP/1.1\r\nHost: localhost\r\n\r\n'),
    send(`PUT /shop/lamp ${upload}Expect: 100-continue\r\n\r\n`),
    send(`PUT /nowhere/lamp ${upload}\r\n{`),
    send('no HTTP\r\n\r\n'),
  ]);
  let hasLeft = false;
  const left = app
    .leave(async () => undefined)
    .finally(() => {
      hasLeft = true;
    });
  for (; !hasLeft; clock.jump(500)) await nextTick();
  await left;
  await app.close();
  await Promise.all(clients.map(({ closed }) => closed));
  await expect.poll(() => [...clock.pending]).toEqual([]);
});

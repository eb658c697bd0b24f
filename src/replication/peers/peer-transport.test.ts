import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import {
  closePeerNodes,
  linkPeerNodes,
  type PeerTestNode,
  retryUntilPassing,
  startLinkedPair,
  startPeerNode,
  startStallableProxy,
  textToBuffer,
  untilLinkUp,
} from '../../../test/support/peer-nodes.ts';
import { TestClock } from '../../../test/support/test-clock.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { PeerRequestRefusal } from './peer-acceptor.ts';
import { PeerRequestError } from './peer-link.ts';

afterEach(closePeerNodes);

const soon = { timeoutMs: 20_000 };

async function failureOf(asked: Promise<Uint8Array>): Promise<PeerRequestError> {
  const error = await asked.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  expect(error).toBeInstanceOf(PeerRequestError);
  return error as PeerRequestError;
}

/** Starts `n1` and an `n2` that holds its requests until the test lets it go on. */
async function startHeld(clock = systemClock) {
  const begun: string[] = [];
  let release: () => void = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const pair = await startLinkedPair({
    n1: { clock },
    n2: {
      clock,
      onRequest: async (_from, _kind, bytes) => {
        begun.push(Buffer.from(bytes).toString());
        await released;
        return bytes;
      },
    },
  });
  return { ...pair, begun, release };
}

test('two nodes: messages arrive once, in the order in which they were sent, in both directions', async () => {
  const { n1, n2 } = await startLinkedPair();
  const texts = Array.from({ length: 2_000 }, (_, index) => `${index} ${'x'.repeat((index * 37) % 300)}`);
  for (const text of texts) {
    expect(n1.transport.send('n2', 16, textToBuffer(text))).toBe('sent');
    expect(n2.transport.send('n1', 17, textToBuffer(text))).toBe('sent');
  }
  await retryUntilPassing(() => expect(n1.received.length + n2.received.length).toBe(2 * texts.length));
  expect(n2.received).toEqual(texts.map((text) => ({ from: 'n1', kind: 16, text })));
  expect(n1.received).toEqual(texts.map((text) => ({ from: 'n2', kind: 17, text })));
});

test('three nodes: each reaches each, and knows who speaks', async () => {
  const all = [await startPeerNode('n1'), await startPeerNode('n2'), await startPeerNode('n3')] as const;
  linkPeerNodes(...all);
  const pairs = all.flatMap((from) => all.filter((to) => to !== from).map((to) => [from, to] as const));
  for (const [from, to] of pairs) {
    await untilLinkUp(from, to);
    from.transport.send(to.name, 1, textToBuffer(`${from.name} to ${to.name}`));
    const answer = await from.transport.request(to.name, 2, textToBuffer('echo'), soon);
    expect(Buffer.from(answer).toString()).toBe('echo');
  }
  for (const [from, to] of pairs)
    expect(to.received).toContainEqual({ from: from.name, kind: 1, text: `${from.name} to ${to.name}` });
});

test('large and empty bodies are the same on the other side', async () => {
  const { n1 } = await startLinkedPair();
  const sizes = [0, 1, 32_767, 32_768, 32_769, 100_000, 5_000_000];
  const bodies = sizes.map((size) => Buffer.alloc(size, size % 251));
  const answers = await Promise.all(bodies.map((body) => n1.transport.request('n2', 9, body, soon)));
  expect(answers.map((answer, index) => bodies[index]?.equals(answer))).toEqual(sizes.map(() => true));
});

test('a heartbeat passes a long message that has begun to leave, and what belongs behind that one does not', async () => {
  const { n1, n2 } = await startLinkedPair();
  const body = Buffer.alloc(60_000_000, 'x');
  const begun = new Promise<void>((resolve) =>
    // A heartbeat may arrive before it.
    n2.sockets[0]?.on('data', (chunk) => chunk.length > 1_000 && resolve()),
  );
  n1.transport.send('n2', 16, body);
  await begun;
  expect(n1.transport.send('n2', 17, textToBuffer('behind'))).toBe('sent');
  n1.transport.send('n2', 18, textToBuffer('heartbeat'), 'any');
  await n1.transport.request('n2', 19, textToBuffer('a small request'), soon);
  expect(n2.received.map(({ kind }) => kind)).toEqual([18]);
  await retryUntilPassing(() => expect(n2.received.map(({ kind }) => kind)).toEqual([18, 16, 17]));
  expect(n2.received[1]?.text.length).toBe(body.length);
});

test('a heartbeat still fits where a long message waits for a peer that does not read', async () => {
  const { n1, n2 } = await startLinkedPair({ n1: { limits: { queueBytesMax: 500_000 } } });
  for (const socket of n2.sockets) socket.pause();
  for (let sent = 'sent'; sent === 'sent';) sent = n1.transport.send('n2', 16, Buffer.alloc(10_000_000));
  expect(n1.transport.send('n2', 18, textToBuffer('heartbeat'), 'any')).toBe('sent');
  for (const socket of n2.sockets) socket.resume();
  await retryUntilPassing(() => expect(n2.received.map(({ kind }) => kind)).toContain(18));
});

test('many small messages of one tick are few writes', async () => {
  const { n1, n2 } = await startLinkedPair();
  const count = 20_000;
  const body = textToBuffer('y'.repeat(100));
  const chunks: number[] = [];
  for (const socket of n2.sockets) socket.on('data', (chunk) => chunks.push(chunk.length));
  for (let index = 0; index < count; index += 1) n1.transport.send('n2', 16, body);
  await retryUntilPassing(() => expect(n2.received).toHaveLength(count));
  expect(chunks.length).toBeLessThan(count / 20);
});

test('a peer that is restarted is found again, and what was sent meanwhile is lost, not late', async () => {
  const { n1, n2 } = await startLinkedPair();
  await n2.close();
  await retryUntilPassing(() => expect(n1.transport.linkState('n2').kind).not.toBe('up'));
  expect(n1.transport.send('n2', 16, textToBuffer('lost'))).toBe('link_down');
  expect(await failureOf(n1.transport.request('n2', 16, textToBuffer('lost'), soon))).toMatchObject({
    kind: 'link_down',
    delivery: 'not_delivered',
  });
  const again = await startPeerNode('n2', { port: n2.port });
  linkPeerNodes(n1, again);
  await untilLinkUp(n1, again);
  n1.transport.send('n2', 16, textToBuffer('found'));
  await retryUntilPassing(() => expect(again.received.map(({ text }) => text)).toEqual(['found']));
  expect(n1.states).toContain('n2 down');
  expect(n1.defects).toEqual([]);
});

test('a node dials at once when a peer that it waits for shows up', async () => {
  const slowRetries = { retryMsMin: 600_000, retryMsMax: 600_000 };
  const n1 = await startPeerNode('n1', { limits: slowRetries });
  const n2 = await startPeerNode('n2');
  n1.transport.addPeer({ name: 'n2', url: n2.url });
  n1.transport.start();
  await retryUntilPassing(() => expect(n1.logged.at(-1)?.reason).toContain('n2 does not know a peer n1'));
  expect(n1.transport.linkState('n2').kind).toBe('down');
  linkPeerNodes(n2, n1);
  await untilLinkUp(n1, n2);
});

test('a request that nobody answers in time may have been done', async () => {
  const clock = new TestClock();
  const { n1, begun, release } = await startHeld(clock);
  const asked = failureOf(n1.transport.request('n2', 16, textToBuffer('slow'), { timeoutMs: 50 }));
  await retryUntilPassing(() => expect(begun).toEqual(['slow']));
  clock.pass(50);
  expect(await asked).toMatchObject({ kind: 'timed_out', delivery: 'unknown' });
  release();
  expect(Buffer.from(await n1.transport.request('n2', 16, textToBuffer('next'), soon)).toString()).toBe('next');
});

test('a request whose stream breaks may have been done', async () => {
  const { n1, n2, begun, release } = await startHeld();
  const asked = failureOf(n1.transport.request('n2', 16, textToBuffer('cut'), soon));
  await retryUntilPassing(() => expect(begun).toEqual(['cut']));
  for (const socket of n2.sockets) socket.resetAndDestroy();
  expect(await asked).toMatchObject({ kind: 'link_lost', delivery: 'unknown' });
  release();
});

test('what a handler refuses certainly did not happen, what breaks in it may have', async () => {
  const onRequest = (_from: string, kind: number): Uint8Array => {
    throw kind === 1 ? new PeerRequestRefusal('not the leader') : new Error('a bug');
  };
  const { n1, n2 } = await startLinkedPair({ n2: { onRequest } });
  const refused = await failureOf(n1.transport.request('n2', 1, textToBuffer(''), soon));
  expect(refused).toMatchObject({ kind: 'refused', delivery: 'not_delivered', message: 'n2: not the leader' });
  const failed = await failureOf(n1.transport.request('n2', 2, textToBuffer(''), soon));
  expect(failed).toMatchObject({ kind: 'failed_there', delivery: 'unknown' });
  expect(n2.defects).toEqual([new Error('a bug')]);
});

/** The system's clock, which also lists its pending timers. */
function countingClock() {
  const waiting = new Set<() => void>();
  const clock: Clock = {
    ...systemClock,
    after(delayMs, callback) {
      const cancel = systemClock.after(delayMs, () => {
        waiting.delete(cancel);
        callback();
      });
      waiting.add(cancel);
      return () => {
        waiting.delete(cancel);
        cancel();
      };
    },
  };
  return { clock, waiting };
}

/** Sends to a peer that does not read, until no more fits. Returns the number of bytes that were sent. */
async function fill(n1: PeerTestNode, body: Buffer): Promise<number> {
  let sent = 0;
  for (let calm = 0; calm < 20;) {
    const isSent = n1.transport.send('n2', 16, body) === 'sent';
    sent += isSent ? 1 : 0;
    calm = isSent ? 0 : calm + 1;
    // The socket takes more bytes in every tick, until its own buffers are full.
    if (!isSent) await new Promise((resolve) => setTimeout(resolve, 2));
  }
  return sent;
}

test('what waits for a peer that does not read is bounded, and arrives in order once it reads', async () => {
  const limits = { queueBytesMax: 500_000, flushBytesMax: 100_000 };
  const { n1, n2 } = await startLinkedPair({ n1: { limits } });
  for (const socket of n2.sockets) socket.pause();
  const sent = await fill(n1, Buffer.alloc(10_000, 'z'));
  expect(n1.transport.send('n2', 16, Buffer.alloc(10_000))).toBe('queue_full');
  const full = await failureOf(n1.transport.request('n2', 16, Buffer.alloc(200_000), soon));
  expect(full).toMatchObject({ kind: 'queue_full', delivery: 'not_delivered' });
  const waiting = await failureOf(n1.transport.request('n2', 16, textToBuffer('small'), { timeoutMs: 30 }));
  expect(waiting).toMatchObject({ kind: 'timed_out', delivery: 'not_delivered' });
  for (const socket of n2.sockets) socket.resume();
  await retryUntilPassing(() => expect(n2.received).toHaveLength(sent));
  await n1.transport.request('n2', 16, textToBuffer('last'), soon);
  expect(n2.received).toHaveLength(sent);
});

test('more requests than a peer may have at once are refused before they begin', async () => {
  const { n1, n2 } = await startLinkedPair({
    n1: { limits: { requestsMax: 2 } },
    n2: { onRequest: () => new Promise(() => {}) },
  });
  const held = [1, 2].map(() => failureOf(n1.transport.request('n2', 16, textToBuffer('held'), soon)));
  const third = await failureOf(n1.transport.request('n2', 16, textToBuffer('third'), soon));
  expect(third).toMatchObject({ kind: 'queue_full', delivery: 'not_delivered' });
  await n2.close();
  expect((await Promise.all(held)).map(({ delivery }) => delivery)).toEqual(['unknown', 'unknown']);
});

test('a peer that says nothing any more is given up, and found again when it speaks', async () => {
  const limits = { beatMs: 20, silentBeatsMax: 5, connectMsMax: 100 };
  const n1 = await startPeerNode('n1', { limits });
  const n2 = await startPeerNode('n2', { peers: ['n1'], limits });
  const proxy = await startStallableProxy(n2.port);
  n1.transport.addPeer({ name: 'n2', url: proxy.url });
  n1.transport.start();
  await untilLinkUp(n1, n2);
  await n1.transport.request('n2', 16, textToBuffer('there?'), soon);
  proxy.setStalled(true);
  await retryUntilPassing(() => expect(n1.transport.linkState('n2').kind).not.toBe('up'));
  expect(n1.logged.map(({ reason }) => reason)).toContain('no word from the peer for 100 ms');
  await retryUntilPassing(() =>
    expect(n2.logged.map(({ reason }) => reason)).toContain('no word from the peer for 100 ms'),
  );
  proxy.setStalled(false);
  await untilLinkUp(n1, n2);
});

test('closing lets queued messages leave, fails requests, and frees sockets and timers', async () => {
  const dialled: Socket[] = [];
  const noteDialled = (message: unknown) => dialled.push((message as { socket: Socket }).socket);
  subscribe('net.client.socket', noteDialled);
  onTestFinished(() => void unsubscribe('net.client.socket', noteDialled));
  const { clock, waiting } = countingClock();
  const { n1, n2, begun } = await startHeld(clock);
  // The process has sockets of other tests too.
  const own = dialled.filter(({ remotePort }) => remotePort === n1.port || remotePort === n2.port);
  expect(own).toHaveLength(2);
  const asked = failureOf(n1.transport.request('n2', 16, textToBuffer('open'), soon));
  await retryUntilPassing(() => expect(begun).toEqual(['open']));
  const texts = Array.from({ length: 500 }, (_, index) => `last ${index} ${'w'.repeat(5_000)}`);
  for (const text of texts) n1.transport.send('n2', 16, textToBuffer(text));
  await n1.transport.close();
  expect(await asked).toMatchObject({ kind: 'link_lost', delivery: 'unknown' });
  expect(n2.received.map(({ text }) => text)).toEqual(texts);
  expect(n1.transport.send('n2', 16, textToBuffer('after'))).toBe('link_down');
  await n1.close();
  await n2.close();
  expect(waiting.size).toBe(0);
  await retryUntilPassing(() =>
    expect([...own, ...n1.sockets, ...n2.sockets].every(({ closed }) => closed)).toBe(true),
  );
});

test('a second node of a name is refused and told why, as long as the first is there; then it takes its place', async () => {
  const { n1, n2 } = await startLinkedPair();
  const second = await startPeerNode('n1');
  second.transport.addPeer({ name: 'n2', url: n2.url });
  second.transport.start();
  const why = /^409: Another node called n1 is connected to n2, from \S*127\.0\.0\.1: /;
  await retryUntilPassing(() =>
    expect(second.transport.linkState('n2')).toMatchObject({
      kind: 'down',
      isRefused: true,
      reason: expect.stringMatching(why),
    }),
  );
  expect(second.logged).toContainEqual({
    level: 'warn',
    message: 'no link to a peer',
    reason: expect.stringMatching(why),
  });
  expect(n2.logged).toContainEqual({
    level: 'warn',
    message: 'refused a peer',
    reason: expect.stringContaining('Another node called n1'),
  });
  expect(n1.transport.linkState('n2').kind).toBe('up');
  expect(n1.states).toEqual(['n2 connecting', 'n2 up']);
  await n1.close();
  await untilLinkUp(second, n2);
});

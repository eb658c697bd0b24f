import { createServer } from 'node:http';
import { type AddressInfo, createConnection, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import {
  closePeerNodes,
  createTestAuthenticator,
  linkPeerNodes,
  type PeerTestNode,
  retryUntilPassing,
  startLinkedPair,
  startPeerNode,
  testClusterUuid,
  textToBuffer,
  untilLinkUp,
} from '../../../test/support/peer-nodes.ts';
import { peerAuthProofHeader } from '../../core/runtime/peer-proof-headers.ts';
import { createBlockChecksums } from './block-checksums.ts';
import { packFramesIntoBuffers } from './peer-frames.ts';
import {
  connectionIdOfProof,
  decidePeerHandshake,
  formatHandshakeAcceptance,
  handshakeResponseToSign,
  peerHandshakeRequestUrlPath,
} from './peer-handshake.ts';

afterEach(closePeerNodes);

const run = { cluster: testClusterUuid, process: 'f0' };

interface Invited {
  readonly target?: string;
  readonly proof?: string;
  readonly upgrade?: string;
}

/** Sends a hand-written handshake to `n1`, by default as `n2`. */
async function knock(
  n1: PeerTestNode,
  { target, proof, upgrade }: Invited = {},
): Promise<{ socket: Socket; answer: string; send: (bytes: Uint8Array) => void }> {
  const path = target ?? peerHandshakeRequestUrlPath({ from: 'n2', to: 'n1', ...run });
  const sent = proof ?? createTestAuthenticator('n2').prove({ method: 'GET', target: path });
  const lines = [
    `GET ${path} HTTP/1.1`,
    'Host: n1',
    'Connection: Upgrade',
    `Upgrade: ${upgrade ?? 'tercet-peer/3'}`,
    `Tercet-Peer: ${sent}`,
  ];
  const socket = createConnection({ host: '127.0.0.1', port: n1.port });
  socket.on('error', () => socket.destroy());
  socket.write(`${lines.join('\r\n')}\r\n\r\n`);
  const answer = await new Promise<string>((resolve) => socket.once('data', (chunk) => resolve(String(chunk))));
  const { writer } = createBlockChecksums(connectionIdOfProof(sent), 'dialling');
  return { socket, answer, send: (bytes) => void socket.write(Buffer.concat([...writer.encode([bytes])])) };
}

async function reasonOf(n1: PeerTestNode, invited: Invited): Promise<string> {
  const { socket, answer } = await knock(n1, invited);
  await retryUntilPassing(() => expect(socket.destroyed).toBe(true));
  const logged = n1.logged.at(-1);
  expect(logged).toMatchObject({ level: 'warn', message: 'refused a peer' });
  const { reason } = JSON.parse(answer.slice(answer.indexOf('\r\n\r\n'))) as { reason: string };
  expect(logged?.reason).toBe(reason);
  return `${answer.slice(9, 12)} ${reason}`;
}

test('a peer with another secret is refused at both ends with a line that says so', async () => {
  const n1 = await startPeerNode('n1');
  const n2 = await startPeerNode('n2', { secret: 'some other secret' });
  linkPeerNodes(n1, n2);
  for (const node of [n1, n2]) {
    const expected = expect.objectContaining({
      level: 'warn',
      reason: expect.stringContaining('need the same secret'),
    });
    await retryUntilPassing(() => {
      expect(node.logged).toContainEqual(expected);
      expect(node.logged.map(({ message }) => message)).toContain('no link to a peer');
    });
    expect(node.logged.map(({ message }) => message)).toContain('refused a peer');
  }
  expect(n1.transport.linkState('n2').kind).not.toBe('up');
});

test('a peer of another cluster is refused, and the line names both', async () => {
  const n1 = await startPeerNode('n1');
  const n2 = await startPeerNode('n2', { cluster: 'd'.repeat(32) });
  linkPeerNodes(n1, n2);
  await retryUntilPassing(() => expect(n1.logged.some(({ message }) => message === 'no link to a peer')).toBe(true));
  const { reason } = n1.logged.find(({ message }) => message === 'no link to a peer') ?? {};
  expect(reason).toContain(`409: This cluster is ${'d'.repeat(32)}, the peer's is "${testClusterUuid}"`);
  // Setting the same --cluster would hide this error, and leave two separate groups.
  expect(reason).toContain('if one of the two ran alone before, start it with an empty data directory');
});

test('who is not meant, not known or of another version is refused with the reason', async () => {
  const n1 = await startPeerNode('n1', { peers: ['n2'] });
  const asN2 = (target: string) => ({ target, proof: createTestAuthenticator('n2').prove({ method: 'GET', target }) });
  expect(await reasonOf(n1, { upgrade: 'tercet-peer/9' })).toContain(
    '426 This node speaks tercet-peer/4, tercet-peer/3, tercet-peer/2',
  );
  expect(await reasonOf(n1, asN2(peerHandshakeRequestUrlPath({ from: 'n2', to: 'n3', ...run })))).toContain(
    '409 This is n1, not "n3"',
  );
  expect(await reasonOf(n1, asN2(peerHandshakeRequestUrlPath({ from: 'n3', to: 'n1', ...run })))).toContain(
    '401 The proof is that',
  );
  expect(await reasonOf(n1, { target: '/calendar' })).toContain('404 Peers are met at /_peer');
  const target = peerHandshakeRequestUrlPath({ from: 'n4', to: 'n1', ...run });
  const unknownPeer = { target, proof: createTestAuthenticator('n4').prove({ method: 'GET', target }) };
  expect(await reasonOf(n1, unknownPeer)).toContain('403 n1 does not know a peer n4');
});

test('of several versions the first that both speak is taken', async () => {
  const n1 = await startPeerNode('n1', { peers: ['n2'] });
  const { socket, answer } = await knock(n1, { upgrade: 'tercet-peer/9, tercet-peer/3' });
  expect(answer).toMatch(/^HTTP\/1\.1 101 .*Upgrade: tercet-peer\/3\r\n/s);
  socket.destroy();
});

/** The handshake of a released node `n2`, which takes the first offered version among `takes`. Its streams stay silent. */
async function startReleased(takes: readonly string[]) {
  const chosen: string[] = [];
  const sockets: Duplex[] = [];
  const server = createServer().on('upgrade', ({ headers }, socket) => {
    sockets.push(socket.on('error', () => socket.destroy()));
    const version = headers.upgrade?.split(', ').find((offered) => takes.includes(offered));
    if (version === undefined) {
      socket.end(`HTTP/1.1 426 Upgrade Required\r\nUpgrade: ${takes.join(', ')}\r\n\r\n`);
      return;
    }
    chosen.push(version);
    socket.write(
      formatHandshakeAcceptance(
        version,
        createTestAuthenticator('n2').prove(handshakeResponseToSign(String(headers[peerAuthProofHeader]))),
      ),
    );
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { chosen, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

test.each([
  { upgrade: 'tercet-peer/3, tercet-peer/pulse', outcome: { status: 426, reason: expect.stringContaining('bucket') } },
  { upgrade: 'tercet-peer/4, tercet-peer/3', outcome: { version: 'tercet-peer/4' } },
])('a node whose cluster has a bucket takes only releases with buckets: $upgrade', ({ outcome, upgrade }) => {
  const request = { method: 'GET', target: '/_peer?from=n2&to=n1&cluster=c', upgrade, proof: 'proof' };
  const decision = decidePeerHandshake(request, {
    ...{ self: 'n1', cluster: 'c', isPeer: () => true, findNameClash: () => undefined, hasBucket: () => true },
    prover: { prove: () => '', check: () => ({ kind: 'proven', node: 'n2' }) },
  });
  expect(decision).toMatchObject(outcome);
});

const releasedOffer = 'tercet-peer/2, tercet-peer/1';

test.each([
  { release: '0.1.0 with format 1', offer: 'tercet-peer/1' },
  { release: '0.1.0 with format 2', offer: releasedOffer },
])('a node of $release gets no stream either way, and both nodes learn how to upgrade', async ({ offer }) => {
  const n2 = await startReleased(offer.split(', '));
  const n1 = await startPeerNode('n1');
  n1.transport.addPeer({ name: 'n2', url: n2.url });
  const advice = /n2 runs a release before 0\.3\.0.* to 0\.3\.0 first.* Or stop all nodes/;
  const { socket, answer } = await knock(n1, { upgrade: offer });
  socket.destroy();
  expect(answer).toMatch(/^HTTP\/1\.1 426 /);
  expect(answer).toMatch(advice);
  n1.transport.start();
  const line = { level: 'warn', message: 'no link to a peer', reason: expect.stringMatching(advice) };
  await retryUntilPassing(() => expect(n1.logged).toContainEqual(line));
  expect(n2.chosen).toEqual([]);
});

test('a node of 0.3.0 gets streams both ways, also at a new address', async () => {
  const n2 = await startReleased(['tercet-peer/2', 'tercet-peer/1', 'tercet-peer/pulse']);
  const n1 = await startPeerNode('n1', { peers: ['n2'] });
  const target = peerHandshakeRequestUrlPath({ from: 'n2', to: 'n1', at: n2.url, ...run });
  await retryUntilPassing(async () => {
    const { socket, answer } = await knock(n1, { target, upgrade: releasedOffer });
    socket.destroy();
    expect(answer).toMatch(/^HTTP\/1\.1 101 .*Upgrade: tercet-peer\/2\r\n/s);
  });
  expect(n1.transport.linkState('n2').kind).toBe('up');
  expect(n2.chosen).toEqual(['tercet-peer/pulse', 'tercet-peer/2']);
});

test('a node whose release cannot be found out gets no stream', async () => {
  const gone = await startPeerNode('n2');
  const n1 = await startPeerNode('n1');
  await gone.close();
  n1.transport.addPeer({ name: 'n2', url: gone.url });
  expect(await reasonOf(n1, { upgrade: releasedOffer })).toContain('503 n1 has to reach n2 to learn its release');
});

test('an invitation that was overheard is of no use a second time', async () => {
  const n1 = await startPeerNode('n1', { peers: ['n2'] });
  const proof = createTestAuthenticator('n2').prove({
    method: 'GET',
    target: peerHandshakeRequestUrlPath({ from: 'n2', to: 'n1', ...run }),
  });
  const { socket, answer } = await knock(n1, { proof });
  expect(answer).toContain('101');
  expect(await reasonOf(n1, { proof })).toContain('401');
  socket.destroy();
});

test('one who listens at the address of a peer without its secret is told nothing', async () => {
  const received: Buffer[] = [];
  const impostor = createServer();
  impostor.on('upgrade', (_request, socket) => {
    // A refused node may be cut off in the middle of its message.
    socket.on('error', () => socket.destroy());
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: tercet-peer/3\r\n\r\n');
    socket.on('data', (chunk: Buffer) => received.push(chunk));
    socket.on('end', () => socket.end());
  });
  await new Promise<void>((resolve) => impostor.listen(0, '127.0.0.1', resolve));
  const n1 = await startPeerNode('n1');
  n1.transport.addPeer({ name: 'n2', url: `http://127.0.0.1:${(impostor.address() as AddressInfo).port}` });
  n1.transport.start();
  await retryUntilPassing(() => expect(n1.logged.at(-1)?.reason).toContain('need the same secret'));
  expect(n1.transport.send('n2', 16, textToBuffer('a document'))).toBe('link_down');
  await n1.close();
  await new Promise((resolve) => impostor.close(resolve));
  expect(received).toEqual([]);
});

const tooLong = Buffer.from([0xff, 0xff, 0xff, 0xff, 16, 0, 0, 0, 0]);
const rows = [
  { name: 'text', bytes: Buffer.from('GET / HTTP/1.1\r\nHost: a\r\n\r\n') },
  { name: 'a frame beyond the bound', bytes: tooLong },
  {
    name: 'an answer to nothing',
    bytes: Buffer.concat(packFramesIntoBuffers([{ kind: 240, id: 1, body: textToBuffer('?') }])),
  },
  { name: 'kind 0', bytes: Buffer.alloc(9) },
];

test.each(rows)('$name instead of frames closes that stream and nothing else', async ({ bytes }) => {
  const { n1, n2 } = await startLinkedPair({ n1: { peers: ['n3'] } });
  const target = peerHandshakeRequestUrlPath({ from: 'n3', to: 'n1', ...run });
  const { send, socket } = await knock(n1, {
    target,
    proof: createTestAuthenticator('n3').prove({ method: 'GET', target }),
  });
  send(bytes);
  await retryUntilPassing(() => expect(socket.destroyed).toBe(true));
  expect(n1.logged.at(-1)?.reason).toMatch(/^the peer sent an? (unexpected )?frame of/);
  await n2.transport.request('n1', 16, textToBuffer('still there'), { timeoutMs: 20_000 });
  expect(n1.received).toEqual([]);
  expect(n1.defects).toEqual([]);
});

test('a second stream of a peer replaces its first', async () => {
  const n1 = await startPeerNode('n1', { peers: ['n2'] });
  const first = await knock(n1);
  const second = await knock(n1);
  await retryUntilPassing(() => expect(first.socket.destroyed).toBe(true));
  second.send(Buffer.concat(packFramesIntoBuffers([{ kind: 16, id: 0, body: textToBuffer('on the second') }])));
  await retryUntilPassing(() => expect(n1.received.map(({ text }) => text)).toEqual(['on the second']));
  second.socket.destroy();
});

test('a node that is removed from the peers is let go, and refused from then on', async () => {
  const { n1, n2 } = await startLinkedPair();
  await n1.transport.removePeer('n2');
  expect(n1.transport.linkState('n2')).toEqual({ kind: 'down', reason: 'no peer', isRefused: false });
  await retryUntilPassing(() => expect(n2.logged.at(-1)?.reason).toContain('403: n1 does not know a peer n2'));
  n1.transport.addPeer({ name: 'n2', url: n2.url });
  await untilLinkUp(n1, n2);
  await untilLinkUp(n2, n1);
});

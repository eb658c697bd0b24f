/** A node beside one of a release before the oldest peer. A small server gives the answers of that release. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { peerAuthProofHeader } from '../../src/core/runtime/peer-proof-headers.ts';
import { signPeerRequest } from '../../src/server/access/peer-proof.ts';
import { freePorts } from '../network/ports.ts';
import { openHarness } from './harness.ts';

const secret = 'the secret of the cluster';
const advice = /n2 runs a release before 0\.3\.0.* to 0\.3\.0 first.* Or stop all nodes/;

const harness = openHarness();
afterAll(() => harness.close());

async function startOldNode(): Promise<string> {
  const server = createServer(({ url }, response) => {
    if (url?.split('?')[0] === '/_cluster') response.end('{"node":"n2","role":"follower","nodes":[]}');
    else response.writeHead(404).end('{"error":"not_found","reason":"missing"}');
  });
  server.on('upgrade', (_request, socket) => {
    socket.on('error', () => socket.destroy());
    socket.end('HTTP/1.1 426 Upgrade Required\r\nUpgrade: tercet-peer/2, tercet-peer/1\r\n\r\n');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('the log, "tercet status" and the answers to the old node say how to upgrade it', async () => {
  const old = await startOldNode();
  const port = (await freePorts(1))[0]!;
  const peers = { n1: `http://127.0.0.1:${port}`, n2: old };
  const node = await harness.startNode({ port, peers, environment: { TERCET_SECRET: secret } });
  await expect.poll(() => node.output()).toMatch(advice);

  for (const url of [node.url, old]) {
    const status = harness.run(['status', '--url', url]);
    expect(await status.exited).toBe(1);
    expect(status.output()).toMatch(advice);
  }

  // That release copies multi-leader databases over HTTP, without a stream.
  const proof = signPeerRequest([secret], 'n2', { method: 'GET', target: '/_all_dbs' }, Date.now());
  const answer = await fetch(`${node.url}/_all_dbs`, { headers: { [peerAuthProofHeader]: proof } });
  expect([answer.status, await answer.text()]).toEqual([503, expect.stringMatching(advice)]);
});

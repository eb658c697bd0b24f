/** A node that is being stopped answers whatever still comes, and parts with its clients in words. */

import { once } from 'node:events';
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type FakeNode, startFakeNode } from '../conformance/fake-cluster.ts';
import { TestClock } from '../support/test-clock.ts';

let leaving: FakeNode;
let next: FakeNode;
const agents: Agent[] = [];

beforeEach(async () => {
  next = await startFakeNode('n2');
  leaving = await startFakeNode('n1', { peers: [{ name: 'n2', url: next.app.url }] });
  for (const { app, group } of [leaving, next]) {
    group.place = { kind: 'here' };
    expect((await app.request('PUT', '/ledger?strategy=single-leader')).status).toBe(201);
  }
});
afterEach(async () => {
  for (const agent of agents.splice(0)) agent.destroy();
  await leaving.app.close();
  await next.app.close();
  expect([...leaving.app.defects, ...next.app.defects]).toEqual([]);
});

/** Sends on a connection that it keeps. */
function client(): (method: string, path: string, body?: string) => Promise<[number, string | undefined, string]> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  agents.push(agent);
  return async (method, path, body) => {
    const asked = open(method, path, agent);
    asked.end(body);
    return answerTo(asked);
  };
}

function open(method: string, path: string, agent?: Agent): ClientRequest {
  const headers = { 'content-type': 'application/json' };
  return request(`${leaving.app.url}${path}`, { method, headers, ...(agent && { agent }) });
}

async function answerTo(asked: ClientRequest): Promise<[number, string | undefined, string]> {
  const [reply] = (await once(asked, 'response')) as [IncomingMessage];
  let text = '';
  for await (const chunk of reply.setEncoding('utf8')) text += chunk;
  return [reply.statusCode ?? 0, reply.headers.connection, text];
}

async function handOver(): Promise<void> {
  next.group.place = { kind: 'here' };
  leaving.group.lead({ kind: 'there', name: 'n2', url: next.app.url });
}

/** A promise, and what settles it. */
function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = () => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open };
}

it('answers requests on kept connections, and closes these with a refusal or once the port is closed', async () => {
  const clients = [client(), client()];
  for (const ask of clients) expect((await ask('GET', '/'))[1]).toBe('keep-alive');
  const mayGo = gate();
  const left = leaving.app.leave(() => mayGo.opened);
  const [status, connection, text] = await clients[0]!('GET', '/readyz');
  expect([status, connection]).toEqual([503, 'close']);
  expect(text).toContain('is being stopped');
  // A new connection could arrive just as the port closes.
  expect((await clients[1]!('PUT', '/ledger/a', '{}')).slice(0, 2)).toEqual([201, 'keep-alive']);
  mayGo.open();
  await expect.poll(() => leaving.app.isListening()).toBe(false);
  // Who was connected is still heard.
  expect((await clients[1]!('GET', '/ledger')).slice(0, 2)).toEqual([200, 'close']);
  await left;
});

it('keeps silent connections for as long as other clients still send', async () => {
  const clock = new TestClock();
  await leaving.app.close();
  leaving = await startFakeNode('n1', { clock });
  const clients = Array.from({ length: 12 }, client);
  for (const ask of clients) await ask('GET', '/');
  const left = leaving.app.leave(handOver);
  while (leaving.app.isListening()) await nextTick();
  for (const ask of clients) {
    for (let looks = 0; looks < 2; looks++) {
      clock.jump(50);
      await nextTick();
    }
    expect((await ask('GET', '/')).slice(0, 2)).toEqual([200, 'close']);
  }
  clock.jump(10_000);
  await left;
});

it('parts with clients that are silent', async () => {
  expect((await client()('GET', '/'))[0]).toBe(200);
  await leaving.app.leave(handOver);
  await expect(client()('GET', '/')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
});

it('answers on connections that it had not looked at yet when it closed its door', async () => {
  let answers: Promise<unknown[][]> | undefined;
  const left = leaving.app.leave(async () => {
    await handOver();
    answers = Promise.all(Array.from({ length: 20 }, () => client()('GET', '/readyz')));
    answers.catch(() => undefined); // Thrown below, where it is awaited.
    // The machine has taken the connection after a few ticks. The node sees it in its next turn.
    for (let tick = 0; tick < 10; tick += 1) await new Promise<void>((resolve) => process.nextTick(resolve));
  });
  await left;
  for (const answer of (await answers)!) expect(answer.slice(0, 2)).toEqual([503, 'close']);
});

it('ends feeds as if their time were over', async () => {
  const waiting = client()('GET', '/ledger/_changes?feed=longpoll&since=now&timeout=60000');
  const live = open('GET', '/ledger/_changes?feed=continuous&since=now&heartbeat=60000');
  live.end();
  const [reply] = (await once(live, 'response')) as [IncomingMessage];
  reply.setEncoding('utf8');
  const left = leaving.app.leave(handOver);
  expect(JSON.parse((await waiting)[2])).toMatchObject({ results: [], pending: 0 });
  let text = '';
  for await (const chunk of reply) text += chunk;
  expect(text).toContain('"last_seq":');
  await left;
});

it('finishes a long write that has begun before it hands over, and takes a later one to the next leader', async () => {
  const found = (node: FakeNode, id: string) => node.app.databases.get('ledger').read(id).kind;
  const begin = async (id: string) => {
    const heard = once(leaving.app.server, 'request');
    const asked = open('POST', '/ledger/_bulk_docs');
    asked.write(`{"docs":[{"_id":"${id}"}`);
    await heard;
    return asked;
  };
  const begun = await begin('begun');
  const left = leaving.app.leave(async () => {
    expect(found(leaving, 'begun')).toBe('found');
    await handOver();
  });
  const later = await begin('later');
  for (const asked of [begun, later]) {
    asked.end(']}');
    expect((await answerTo(asked))[0]).toBe(201);
  }
  await left;
  expect([found(leaving, 'later'), found(next, 'later')]).toEqual(['missing', 'found']);
});

/** The law: an answer that is not a node's is named as a proxy's, with its status and server, and never with its markup. */

import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import type { DocumentPushOffer } from '../../src/sdk/device/core/push-offers.ts';
import { PushOutbox } from '../../src/sdk/device/core/push-outbox.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { ignoreNotFound } from '../../src/tools/admin/database-requests.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';

const url = 'http://localhost';

describe.each([
  [200, 'the address'],
  [403, 'its routes and login'],
  [404, 'its routes'],
  [413, 'its limit on request bodies'],
  [502, 'that it reaches a node'],
  [504, 'its timeout'],
])('a page with status %d', (status, setting) => {
  const headers = { 'content-type': 'text/html', server: 'gate/1' };
  const fetch = async () => new Response('\n<h1>No</h1>', { status, headers });
  const named = new RegExp(`^[^<]*A proxy \\(gate/1\\) answered ${status} [^<]*${setting}[^<]*$`);

  it('names the proxy in the client', async () => {
    const notes = connect(url, { fetch, deadlineMs: 300 }).database('notes');
    const calls = [notes.get('a'), notes.put({ _id: 'a' }), notes.all()[Symbol.asyncIterator]().next()];
    await Promise.all(calls.map((call) => expect(call).rejects.toThrow(named)));
  });

  it('names the proxy on a device', async () => {
    const device = openDevice(url, { fetch, storage: memoryStorage() });
    onTestFinished(() => device.close());
    const notes = device.database('notes');
    await expect.poll(() => notes.sync.reason).toMatch(named);
  });

  it('names the proxy in a command, which does not take it for a missing database', async () => {
    await expect(ignoreNotFound(createRunningNodeClient(url, { fetch }).send('GET', '/notes'))).rejects.toThrow(named);
  });
});

it.each([
  ['no healthy upstream', 'unknown'],
  ['{"message":"Forbidden"}', 'unknown'],
  ['{"error":"Forbidden"}', 'Forbidden'],
])('the words of a proxy are quoted: %s', async (text, error) => {
  const tercet = connect(url, { fetch: async () => new Response(text, { status: 403 }) });
  await expect(tercet.info()).rejects.toMatchObject({ error, subcode: 'proxy', reason: expect.stringContaining(text) });
});

it("a node's refusal and an attachment that is a page are not a proxy's", async () => {
  const refusal = { error: 'too_large', reason: 'No.' };
  const refusing = connect(url, { fetch: async () => Response.json(refusal, { status: 413 }) });
  await expect(refusing.info()).rejects.toMatchObject({ ...refusal, subcode: undefined });
  const serving = connect(url, {
    fetch: async () => new Response('<p>', { headers: { 'content-type': 'text/html' } }),
  });
  expect(await (await serving.database('notes').attachment('a', 'page'))?.text()).toBe('<p>');
});

describe('the pause before a device sends a file again', () => {
  function fail(outbox: PushOutbox, ms: number, error: string, length: number): number {
    const offer = { id: error, revisions: [{ attachments: [{ length, revpos: 0 }] }] } as unknown as DocumentPushOffer;
    outbox.failed([offer], { error, reason: '' }, false);
    outbox.ended([offer], ms);
    return outbox.restEndMs - ms;
  }
  const longestPauseMs = (error: string, length: number, outbox = new PushOutbox()) =>
    Math.max(...Array.from({ length: 30 }, () => fail(outbox, outbox.restEndMs, error, length)));

  it('grows with its size only if a proxy has refused it', () => {
    const pauses = [longestPauseMs('proxy', 0), longestPauseMs('proxy', 1.6e6), longestPauseMs('NoAnswerError', 1.6e6)];
    expect(pauses).toEqual([5_000, 105_000, 5_000]);
  });

  it('does not hold up an edit that fails for another cause', () => {
    const outbox = new PushOutbox();
    const pauseMs = longestPauseMs('proxy', 100e6, outbox);
    expect(fail(outbox, outbox.restEndMs - pauseMs, 'NoAnswerError', 0)).toBe(5_000);
  });
});

import { afterEach, expect, test } from 'vitest';
import { closePeerNodes, startLinkedPair, textToBuffer } from '../../../test/support/peer-nodes.ts';
import { failure } from '../../core/errors/errors.ts';
import { PeerInbox, type PeerInboxRequestHandler } from './inbox.ts';
import { json } from './json-shapes.ts';
import { declarePeerRequest, sendPeerRequest, trySendPeerRequest } from './typed-requests.ts';

afterEach(closePeerNodes);

const timeoutMs = 20_000;
const shape = json.object({ ids: json.strings });
const message = declarePeerRequest('regionLacks', { request: shape, response: shape, timeoutMs });
type Ids = { readonly ids: readonly string[] };

function pairWith(handler: PeerInboxRequestHandler<Ids, Ids>, served = message) {
  const inbox = new PeerInbox('n2');
  inbox.handleRequest(served, handler);
  return startLinkedPair({ n2: { onRequest: inbox.onRequest } });
}

test('a handler and a sender get values, also with fields of a later release', async () => {
  const { n1, n2 } = await pairWith((from, request) => ({ ...request, ids: [from, ...request.ids] }));
  const request = { ids: ['a'], later: true };
  expect(await sendPeerRequest(n1.transport, 'n2', message, request)).toEqual({ ids: ['n1', 'a'], later: true });
  expect([...n1.defects, ...n2.defects]).toEqual([]);
});

test('a malformed request reaches no handler, and its receiver logs it', async () => {
  const { n1, n2 } = await pairWith(() => expect.unreachable());
  const reason = 'n1 sent a malformed request regionLacks: body.ids[1] is not a string';
  await expect(
    n1.transport.request('n2', message.kind, textToBuffer('{"ids":["a",null]}'), { timeoutMs }),
  ).rejects.toMatchObject({ delivery: 'not_delivered', message: `n2: ${reason}` });
  expect(n2.defects).toMatchObject([{ message: reason }]);
});

test('a malformed response counts as none, and its receiver logs it', async () => {
  const { n1 } = await startLinkedPair({ n2: { onRequest: () => textToBuffer('{"ids":7}') } });
  expect(await trySendPeerRequest(n1.transport, 'n2', message, { ids: [] })).toBeUndefined();
  const reason = 'n2 sent a malformed response to regionLacks: body.ids is not an array';
  expect(n1.defects).toMatchObject([{ delivery: 'unknown', message: reason }]);
});

test('a handler without a part in the matter refuses the request like an unknown one', async () => {
  const { n1, n2 } = await pairWith(() => undefined);
  await expect(sendPeerRequest(n1.transport, 'n2', message, { ids: [] })).rejects.toThrow(
    'does not know requests of kind',
  );
  expect(n2.defects).toEqual([]);
});

test.each([
  [{ ...message, isRepeatable: true }, 'refused'],
  [message, 'failed_there'],
] as const)('an operating error is a refusal only if the request may be repeated (%#)', async (served, kind) => {
  const { n1 } = await pairWith(() => Promise.reject(failure('no_leader')), served);
  await expect(sendPeerRequest(n1.transport, 'n2', message, { ids: [] })).rejects.toMatchObject({ kind });
});

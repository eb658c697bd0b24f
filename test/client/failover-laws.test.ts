/** The laws of failover: for the decision alone, and for whole calls of the client and the device at nodes that fail in any order. */

import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { connect, NoAnswerError, RequestError, TercetError } from '../../src/sdk/client/client.ts';
import { decideRetry, type RetryState } from '../../src/sdk/client/requests/failover.ts';
import { type Device, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { upTo } from './scene.ts';

const passing = [408, 429, 502, 503, 504];
const refusals = (statuses: readonly number[]) =>
  fc
    .constantFrom(...statuses)
    .map((status) => new RequestError(status, status === 404 ? 'not_found' : 'error', '', 'unknown'));
const transientFailures = fc.oneof(refusals(passing), fc.constantFrom(undefined, new TypeError(), new SyntaxError()));
const failures = fc.oneof(transientFailures, refusals([400, 401, 404, 409, 500, 507]));
const retryStates: fc.Arbitrary<RetryState> = fc.record(
  {
    write: fc.constantFrom('keyed', 'idempotent', 'once'),
    mayHaveArrived: fc.boolean(),
    knowsKeys: fc.boolean(),
    leftMs: fc.nat(2_000),
    rounds: fc.constantFrom(1 / 3, 2 / 3, 1, 2),
    hasBegun: fc.boolean(),
    retryAfterMs: fc.constantFrom(0, 1_000),
    pauseMs: fc.nat(1_000),
  },
  { requiredKeys: ['rounds', 'hasBegun', 'retryAfterMs', 'pauseMs'] },
);

describe('the step after a failure', () => {
  const holds = (law: (failure: unknown, retryState: RetryState) => boolean, kinds: fc.Arbitrary<unknown> = failures) =>
    fc.assert(fc.property(kinds, retryStates, law), { numRuns: 2_000 });

  it('never repeats a write that may have arrived, unless the repeat counts once', () =>
    holds((failure, retryState) => {
      const countsOnce = retryState.write === 'idempotent' || (retryState.write === 'keyed' && retryState.knowsKeys);
      return countsOnce || decideRetry(failure, { ...retryState, mayHaveArrived: true }) === 'give_up';
    }));

  it('never repeats a request that is itself at fault', () =>
    holds((failure, retryState) => decideRetry(failure, retryState) === 'give_up', refusals([400, 401, 404, 409])));

  it('goes without a pause only in the first round, and pauses only within the deadline', () =>
    holds((failure, retryState) => {
      const { leftMs = 0, pauseMs, rounds } = retryState;
      return { next_node: rounds < 1, retry: pauseMs < leftMs, give_up: true }[decideRetry(failure, retryState)];
    }));

  it('asks every node once, however long one of them wants the client to wait', () =>
    holds(
      (failure, retryState) =>
        decideRetry(failure, { ...retryState, write: 'idempotent', rounds: 1 / 2, hasBegun: false }) !== 'give_up',
      transientFailures,
    ));

  it('does not give up on passing trouble while a repeat is safe and there is time', () =>
    holds(
      (failure, retryState) =>
        decideRetry(failure, { ...retryState, write: 'idempotent', leftMs: 5_000 }) !== 'give_up',
      transientFailures,
    ));
});

/** What a node does with a request, and whether it has stored the write then. */
const fates = {
  unreachable: [false, () => Promise.reject(new TypeError('', { cause: { code: 'ECONNREFUSED' } }))],
  busy: [false, async () => Response.json({}, { status: 503, headers: { 'tercet-write': 'did_not_happen' } })],
  forbidden: [false, async () => Response.json({}, { status: 403 })],
  lost: [true, () => Promise.reject(new TypeError('lost'))],
  cut: [true, async () => new Response('{"id":')],
  unsure: [true, async () => Response.json({}, { status: 503, headers: { 'tercet-write': 'unknown' } })],
  broken: [true, async () => Response.json({}, { status: 500 })],
  stored: [true, async () => Response.json({ id: 'a' })],
} as const;
type Fate = keyof typeof fates;

const urlsOf = (count: number) => upTo(count).map((n) => `http://127.0.0.1:${n + 1}`);

async function withDevice<Result>(
  urls: string[],
  fetch: typeof globalThis.fetch,
  work: (device: Device) => Promise<Result>,
) {
  const device = openDevice(urls, { fetch, storage: memoryStorage() });
  return work(device).finally(() => device.close());
}

it.each<[string, string, (urls: string[], fetch: typeof globalThis.fetch) => Promise<unknown>]>([
  ['a keyed write', 'Tercet', (urls, fetch) => connect(urls, { fetch }).database('notes').add({})],
  ['a keyed write', 'Apache', (urls, fetch) => connect(urls, { fetch }).database('notes').add({})],
  ['a deletion of a database', 'Tercet', (urls, fetch) => connect(urls, { fetch }).deleteDatabase('notes')],
  [
    "a device's own request",
    'Tercet',
    (urls, fetch) => withDevice(urls, fetch, (device) => device.request('/notes', { method: 'POST' })),
  ],
])('%s at %s counts at most once, and its error tells the truth', async (_, vendor, write) => {
  const scripts = fc.array(fc.constantFrom(...(Object.keys(fates) as Fate[])), { maxLength: 6 });
  vi.useFakeTimers();
  const law = fc.property(fc.integer({ min: 1, max: 3 }), scripts, async (nodes, script) => {
    const writes = new Set<unknown>();
    let sent = 0;
    const outcome = write(urlsOf(nodes), async (_url, { headers, method = 'GET' } = {}) => {
      if (method === 'GET') return Response.json({ vendor: { name: vendor } });
      const [isStored, answer] = fates[script[sent++] ?? 'stored'];
      if (isStored) writes.add((vendor === 'Tercet' && new Headers(headers).get('idempotency-key')) || sent);
      return answer();
    }).then(
      () => undefined,
      (error) => error,
    );
    await vi.runAllTimersAsync();
    const error = await outcome;
    expect(writes.size).toBeLessThanOrEqual(1);
    if (error === undefined) return;
    expect(error).toBeInstanceOf(TercetError);
    expect(error.writeOutcome).toBe(writes.size === 0 ? 'did_not_happen' : 'unknown');
  });
  await fc.assert(law).finally(() => vi.useRealTimers());
});

describe("a device's own request", () => {
  const urls = urlsOf(2);
  /** Fails as a browser does, which gives no cause. */
  const reaching = (isUp: (url: string) => boolean) => async (url: unknown) => {
    if (!isUp(String(url))) throw new TypeError('Failed to fetch');
    return Response.json({ url }, { status: String(url).endsWith('/_session') ? 200 : 409 });
  };

  it.each(['GET', 'PUT'])('by %s reaches the second node while the first is down', (method) =>
    withDevice(
      urls,
      reaching((url) => url.startsWith(urls[1]!)),
      async (device) => {
        const answer = await device.request('/_users/ann', { method });
        expect([answer.status, await answer.json()]).toEqual([409, { url: `${urls[1]}/_users/ann` }]);
      },
    ),
  );

  it('fails with a NoAnswerError when all nodes are down', () =>
    withDevice(
      urls,
      reaching(() => false),
      (device) => expect(device.request('/_session')).rejects.toBeInstanceOf(NoAnswerError),
    ));
});

it('a device asks each node once, whatever is wrong with it, and then asks for the addresses again', async () => {
  const urls = urlsOf(3);
  const addresses = vi.fn(async () => urls);
  const answers = [{ status: 500 }, { status: 503, headers: { 'retry-after': '60' } }, { status: 507 }];
  const fetch = vi.fn(async (url: unknown) => Response.json({}, answers[urls.indexOf(new URL(String(url)).origin)]));
  const device = openDevice(addresses, { fetch, storage: memoryStorage() });
  for (const times of [1, 2]) {
    await expect(device.signIn('ann', 'secret')).rejects.toMatchObject({ status: 507 });
    expect([addresses.mock.calls.length, fetch.mock.calls.length]).toEqual([times, 3 * times]);
  }
  await device.close();
});

import { setMaxListeners } from 'node:events';
import { setImmediate as nextTick } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import { passingResponseError } from './error-responses.ts';
import { createRequestPacers, PassingRequestError, RequestRetrier } from './request-retrier.ts';

const refusal = (status: number, headers = {}) => passingResponseError({ status, headers, body: undefined }, 'GET', 0);

/** The replications of one node, in a time that passes in steps. */
function openRetriers() {
  const [clock, pacers, abort] = [new TestClock(), createRequestPacers(), new AbortController()];
  const request = { server: 'one', hasServerAnswered: true, isLongPoll: false, signal: abort.signal };
  setMaxListeners(0, abort.signal);
  const retrierOf = (mode: 'lasting' | 'awaited' | 'brief' = 'lasting') => new RequestRetrier({ clock, mode, pacers });
  async function finish<Result>(work: Promise<Result>, stepMs = 50): Promise<Result> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    for (await nextTick(); !isDone; await nextTick()) clock.jump(stepMs);
    return work;
  }
  /** The times of the tries of a request that meets these errors, and its own error. */
  async function triesOf(errors: readonly Error[], retrier = retrierOf(), options = {}) {
    const [times, begunAt] = [[] as number[], clock.monotonic()];
    const work = retrier.run({ ...request, ...options }, async () => {
      const error = errors[times.push(clock.monotonic() - begunAt) - 1];
      if (error !== undefined) throw error;
    });
    return {
      times,
      error: await finish(
        work.catch((error: unknown) => error),
        100,
      ),
    };
  }
  return { abort, clock, finish, request, retrierOf, triesOf };
}

const always = (error: Error) => Array<Error>(100).fill(error);

test('a failure that lasts ends the request after growing pauses', async () => {
  expect(await openRetriers().triesOf(always(refusal(502)))).toMatchObject({
    times: [0, 0, 100, 300, 700, 1_500, 3_100, 6_300],
    error: { fault: 'transient', message: 'GET was answered 502 by a proxy, not by the database' },
  });
});

test('a request does not wait for a server that has never answered, or for a node', async () => {
  const { retrierOf, triesOf } = openRetriers();
  expect((await triesOf(always(refusal(502)), retrierOf(), { hasServerAnswered: false })).times).toEqual([0, 0]);
  expect((await triesOf(always(refusal(502)), retrierOf('brief'))).times).toEqual([0, 0]);
  expect((await triesOf(always(refusal(503, { 'retry-after': '1' })), retrierOf('brief'))).times).toEqual([0]);
});

test('a silent server is tried twice', async () => {
  const silence = new PassingRequestError({ kind: 'silent', error: 'unreachable', reason: 'silent' });
  expect((await openRetriers().triesOf(always(silence))).times).toHaveLength(2);
});

test.each([
  [429, { 'retry-after': '7' }, 7_000],
  [503, { 'retry-after': '7' }, 7_000],
  [429, { 'retry-after': 'Tue, 01 Jan 2030 00:00:09 GMT', date: 'Tue, 01 Jan 2030 00:00:00 GMT' }, 9_000],
  [429, { 'retry-after': '1e30' }, 300_000],
  [429, { 'retry-after': 'soon' }, 100],
  [429, { 'retry-after': '-5' }, 100],
])('%i with %j is repeated after %i ms', async (status, headers, pauseMs) => {
  const error = refusal(status, headers);
  const { times } = await openRetriers().triesOf([error, error]);
  expect(times[2]! - times[1]!).toBe(pauseMs);
});

test('a pause holds the other replications of that server alone, shows at once when it is long, and ends with an abort', async () => {
  const { abort, request, retrierOf, triesOf } = openRetriers();
  const [one, other] = [retrierOf(), retrierOf()];
  const refused = one.run(request, () => Promise.reject(refusal(429, { 'retry-after': '60' })));
  await nextTick();
  const held = other.run(request, async () => 'sent');
  expect(await triesOf([], other, { server: 'another' })).toEqual({ times: [0], error: undefined });
  for (const { stalledBy } of [one, other]) expect(stalledBy?.reason).toContain('429 (Retry-After: 60)');
  abort.abort();
  await Promise.all([refused, held].map((work) => expect(work).rejects.toThrow('aborted')));
  expect(one.stalledBy).toBeUndefined();
});

test("a proxy's 503 is a limit while other requests pass, and a failure when none does", async () => {
  const { clock, finish, request, retrierOf, triesOf } = openRetriers();
  const retrier = retrierOf();
  let passedAt = Number.NEGATIVE_INFINITY;
  // As `limit_req` of nginx with `rate=5r/s` and no burst.
  async function serve() {
    await nextTick();
    if (clock.monotonic() - passedAt < 200) throw refusal(503);
    passedAt = clock.monotonic();
  }
  await finish(Promise.all(Array.from({ length: 30 }, () => retrier.run(request, serve))), 20);
  expect((await triesOf(always(refusal(503)), retrier)).times).toHaveLength(8);
});

describe.each([
  ['with', { 'retry-after': '1' }],
  ['without', {}],
])('a server that takes five requests a second, %s Retry-After,', (_, headers) => {
  test('is shared fairly by two replications, is rarely refused, and gets full speed again when the limit goes', async () => {
    const { clock, finish, request, retrierOf } = openRetriers();
    let [limit, refused, passedAt] = [5, 0, [] as number[]];
    async function serve() {
      await nextTick();
      passedAt = passedAt.filter((at) => at > clock.monotonic() - 1_000);
      if (passedAt.length < limit) return void passedAt.push(clock.monotonic());
      refused += 1;
      throw refusal(429, headers);
    }
    async function send(retrier: RequestRetrier, count: number) {
      for (let sent = 0; sent < count; sent++) {
        await retrier.run(request, serve);
        expect(retrier.stalledBy).toBeUndefined();
      }
      return clock.monotonic();
    }
    const retriers = [retrierOf(), retrierOf()];
    const ends = await finish(Promise.all(Array.from({ length: 10 }, (_, at) => send(retriers[at % 2]!, 20))), 20);
    // The limit itself needs 40 seconds.
    expect(Math.max(...ends)).toBeLessThan(80_000);
    expect(Math.min(...ends)).toBeGreaterThan(0.7 * Math.max(...ends));
    expect(refused).toBeLessThan(50);

    limit = Number.POSITIVE_INFINITY;
    await finish(send(retriers[0]!, 2_100), 2);
    let started = 0;
    await Promise.all(Array.from({ length: 10 }, () => retriers[1]!.run(request, async () => started++)));
    expect(started).toBe(10);
  });
});

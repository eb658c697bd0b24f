/**
 * Has the store rewrite key ranges in the background, so that deleted values leave its files. Compactions and sweeps ask
 * for it. A rewrite costs LevelDB several files however small the range is. So requests gather for a moment, ranges that
 * lie close together become one, and rewriting gets a tenth of the time. Requests are stored, so they outlive a restart.
 */

import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import { reclaimRequestKey, reclaimRequestKeyRange } from '../../store/keys.ts';
import type { StoreKeyRange, StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { decodeJsonRecord, putJsonRecordOperation } from './records.ts';

type ReclaimerContext = Pick<ServerDatabaseContext, 'clock' | 'onBackgroundFailure' | 'random' | 'store'>;

interface Span extends StoreKeyRange {
  /** The keys of the requests that the span fulfils. */
  readonly requests: Uint8Array[];
}

/** About what LevelDB rewrites for the smallest range. */
export const rewriteBytesMin = 8_000_000;
const gatherMs = 1_000;
const requestsPerRun = 20_000;
const restPerWork = 9;
/** A rewrite may have been slow only because the disk stalled. */
const restMsMax = 60_000;

export class RangeReclaimer extends BackgroundTask {
  readonly #context: ReclaimerContext;
  #isStarted = false;

  constructor(context: ReclaimerContext) {
    super({
      clock: context.clock,
      run: () => this.#rewrite(),
      onFailure: (cause) => context.onBackgroundFailure('giving space back', cause),
      backoff: { firstMs: 10_000, maxMs: 600_000, holdsWakes: true },
    });
    this.#context = context;
  }

  override start(): void {
    this.#isStarted = true;
    this.wake();
  }

  /** Resolves once the request is durable. @param deletions operations that become durable in the same commit */
  async reclaimLater(ranges: readonly StoreKeyRange[], deletions: readonly StoreOperation[] = []): Promise<void> {
    const { random, store } = this.#context;
    const requests = ranges.map(({ from, to }) =>
      putJsonRecordOperation(
        reclaimRequestKey(random.hex(8)),
        [from, to].map((key) => Buffer.from(key).toString('hex')),
      ),
    );
    if (deletions.length + requests.length > 0) await store.commit([...deletions, ...requests]);
    if (this.#isStarted && requests.length > 0) this.wake();
  }

  async #rewrite(): Promise<'at_once' | undefined> {
    const { clock, store } = this.#context;
    if ((await this.#requests(1)).length === 0) return undefined;
    await this.pause(gatherMs);
    if (this.isClosed) return undefined;
    for (const { requests, ...range } of await this.#join(await this.#requests(requestsPerRun))) {
      if (this.isClosed) return undefined;
      const beganAtMs = clock.monotonic();
      await store.reclaim(range);
      await store.commit(requests.map((key) => ({ kind: 'delete', key })));
      await this.pause(Math.min((clock.monotonic() - beganAtMs) * restPerWork, restMsMax));
    }
    return 'at_once';
  }

  async #requests(limit: number): Promise<Span[]> {
    const { store } = this.#context;
    const spans: Span[] = [];
    const lost: StoreOperation[] = [];
    const onLost = ({ key }: { readonly key: Uint8Array }) => lost.push({ kind: 'delete', key });
    for await (const entries of store.scan(reclaimRequestKeyRange, { limit, onLost })) {
      for (const { key, value } of entries) {
        const [from, to] = decodeJsonRecord<[string, string]>(value);
        spans.push({ from: Buffer.from(from, 'hex'), to: Buffer.from(to, 'hex'), requests: [key] });
      }
    }
    if (lost.length === 0) return spans;
    await store.commit(lost);
    return this.#requests(limit);
  }

  async #join(spans: Span[]): Promise<readonly Span[]> {
    const joined: Span[] = [];
    for (const span of spans.sort((a, b) => Buffer.compare(a.from, b.from))) {
      const last = joined.at(-1);
      if (last === undefined || (await this.#bytesBetween(last, span)) > rewriteBytesMin) joined.push(span);
      else {
        last.requests.push(...span.requests);
        if (Buffer.compare(span.to, last.to) > 0) joined[joined.length - 1] = { ...last, to: span.to };
      }
    }
    return joined;
  }

  async #bytesBetween(first: StoreKeyRange, second: StoreKeyRange): Promise<number> {
    const gap = { from: first.to, to: second.from };
    return Buffer.compare(gap.from, gap.to) < 0 ? this.#context.store.approximateBytes(gap) : 0;
  }
}

/**
 * Caches and renews the public keys (JWKS) of one identity provider. JwtVerifier checks bearer tokens with them.
 *
 * 1. The node fetches the set at its start and every five minutes, so a withdrawn key stops counting.
 * 2. A token with an unknown key or a wrong signature causes a fetch, at most one in ten seconds. So invented keys cannot flood the provider.
 * 3. The node calls a key foreign only if a fetch that began for this key did not bring it. Any other fetch may be older than the key.
 * 4. A failed fetch leaves the last set in use for a day.
 */

import { failure, type TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { IdentityProviderState } from '../../replication/services/node-services.ts';
import type { IdentityProvider } from './identity-providers.ts';
import { downloadJwks, type ParsedJwks } from './jwks.ts';

const renewalMs = 5 * 60_000;
const afterFailureMs = 30_000;
const pauseMs = 10_000;
const fetchMsMax = 5_000;
const setAgeMsMax = 24 * 60 * 60_000;

export interface JwksCacheContext {
  readonly clock: Clock;
  readonly fetch: typeof fetch;
  readonly log: Logger;
}

export class JwksCache extends BackgroundTask {
  readonly #provider: Pick<IdentityProvider, 'keys' | 'label'>;
  readonly #context: JwksCacheContext;
  /** The last set that came, with the monotonic time of its arrival, and the provider's time then. */
  #last: { readonly set: ParsedJwks; readonly atMs: number; readonly dateMs: number } | undefined;
  /** Why the last fetch failed. */
  #lastFailure: string | undefined;
  /** The last fetch of rule 2. */
  #lastKeySearch: { readonly keyId: unknown; readonly atMs: number } | undefined;

  constructor(provider: Pick<IdentityProvider, 'keys' | 'label'>, context: JwksCacheContext) {
    super({
      clock: context.clock,
      run: () => this.#renew(),
      onFailure: (error) => this.#recordFailure(error as Error),
      pace: { afterMs: renewalMs },
      backoff: { firstMs: afterFailureMs },
    });
    this.#provider = provider;
    this.#context = context;
  }

  /** The node does not wait for the provider: it serves passwords meanwhile. */
  override start(): void {
    if (!('finderFor' in this.#provider.keys)) this.wake();
  }

  /** The same object for as long as the keys stay the same. Undefined without a set, and when the last one is too old. */
  get current(): ParsedJwks | undefined {
    const { keys } = this.#provider;
    if ('finderFor' in keys) return keys;
    return this.#ageMs() < setAgeMsMax ? this.#last?.set : undefined;
  }

  /** How far this node's clock is ahead of the provider's. NaN if the provider has not told its time. */
  get clockAheadMs(): number {
    return this.#context.clock.now() - ((this.#last?.dateMs ?? Number.NaN) + this.#ageMs());
  }

  state(): IdentityProviderState {
    return { label: this.#provider.label, hasKeys: this.current !== undefined, lastFailure: this.#lastFailure };
  }

  /**
   * The set that has the key of a token. Undefined: the provider has no such key.
   * @throws TercetError `service_unavailable` when this node cannot tell
   */
  async findSetWithKey(keyId: unknown, hasKey: (set: ParsedJwks) => Promise<boolean>): Promise<ParsedJwks | undefined> {
    const findInCurrent = async () => {
      const set = this.current;
      return set !== undefined && (await hasKey(set)) ? set : undefined;
    };
    const known = await findInCurrent();
    if (known !== undefined || 'finderFor' in this.#provider.keys) return known;
    await this.idle();
    const arrived = await findInCurrent();
    if (arrived !== undefined) return arrived;
    if (this.#pauseLeftMs() <= 0) {
      this.#lastKeySearch = { keyId, atMs: this.#context.clock.monotonic() };
      this.wake();
    }
    await this.idle();
    const found = await findInCurrent();
    const isForeign =
      this.#lastFailure === undefined && this.current !== undefined && this.#lastKeySearch?.keyId === keyId;
    if (found !== undefined || isForeign) return found;
    throw this.#unavailableError();
  }

  #unavailableError(): TercetError {
    const { label } = this.#provider;
    const reason =
      this.#lastFailure === undefined
        ? `This node does not know the token's key yet, and has just asked the provider ${label} for its keys.`
        : `This node cannot check the token, because it cannot get the keys of the provider ${label}.`;
    const retryAfterSeconds = Math.max(1, Math.ceil(this.#pauseLeftMs() / 1_000));
    return failure('service_unavailable', reason, { retryAfterSeconds });
  }

  #pauseLeftMs(): number {
    return (this.#lastKeySearch?.atMs ?? -Infinity) + pauseMs - this.#context.clock.monotonic();
  }

  #ageMs(): number {
    return this.#context.clock.monotonic() - (this.#last?.atMs ?? -Infinity);
  }

  async #renew(): Promise<void> {
    const { keys, label } = this.#provider;
    if ('finderFor' in keys) return;
    const { clock, fetch, log } = this.#context;
    const deadline = new AbortController();
    const stopTimer = clock.after(fetchMsMax, () => deadline.abort());
    const signal = AbortSignal.any([deadline.signal, this.signal]);
    try {
      const { dateMs, set } = await downloadJwks(keys, { fetch, signal });
      const before = this.#last?.set;
      this.#last = { set: before?.text === set.text ? before : set, atMs: clock.monotonic(), dateMs };
      if (this.#lastFailure !== undefined) log.info({ provider: label }, 'the provider sends its keys again');
      this.#lastFailure = undefined;
    } catch (error) {
      throw signal.aborted ? new Error(`no answer within ${fetchMsMax / 1_000} s`) : error;
    } finally {
      stopTimer();
    }
  }

  #recordFailure(error: Error): void {
    const { message: reason } = error.cause instanceof Error ? error.cause : error;
    if (reason !== this.#lastFailure && !this.isClosed)
      this.#context.log.warn({ provider: this.#provider.label, reason }, 'cannot get the keys of an identity provider');
    this.#lastFailure = reason;
  }
}

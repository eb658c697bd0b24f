/**
 * Checks the tokens (JWT) of identity providers. The node stores nothing about their people, so it needs no other node for that.
 *
 * 1. 401 says that the token is bad, and 503 that this node cannot tell. PouchDB ends a sync for good at 401, and repeats it at 503.
 * 2. Only the keys of the provider's set count. Keys and addresses within a token are ignored.
 * 3. The node checks a signature once, and remembers the token's digest together with the set. A changed set ends that memory.
 */

import { hash } from 'node:crypto';
import { JOSEError, JWKSMultipleMatchingKeys, JWKSNoMatchingKey } from 'jose/errors';
import { compactVerify } from 'jose/jws/compact/verify';
import { limits } from '../config/config.ts';
import { BoundedMap } from '../runtime/bounded-map.ts';
import type { Clock } from '../runtime/ports.ts';
import type { Principal, ProviderState } from '../services/services.ts';
import type { KeySet } from './key-sets.ts';
import { ProviderKeys, type ProviderKeysContext } from './provider-keys.ts';
import type { Provider } from './provider-options.ts';
import { boundedSlowWork } from './slow-work.ts';
import {
  algorithms,
  badToken,
  type Claimed,
  claimedBy,
  decodeToken,
  requireInTime,
  shownClaim,
} from './token-claims.ts';

const rememberedMax = 20_000;

interface Checked extends Claimed {
  readonly keys: ProviderKeys;
  readonly set: KeySet;
}

export class ProviderTokens {
  readonly hasPlainNames: boolean;
  readonly #clock: Clock;
  readonly #byIssuer: ReadonlyMap<unknown, { readonly provider: Provider; readonly keys: ProviderKeys }>;
  /** By the token's digest. */
  readonly #checked = new BoundedMap<string, Checked>(rememberedMax);
  /** An app sends many requests at once with its new token. */
  readonly #checking = new Map<string, Promise<Principal>>();
  /** A signature takes a thread of the pool that the store needs too. */
  readonly #slowWork = boundedSlowWork({
    runningMax: 1,
    waitingMax: 2 * limits.tokensWaitingMax,
    waitingPerAskerMax: limits.tokensWaitingMax,
    limit: 'tokensWaitingMax',
  });

  constructor(providers: readonly Provider[], context: ProviderKeysContext) {
    this.hasPlainNames = providers.some(({ hasPlainNames }) => hasPlainNames);
    this.#clock = context.clock;
    this.#byIssuer = new Map(
      providers.map((provider) => [provider.issuer, { provider, keys: new ProviderKeys(provider, context) }]),
    );
  }

  start(): void {
    for (const { keys } of this.#byIssuer.values()) keys.start();
  }

  async close(): Promise<void> {
    for (const { keys } of this.#byIssuer.values()) await keys.close();
  }

  states(): readonly ProviderState[] {
    return [...this.#byIssuer.values()].map(({ keys }) => keys.state());
  }

  /**
   * Answers without a promise for a token that it knows.
   * @throws TercetError `unauthorized`, `service_unavailable`, `too_many_requests`
   */
  check(token: string, address: string): Promise<Principal> | Principal {
    const digest = hash('sha256', token, 'base64');
    const known = this.#checked.get(digest);
    if (known !== undefined && known.set === known.keys.current) {
      requireInTime(known, this.#clock.now(), known.keys);
      return known.principal;
    }
    const checking =
      this.#checking.get(digest) ?? this.#verify(token, digest, address).finally(() => this.#checking.delete(digest));
    this.#checking.set(digest, checking);
    return checking;
  }

  /** The claims come first, so that a token that is wrong anyway costs no signature and no fetch. */
  async #verify(token: string, digest: string, address: string): Promise<Principal> {
    const { claims, header } = decodeToken(token);
    const issuer = this.#byIssuer.get(claims.iss);
    if (issuer === undefined)
      throw badToken(`its "iss" is ${shownClaim(claims.iss)}, the issuer of no provider of this node`);
    const { keys, provider } = issuer;
    const claimed = claimedBy(claims, provider);
    requireInTime(claimed, this.#clock.now(), keys);
    const hasKey = ({ find }: KeySet) => find(header).then(() => true, unlessNoKey);
    const named = await keys.setWith(header.kid, hasKey);
    if (named === undefined) throw badToken(`its "kid" and "alg" fit no key of the provider ${provider.label}`);
    const hasSigned = ({ find }: KeySet) =>
      this.#slowWork.run({ kind: 'stranger', who: address }, () =>
        compactVerify(token, find, { algorithms }).then(() => true, unlessWrong),
      );
    // A provider may change a key and keep its `kid`. Then only the token itself tells which key is sought.
    const set = (await hasSigned(named))
      ? named
      : await keys.setWith(digest, async (other) => other !== named && hasSigned(other));
    if (set === undefined) throw badToken('its signature is wrong');
    this.#checked.set(digest, { ...claimed, keys, set });
    return claimed.principal;
  }
}

function unlessWrong(error: unknown): false {
  if (error instanceof JOSEError) return false;
  throw error;
}

function unlessNoKey(error: unknown): false {
  if (error instanceof JWKSNoMatchingKey) return false;
  throw error instanceof JWKSMultipleMatchingKeys ? badToken('its "kid" must name one key of the provider') : error;
}

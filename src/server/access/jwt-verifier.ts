/**
 * Verifies the bearer tokens (JWT) of identity providers when authentication.ts authenticates an HTTP request. The node
 * stores nothing about the people of a provider, so it needs no other node for that.
 *
 * 1. 401 says that the token is bad, and 503 that this node cannot tell. PouchDB ends a sync for good at 401, and repeats it at 503.
 * 2. Only the keys of the provider's set count. Keys and addresses within a token are ignored.
 * 3. The node checks a signature once, and remembers the token's digest together with the set. A changed set ends that memory.
 */

import { hash } from 'node:crypto';
import { JOSEError, JWKSMultipleMatchingKeys, JWKSNoMatchingKey } from 'jose/errors';
import { compactVerify } from 'jose/jws/compact/verify';
import { limits } from '../../core/config/config.ts';
import { BoundedMap } from '../../core/runtime/bounded-map.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { IdentityProviderState, Principal } from '../../replication/services/node-services.ts';
import { createAuthWorkQueue } from './auth-work-queue.ts';
import type { IdentityProvider } from './identity-providers.ts';
import type { ParsedJwks } from './jwks.ts';
import { JwksCache, type JwksCacheContext } from './jwks-cache.ts';
import {
  allowedJwtAlgorithms,
  checkJwtLifetime,
  decodeUnverifiedJwt,
  formatJwtClaim,
  identityFromJwtClaims,
  invalidTokenError,
  type JwtIdentity,
  type TokenLimits,
} from './jwt-claims.ts';

/** With the default limit on roles. A higher limit lowers the number, so that the memory stays bounded. */
const rememberedMax = 20_000;

interface VerifiedToken extends JwtIdentity {
  readonly keys: JwksCache;
  readonly set: ParsedJwks;
}

export class JwtVerifier {
  readonly hasPlainNames: boolean;
  readonly #clock: Clock;
  readonly #limits: TokenLimits;
  readonly #keyCaches: readonly JwksCache[];
  readonly #byIssuer: ReadonlyMap<unknown, { readonly provider: IdentityProvider; readonly keys: JwksCache }>;
  /** By the token's digest. */
  readonly #verified: BoundedMap<string, VerifiedToken>;
  /** An app sends many requests at once with its new token. */
  readonly #verifying = new Map<string, Promise<Principal>>();
  /** A signature takes a thread of the pool that the store needs too. */
  readonly #authWork = createAuthWorkQueue({
    runningMax: 1,
    waitingMax: 2 * limits.tokensWaitingMax,
    waitingPerRequesterMax: limits.tokensWaitingMax,
    limit: 'tokensWaitingMax',
  });

  constructor(providers: readonly IdentityProvider[], tokenLimits: TokenLimits, context: JwksCacheContext) {
    this.hasPlainNames = providers.some(({ hasPlainNames }) => hasPlainNames);
    this.#clock = context.clock;
    this.#limits = tokenLimits;
    const entries = providers.map((provider) => ({ provider, keys: new JwksCache(provider, context) }));
    this.#keyCaches = entries.map(({ keys }) => keys);
    this.#byIssuer = new Map(entries.flatMap((entry) => entry.provider.issuers.map((issuer) => [issuer, entry])));
    this.#verified = new BoundedMap(
      rememberedMax * Math.min(1, limits.tokenRolesBytesMax / tokenLimits.tokenRolesBytesMax),
    );
  }

  start(): void {
    for (const keys of this.#keyCaches) keys.start();
  }

  async close(): Promise<void> {
    for (const keys of this.#keyCaches) await keys.close();
  }

  states(): readonly IdentityProviderState[] {
    return this.#keyCaches.map((keys) => keys.state());
  }

  /**
   * Answers without a promise for a token that it knows.
   * @throws TercetError `unauthorized`, `service_unavailable`, `too_many_requests`
   */
  check(token: string, address: string): Promise<Principal> | Principal {
    const digest = hash('sha256', token, 'base64');
    const known = this.#verified.get(digest);
    if (known !== undefined && known.set === known.keys.current) {
      checkJwtLifetime(known, this.#clock.now(), known.keys, this.#limits);
      return known.principal;
    }
    const verifying =
      this.#verifying.get(digest) ?? this.#verify(token, digest, address).finally(() => this.#verifying.delete(digest));
    this.#verifying.set(digest, verifying);
    return verifying;
  }

  /** The claims come first, so that a token that is wrong anyway costs no signature and no fetch. */
  async #verify(token: string, digest: string, address: string): Promise<Principal> {
    const { claims, header } = decodeUnverifiedJwt(token, this.#limits);
    const issuer = this.#byIssuer.get(claims.iss);
    if (issuer === undefined)
      throw invalidTokenError(`its "iss" is ${formatJwtClaim(claims.iss)}, the issuer of no provider of this node`);
    const { keys, provider } = issuer;
    const identity = identityFromJwtClaims(claims, provider, this.#limits);
    checkJwtLifetime(identity, this.#clock.now(), keys, this.#limits);
    const finderIn = (set: ParsedJwks) => set.finderFor(provider.hasIssuerList ? (claims.iss as string) : undefined);
    const hasKey = (set: ParsedJwks) => finderIn(set)(header).then(() => true, falseIfNoKey);
    const named = await keys.findSetWithKey(header.kid, hasKey);
    if (named === undefined)
      throw invalidTokenError(`its "kid" and "alg" fit no key of the provider ${provider.label}`);
    const hasSigned = (set: ParsedJwks) =>
      this.#authWork.run({ kind: 'stranger', who: address }, () =>
        compactVerify(token, finderIn(set), { algorithms: allowedJwtAlgorithms }).then(() => true, falseIfInvalid),
      );
    // A provider may change a key and keep its `kid`. Then only the token itself tells which key is sought.
    const set = (await hasSigned(named))
      ? named
      : await keys.findSetWithKey(digest, async (other) => other !== named && hasSigned(other));
    if (set === undefined) throw invalidTokenError('its signature is wrong');
    this.#verified.set(digest, { ...identity, keys, set });
    return identity.principal;
  }
}

function falseIfInvalid(error: unknown): false {
  if (error instanceof JOSEError) return false;
  throw error;
}

function falseIfNoKey(error: unknown): false {
  if (error instanceof JWKSNoMatchingKey) return false;
  throw error instanceof JWKSMultipleMatchingKeys
    ? invalidTokenError('its "kid" must name one key of the provider')
    : error;
}

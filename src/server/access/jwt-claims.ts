/**
 * Validates the claims of a JWT, and derives the user's name, roles and expiry from them. JwtVerifier calls it, and
 * checks the signature itself. An error names the claim that is wrong, and never quotes the token.
 */

import type { JWSHeaderParameters } from 'jose';
import { decodeProtectedHeader } from 'jose/decode/protected_header';
import { decodeJwt } from 'jose/jwt/decode';
import { type AdjustableLimits, limits, tokenRolesBytesHardMax } from '../../core/config/config.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { failure, type TercetError } from '../../core/errors/errors.ts';
import type { Principal } from '../../replication/services/node-services.ts';
import type { IdentityProvider, JwtClaimPointer } from './identity-providers.ts';
import { meetsClaimCondition } from './required-claims.ts';
import { isGrantableRole } from './user-documents.ts';

/** With a shared secret, everybody who can check a token could make one. */
export const allowedJwtAlgorithms = [
  ...['RS', 'PS', 'ES'].flatMap((kind) => [256, 384, 512].map((bits) => `${kind}${bits}`)),
  'EdDSA',
  'Ed25519',
];

const toleranceMs = 60_000;
const claimTextLengthMax = 120;

export type TokenLimits = Pick<AdjustableLimits, 'tokenBytesMax' | 'tokenLifeMsMax' | 'tokenRolesBytesMax'>;

export interface JwtIdentity {
  readonly principal: Principal & { readonly name: string; readonly untilMs: number };
  /** The time before which the token cannot exist. */
  readonly fromMs: number;
}

export function invalidTokenError(reason: string): TercetError {
  return failure('unauthorized', `The token is not valid: ${reason}.`, { subcode: 'invalid_token' });
}

/** For the answer to the token's sender. Anybody can send a claim of any length. */
export function formatJwtClaim(value: unknown): string {
  const text = JSON.stringify(value) ?? 'missing';
  return text.length > claimTextLengthMax ? `${text.slice(0, claimTextLengthMax).toWellFormed()}…` : text;
}

/** @throws TercetError `unauthorized` */
export function decodeUnverifiedJwt(
  token: string,
  { tokenBytesMax }: TokenLimits,
): { header: JWSHeaderParameters; claims: JsonObject } {
  if (token.length > tokenBytesMax)
    throw invalidTokenError(`it has ${token.length} bytes, more than ${tokenBytesMax} (raise tokenBytesMax)`);
  const parts = partsOf(token);
  if (!allowedJwtAlgorithms.includes(parts.header.alg ?? ''))
    throw invalidTokenError(`its "alg" must be one of ${allowedJwtAlgorithms.join(', ')}`);
  if (parts.header.crit !== undefined) throw invalidTokenError('its "crit" asks for an extension');
  return parts;
}

function partsOf(token: string) {
  try {
    return { header: decodeProtectedHeader(token), claims: decodeJwt(token) };
  } catch {
    throw invalidTokenError('it is no signed JWT. Some providers give a JWT only when the app names an audience');
  }
}

/** @throws TercetError `unauthorized` */
export function identityFromJwtClaims(
  claims: JsonObject,
  provider: IdentityProvider,
  tokenLimits: TokenLimits,
): JwtIdentity {
  const party = ['aud', 'azp', 'client_id'].find((name) => claims[name] !== undefined) ?? 'aud';
  if (![claims[party]].flat().some((each) => provider.audience.includes(each as string)))
    throw invalidTokenError(
      `its "${party}" is ${formatJwtClaim(claims[party])}, and names no audience of the provider ${provider.label}`,
    );
  checkRequiredClaims(claims, provider);
  const timeMs = (name: string, fallback?: number): number => {
    const seconds = claims[name] ?? fallback;
    if (typeof seconds !== 'number') throw invalidTokenError(`its "${name}" must be a time in seconds`);
    return seconds * 1_000;
  };
  const [name, roles] = [nameOf(claims, provider), rolesOf(claims, provider, tokenLimits)];
  return {
    principal: createJwtPrincipal(name, roles, timeMs('exp')),
    fromMs: Math.max(timeMs('nbf', 0), timeMs('iat', 0)),
  };
}

export function createJwtPrincipal(name: string, roles: readonly string[], untilMs: number): JwtIdentity['principal'] {
  return { name, roles, isAdmin: false, isPeer: false, by: 'token', untilMs };
}

/**
 * A client gives up after a 401. So a node whose own clock may be the cause answers 503, and the client asks another node.
 * @throws TercetError `unauthorized`, `service_unavailable`
 */
export function checkJwtLifetime(
  { fromMs, principal: { untilMs } }: JwtIdentity,
  nowMs: number,
  provider: { readonly clockAheadMs: number },
  { tokenLifeMsMax }: TokenLimits,
): void {
  if (fromMs > nowMs + toleranceMs)
    throw failure('service_unavailable', 'By the clock of this node, the token\'s "nbf" or "iat" is in the future.');
  const faultAt = (atMs: number): string | undefined => {
    if (atMs >= untilMs + toleranceMs) return 'its "exp" has passed';
    return untilMs > atMs + tokenLifeMsMax + toleranceMs
      ? `its "exp" is more than ${tokenLifeMsMax} ms ahead (raise tokenLifeMsMax)`
      : undefined;
  };
  const fault = faultAt(nowMs);
  if (fault === undefined) return;
  const { clockAheadMs } = provider;
  const isClockOff = Math.abs(clockAheadMs) > toleranceMs;
  if (!isClockOff || faultAt(nowMs - clockAheadMs) !== undefined) throw invalidTokenError(fault);
  const seconds = Math.round(Math.abs(clockAheadMs) / 1_000);
  throw failure(
    'service_unavailable',
    `The clocks of this node and the provider differ by ${seconds} s: set them (NTP).`,
  );
}

function checkRequiredClaims(claims: JsonObject, { label, requiredClaims }: IdentityProvider): void {
  for (const required of requiredClaims) {
    const value = valueAt(claims, required);
    if (!meetsClaimCondition(required.pointer, value, required))
      throw invalidTokenError(
        `its ${required.pointer} is ${formatJwtClaim(value)}, which "claims" of the provider ${label} does not allow`,
      );
  }
}

function nameOf(claims: JsonObject, { hasPlainNames, label, name: claim }: IdentityProvider): string {
  const subject = valueAt(claims, claim);
  // Two names with different halves of characters would have the same bytes, and so the same private database.
  if (typeof subject !== 'string' || !/^[^\p{Cc}\p{Cs}]+$/u.test(subject))
    throw invalidTokenError(`its ${claim.pointer} must be a text without control characters`);
  if (hasPlainNames && subject.includes(':')) throw invalidTokenError(`its ${claim.pointer} has a colon`);
  const name = hasPlainNames ? subject : `${label}:${subject}`;
  if (Buffer.byteLength(name) > limits.tokenNameBytesMax)
    throw invalidTokenError(
      `its ${claim.pointer} gives a name of more than ${limits.tokenNameBytesMax} bytes (tokenNameBytesMax)`,
    );
  return name;
}

function rolesOf(
  claims: JsonObject,
  { roles: claim }: IdentityProvider,
  { tokenRolesBytesMax }: TokenLimits,
): readonly string[] {
  if (claim === undefined) return [];
  const given = [valueAt(claims, claim) ?? []].flat();
  if (!given.every((role) => typeof role === 'string'))
    throw invalidTokenError(`its ${claim.pointer} must be a text or a list of texts`);
  const roles = given.filter(isGrantableRole);
  const bytes = Buffer.byteLength(JSON.stringify(roles));
  const advice = bytes > tokenRolesBytesHardMax ? 'let the provider send fewer roles' : 'raise tokenRolesBytesMax';
  if (bytes > tokenRolesBytesMax)
    throw invalidTokenError(`its ${claim.pointer} has ${bytes} bytes, more than ${tokenRolesBytesMax} (${advice})`);
  return roles;
}

function valueAt(claims: JsonObject, { steps }: JwtClaimPointer): unknown {
  return steps.reduce<unknown>(
    (value, step) =>
      typeof value === 'object' && value !== null && Object.hasOwn(value, step)
        ? (value as JsonObject)[step]
        : undefined,
    claims,
  );
}

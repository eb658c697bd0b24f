/**
 * Formats and parses `Tercet-On-Behalf-Of`, by which a node that forwards a request, a write or a live edit names the
 * user whom it has authenticated. The receiving node ignores the header unless a peer's proof covers it.
 */

import type { Principal } from '../../replication/services/node-services.ts';

export const onBehalfOfHeader = 'tercet-on-behalf-of';

const authMethods: Readonly<Record<Exclude<Principal['by'], 'token'>, true>> = {
  'admin-party': true,
  anonymous: true,
  basic: true,
  cookie: true,
  peer: true,
};

/** A few principals make most requests, so their headers are kept. */
const formatted = new WeakMap<Principal, string>();

/** The text has only characters that are safe in a header, whatever names and roles hold. */
export function formatOnBehalfOfHeader(principal: Principal): string {
  const known = formatted.get(principal);
  if (known !== undefined) return known;
  const { name, roles, isAdmin, isPeer, untilMs, address } = principal;
  // Earlier releases refuse an authentication method that they do not know. `untilMs` tells the others that it was a token.
  const by = principal.by === 'token' ? 'basic' : principal.by;
  const text = Buffer.from(JSON.stringify({ name, roles, isAdmin, isPeer, by, untilMs, address })).toString(
    'base64url',
  );
  formatted.set(principal, text);
  return text;
}

/** Undefined for a text that no node would write. */
export function parseOnBehalfOfHeader(text: string): Principal | undefined {
  const value = parseObject(text);
  if (value === undefined) return undefined;
  const { name, roles, isAdmin, isPeer, by, untilMs, address } = value;
  const isValid =
    (name === undefined || typeof name === 'string') &&
    Array.isArray(roles) &&
    roles.every((role) => typeof role === 'string') &&
    typeof isAdmin === 'boolean' &&
    typeof isPeer === 'boolean' &&
    isAuthMethod(by);
  if (!isValid) return undefined;
  const principal = { name, roles, isAdmin, isPeer, by, ...(typeof address === 'string' && { address }) };
  return typeof untilMs === 'number' ? { ...principal, by: 'token', untilMs } : principal;
}

function parseObject(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(Buffer.from(text, 'base64url').toString('utf8'));
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined;
  } catch {
    // A text that is not JSON names nobody.
    return undefined;
  }
}

function isAuthMethod(by: unknown): by is Principal['by'] {
  return typeof by === 'string' && Object.hasOwn(authMethods, by);
}

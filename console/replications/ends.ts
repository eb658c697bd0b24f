/** The source or the target of a replication, between its document and the fields of a form. A password never goes into a field. */

import { isJsonObject, type JsonObject } from '../../src/core/document/json/json-values.ts';

export interface TypedEnd {
  /** The name of a database, or a URL without credentials. */
  readonly address: string;
  readonly user: string;
  readonly password: string;
}

export function isRemote(address: string): boolean {
  return address.includes('://');
}

export function readEnd(stored: unknown): TypedEnd {
  const { url, auth } = isJsonObject(stored) ? stored : { url: stored, auth: undefined };
  const text = typeof url === 'string' ? url : '';
  const basic = isJsonObject(auth) && isJsonObject(auth.basic) ? auth.basic : {};
  const parsed = isRemote(text) && URL.canParse(text) ? new URL(text) : undefined;
  return {
    // A malformed URL may have a password too.
    address: parsed ? `${parsed.protocol}//${parsed.host}${parsed.pathname}` : text.replace(/.*@/s, ''),
    user: String(basic.username ?? decoded(parsed?.username ?? '')),
    password: String(basic.password ?? decoded(parsed?.password ?? '')),
  };
}

/** An empty password keeps the stored one. Stored credentials go only to the server that they were given for. */
export function writeEnd(typed: TypedEnd, stored: unknown): string | JsonObject {
  const inAddress = readEnd(typed.address);
  const { address: url } = inAddress;
  if (!isRemote(url)) return url;
  const before = readEnd(stored);
  const isSameServer = originOf(url) === originOf(before.address);
  const username = inAddress.user || typed.user;
  const kept = isSameServer && username === before.user ? before.password : '';
  const password = inAddress.password || typed.password || kept;
  const headers = isSameServer && isJsonObject(stored) ? stored.headers : undefined;
  if (username === '' && headers === undefined) return url;
  return { url, headers, auth: username === '' ? undefined : { basic: { username, password } } };
}

export function hasCredentials(stored: unknown): boolean {
  return isJsonObject(stored)
    ? stored.headers !== undefined || stored.auth !== undefined || hasCredentials(stored.url)
    : String(stored).includes('@');
}

function originOf(address: string): string {
  return URL.canParse(address) ? new URL(address).origin : address;
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text; // A person has typed a percent sign as it is.
  }
}

/** Downloads and parses the public signing keys (JWKS) of an identity provider, for the key cache of JWT logins. */

import { createPublicKey } from 'node:crypto';
import { createLocalJWKSet } from 'jose/jwks/local';
import { isLoopbackHost, limits } from '../../core/config/config.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';

/** Finds the key that the header of a token names. */
type KeyFinder = ReturnType<typeof createLocalJWKSet>;

export interface ParsedJwks {
  /** Equal for two sets with the same keys. */
  readonly text: string;
  /** With an issuer, the finder passes over the keys that name another one. */
  readonly finderFor: (issuer: string | undefined) => KeyFinder;
}

/** The address of the set, or the issuer whose OpenID configuration has that address. */
export type JwksSource = { readonly url: string } | { readonly issuer: string };

const rsaBitsMin = 2_048;
const curves = ['P-256', 'P-384', 'P-521', 'Ed25519'];

/** Whether nobody on the way can change what comes from this address. */
export function isHttpsOrLoopbackUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { hostname, password, protocol, username } = new URL(text);
  return (
    `${username}${password}` === '' && (protocol === 'https:' || (protocol === 'http:' && isLoopbackHost(hostname)))
  );
}

/** Leaves out keys of other kinds, because providers list their keys for encryption too. @throws Error that says what is wrong */
export function parseJwks(value: unknown): ParsedJwks {
  const listed = isJsonObject(value) ? value.keys : undefined;
  if (!Array.isArray(listed)) throw new Error('the set has no list "keys"');
  if (listed.length > limits.providerKeysMax)
    throw new Error(`the set has more than ${limits.providerKeysMax} keys (providerKeysMax)`);
  const keys = listed.flatMap((key) => publicSigningKey(key) ?? []);
  if (keys.length === 0)
    throw new Error(`the set has no public key for signatures: RSA from ${rsaBitsMin} bits, EC or Ed25519`);
  const finders = new Map<string | undefined, KeyFinder>();
  const finderFor = (issuer: string | undefined) => {
    const finder = finders.get(issuer) ?? createKeyFinder(keys.filter((key) => isKeyOfIssuer(key, issuer)));
    finders.set(issuer, finder);
    return finder;
  };
  return { text: distinctTextsOf(keys).join(), finderFor };
}

/** A finder refuses a token that fits two keys, so a key that is listed for several issuers must count once. */
function createKeyFinder(keys: readonly object[]): KeyFinder {
  const texts = distinctTextsOf(keys.map((key) => ({ ...key, issuer: undefined })));
  return createLocalJWKSet({ keys: texts.map((text) => JSON.parse(text)) });
}

function distinctTextsOf(keys: readonly object[]): readonly string[] {
  return [...new Set(keys.map((key) => JSON.stringify(key)))].sort();
}

/** Entra's set for all tenants says whose tokens each key signs: those of one tenant, or with `{tenantid}` those of any. */
function isKeyOfIssuer(key: { readonly issuer?: unknown }, issuer: string | undefined): boolean {
  if (issuer === undefined || typeof key.issuer !== 'string') return true;
  return key.issuer.replace(/\{tenantid\}/i, () => issuer.split('/')[3] ?? '') === issuer;
}

/** The key with only the fields that a check needs, so that no other field can make its import fail. */
function publicSigningKey(key: unknown): object | undefined {
  if (!isJsonObject(key) || key.d !== undefined || (key.use ?? 'sig') !== 'sig') return undefined;
  if (![key.key_ops ?? 'verify'].flat().includes('verify')) return undefined;
  try {
    const read = createPublicKey({ key, format: 'jwk' });
    const material = read.export({ format: 'jwk' });
    const isStrong =
      (read.asymmetricKeyDetails?.modulusLength ?? 0) >= rsaBitsMin || curves.includes(material.crv ?? '');
    // Ed25519 has two names, and a key may have the other one than its tokens.
    const alg = material.kty === 'OKP' ? undefined : key.alg;
    return isStrong ? { ...material, kid: key.kid, alg, issuer: key.issuer } : undefined;
  } catch {
    // Node cannot read a shared secret or a damaged key as a public key.
    return undefined;
  }
}

export interface JwksDownloadOptions {
  readonly fetch: typeof fetch;
  readonly signal: AbortSignal;
}

/** `dateMs` is the provider's time by its answer, or NaN. @throws Error that says what went wrong */
export async function downloadJwks(
  source: JwksSource,
  options: JwksDownloadOptions,
): Promise<{ readonly set: ParsedJwks; readonly dateMs: number }> {
  const url = 'url' in source ? source.url : await discoverJwksUrl(source.issuer, options);
  const { headers, value } = await downloadJson(url, options);
  // A cache on the way keeps the date of the first answer, and says how long ago that was.
  const dateMs = Date.parse(headers.get('date') ?? '') + Number(headers.get('age') ?? 0) * 1_000;
  return { set: parseJwks(value), dateMs };
}

async function discoverJwksUrl(issuer: string, options: JwksDownloadOptions): Promise<string> {
  const url = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`;
  const { value } = await downloadJson(url, options);
  const { issuer: named, jwks_uri: keys } = isJsonObject(value) ? value : ({} as Record<string, unknown>);
  if (named !== issuer) throw new Error(`${url} names the issuer ${JSON.stringify(named)?.slice(0, 200)}`);
  // A provider elsewhere must not send the node to the plain ports of its own machine.
  const isSafe =
    typeof keys === 'string' &&
    isHttpsOrLoopbackUrl(keys) &&
    (/^https:/i.test(keys) || isLoopbackHost(new URL(url).hostname));
  if (!isSafe) throw new Error(`${url} has no https:// URL as "jwks_uri"`);
  return keys;
}

async function downloadJson(url: string, { fetch, signal }: JwksDownloadOptions) {
  const { body, headers, status } = await fetch(url, {
    headers: { accept: 'application/json' },
    redirect: 'manual',
    signal,
  });
  if (status !== 200 || body === null) {
    await body?.cancel();
    throw new Error(`${url} answers with the status ${status}`);
  }
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.length;
    if (bytes > limits.providerKeysBytesMax)
      throw new Error(`${url} sends more than ${limits.providerKeysBytesMax} bytes (providerKeysBytesMax)`);
    chunks.push(chunk);
  }
  try {
    return { headers, value: JSON.parse(Buffer.concat(chunks).toString()) as unknown };
  } catch {
    throw new Error(`${url} sends no JSON`);
  }
}

/** An identity provider on loopback whose keys, answers and time a test sets. */

import { generateKeyPairSync, type KeyObject, randomUUID } from 'node:crypto';
import { SignJWT } from 'jose';
import { serve } from '../client/faulty-line.ts';

export interface SigningKey {
  readonly alg: string;
  readonly kid: string;
  readonly privateKey: KeyObject;
  /** The public key, as a key set has it. */
  readonly jwk: object;
}

export function signingKey(alg = 'ES256', kid: string = randomUUID()): SigningKey {
  const { privateKey, publicKey } = alg.startsWith('Ed')
    ? generateKeyPairSync('ed25519')
    : alg.startsWith('ES')
      ? generateKeyPairSync('ec', { namedCurve: `P-${alg === 'ES512' ? 521 : alg.slice(2)}` })
      : generateKeyPairSync('rsa', { modulusLength: 2_048 });
  return { alg, kid, privateKey, jwk: { ...publicKey.export({ format: 'jwk' }), kid, use: 'sig' } };
}

export function signed({ alg, kid, privateKey }: SigningKey, claims: object, header: object = {}): Promise<string> {
  return new SignJWT({ ...claims }).setProtectedHeader({ alg, kid, ...header }).sign(privateKey);
}

export type IdentityProvider = Awaited<ReturnType<typeof openIdentityProvider>>;

export async function openIdentityProvider(nowMs = () => Date.now()) {
  const server = await serve(async (url) => {
    const isKeys = new URL(String(url)).pathname === '/keys';
    if (!isKeys) return Response.json({ issuer: server.url, jwks_uri: `${server.url}/keys` });
    provider.fetches += 1;
    const headers = { date: new Date(nowMs()).toUTCString() };
    return provider.answer?.() ?? Response.json({ keys: provider.keys.map(({ jwk }) => jwk) }, { headers });
  });
  const provider = {
    issuer: server.url as string,
    providers: { auth: { issuer: server.url as string, audience: ['tercet'], roles: '/roles' } },
    /** The published keys. The last one signs. */
    keys: [signingKey()],
    fetches: 0,
    /** Answers in place of the key set. */
    answer: undefined as (() => Response | Promise<Response>) | undefined,
    /** The claims of a token that lasts ten minutes. */
    claims: (more: object = {}): object => {
      const iat = Math.floor(nowMs() / 1_000);
      return { iss: server.url, aud: 'tercet', sub: 'anna', iat, exp: iat + 600, jti: randomUUID(), ...more };
    },
    token: (more: object = {}): Promise<string> => signed(provider.keys.at(-1)!, provider.claims(more)),
    close: () => server.close(),
  };
  return provider;
}

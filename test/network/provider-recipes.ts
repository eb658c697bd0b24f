/**
 * The recipes of the manual's page on identity providers, and a table of tokens in each provider's shape. The table says what a
 * node answers, and where the provider's own library answers otherwise. conformance/provider-recipes.test.ts holds nodes to it,
 * and provider-libraries/provider-libraries.test.ts the libraries.
 */

import { createSecretKey } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { onTestFinished } from 'vitest';
import { limits, type ProviderOptions } from '../../src/core/config/config.ts';
import { TercetError } from '../../src/core/errors/errors.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { parseIdentityProviders } from '../../src/server/access/identity-providers.ts';
import type { TokenLimits } from '../../src/server/access/jwt-claims.ts';
import { JwtVerifier } from '../../src/server/access/jwt-verifier.ts';
import { type SigningKey, signed, signingKey } from './identity-provider.ts';

export const providersPage = readFileSync(new URL('../../docs/apps/identity-providers.md', import.meta.url), 'utf8');
export const recipes: Record<string, ProviderOptions> = JSON.parse(/```json\n(.*?)```/s.exec(providersPage)![1]!);

export interface TokenCase {
  /** They add to the claims of the provider's usual token, or replace them. */
  readonly claims?: object;
  readonly header?: object;
  readonly key?: SigningKey;
  /** Words of the node's refusal. Without them the node admits the person. */
  readonly refusal?: string;
  /** Why the library gives the opposite answer. */
  readonly differs?: string;
}

interface ProviderShape {
  readonly key: SigningKey;
  readonly keysAt: string;
  readonly otherKeys?: readonly object[];
  readonly header?: object;
  readonly claims: { readonly iss: string; readonly sub: string } & Record<string, unknown>;
  readonly roles: readonly string[];
  /** The common cases that a node refuses, and that the library does not look at. */
  readonly unchecked: readonly string[];
  readonly cases: Readonly<Record<string, TokenCase>>;
}

const now = Math.floor(Date.now() / 1_000);
const [rsa, curve, edwards] = [signingKey('RS256'), signingKey('ES256'), signingKey('EdDSA')];
const consumersKey = signingKey('ES256');
const app = 'https://app.acme.example';
const entraIssuer = (tenant: string) => `https://login.microsoftonline.com/${tenant}/v2.0`;
const groups = Array.from({ length: 200 }, (_, at) => `0b6e2f0a-7c1d-4a55-9d0e-${`${at}`.padStart(12, '0')}`);
const anonymous = 'everybody can get such a token, and would get a database with it';

function commonCases({ claims, key }: ProviderShape): Record<string, TokenCase> {
  const party = 'aud' in claims ? 'aud' : 'azp';
  const secret = createSecretKey(Buffer.from(JSON.stringify(key.jwk)));
  const subject = (text: string) => ({ sub: text, ...('oid' in claims && { oid: text }) });
  return {
    usual: {},
    'with a picture of 6 KB': { claims: { picture: 'x'.repeat(6_000) } },
    'with an odd subject': { claims: subject('samlp|acme|안나@acme.example') },
    'of 20 KB': { claims: { picture: 'x'.repeat(15_000) }, refusal: 'raise tokenBytesMax' },
    'for a week': { claims: { exp: now + 7 * 86_400 }, refusal: 'raise tokenLifeMsMax' },
    expired: { claims: { iat: now - 7_200, nbf: undefined, exp: now - 3_600 }, refusal: '"exp"' },
    'not yet valid': { claims: { nbf: now + 3_000 }, refusal: '"nbf"' },
    'issued in the future': { claims: { iat: now + 3_000 }, refusal: '"iat"' },
    'of another issuer': { claims: { iss: 'https://other.example' }, refusal: '"iss"' },
    'for another app': { claims: { [party]: 'https://other.example' }, refusal: `"${party}"` },
    'with an empty subject': { claims: subject(''), refusal: 'must be a text' },
    'with a subject of 128 letters': { claims: subject('x'.repeat(128)), refusal: 'tokenNameBytesMax' },
    'signed by a stranger': { key: { ...strangers[key.alg]!, kid: key.kid }, refusal: 'signature' },
    'with the public key as a secret': { key: { ...key, alg: 'HS256', privateKey: secret }, refusal: '"alg"' },
  };
}

const strangers = Object.fromEntries([rsa, curve, edwards].map(({ alg }) => [alg, signingKey(alg)]));
const sizes = ['of 20 KB', 'with a subject of 128 letters'];

export const providerShapes: Readonly<Record<string, ProviderShape>> = {
  auth0: {
    key: rsa,
    keysAt: 'https://acme.eu.auth0.com/.well-known/jwks.json',
    claims: {
      iss: 'https://acme.eu.auth0.com/',
      sub: 'auth0|65f0c1',
      aud: ['https://db.acme.example', 'https://acme.eu.auth0.com/userinfo'],
      azp: 'client7',
      scope: 'openid profile',
      permissions: ['read:notes'],
      exp: now + 86_400,
    },
    roles: ['read:notes'],
    unchecked: [...sizes, 'for a week', 'issued in the future', 'with an empty subject'],
    cases: {
      'of a machine': { claims: { sub: 'client7@clients', gty: 'client-credentials' } },
      'that is an ID token': { claims: { aud: 'client7' }, refusal: '"aud"' },
      'bound to a key (DPoP)': { claims: { cnf: { jkt: 'thumbprint' } }, refusal: '/cnf' },
    },
  },
  clerk: {
    key: rsa,
    keysAt: 'https://clerk.acme.example/.well-known/jwks.json',
    // The category of a session's token.
    header: { cat: 'cl_B7d4PD111AAA' },
    claims: { iss: 'https://clerk.acme.example', sub: 'user_2x', azp: app, sid: 'sess_9', sts: 'active', v: 2 },
    roles: [],
    unchecked: [...sizes, 'for a week', 'of another issuer'],
    cases: {
      'of version 1': { claims: { sts: undefined, v: undefined } },
      pending: { claims: { sts: 'pending' }, refusal: '/sts is "pending"' },
      'without `azp`': { claims: { azp: undefined }, refusal: '"aud" is missing' },
      'without `azp`, and with the added `aud`': {
        claims: { azp: undefined, aud: app },
        differs: 'the operator has added `aud` for a native app, for which the library gets no `authorizedParties`',
      },
      'of another page, with the added `aud`': { claims: { azp: 'https://other.example', aud: app }, refusal: '/azp' },
      'of a template': {
        claims: { sid: undefined, sts: undefined },
        header: { cat: 'cl_B7d4PD222AAA' },
        refusal: '/sid',
      },
      'of a machine': { claims: { sub: 'mch_1', aud: ['mch_2'], azp: undefined, sid: undefined }, refusal: '"aud"' },
      'of an OAuth client': {
        claims: { client_id: 'client7', azp: undefined, sid: undefined },
        header: { typ: 'at+jwt' },
        refusal: '"client_id"',
      },
    },
  },
  supabase: {
    key: { ...curve, jwk: { ...curve.jwk, key_ops: ['verify'], ext: true } },
    keysAt: 'https://acme.supabase.co/auth/v1/.well-known/jwks.json',
    claims: {
      iss: 'https://acme.supabase.co/auth/v1',
      sub: '0b6e2f0a-7c1d-4a55-9d0e-3f4a5b6c7d8e',
      aud: 'authenticated',
      role: 'authenticated',
      is_anonymous: false,
      app_metadata: { provider: 'email', roles: ['staff'] },
      user_metadata: { roles: ['boss'] },
    },
    roles: ['staff'],
    unchecked: [
      ...sizes,
      ...['for a week', 'not yet valid', 'issued in the future'],
      ...['of another issuer', 'for another app', 'with an empty subject'],
    ],
    cases: {
      'without `is_anonymous`': { claims: { is_anonymous: undefined } },
      anonymous: { claims: { is_anonymous: true }, refusal: '/is_anonymous is true', differs: anonymous },
      'of a service': {
        claims: { role: 'service_role', sub: undefined, aud: undefined },
        refusal: '"aud"',
        differs: 'the token names no person',
      },
    },
  },
  firebase: {
    key: rsa,
    keysAt: 'https://www.googleapis.com/service_accounts/v1/jwk/securetoken@system.gserviceaccount.com',
    claims: {
      iss: 'https://securetoken.google.com/acme',
      sub: 'Xq3v',
      aud: 'acme',
      auth_time: now,
      firebase: { sign_in_provider: 'password' },
      roles: ['staff'],
    },
    roles: ['staff'],
    unchecked: [...sizes, 'for a week', 'issued in the future'],
    cases: {
      'of a sign-in through SAML': { claims: { firebase: { sign_in_provider: 'saml.acme' } } },
      'with `auth_time` in the future': { claims: { auth_time: now + 3_000 } },
      anonymous: {
        claims: { firebase: { sign_in_provider: 'anonymous' } },
        refusal: '/firebase/sign_in_provider',
        differs: anonymous,
      },
      'of a tenant': {
        claims: { firebase: { sign_in_provider: 'password', tenant: 'shop-1' } },
        refusal: '/firebase/tenant',
        differs: 'two tenants can have users with the same id',
      },
      'of another project': { claims: { iss: 'https://securetoken.google.com/shop', aud: 'shop' }, refusal: '"iss"' },
      'that is a session cookie': { claims: { iss: 'https://session.firebase.google.com/acme' }, refusal: '"iss"' },
    },
  },
  keycloak: {
    key: rsa,
    keysAt: 'https://login.acme.example/realms/acme/protocol/openid-connect/certs',
    otherKeys: [{ ...rsa.jwk, kid: 'e', use: 'enc' }],
    claims: {
      iss: 'https://login.acme.example/realms/acme',
      sub: '5d1c7a52-0e3b-4c8f-8a61-2b9d4e6f7a80',
      aud: ['tercet', 'account'],
      azp: 'app',
      typ: 'Bearer',
      realm_access: { roles: ['default-roles-acme', 'staff'] },
    },
    roles: ['default-roles-acme', 'staff'],
    unchecked: [...sizes, 'for a week', 'not yet valid', 'issued in the future', 'with an empty subject'],
    cases: {
      'of a service account': { claims: { client_id: 'job', azp: 'job' } },
      'that is an ID token': { claims: { typ: 'ID', aud: 'tercet' }, refusal: '/typ is "ID"' },
      'that is a logout token': { claims: { typ: 'Logout', aud: 'tercet' }, refusal: '/typ' },
      'bound to a key (DPoP)': { claims: { typ: 'DPoP', cnf: { jkt: 'thumbprint' } }, refusal: '/typ' },
      'without the audience mapper': { claims: { aud: 'account' }, refusal: '"aud"' },
    },
  },
  better: {
    key: edwards,
    keysAt: `${app}/api/auth/jwks`,
    claims: { iss: app, sub: 'k8Zp', aud: app, roles: ['admin', 'user'], isAnonymous: false },
    roles: ['admin', 'user'],
    unchecked: [...sizes, 'for a week', 'issued in the future'],
    cases: { anonymous: { claims: { isAnonymous: true }, refusal: '/isAnonymous', differs: anonymous } },
  },
  google: {
    key: rsa,
    keysAt: 'https://www.googleapis.com/oauth2/v3/certs',
    claims: {
      iss: 'https://accounts.google.com',
      sub: '1076',
      aud: 'CLIENT_ID',
      hd: 'acme.example',
      email_verified: true,
    },
    roles: [],
    unchecked: [...sizes, 'not yet valid', 'with an empty subject'],
    cases: {
      'with the other spelling of the issuer': { claims: { iss: 'accounts.google.com' } },
      'of a private account': { claims: { hd: undefined }, refusal: '/hd is missing', differs: 'the app checks `hd`' },
      'of another domain': { claims: { hd: 'shop.example' }, refusal: '/hd', differs: 'the app checks `hd`' },
      unverified: { claims: { email_verified: false }, refusal: '/email_verified', differs: 'the app checks it' },
    },
  },
  entra: {
    key: { ...rsa, jwk: { ...rsa.jwk, issuer: entraIssuer('{tenantid}') } },
    keysAt: 'https://login.microsoftonline.com/common/discovery/v2.0/keys',
    otherKeys: [{ ...consumersKey.jwk, issuer: entraIssuer('CONSUMERS') }],
    claims: {
      iss: entraIssuer('TENANT_1'),
      sub: 'pairwise',
      oid: '6f1c7a52-0e3b-4c8f-8a61-2b9d4e6f7a80',
      aud: 'API_CLIENT_ID',
      scp: 'notes.read access_as_user',
      roles: ['Staff'],
    },
    roles: ['Staff'],
    unchecked: [],
    cases: {
      'of the second tenant': { claims: { iss: entraIssuer('TENANT_2') } },
      'with 200 groups': { claims: { groups } },
      'with 200 groups as roles': { claims: { roles: groups }, refusal: 'raise tokenRolesBytesMax' },
      'of a third tenant': { claims: { iss: entraIssuer('TENANT_3') }, refusal: '"iss"' },
      'signed with the key of private accounts': { key: consumersKey, refusal: '"kid"' },
      'that is an ID token, or of a machine': { claims: { scp: undefined }, refusal: '/scp is missing' },
      'with another scope': { claims: { scp: 'access_as_user_2' }, refusal: '/scp' },
    },
  },
};

/** The rows of one provider's table, each with its signed token. */
export function tokenTableOf(label: string) {
  const shape = providerShapes[label]!;
  const rows = Object.entries({ ...commonCases(shape), ...shape.cases }).map(async ([title, row]) => {
    const claims = { iat: now, exp: now + 3_600, ...shape.claims, ...row.claims } as Record<string, unknown>;
    const differs = row.differs !== undefined || shape.unchecked.includes(title);
    return {
      title,
      token: await signed(row.key ?? shape.key, claims, { typ: 'JWT', ...shape.header, ...row.header }),
      name: `${label}:${claims.oid ?? claims.sub}`,
      refusal: row.refusal,
      isAdmittedByLibrary: (row.refusal === undefined) !== differs,
    };
  });
  return Promise.all(rows);
}

/** Stands for all providers, so no request leaves the process. */
const web: typeof fetch = async (url) => {
  for (const { claims, key, keysAt, otherKeys = [] } of Object.values(providerShapes)) {
    if (url === keysAt) return Response.json({ keys: [...otherKeys, { ...key.jwk, alg: key.alg }] });
    if (url === `${claims.iss.replace(/\/$/, '')}/.well-known/openid-configuration`)
      return Response.json({ issuer: claims.iss, jwks_uri: keysAt });
  }
  return new Response('', { status: 404 });
};

/** Gives a node's answer to a token: the name and the roles, or the reason of its refusal. */
export function openTokenCheck(
  providers: Record<string, ProviderOptions>,
  { raised = {}, send = web }: { readonly raised?: Partial<TokenLimits>; readonly send?: typeof fetch } = {},
) {
  const checked = parseIdentityProviders(providers, { hasAdmin: true, hasSignUp: false });
  const log = { info() {}, warn() {}, error() {} };
  const verifier = new JwtVerifier(checked, { ...limits, ...raised }, { clock: systemClock, fetch: send, log });
  verifier.start();
  onTestFinished(() => verifier.close());
  return async (token: string) => {
    try {
      const { name, roles } = await verifier.check(token, 'proxy');
      return { name, roles };
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      return { reason: error.reason };
    }
  };
}

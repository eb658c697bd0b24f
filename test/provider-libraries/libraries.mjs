/**
 * Asks each provider's own library whether a token signs a person in, with the settings that match the manual's recipe.
 * The libraries get their keys as arguments, or from the test's server on loopback.
 */

import { createPublicKey } from 'node:crypto';
import { Agent } from 'node:https';
import { connect } from 'node:net';
import { createClerkClient } from '@clerk/backend';
import { AuthClient } from '@supabase/auth-js';
import { betterAuth } from 'better-auth';
import { memoryAdapter } from 'better-auth/adapters/memory';
import { admin, anonymous, jwt } from 'better-auth/plugins';
import { auth } from 'express-oauth2-jwt-bearer';
import { initializeApp } from 'firebase-admin/app';
import { getAuth } from 'firebase-admin/auth';
import { OAuth2Client } from 'google-auth-library';
import Keycloak from 'keycloak-connect';

export const pemOf = (jwk) => createPublicKey({ key: jwk, format: 'jwk' }).export({ type: 'spki', format: 'pem' });

/** @param plugin makes the plugin `jwt` */
export function openBetterAuth(baseURL, plugin, jwks = []) {
  return betterAuth({
    baseURL,
    secret: 'the secret of this test, which is long enough',
    database: memoryAdapter({ user: [], session: [], account: [], verification: [], jwks }),
    emailAndPassword: { enabled: true },
    plugins: [plugin(jwt), admin({ defaultRole: 'admin,user' }), anonymous()],
    logger: { disabled: true },
    telemetry: { enabled: false },
  });
}

/** Each makes a function that resolves to something true for a person, and otherwise to something false, or rejects. */
export const libraries = {
  auth0({ issuer, audience }, jwk) {
    const middleware = auth({ issuer, audience, publicKey: pemOf(jwk), tokenSigningAlg: 'RS256' });
    return (token) => {
      const headers = { host: 'db.acme.example', authorization: `Bearer ${token}` };
      const request = { headers, method: 'GET', protocol: 'https', url: '/', is: () => false };
      request.get = (name) => headers[name.toLowerCase()];
      return new Promise((resolve) => middleware(request, {}, (error) => resolve(error === undefined)));
    };
  },
  clerk({ issuer, audience }, jwk, loopbackUrl) {
    const clerk = createClerkClient({
      publishableKey: `pk_live_${btoa(`${new URL(issuer).host}$`)}`,
      secretKey: 'sk_live_unused',
      jwtKey: pemOf(jwk),
      apiUrl: loopbackUrl,
      telemetry: { disabled: true },
    });
    return async (token) => {
      const request = new Request(loopbackUrl, { headers: { authorization: `Bearer ${token}` } });
      return (await clerk.authenticateRequest(request, { authorizedParties: audience })).toAuth()?.userId;
    };
  },
  supabase(_, jwk, loopbackUrl) {
    // The library asks the service about a token with a shared secret, and the service knows no such secret.
    const fetch = async () => Response.json({ code: 'bad_jwt' }, { status: 403 });
    const client = new AuthClient({ url: loopbackUrl, fetch, autoRefreshToken: false, persistSession: false });
    return async (token) => (await client.getClaims(token, { jwks: { keys: [jwk] } })).data;
  },
  firebase({ audience }, _, loopbackUrl) {
    // The address of the keys is fixed, so this agent leads every connection to the test's server.
    const httpAgent = new Agent();
    httpAgent.createConnection = () => connect(Number(new URL(loopbackUrl).port), '127.0.0.1');
    const credential = { getAccessToken: () => Promise.reject(new Error('the check needs no credentials')) };
    const firebase = getAuth(initializeApp({ projectId: audience[0], credential, httpAgent }));
    return (token) => firebase.verifyIdToken(token);
  },
  keycloak({ issuer, audience }, jwk) {
    const [server, realm] = issuer.split('/realms/');
    const { grantManager } = new Keycloak(
      {},
      {
        realm,
        'auth-server-url': server,
        resource: audience[0],
        'bearer-only': true,
        'verify-token-audience': true,
        'realm-public-key': pemOf(jwk).replaceAll(/-----.*-----|\n/g, ''),
      },
    );
    return (token) => grantManager.createGrant({ access_token: token });
  },
  better({ issuer }, jwk) {
    const keys = [{ id: jwk.kid, publicKey: JSON.stringify(jwk), privateKey: '', createdAt: new Date() }];
    const { api } = openBetterAuth(issuer, (plugin) => plugin(), keys);
    return async (token) => (await api.verifyJWT({ body: { token } })).payload;
  },
  google({ audience }, jwk) {
    const client = new OAuth2Client();
    return (token) => client.verifySignedJwtWithCertsAsync(token, { [jwk.kid]: pemOf(jwk) }, audience, client.issuers);
  },
};

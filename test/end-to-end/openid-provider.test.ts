/** A real OpenID provider (`oidc-provider`) over HTTPS on loopback, and a node as a process. */

import { createHash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import Provider from 'oidc-provider';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { createAuthority } from '../network/certificates.ts';
import { type SigningKey, signingKey } from '../network/identity-provider.ts';
import { freePorts } from '../network/ports.ts';
import { fetchTrusting, openHarness } from './harness.ts';

const audience = 'urn:acme:tercet';
/** Nothing is sent there: the test reads the code from the redirect. */
const callback = 'https://app.example/callback';

/** The first key signs. */
function providerWith(issuer: string, keys: readonly SigningKey[]): Provider {
  return new Provider(issuer, {
    clients: [{ client_id: 'app', token_endpoint_auth_method: 'none', redirect_uris: [callback] }],
    jwks: { keys: keys.map(({ kid, privateKey }) => ({ ...privateKey.export({ format: 'jwk' }), kid })) },
    cookies: { keys: ['the key of the cookies'] },
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
    extraTokenClaims: () => ({ groups: ['staff'] }),
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    features: {
      resourceIndicators: {
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: 'notes', audience, accessTokenFormat: 'jwt' }),
      },
    },
  });
}

/** Goes through the authorization code flow as a person's browser does: the form to sign in, the consent, and the code. */
async function signIn(send: typeof fetch, issuer: string, login: string) {
  const cookies = new Map<string, string>();
  async function visit(url: string, form?: Record<string, string>): Promise<Response> {
    const answer = await send(new URL(url, issuer), {
      headers: {
        cookie: [...cookies.values()].join('; '),
        'content-type': 'application/x-www-form-urlencoded',
      },
      ...(form && { method: 'POST', body: String(new URLSearchParams(form)) }),
    });
    for (const line of answer.headers.getSetCookie()) cookies.set(line.split('=')[0]!, line.split(';')[0]!);
    return answer;
  }
  const next = async (...step: Parameters<typeof visit>) => (await visit(...step)).headers.get('location')!;
  const verifier = randomUUID() + randomUUID();
  const app = { client_id: 'app', redirect_uri: callback };
  const authorizationRequest = new URLSearchParams({
    ...app,
    response_type: 'code',
    scope: 'openid notes',
    resource: audience,
    code_challenge: createHash('sha256').update(verifier).digest('base64url'),
    code_challenge_method: 'S256',
  });
  let url = await next(`/auth?${authorizationRequest}`);
  for (const prompt of ['login', 'consent']) url = await next(await next(url, { prompt, login, password: 'word' }));
  const code = new URL(url).searchParams.get('code')!;
  const answer = await visit('/token', {
    ...app,
    grant_type: 'authorization_code',
    code,
    code_verifier: verifier,
  });
  return (await answer.json()) as { readonly access_token: string; readonly id_token: string };
}

test('people sign in through a rotation of keys and an outage, and no log has their tokens', async () => {
  const harness = openHarness();
  onTestFinished(() => harness.close());
  const authority = createAuthority(await harness.temporaryDirectory());
  const files = authority.issue('provider');
  const [port] = await freePorts(1);
  const issuer = `https://127.0.0.1:${port}`;
  const [first, second] = [signingKey('RS256'), signingKey('RS256')];
  let answer = providerWith(issuer, [first]).callback();
  const server = createServer({ cert: readFileSync(files.cert), key: readFileSync(files.key) }, (...exchange) =>
    answer(...exchange),
  );
  const start = () => once(server.listen(port, '127.0.0.1'), 'listening');
  const stop = () => server.close().closeAllConnections();
  onTestFinished(stop);
  await start();
  const tokens: string[] = [];
  async function tokensOf(login: string) {
    const given = await signIn(fetchTrusting(authority.ca), issuer, login);
    tokens.push(given.access_token, given.id_token);
    return given;
  }

  const providers = JSON.stringify({ acme: { issuer, audience: [audience], roles: '/groups' } });
  const flags = ['--admin', 'root:word', '--tls-ca', authority.ca, '--log-level', 'trace', '--providers', providers];
  const node = await harness.startNode({ flags });
  const root = { authorization: `Basic ${btoa('root:word')}` };
  const get = (path: string, token?: string) =>
    fetch(node.url + path, { headers: token ? { authorization: `Bearer ${token}` } : root });
  const health = async () => ({
    ...((await (await get('/readyz?verbose')).json()) as object),
    metrics: (await (await get('/metrics')).text()).match(/(?<=^tercet_provider_).*/gm),
  });
  const metrics = (hasKeys: number, failing: number) => [
    `has_keys{provider="acme"} ${hasKeys}`,
    `fetch_failing{provider="acme"} ${failing}`,
  ];
  const write = (token: string, _id: string) =>
    connect(node.url, { token: () => token })
      .database('notes')
      .put({ _id });
  await fetch(`${node.url}/notes`, { method: 'PUT', headers: root });
  await fetch(`${node.url}/notes/_security`, {
    method: 'PUT',
    headers: root,
    body: '{"members":{"roles":["staff"]}}',
  });

  const anna = await tokensOf('anna');
  expect(await (await get('/_session', anna.access_token)).json()).toMatchObject({
    userCtx: { name: 'acme:anna', roles: ['staff'] },
  });
  expect((await get('/_session', anna.id_token)).status).toBe(401);
  expect(await health()).toMatchObject({ providers: { acme: 'ok' }, metrics: metrics(1, 0) });

  answer = providerWith(issuer, [second, first]).callback();
  const [ben, eve] = [await tokensOf('ben'), await tokensOf('eve')];
  await write(ben.access_token, 'with the new key');
  await write(anna.access_token, 'with the old key');

  answer = providerWith(issuer, [signingKey('RS256'), second]).callback();
  const dora = await tokensOf('dora');
  stop();
  await write(eve.access_token, 'first seen during the outage');
  // The node tries a fetch for Dora's key once its pause is over.
  const refusal = async () => ((await (await get('/notes', dora.access_token)).json()) as { reason: string }).reason;
  await expect.poll(refusal, { interval: 500 }).toContain('cannot get the keys');
  expect(await health()).toMatchObject({
    status: 'ok',
    providers: { acme: expect.stringContaining('older') },
    metrics: metrics(1, 1),
  });
  await write(eve.access_token, 'after a failed fetch');

  await node.stop();
  await node.start();
  await expect.poll(health).toMatchObject({
    status: 'ok',
    providers: { acme: expect.stringContaining('503') },
    metrics: metrics(0, 1),
  });
  expect((await get('/notes')).status).toBe(200);
  await start();
  await write(dora.access_token, 'after the outage');
  expect((await get('/notes', anna.access_token)).status).not.toBe(200);

  await node.stop();
  expect(node.output()).toContain('cannot get the keys of an identity provider');
  expect(tokens.flatMap((token) => token.split('.').slice(1)).filter((part) => node.output().includes(part))).toEqual(
    [],
  );
}, 120_000);

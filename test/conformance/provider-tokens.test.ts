/** The check of providers' tokens, with a clock that the tests set and a provider on loopback. */

import { createHmac, generateKeyPairSync, subtle } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { limits, type ProviderOptions } from '../../src/core/config/config.ts';
import { TercetError } from '../../src/core/errors/errors.ts';
import { type OpenOptions, OptionsError, openNode } from '../../src/node.ts';
import { parseIdentityProviders } from '../../src/server/access/identity-providers.ts';
import type { TokenLimits } from '../../src/server/access/jwt-claims.ts';
import { JwtVerifier } from '../../src/server/access/jwt-verifier.ts';
import { readServeCommandOptions } from '../../src/tools/cli/input/serve-options.ts';
import { openIdentityProvider, type SigningKey, signed, signingKey } from '../network/identity-provider.ts';
import { TestClock } from '../support/test-clock.ts';

const [secondMs, minuteMs, dayMs] = [1_000, 60_000, 86_400_000];
const start = 1_800_000_000;
const encode = (part: unknown) => Buffer.from(JSON.stringify(part)).toString('base64url');
const upTo = (length: number) => Array.from({ length }, (_, at) => at);

class Time {
  readonly timers = new TestClock();
  /** How far the node's clock is ahead of the provider's. */
  aheadMs = 0;
  readonly trueMs = () => start * secondMs + this.timers.now();
}

function openTokens(
  providers: Record<string, ProviderOptions>,
  time = new Time(),
  send = fetch,
  tokenLimits: TokenLimits = limits,
) {
  const log = { info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const { timers } = time;
  const tokens = new JwtVerifier(parseIdentityProviders(providers, { hasAdmin: true, hasSignUp: false }), tokenLimits, {
    clock: {
      now: () => time.trueMs() + time.aheadMs,
      monotonic: timers.now,
      after: timers.after.bind(timers),
    },
    fetch: send,
    log,
  });
  tokens.start();
  onTestFinished(() => tokens.close());
  async function judge(token: string | Promise<string>) {
    try {
      const { name, roles, isAdmin } = await tokens.check(await token, 'proxy');
      return { status: 200, name, roles, isAdmin };
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      return { status: error.status, reason: error.reason, retryAfter: error.retryAfterSeconds };
    }
  }
  const statusOf = async (token: string | Promise<string>) => (await judge(token)).status;
  return { tokens, log, judge, statusOf, state: () => tokens.states()[0]! };
}

async function scene(options: Partial<ProviderOptions> = {}) {
  const time = new Time();
  const provider = await openIdentityProvider(time.trueMs);
  onTestFinished(() => provider.close());
  const node = openTokens({ auth: { ...provider.providers.auth, ...options } }, time);
  await expect.poll(() => node.state().hasKeys).toBe(true);
  return { ...node, provider, time, pass: (ms: number) => time.timers.jump(ms) };
}

type Provider = Awaited<ReturnType<typeof scene>>['provider'];
const claiming = (claims: object) => (provider: Provider) => provider.token(claims);

describe('a token', () => {
  const foreign = signingKey();
  const wrong: Record<string, [make: (provider: Provider) => string | Promise<string>, named: string]> = {
    'is empty': [() => '', 'no signed JWT'],
    'is opaque': [() => 'v4lu3-of-a-session', 'no signed JWT'],
    'has claims that are no object': [() => `${encode({ alg: 'ES256' })}.${encode([])}.AA`, 'no signed JWT'],
    'is too large': [claiming({ more: 'x'.repeat(limits.tokenBytesMax) }), 'tokenBytesMax'],
    'has another issuer': [(provider) => provider.token({ iss: `${provider.issuer}/` }), '"iss"'],
    'has no issuer': [claiming({ iss: undefined }), '"iss" is missing'],
    'has a long issuer': [claiming({ iss: 'x'.repeat(999) }), `"iss" is "${'x'.repeat(119)}…,`],
    'has another audience': [claiming({ aud: ['shop', 'tercet2'] }), '"aud" is ["shop","tercet2"]'],
    'has no audience': [claiming({ aud: undefined }), '"aud"'],
    'has the right party beside another audience': [claiming({ aud: 'shop', azp: 'tercet' }), '"aud"'],
    'has another party': [claiming({ aud: undefined, azp: 'shop', client_id: 'tercet' }), '"azp"'],
    'has ended': [claiming({ exp: start - 60 }), '"exp" has passed'],
    'has no end': [claiming({ exp: undefined }), '"exp"'],
    'has a text as its end': [claiming({ exp: `${start + 60}` }), '"exp"'],
    'lasts too long': [claiming({ exp: start + 86_461 }), 'tokenLifeMsMax'],
    'has a text as its beginning': [claiming({ nbf: 'now' }), '"nbf"'],
    'has no subject': [claiming({ sub: undefined }), '/sub'],
    'has an empty subject': [claiming({ sub: '' }), '/sub'],
    'has a list as its subject': [claiming({ sub: ['anna'] }), '/sub'],
    'has half a character in its subject': [claiming({ sub: 'anna\ud800' }), '/sub'],
    'has a line break in its subject': [claiming({ sub: 'anna\n' }), '/sub'],
    'has a long subject': [claiming({ sub: '가'.repeat(37) }), 'tokenNameBytesMax'],
    'has roles that are no texts': [claiming({ roles: [['staff']] }), '/roles'],
    'has too many roles': [claiming({ roles: upTo(500).map(String) }), 'tokenRolesBytesMax'],
    'has the algorithm none': [({ claims }) => `${encode({ alg: 'none' })}.${encode(claims())}.`, '"alg"'],
    'uses the public key as a secret': [
      ({ claims, keys: [key] }) => {
        const text = `${encode({ alg: 'HS256', kid: key!.kid })}.${encode(claims())}`;
        return `${text}.${createHmac('sha256', JSON.stringify(key!.jwk)).update(text).digest('base64url')}`;
      },
      '"alg"',
    ],
    'asks for an extension': [({ claims, keys }) => signed(keys[0]!, claims(), { crit: ['b64'], b64: true }), '"crit"'],
    'has a foreign key': [({ claims }) => signed(foreign, claims()), '"kid"'],
    'brings its own key': [
      ({ claims, issuer, keys }) =>
        signed(foreign, claims(), { kid: keys[0]!.kid, jwk: foreign.jwk, jku: `${issuer}/keys` }),
      'signature',
    ],
    'has the claims of another token': [
      async ({ claims, token }) => (await token()).replace(/\..*\./, `.${encode(claims({ sub: 'ben' }))}.`),
      'signature',
    ],
    'has no signature': [async ({ token }) => (await token()).replace(/[^.]*$/, ''), 'signature'],
    'has a signature that is no base64': [async ({ token }) => `${await token()}ä!`, 'signature'],
  };

  test.each(Object.entries(wrong))('that %s gets 401', async (_, [make, named]) => {
    const { judge, provider } = await scene();
    expect(await judge(make(provider))).toMatchObject({
      status: 401,
      reason: expect.stringContaining(named),
    });
  });

  test('with more roles than any limit allows gets no advice to raise one', async () => {
    const { provider, time } = await scene();
    const { judge, state } = openTokens(provider.providers, time, fetch, { ...limits, tokenBytesMax: 40_000 });
    await expect.poll(() => state().hasKeys).toBe(true);
    expect((await judge(provider.token({ roles: ['r'.repeat(16_384)] }))).reason).toContain('fewer roles');
  });

  test.each([
    [{ aud: ['shop', 'tercet'] }, {}],
    [{ aud: undefined, azp: 'tercet' }, {}],
    [{ aud: undefined, client_id: 'tercet' }, {}],
    [{ exp: start - 59 }, {}],
    [{ nbf: start + 60, iat: start + 60, exp: start + 86_460 }, {}],
    [{ sub: `${'가'.repeat(36)}:|` }, { name: `auth:${'가'.repeat(36)}:|` }],
    [{ roles: 'staff' }, { roles: ['staff'] }],
    [{ roles: ['_admin', 'staff', '_metrics', '_reader'] }, { roles: ['staff', '_metrics'] }],
  ])('with %j is right', async (claims, person) => {
    const { judge, provider } = await scene();
    const anna = { status: 200, name: 'auth:anna', roles: [], isAdmin: false };
    expect(await judge(provider.token(claims))).toEqual({ ...anna, ...person });
  });

  test('with any header and a copied signature is refused, and causes no defect', async () => {
    const { provider, statusOf } = await scene();
    const [, claims, signature] = (await provider.token()).split('.');
    const fields = fc.dictionary(fc.constantFrom<string>('alg', 'kid', 'b64', 'crit', 'typ', 'jwk'), fc.jsonValue());
    const law = fc.property(fields, fc.nat(signature!.length), async (header, length) => {
      const head = encode({ kid: provider.keys[0]!.kid, alg: 'ES256', ...header });
      expect([401, 503]).toContain(await statusOf(`${head}.${claims}.${signature!.slice(0, length)}`));
    });
    await fc.assert(law, { numRuns: 300 });
  });

  test('may be signed by each algorithm with a public key', async () => {
    const { provider, statusOf } = await scene();
    const [rsa, edwards] = [signingKey('RS256'), signingKey('EdDSA')];
    const curves = ['ES256', 'ES384', 'ES512'].map((alg) => signingKey(alg));
    provider.keys = [
      { ...rsa, jwk: { ...rsa.jwk, key_ops: ['verify', 'encrypt'] } },
      { ...edwards, jwk: { ...edwards.jwk, alg: 'EdDSA' } },
      ...curves,
    ];
    const ofRsa = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'].map((alg) => ({ ...rsa, alg }));
    for (const key of [...ofRsa, ...curves, edwards, { ...edwards, alg: 'Ed25519' }])
      expect(await statusOf(signed(key, provider.claims())), key.alg).toBe(200);
  });

  test('needs a `kid` only where several keys fit', async () => {
    const { judge, pass, provider, statusOf } = await scene();
    const nameless = () => signed(provider.keys[0]!, provider.claims(), { kid: undefined });
    expect(await statusOf(nameless())).toBe(200);
    provider.keys.push(signingKey());
    pass(5 * minuteMs);
    await expect.poll(() => judge(nameless())).toMatchObject({ reason: expect.stringContaining('"kid"') });
  });

  test('gives its name and roles by JSON Pointers, and a plain name has no colon', async () => {
    const { judge, provider } = await scene({
      name: '/ids/0',
      roles: '/https:~1~1a.example~1~0roles',
      plain_names: true,
    });
    const claims = { ids: ['anna'], 'https://a.example/~roles': ['staff'] };
    expect(await judge(provider.token(claims))).toMatchObject({ name: 'anna', roles: ['staff'] });
    expect(await judge(provider.token({ ids: ['other:anna'] }))).toMatchObject({ status: 401 });
  });

  test('of one provider cannot claim the issuer of another', async () => {
    const [one, other] = [signingKey('ES256', 'k'), signingKey('ES256', 'k')];
    const option = (issuer: string, { jwk }: SigningKey) => ({
      issuer,
      audience: 'a',
      keys: { keys: [jwk] },
    });
    const { judge } = openTokens({ one: option('one', one), other: option('other', other) });
    const claims = { iss: 'other', aud: 'a', sub: 'anna', exp: start };
    expect(await judge(signed(other, claims))).toMatchObject({ name: 'other:anna' });
    expect(await judge(signed(one, claims))).toMatchObject({ status: 401 });
  });

  test('is accepted where the set lists its key once for each of several issuers', async () => {
    const key = signingKey('ES256', 'k');
    const keys = { keys: ['one', 'other'].map((issuer) => ({ ...key.jwk, issuer })) };
    const { judge } = openTokens({ one: { issuer: 'one', audience: 'a', keys } });
    const token = signed(key, { iss: 'one', aud: 'a', sub: 'anna', exp: start });
    expect(await judge(token)).toMatchObject({ name: 'one:anna' });
  });

  test('costs one signature, then no promise, and still ends in time', async () => {
    const { pass, provider, statusOf, tokens } = await scene();
    const token = await provider.token();
    const verify = vi.spyOn(subtle, 'verify');
    const [first] = await Promise.all(upTo(50).map(() => tokens.check(token, 'proxy')));
    pass(11 * minuteMs - 1);
    // This token waits for the fetch that is due, which brings the same keys.
    expect(await statusOf(signed(foreign, provider.claims()))).toBe(401);
    expect(tokens.check(token, 'proxy')).toBe(first);
    expect(verify).toHaveBeenCalledTimes(1);
    pass(1);
    expect(await statusOf(token)).toBe(401);
  });

  test('is checked for each of a crowd behind one proxy, and refused beyond the limit', async () => {
    const { provider, statusOf } = await scene();
    const crowd = await Promise.all(upTo(limits.tokensWaitingMax + 2).map((sub) => provider.token({ sub: `${sub}` })));
    const statuses = await Promise.all(crowd.map(statusOf));
    expect(statuses).toEqual([...crowd.slice(1).map(() => 200), 429]);
  });
});

describe('the keys', () => {
  test('are fetched once for all tokens with a new key', async () => {
    const { provider, statusOf } = await scene();
    provider.keys.push(signingKey());
    expect(await Promise.all(upTo(20).map(() => statusOf(provider.token())))).toEqual(upTo(20).map(() => 200));
    expect(provider.fetches).toBe(2);
  });

  test('are fetched once for 1,000 invented keys, and a new key waits for the pause', async () => {
    const { judge, pass, provider, statusOf } = await scene();
    const invented = (kid: number) => `${encode({ alg: 'ES256', kid: `${kid}` })}.${encode(provider.claims())}.AA`;
    const statuses = await Promise.all(upTo(1_000).map((kid) => statusOf(invented(kid))));
    expect(statuses).toEqual([401, ...upTo(999).map(() => 503)]);
    expect([await statusOf(invented(0)), await statusOf(provider.token()), provider.fetches]).toEqual([401, 200, 2]);
    provider.keys.push(signingKey());
    pass(3 * secondMs);
    expect(await judge(provider.token())).toMatchObject({ status: 503, retryAfter: 7 });
    pass(7 * secondMs);
    expect(await statusOf(provider.token())).toBe(200);
  });

  test('are fetched when a key changes under its `kid`, and once for many forged signatures', async () => {
    const { pass, provider, statusOf } = await scene();
    const namesake = () => signingKey('ES256', provider.keys[0]!.kid);
    const old = await provider.token();
    provider.keys = [namesake()];
    const crowd = await Promise.all(upTo(20).map((sub) => statusOf(provider.token({ sub: `${sub}` }))));
    expect([new Set(crowd), provider.fetches]).toEqual([new Set([200]), 2]);
    pass(10 * secondMs);
    expect([await statusOf(old), await statusOf(old)]).toEqual([401, 401]);
    const forged = await Promise.all(upTo(20).map(() => statusOf(signed(namesake(), provider.claims()))));
    expect([new Set(forged), await statusOf(provider.token())]).toEqual([new Set([503]), 200]);
    provider.keys = [namesake()];
    expect([await statusOf(provider.token()), provider.fetches]).toEqual([503, 3]);
    pass(10 * secondMs);
    expect(await statusOf(provider.token())).toBe(200);
  });

  test('may be newer than a fetch that is on its way', async () => {
    const { pass, provider, statusOf } = await scene();
    const old = Response.json({ keys: provider.keys.map(({ jwk }) => jwk) });
    let release = () => {};
    provider.answer = () => new Promise((resolve) => (release = () => resolve(old)));
    pass(5 * minuteMs);
    await expect.poll(() => provider.fetches).toBe(2);
    provider.answer = undefined;
    provider.keys.push(signingKey());
    const status = statusOf(await provider.token());
    release();
    expect(await status).toBe(200);
  });

  const setOf = (...keys: unknown[]) => Response.json({ keys });
  const { jwk, privateKey } = signingKey();
  const weak = generateKeyPairSync('rsa', { modulusLength: 1_024 }).publicKey.export({
    format: 'jwk',
  });
  test.each<[string, () => Response | Promise<Response>]>([
    ['status 500', () => new Response('', { status: 500 })],
    ['status 302', () => new Response('', { status: 302, headers: { location: '/keys' } })],
    ['no JSON', () => new Response('<html>')],
    ['no list', () => Response.json({})],
    ['no public key', () => setOf()],
    [
      'no public key',
      () => setOf(null, weak, { ...jwk, use: 'enc' }, { kty: 'oct', k: 'AA' }, privateKey.export({ format: 'jwk' })),
    ],
    ['providerKeysMax', () => setOf(...upTo(101).map(() => jwk))],
    ['providerKeysBytesMax', () => setOf({ ...jwk, more: 'x'.repeat(1_000_000) })],
    ['closed', () => Promise.reject(new Error())],
  ])('last for a day of answers with "%s"', async (failure, answer) => {
    const { log, pass, provider, state, statusOf } = await scene();
    provider.answer = answer;
    pass(dayMs - 1);
    await expect.poll(state).toEqual({ label: 'auth', hasKeys: true, lastFailure: expect.stringContaining(failure) });
    const token = await provider.token();
    expect([await statusOf(token), await statusOf(signed(signingKey(), provider.claims()))]).toEqual([200, 503]);
    expect(log.warn).toHaveBeenCalledTimes(1);
    pass(1);
    expect([await statusOf(token), state().hasKeys]).toEqual([503, false]);
    provider.answer = undefined;
    pass(30 * secondMs);
    await expect.poll(state).toEqual({ label: 'auth', hasKeys: true, lastFailure: undefined });
    expect(await statusOf(token)).toBe(200);
  });

  test('are awaited for five seconds, and known ones work meanwhile', async () => {
    const { pass, provider, state, statusOf } = await scene();
    provider.answer = () => new Promise(() => {});
    const waiting = statusOf(signed(signingKey(), provider.claims()));
    await expect.poll(() => provider.fetches).toBe(2);
    expect(await statusOf(provider.token())).toBe(200);
    pass(5 * secondMs);
    expect([await waiting, state().lastFailure]).toEqual([503, 'no answer within 5 s']);
  });

  test.each([
    [{ issuer: 'https://other.example', jwks_uri: 'https://login.example/keys' }, 'names the issuer'],
    [{ issuer: 'https://login.example', jwks_uri: 'http://login.example/keys' }, 'jwks_uri'],
    [{ issuer: 'https://login.example', jwks_uri: 'http://127.0.0.1/keys' }, 'jwks_uri'],
  ])('are not fetched after the configuration %j', async (configuration, failure) => {
    const send = vi.fn(async () => Response.json(configuration));
    const { state } = openTokens({ auth: { issuer: 'https://login.example', audience: 'a' } }, new Time(), send);
    await expect.poll(() => state().lastFailure).toContain(failure);
    expect(send).toHaveBeenCalledTimes(1);
  });

  /**
   * The laws: a published key never gets 401, and gets 200 after the pause if the provider answers. A key gets 200 only if the last set
   * that the node got had it, and that set is under a day old. While the provider answers, that set is at most five minutes old.
   */
  test('follow any story of rotations and outages', async () => {
    const keys = upTo(4).map(() => signingKey());
    const some = fc.nat(keys.length - 1);
    const step = fc.oneof(
      { arbitrary: fc.record({ show: some }), weight: 3 },
      fc.record({ publish: some }),
      fc.record({ withdraw: some }),
      fc.record({ isUp: fc.boolean() }),
      fc.record({ passMs: fc.constantFrom(secondMs, 10 * secondMs, 5 * minuteMs, dayMs / 2) }),
    );
    const story = fc.property(fc.array(step, { minLength: 20, maxLength: 40 }), async (steps) => {
      const time = new Time();
      const [published, withdrawn] = [new Set([0]), new Set<number>()];
      let [isUp, wasDown] = [true, false];
      let got = { keys: new Set<number>(), atMs: 0 };
      const option = { issuer: 'i', audience: 'a', keys: 'https://login.example/keys' };
      const { statusOf } = openTokens({ auth: option }, time, async () => {
        if (!isUp) throw new TypeError('fetch failed');
        got = { keys: new Set(published), atMs: time.trueMs() };
        wasDown = false;
        return setOf(...[...published].map((at) => keys[at]!.jwk));
      });
      const exp = () => Math.ceil(time.trueMs() / dayMs) * 86_400;
      const made = new Map<string, Promise<string>>();
      const show = (at: number) => {
        const name = `${at} ${exp()}`;
        if (!made.has(name)) made.set(name, signed(keys[at]!, { iss: 'i', aud: 'a', sub: 's', exp: exp() }));
        return statusOf(made.get(name)!);
      };
      const pass = async (ms: number) => {
        time.timers.jump(ms);
        await new Promise(setImmediate);
      };
      await pass(0);
      for (const each of steps) {
        // Nobody has a token before its key is published, and a withdrawn key does not come back.
        if ('publish' in each && !withdrawn.has(each.publish)) published.add(each.publish);
        if ('withdraw' in each && published.size > 1 && published.delete(each.withdraw)) withdrawn.add(each.withdraw);
        if ('isUp' in each) [isUp, wasDown] = [each.isUp, wasDown || !each.isUp];
        if ('passMs' in each) await pass(each.passMs);
        if (isUp && !wasDown) expect(time.trueMs() - got.atMs).toBeLessThan(5 * minuteMs);
        if (!isUp) wasDown = true;
        if (!('show' in each) || !(published.has(each.show) || withdrawn.has(each.show))) continue;
        const status = await show(each.show);
        expect(status === 200).toBe(got.keys.has(each.show) && time.trueMs() - got.atMs < dayMs);
        if (!published.has(each.show) || status === 200) continue;
        expect(status).toBe(503);
        await pass(10 * secondMs);
        if (isUp) expect(await show(each.show)).toBe(200);
      }
    });
    await fc.assert(story, { numRuns: 100 });
  });
});

test("a node whose clock is off answers 503 for a token that is good by the provider's clock", async () => {
  const { judge, provider, statusOf, time } = await scene();
  const token = await provider.token({ iat: undefined });
  expect(await statusOf(token)).toBe(200);
  for (const aheadMs of [60 * minuteMs, -2 * dayMs]) {
    time.aheadMs = aheadMs;
    expect(await judge(token)).toMatchObject({ status: 503, reason: expect.stringContaining('NTP') });
  }
  time.aheadMs = 60 * minuteMs;
  expect(await statusOf(provider.token({ exp: start - 60 }))).toBe(401);
  time.aheadMs = 0;
  const early = [{ nbf: start + 61 }, { iat: start + 61 }].map((claims) => statusOf(provider.token(claims)));
  expect(await Promise.all(early)).toEqual([503, 503]);
});

describe('the option', () => {
  const { jwk, privateKey } = signingKey();
  const auth = { issuer: 'urn:login', audience: ['tercet'], keys: { keys: [jwk] } };
  const one = (fields: object) => ({ providers: { auth: { ...auth, ...fields } } });

  test.each<[object, string]>([
    [{ providers: [auth] }, 'under a label'],
    [{ providers: auth }, 'under a label'],
    [{ providers: { 'My-Login': auth } }, "cannot be a provider's label"],
    [one({ audiences: ['a'] }), 'did you mean audience?'],
    [one({ issuer: undefined }), '"issuer" of the provider auth'],
    [one({ keys: undefined }), '"issuer" of the provider auth must be an https:// URL'],
    [one({ audience: undefined }), '"audience"'],
    [one({ audience: [] }), '"audience"'],
    [one({ keys: 'file:///keys.json' }), '"keys" of the provider auth must be an https:// URL'],
    [one({ keys: { keys: [privateKey.export({ format: 'jwk' })] } }), 'no public key'],
    [one({ roles: 'realm_access.roles' }), 'JSON Pointer'],
    [one({ name: '/https://a.example/id' }), '~1 for a slash'],
    [one({ plain_names: 'yes' }), 'true or false'],
    [one({ issuer: [] }), '"issuer" of the provider auth'],
    [one({ issuer: ['https://a.example', 'https://b.example'], keys: undefined }), 'need a label each'],
    [{ providers: { auth, again: { ...auth, issuer: ['other', auth.issuer] } } }, 'Two providers have the issuer'],
    [one({ claim: {} }), 'did you mean claims?'],
    [one({ claims: ['/sts'] }), '"claims" of the provider auth must be an object'],
    [one({ claims: { sts: ['active'] } }), '"sts" of the provider auth must be a JSON Pointer'],
    ...['active', [], [['active']], { no: ['a'] }, { not: 'a' }, { not: [] }, { not: ['a'], or: ['b'] }].map(
      (values): [object, string] => [one({ claims: { '/sts': values } }), '"/sts" of the provider auth must be a list'],
    ),
    [{ limits: { tokenBytesMax: 30_000 } }, 'headerBytesMax to 38192'],
    [{ limits: { tokenRolesBytesMax: 16_385 } }, '16384 at most'],
    [{ ...one({}), admins: {} }, 'add --admin'],
    [{ ...one({ plain_names: true }), signUp: true }, '--sign-up'],
    [{ providers: { auth, again: auth } }, 'Two providers have the issuer'],
    [{ providers: { a: { ...auth, plain_names: true }, b: { ...auth, issuer: 'b', plain_names: true } } }, 'same name'],
  ])('number %# stops the start', async (options, message) => {
    const opening = openNode({
      memory: true,
      listen: false,
      admins: { root: 'word' },
      ...options,
    } as OpenOptions);
    await expect(opening).rejects.toThrow(OptionsError);
    await expect(opening).rejects.toThrow(message);
  });

  test('is an object in a config file, and JSON in a flag', () => {
    const readFile = () => Buffer.from(JSON.stringify(one({})));
    const read = (...argv: string[]) => readServeCommandOptions({ argv, environment: {}, readFile });
    expect(read('--config', 'node.json')).toMatchObject({ options: one({}) });
    expect(() => read('--providers', '{auth:{issuer:a}}')).toThrow('--providers is not JSON');
  });
});

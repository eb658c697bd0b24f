import { expect, test } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import type { AccessControl, Principal } from '../../replication/services/node-services.ts';
import { createAccessControl } from './authentication.ts';
import { formatOnBehalfOfHeader, parseOnBehalfOfHeader } from './on-behalf-of.ts';
import { signPeerRequest } from './peer-proof.ts';

const secret = 'the secret of the cluster';
const request = { method: 'PUT', target: '/ledger/entry' };
const anna: Principal = { name: 'anna', roles: ['editors', 'größe'], isAdmin: false, isPeer: false, by: 'basic' };
const clock = new TestClock(1_800_000_000_000);

function openAccess(withSecret: string | undefined): Promise<AccessControl> {
  return createAccessControl({
    admins: new Map([['root', 'secret']]),
    readUser: () => undefined,
    loginKeys: ['for tests'],
    peerSecrets: withSecret === undefined ? [] : [withSecret],
    clock,
    hashIterations: 10,
    sessionMs: 600_000,
  });
}

function credentials(onBehalfOf: string, peerProof: string | undefined) {
  const nothing = { authorization: undefined, cookie: undefined, remoteAddress: '127.0.0.1' };
  return { ...request, ...nothing, onBehalfOf, peerProof };
}

test('a principal comes out as it went in', () => {
  expect(parseOnBehalfOfHeader(formatOnBehalfOfHeader(anna))).toEqual(anna);
  const nobody: Principal = { name: undefined, roles: [], isAdmin: false, isPeer: false, by: 'anonymous' };
  expect(parseOnBehalfOfHeader(formatOnBehalfOfHeader(nobody))).toEqual(nobody);
});

test.each(['', 'e30', 'bnVsbA', '!!', Buffer.from('{"roles":[1]}').toString('base64url')])(
  '%j names nobody',
  (text) => {
    expect(parseOnBehalfOfHeader(text)).toBeUndefined();
  },
);

test('a proved peer asks on behalf of whom it has authenticated', async () => {
  const access = await openAccess(secret);
  const onBehalfOf = formatOnBehalfOfHeader(anna);
  const proof = signPeerRequest([secret], 'n2', { ...request, onBehalfOf }, clock.now());
  expect(await access.authenticate(credentials(onBehalfOf, proof))).toEqual(anna);
});

test('without the proof of a peer the header says nothing', async () => {
  const admin = formatOnBehalfOfHeader({ ...anna, isAdmin: true });
  const anonymous = { name: undefined, roles: [], isAdmin: false, isPeer: false, by: 'anonymous' };
  for (const known of [secret, undefined]) {
    const access = await openAccess(known);
    expect(await access.authenticate(credentials(admin, undefined))).toEqual(anonymous);
  }
  const withoutPeers = await openAccess(undefined);
  expect(await withoutPeers.authenticate(credentials(admin, 'n2 0 forged'))).toEqual(anonymous);
});

test('the proof holds for no other name than the one it was made with', async () => {
  const access = await openAccess(secret);
  const promoted = formatOnBehalfOfHeader({ ...anna, isAdmin: true });
  const ask = (onBehalfOf: string, proved: string | undefined) =>
    access.authenticate(
      credentials(onBehalfOf, signPeerRequest([secret], 'n2', { ...request, onBehalfOf: proved }, clock.now())),
    );
  expect(() => ask(promoted, formatOnBehalfOfHeader(anna))).toThrow(/not valid/);
  expect(() => ask(promoted, undefined)).toThrow(/not valid/);
  expect(() => ask('e30', 'e30')).toThrow(/on whose behalf/);
});

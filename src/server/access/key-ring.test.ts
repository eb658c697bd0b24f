import { createHmac } from 'node:crypto';
import { expect, test } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import {
  peerAuthProofHeader,
  peerProofFromHeaders,
  peerProofToHeaders,
} from '../../core/runtime/peer-proof-headers.ts';
import { createAccessControl } from './authentication.ts';
import { type KeyRing, loginKeyOfSecret } from './key-ring.ts';
import { createPeerAuthProofVerifier, signPeerRequest } from './peer-proof.ts';

const clock = new TestClock(1_800_000_000_000);
const request = { method: 'GET', target: '/' };
const nothing = { ...request, authorization: undefined, cookie: undefined, peerProof: undefined, remoteAddress: '::1' };
const rings: readonly KeyRing[] = [['old'], ['old', 'new'], ['new'], ['new', 'next'], ['old', 'typo']];

function nodeWith(peerSecrets: KeyRing) {
  const loginKeys = peerSecrets.map(loginKeyOfSecret);
  const admins = new Map([['root', 'toor']]);
  return createAccessControl({
    admins,
    clock,
    loginKeys,
    peerSecrets,
    readUser: () => undefined,
    hashIterations: 1,
    sessionMs: 600_000,
  });
}

test.each(rings.flatMap((signing) => rings.map((checking) => [signing, checking] as const)))(
  'a proof, a cookie and a token of %j count at %j exactly if the rings have a key in common',
  async (signing, checking) => {
    const [signer, checker] = [await nodeWith(signing), await nodeWith(checking)];
    const { principal, setCookie } = await signer.openSession('root', 'toor', '::1');
    const peerProof = peerProofFromHeaders(peerProofToHeaders(signPeerRequest(signing, 'n2', request, clock.now())));
    const tokenOf = (who: typeof principal) => signer.editorTokens.issue(who, ['db', 'doc']).token;
    const attempts = [
      () => checker.authenticate({ ...nothing, peerProof }),
      () => checker.authenticate({ ...nothing, cookie: setCookie.split(';')[0] }),
      () => checker.editorTokens.check(tokenOf(principal), ['db', 'doc']),
      () => checker.editorTokens.check(tokenOf({ ...principal, untilMs: clock.now() + 1 }), ['db', 'doc']),
    ];
    const outcomes = await Promise.allSettled(attempts.map(async (attempt) => attempt()));
    const isKnown = outcomes.map((outcome) => outcome.status === 'fulfilled' && outcome.value?.name !== undefined);
    expect(isKnown).toEqual(attempts.map(() => signing.some((key) => checking.includes(key))));
  },
);

test('a proof with two signatures cannot be used again with one of them', () => {
  const { check } = createPeerAuthProofVerifier(['old', 'new'], clock);
  const proof = signPeerRequest(['old', 'new'], 'n2', request, clock.now());
  const words = proof.split(' ');
  const kinds = [words, words.toSpliced(3, 1), words.toSpliced(4, 1)].map(
    (each) => check(each.join(' '), request).kind,
  );
  expect(kinds).toEqual(['proven', 'refused', 'refused']);
});

test('proofs and cookies have the form and the keys of release 0.4.0', async () => {
  const hmac = (key: string, text: string, encoding: 'hex' | 'base64url' = 'base64url') =>
    createHmac('sha256', key).update(text).digest(encoding);
  const header = peerProofToHeaders(signPeerRequest(['old', 'new'], 'n2', request, 7))[peerAuthProofHeader]!;
  const claim = header.split(' ', 3).join(' ');
  expect(header).toBe(`${claim} ${hmac('tercet peer old', `${claim}\nGET\n/`)}`);
  const key = hmac('old', 'tercet session cookies', 'hex');
  const payload = `cm9vdA.${clock.now().toString(36)}.${hmac(key, 'admin 4 root toor').slice(0, 22)}`;
  const { setCookie } = await (await nodeWith(['old'])).openSession('root', 'toor', '::1');
  expect(setCookie.split(';')[0]).toBe(`AuthSession=${payload}.${hmac(key, payload)}`);
});

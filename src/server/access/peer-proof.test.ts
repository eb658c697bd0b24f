import { expect, test } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import { createPeerAuthProofVerifier, signPeerRequest } from './peer-proof.ts';

const secret = 'the secret of the cluster';
const request = { method: 'GET', target: '/calendar/_changes?since=0' };

test('a node that has the secret is known by its name', () => {
  const clock = new TestClock(1_800_000_000_000);
  expect(
    createPeerAuthProofVerifier([secret], clock).check(signPeerRequest([secret], 'n2', request, clock.now()), request),
  ).toEqual({ kind: 'proven', node: 'n2' });
});

test('a proof is good once', () => {
  const clock = new TestClock(1_800_000_000_000);
  const proofs = createPeerAuthProofVerifier([secret], clock);
  const proof = signPeerRequest([secret], 'n2', request, clock.now());
  expect(proofs.check(proof, request).kind).toBe('proven');
  clock.jump(59_999);
  expect(proofs.check(proof, request).kind).toBe('refused');
});

test('a proof is good for no other request, node or secret', () => {
  const clock = new TestClock(1_800_000_000_000);
  const proofs = createPeerAuthProofVerifier([secret], clock);
  const proof = signPeerRequest([secret], 'n2', request, clock.now());
  expect(proofs.check(proof, { ...request, method: 'DELETE' }).kind).toBe('refused');
  expect(proofs.check(proof, { ...request, target: '/_users' }).kind).toBe('refused');
  expect(proofs.check(proof.replace('n2', 'n3'), request).kind).toBe('refused');
  expect(createPeerAuthProofVerifier(['another secret'], clock).check(proof, request).kind).toBe('refused');
  expect(proofs.check(proof, request).kind).toBe('proven');
});

test('a proof from another time is refused with the difference of the clocks', () => {
  const clock = new TestClock(1_800_000_000_000);
  const proofs = createPeerAuthProofVerifier([secret], clock);
  clock.jump(120_000);
  const at = (ms: number) => proofs.check(signPeerRequest([secret], 'n2', request, clock.now() + ms), request);
  expect(at(60_000).kind).toBe('proven');
  expect(at(-60_000).kind).toBe('proven');
  expect(at(60_001)).toEqual({ kind: 'clocks_differ', differenceMs: 60_001 });
  expect(at(-90_000)).toEqual({ kind: 'clocks_differ', differenceMs: -90_000 });
});

test('a restart makes no proof good again', () => {
  const clock = new TestClock(1_800_000_000_000);
  const used = signPeerRequest([secret], 'n2', request, clock.now());
  expect(createPeerAuthProofVerifier([secret], clock).check(used, request).kind).toBe('proven');
  clock.jump(1_500);
  const restarted = createPeerAuthProofVerifier([secret], clock);
  expect(restarted.check(used, request)).toEqual({ kind: 'before_start', waitMs: 1_500 });
  expect(restarted.check(signPeerRequest([secret], 'n2', request, clock.now()), request).kind).toBe('proven');
});

test('a node whose clock was ahead when it started takes proofs as soon as it is set right, and none from before', () => {
  const clock = new TestClock(1_800_000_000_000);
  const used = signPeerRequest([secret], 'n2', request, clock.now());
  clock.jump(10_000);
  clock.set(7_200_000);
  const proofs = createPeerAuthProofVerifier([secret], clock);
  const now = () => proofs.check(signPeerRequest([secret], 'n2', request, clock.now()), request).kind;
  clock.jump(5_000);
  clock.set(-7_200_000);
  expect(now()).toBe('proven');
  expect(proofs.check(used, request)).toEqual({ kind: 'before_start', waitMs: 10_000 });
  clock.set(3_600_000);
  expect(now()).toBe('proven');
});

test.each(['', 'n2', 'n2 1 2 3', `n2 ${'9'.repeat(40)} ${'a'.repeat(16)} ${'b'.repeat(43)}`, 'Basic YTpi'])(
  '"%s" is no proof',
  (header) => {
    expect(createPeerAuthProofVerifier([secret], new TestClock(1_800_000_000_000)).check(header, request).kind).toBe(
      'refused',
    );
  },
);

test('a proof from the edge of the window is not good again when nonces are forgotten', () => {
  const clock = new TestClock(1_800_000_000_000);
  const proofs = createPeerAuthProofVerifier([secret], clock);
  const early = signPeerRequest([secret], 'n2', request, clock.now() + 60_000);
  expect(proofs.check(early, request).kind).toBe('proven');
  for (const step of [30_000, 30_000, 30_000, 30_000]) {
    clock.jump(step);
    expect(proofs.check(signPeerRequest([secret], 'n2', request, clock.now()), request).kind).toBe('proven');
    expect(proofs.check(early, request).kind).toBe('refused');
  }
});

test('under more proofs than can be remembered old ones are refused, never taken twice', () => {
  const clock = new TestClock(1_800_000_000_000);
  const proofs = createPeerAuthProofVerifier([secret], clock, 100);
  const first = signPeerRequest([secret], 'n2', request, clock.now());
  expect(proofs.check(first, request).kind).toBe('proven');
  clock.jump(1);
  for (let index = 0; index < 201; index += 1) {
    expect(proofs.check(signPeerRequest([secret], 'n2', request, clock.now()), request).kind).toBe('proven');
    if (index === 150) clock.jump(1);
  }
  expect(proofs.check(first, request).kind).toBe('refused');
});

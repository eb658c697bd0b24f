import { expect, test } from 'vitest';
import { createSessionCookieSigner } from './session-cookie.ts';

const minutes = 60_000;
const cookies = createSessionCookieSigner(['a secret of the cluster'], 10 * minutes);
const now = 1_800_000_000_000;
const header = (setCookie: string) => setCookie.split(';')[0]!;

test('a cookie tells every node with the secret who it was issued to', () => {
  const cookie = header(cookies.issue('änna: b;c', ['tag'], now));
  const elsewhere = createSessionCookieSigner(['a secret of the cluster'], 5 * minutes);
  expect(elsewhere.read(`other=1; ${cookie}; more=2`, now)).toEqual({
    name: 'änna: b;c',
    issuedAt: now,
    lifeMs: 5 * minutes,
    keyIndex: 0,
    tag: 'tag',
  });
});

test('a cookie has what browsers and nano need', () => {
  expect(cookies.issue('anna', ['tag'], now)).toMatch(
    /^AuthSession=[\w.-]+; Version=1; Expires=Fri, 15 Jan 2027 08:10:00 GMT; Max-Age=600; Path=\/; HttpOnly; SameSite=Strict$/,
  );
  expect(cookies.expiredCookie()).toMatch(/^AuthSession=; .*Expires=Thu, 01 Jan 1970.*Max-Age=0/);
});

test('a cookie is good for its time, and renewed as soon as it is a minute old', () => {
  const cookie = header(cookies.issue('anna', ['tag'], now));
  const session = cookies.read(cookie, now + 10 * minutes - 1)!;
  expect(session.name).toBe('anna');
  expect(cookies.read(cookie, now + 10 * minutes)).toBeUndefined();
  expect(cookies.needsRenewal(session, now + minutes)).toBe(false);
  expect(cookies.needsRenewal(session, now + minutes + 1)).toBe(true);
});

test('a cookie that ended, or of another path, does not hide the one beside it', () => {
  const [old, good] = [now - 11 * minutes, now].map((issued) => header(cookies.issue('anna', ['tag'], issued)));
  expect(cookies.read(`AuthSession=; ${old}; AuthSession=x.y.z; ${good}`, now)?.issuedAt).toBe(now);
});

test('a changed cookie is none, whichever character is changed', () => {
  const cookie = header(cookies.issue('anna', ['tag'], now));
  const start = cookie.indexOf('=') + 1;
  // The last character of a signature has spare bits that do not count, so the loop leaves it out.
  for (let index = start; index < cookie.length - 1; index += 1) {
    const other = cookie[index] === 'A' ? 'B' : 'A';
    expect(cookies.read(cookie.slice(0, index) + other + cookie.slice(index + 1), now)).toBeUndefined();
  }
});

test.each([
  undefined,
  '',
  'AuthSession',
  'AuthSession=',
  'AuthSession=x.y.z',
  'AuthSession=....',
  `AuthSession=${'a'.repeat(9000)}`,
])('the header %j carries no session', (text) => {
  expect(cookies.read(text, now)).toBeUndefined();
});

test('another secret, as after its change, ends all sessions', () => {
  const cookie = header(cookies.issue('anna', ['tag'], now));
  expect(createSessionCookieSigner(['another secret'], 10 * minutes).read(cookie, now)).toBeUndefined();
});

/**
 * Issues and verifies the signed login cookie of CouchDB's `/_session`, for authentication.ts. Nodes store no sessions,
 * so every node with the same secret accepts the cookie.
 *
 *   AuthSession=<name in base64url>.<issued, ms in base 36>.<tag>.<signature>
 *
 * A login whose length differs from the node's option has `-<its length, ms in base 36>` behind `issued`. So a longer setting brings
 * no ended login back.
 *
 * While the secret is rotated, a second `.<tag>.<signature>` follows, for the new key (key-ring.ts).
 *
 * `tag` is derived from the password or its hash, so a new password ends all sessions of the old one. A single cookie
 * cannot be revoked: after signing out, a copy of it is good until it expires.
 */

import { isSignedWithKey, type KeyRing, signWithKey } from './key-ring.ts';

const sessionCookieName = 'AuthSession';
/** The age at which a cookie is replaced with the next answer; a tenth of its life when that is less. */
const renewalMs = 60_000;

const nameLengthMax = 1_024;
/** A limit, because each cookie costs the check of a signature. */
const cookiesMax = 8;
const cookiePattern =
  /^([\w-]+)\.([0-9a-z]{1,11}(?:-[0-9a-z]{1,11})?)\.([\w-]+)\.([\w-]{43})(?:\.([\w-]+)\.([\w-]{43}))?$/;

export interface SessionCookiePayload {
  readonly name: string;
  readonly issuedAt: number;
  readonly lifeMs: number;
  /** The place in the ring of the newest key that has signed the cookie, and the tag for that key. */
  readonly keyIndex: number;
  readonly tag: string;
}

export interface SessionCookieSigner {
  /** The Set-Cookie value of a new session. */
  issue(name: string, tags: readonly string[], now: number): string;
  /** The session of a Cookie header, if it is genuine and not expired. The caller checks whether `tag` still holds. */
  read(cookieHeader: string | undefined, now: number): SessionCookiePayload | undefined;
  /** Ends the session in the browser. */
  expiredCookie(): string;
  /**
   * This is soon true, so that a client that stops making requests keeps nearly the whole session time. For a cookie of the old key
   * alone it is true at once, or never if logins are to end with that key.
   */
  needsRenewal(session: SessionCookiePayload, now: number): boolean;
}

export function createSessionCookieSigner(
  keys: KeyRing,
  defaultMs: number,
  { endsLogins = false, sessionMsOf = (_name: string) => defaultMs } = {},
): SessionCookieSigner {
  const parse = (value: string): SessionCookiePayload | undefined => {
    const match = cookiePattern.exec(value);
    if (match === null || value.length > 2 * nameLengthMax) return undefined;
    const [, name = '', issued = '', ...parts] = match;
    for (let keyIndex = keys.length - 1; keyIndex >= 0; keyIndex -= 1) {
      for (const [tag, signature = ''] of [parts.slice(0, 2), parts.slice(2)]) {
        if (tag === undefined || !isSignedWithKey(keys[keyIndex]!, `${name}.${issued}.${tag}`, [signature])) continue;
        const [issuedAt = 0, grantedMs = defaultMs] = issued.split('-').map((part) => Number.parseInt(part, 36));
        const user = Buffer.from(name, 'base64url').toString();
        return { name: user, issuedAt, lifeMs: Math.min(grantedMs, sessionMsOf(user)), keyIndex, tag };
      }
    }
    return undefined;
  };
  const attributes = (expires: number, seconds: number) =>
    `Version=1; Expires=${new Date(expires).toUTCString()}; Max-Age=${seconds}; Path=/; HttpOnly; SameSite=Strict`;
  return {
    issue(name, tags, now) {
      const sessionMs = sessionMsOf(name);
      const life = sessionMs === defaultMs ? '' : `-${sessionMs.toString(36)}`;
      const head = `${Buffer.from(name).toString('base64url')}.${now.toString(36)}${life}`;
      const value = [head, ...keys.flatMap((key, at) => [tags[at], signWithKey(key, `${head}.${tags[at]}`)])].join('.');
      return `${cookieHeaderOf(value)}; ${attributes(now + sessionMs, Math.floor(sessionMs / 1000))}`;
    },
    read(cookieHeader, now) {
      if (cookieHeader === undefined) return undefined;
      // A cookie of another path or domain can have the same name, and may stand before ours.
      for (const value of cookieValues(cookieHeader)) {
        const session = parse(value);
        if (session !== undefined && now - session.issuedAt < session.lifeMs) return session;
      }
      return undefined;
    },
    expiredCookie: () => `${sessionCookieName}=; ${attributes(0, 0)}`,
    needsRenewal: ({ issuedAt, keyIndex, lifeMs }, now) =>
      keyIndex < keys.length - 1 ? !endsLogins : now - issuedAt > Math.min(renewalMs, lifeMs / 10),
  };
}

export function cookieHeaderOf(value: string): string {
  return `${sessionCookieName}=${value}`;
}

export function valueOfSetCookie(setCookie: string): string {
  return setCookie.slice(sessionCookieName.length + 1, setCookie.indexOf(';'));
}

/** The values in the order of the header; some clients put quotes around a value. */
function cookieValues(header: string): readonly string[] {
  const prefix = `${sessionCookieName}=`;
  return header
    .split(';')
    .map((part) => part.trim())
    .filter((part) => part.startsWith(prefix))
    .slice(0, cookiesMax)
    .map((part) => part.slice(prefix.length).replace(/^"|"$/g, ''));
}

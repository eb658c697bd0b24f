/**
 * Issues and verifies the signed login cookie of CouchDB's `/_session`, for authentication.ts. Nodes store no sessions,
 * so every node with the same secret accepts the cookie.
 *
 *   AuthSession=<name in base64url>.<issued, ms in base 36>.<tag>.<signature>
 *
 * `tag` is derived from the password or its hash, so a new password ends all sessions of the old one. A single cookie
 * cannot be revoked: after signing out, a copy of it is good until it expires.
 */

import { createHmac, timingSafeEqual } from 'node:crypto';

const sessionCookieName = 'AuthSession';
/** The age at which a cookie is replaced with the next answer; a tenth of its life when that is less. */
const renewalMs = 60_000;

const nameLengthMax = 1_024;
/** A limit, because each cookie costs the check of a signature. */
const cookiesMax = 8;

export interface SessionCookiePayload {
  readonly name: string;
  readonly issuedAt: number;
  readonly tag: string;
}

export interface SessionCookieSigner {
  /** The Set-Cookie value of a new session. */
  issue(name: string, tag: string, now: number): string;
  /** The session of a Cookie header, if it is genuine and not expired. The caller checks whether `tag` still holds. */
  read(cookieHeader: string | undefined, now: number): SessionCookiePayload | undefined;
  /** Ends the session in the browser. */
  expiredCookie(): string;
  /** This is soon true, so that a client that stops making requests keeps nearly the whole session time. */
  needsRenewal(session: SessionCookiePayload, now: number): boolean;
}

export function createSessionCookieSigner(secret: Uint8Array, sessionMs: number): SessionCookieSigner {
  const sign = (text: string) => createHmac('sha256', secret).update(text).digest();
  const parse = (value: string): SessionCookiePayload | undefined => {
    const match = /^([\w-]+)\.([0-9a-z]{1,11})\.([\w-]+)\.([\w-]{43})$/.exec(value);
    if (match === null || value.length > 2 * nameLengthMax) return undefined;
    const [, name = '', issued = '', tag = '', signature = ''] = match;
    const given = Buffer.from(signature, 'base64url');
    if (!timingSafeEqual(sign(`${name}.${issued}.${tag}`), given)) return undefined;
    return { name: Buffer.from(name, 'base64url').toString(), issuedAt: Number.parseInt(issued, 36), tag };
  };
  const attributes = (expires: number, seconds: number) =>
    `Version=1; Expires=${new Date(expires).toUTCString()}; Max-Age=${seconds}; Path=/; HttpOnly; SameSite=Strict`;
  return {
    issue(name, tag, now) {
      const payload = `${Buffer.from(name).toString('base64url')}.${now.toString(36)}.${tag}`;
      const value = `${payload}.${sign(payload).toString('base64url')}`;
      return `${sessionCookieName}=${value}; ${attributes(now + sessionMs, Math.floor(sessionMs / 1000))}`;
    },
    read(cookieHeader, now) {
      if (cookieHeader === undefined) return undefined;
      // A cookie of another path or domain can have the same name, and may stand before ours.
      for (const value of cookieValues(cookieHeader)) {
        const session = parse(value);
        if (session !== undefined && now - session.issuedAt < sessionMs) return session;
      }
      return undefined;
    },
    expiredCookie: () => `${sessionCookieName}=; ${attributes(0, 0)}`,
    needsRenewal: (session, now) => now - session.issuedAt > Math.min(renewalMs, sessionMs / 10),
  };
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

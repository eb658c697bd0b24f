/**
 * Issues and checks short-lived tokens for live editing, whose WebSocket may carry neither a cookie nor a header. The
 * HTTP server gets them through authentication.ts.
 *
 *   tercet.<name in base64url>.<end of its life, ms in base 36>.<signature>
 *   tercet-person.<[name, roles, end of the provider's token] in base64url>.<end of its life>.<signature>
 *
 * The token stands in an address, and proxies log addresses. So a token opens one document, and only for a short time. The signature
 * covers the session tag: a new password ends the token. Every node with the same secret accepts it. The person of an identity
 * provider has no account, so the second form carries all that the node knows of the person.
 */

import { createHmac, timingSafeEqual } from 'node:crypto';
import { failure } from '../errors/errors.ts';
import type { Clock } from '../runtime/ports.ts';
import type { LiveEditorTokenService } from '../services/live-editing.ts';
import { createJwtPrincipal } from './jwt-claims.ts';
import { type LoginAccount, principalOfAccount } from './login-account.ts';

/** Longer than the minute by which the clocks of nodes may differ. */
const lifeSeconds = 120;
const tokenPattern = /^(tercet|tercet-person)\.([\w-]+)\.([0-9a-z]{1,11})\.([\w-]{43})$/;

export function createLiveEditingTokenSigner(
  secret: Uint8Array,
  find: (name: string) => LoginAccount | undefined,
  clock: Pick<Clock, 'now'>,
): LiveEditorTokenService {
  const sign = (signed: readonly unknown[], expiry: string, path: readonly string[]) =>
    createHmac('sha256', secret)
      .update(JSON.stringify([...signed, expiry, path.join('/'), path[0]]))
      .digest();
  const ofAccount = (account: LoginAccount | undefined) => ['editor', account?.name, account?.sessionTag];
  const ofPerson = (text: string) => ['editor of a provider', text];
  return {
    issue({ name, roles, untilMs }, path) {
      if (name === undefined) return { token: '', lifeSeconds };
      const expiry = (clock.now() + lifeSeconds * 1000).toString(36);
      const isPerson = untilMs !== undefined;
      const who = isPerson ? JSON.stringify([name, roles, untilMs]) : name;
      const signature = sign(isPerson ? ofPerson(who) : ofAccount(find(name)), expiry, path);
      const parts = [Buffer.from(who).toString('base64url'), expiry, signature.toString('base64url')];
      return { token: [isPerson ? 'tercet-person' : 'tercet', ...parts].join('.'), lifeSeconds };
    },
    check(token, path) {
      const match = tokenPattern.exec(token);
      if (match === null) return undefined;
      const [, kind, encoded = '', expiry = '', signature = ''] = match;
      const who = Buffer.from(encoded, 'base64url').toString();
      const isPerson = kind === 'tercet-person';
      const account = isPerson ? undefined : find(who);
      const wanted = sign(isPerson ? ofPerson(who) : ofAccount(account), expiry, path);
      if (!timingSafeEqual(wanted, Buffer.from(signature, 'base64url')) || (!isPerson && account === undefined))
        throw failure('unauthorized', 'The token is not valid for this document.', { subcode: 'invalid_token' });
      if (clock.now() >= Number.parseInt(expiry, 36))
        throw failure('unauthorized', 'The token has expired: ask for a new one.', { subcode: 'invalid_token' });
      // Nodes tell each other how a user signed in, and every release knows a session by this word.
      if (account !== undefined) return principalOfAccount(account, 'cookie');
      return createJwtPrincipal(...(JSON.parse(who) as Parameters<typeof createJwtPrincipal>));
    },
  };
}

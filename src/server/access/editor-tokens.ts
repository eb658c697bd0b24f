/**
 * Issues and checks short-lived tokens for live editing, whose WebSocket may carry neither a cookie nor a header. The
 * HTTP server gets them through authentication.ts.
 *
 *   tercet.<name in base64url>.<end of its life, ms in base 36>.<signature>
 *   tercet-person.<[name, roles, end of the provider's token] in base64url>.<end of its life>.<signature>
 *
 * While the secret is rotated, a token ends with one signature for each key (key-ring.ts).
 *
 * The token stands in an address, and proxies log addresses. So a token opens one document, and only for a short time. The signature
 * covers the session tag: a new password ends the token. Every node with the same secret accepts it. The person of an identity
 * provider has no account, so the second form carries all that the node knows of the person.
 */

import { failure } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { LiveEditorTokenService } from '../../replication/services/live-editing.ts';
import { createJwtPrincipal } from './jwt-claims.ts';
import { isSignedWithKey, type KeyRing, signWithKey } from './key-ring.ts';
import { type LoginAccount, principalOfAccount } from './login-account.ts';

/** Longer than the minute by which the clocks of nodes may differ. */
const lifeSeconds = 120;
const tokenPattern = /^(tercet|tercet-person)\.([\w-]+)\.([0-9a-z]{1,11})\.([\w-]{43}(?:\.[\w-]{43})?)$/;

export function createLiveEditingTokenSigner(
  keys: KeyRing,
  find: (name: string) => LoginAccount | undefined,
  clock: Pick<Clock, 'now'>,
): LiveEditorTokenService {
  const textOf = (signed: readonly unknown[], expiry: string, path: readonly string[]) =>
    JSON.stringify([...signed, expiry, path.join('/'), path[0]]);
  const ofAccount = (account: LoginAccount | undefined, keyIndex: number) => [
    'editor',
    account?.name,
    account?.sessionTags[keyIndex],
  ];
  const ofPerson = (text: string) => ['editor of a provider', text];
  return {
    issue({ name, roles, untilMs }, path) {
      if (name === undefined) return { token: '', lifeSeconds };
      const expiry = (clock.now() + lifeSeconds * 1000).toString(36);
      const isPerson = untilMs !== undefined;
      const who = isPerson ? JSON.stringify([name, roles, untilMs]) : name;
      const signatures = keys.map((key, at) =>
        signWithKey(key, textOf(isPerson ? ofPerson(who) : ofAccount(find(name), at), expiry, path)),
      );
      const parts = [Buffer.from(who).toString('base64url'), expiry, ...signatures];
      return { token: [isPerson ? 'tercet-person' : 'tercet', ...parts].join('.'), lifeSeconds };
    },
    check(token, path) {
      const match = tokenPattern.exec(token);
      if (match === null) return undefined;
      const [, kind, encoded = '', expiry = '', signatures = ''] = match;
      const who = Buffer.from(encoded, 'base64url').toString();
      const isPerson = kind === 'tercet-person';
      const account = isPerson ? undefined : find(who);
      const isGenuine = keys.some((key, at) =>
        isSignedWithKey(
          key,
          textOf(isPerson ? ofPerson(who) : ofAccount(account, at), expiry, path),
          signatures.split('.'),
        ),
      );
      if (!isGenuine || (!isPerson && account === undefined))
        throw failure('unauthorized', 'The token is not valid for this document.', { subcode: 'invalid_token' });
      if (clock.now() >= Number.parseInt(expiry, 36))
        throw failure('unauthorized', 'The token has expired: ask for a new one.', { subcode: 'invalid_token' });
      // Nodes tell each other how a user signed in, and every release knows a session by this word.
      if (account !== undefined) return principalOfAccount(account, 'cookie');
      return createJwtPrincipal(...(JSON.parse(who) as Parameters<typeof createJwtPrincipal>));
    },
  };
}

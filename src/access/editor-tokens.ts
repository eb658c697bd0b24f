/**
 * A token lets an editor in whose browser can send neither a cookie nor a header with its WebSocket.
 *
 *   tercet.<name in base64url>.<end of its life, ms in base 36>.<signature>
 *
 * The token stands in an address, and proxies log addresses. So a token opens one document, and only for a short time. The signature
 * covers the session tag: a new password ends the token. Every node with the same secret accepts it.
 */

import { createHmac, timingSafeEqual } from 'node:crypto';
import { failure } from '../errors.ts';
import type { Clock } from '../runtime/ports.ts';
import type { EditorTokens } from '../services/collaboration.ts';
import { type Account, principalOf } from './account.ts';

/** Longer than the minute by which the clocks of nodes may differ. */
const lifeSeconds = 120;
const form = /^tercet\.([\w-]+)\.([0-9a-z]{1,11})\.([\w-]{43})$/;

export function editorTokens(
  secret: Uint8Array,
  find: (name: string) => Account | undefined,
  clock: Pick<Clock, 'now'>,
): EditorTokens {
  const sign = (account: Account | undefined, end: string, path: readonly string[]) =>
    createHmac('sha256', secret)
      .update(JSON.stringify(['editor', account?.name, account?.sessionTag, end, path.join('/'), path[0]]))
      .digest();
  return {
    issue({ name }, path) {
      if (name === undefined) return { token: '', lifeSeconds };
      const end = (clock.now() + lifeSeconds * 1000).toString(36);
      const signature = sign(find(name), end, path).toString('base64url');
      return { token: `tercet.${Buffer.from(name).toString('base64url')}.${end}.${signature}`, lifeSeconds };
    },
    check(token, path) {
      const match = form.exec(token);
      if (match === null) return undefined;
      const [, name = '', end = '', signature = ''] = match;
      const account = find(Buffer.from(name, 'base64url').toString());
      const isSigned = timingSafeEqual(sign(account, end, path), Buffer.from(signature, 'base64url'));
      if (!isSigned || account === undefined)
        throw failure('unauthorized', 'The token is not valid for this document.');
      if (clock.now() >= Number.parseInt(end, 36))
        throw failure('unauthorized', 'The token has expired: ask for a new one.');
      // Nodes tell each other how a user signed in, and every release knows a session by this word.
      return principalOf(account, 'cookie');
    },
  };
}

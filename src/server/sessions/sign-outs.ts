/**
 * Tells the waiting connections of a person (sync/news-connection.ts) that one of the person's browsers has signed out, at all nodes.
 * The handlers of `/_session` call it. A page's feeds would otherwise go on getting batches, because they make no further request.
 *
 * Nodes store no logins, and a cookie changes with each renewal. So the person's other browsers connect again, too.
 */

import type { PeerInbox } from '../../replication/peers/inbox.ts';
import { json } from '../../replication/peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../../replication/peers/typed-requests.ts';
import type { SignOutService } from '../../replication/services/sessions.ts';

const signOutPeerRequest = declarePeerRequest('signOut', {
  request: json.object({ user: json.string }),
  response: json.object({}),
  timeoutMs: 5_000,
});

interface SignOutContext {
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
  readonly peers: () => readonly string[];
  readonly onDefect: (error: unknown) => void;
}

export function createSignOutService({ inbox, onDefect, peers, transport }: SignOutContext): SignOutService {
  const listenersByUser = new Map<string, Set<() => void>>();
  const notify = (user: string) => {
    for (const listener of listenersByUser.get(user) ?? []) listener();
  };
  inbox.handleRequest(signOutPeerRequest, (_, { user }) => {
    notify(user);
    return {};
  });
  return {
    announce(user) {
      notify(user);
      // Nodes of 0.4.0 refuse the request, and send no batches.
      for (const peer of peers()) trySendPeerRequest(transport, peer, signOutPeerRequest, { user }).catch(onDefect);
    },
    watch(user, listener) {
      const listeners = listenersByUser.get(user) ?? new Set();
      listenersByUser.set(user, listeners.add(listener));
      return () => {
        if (listeners.delete(listener) && listeners.size === 0) listenersByUser.delete(user);
      };
    },
  };
}

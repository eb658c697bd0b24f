/**
 * Tells the queue of compactions whether logged databases may be swept. A leader of 0.3.0 or 0.4.0 lets a write name the
 * content of any replaced revision that it has, and a follower without that content has to fetch the whole database.
 * Those releases refuse this request. A node that does not answer counts as what it was last, and at first as upgraded.
 */

import type { PeerInbox } from '../peers/inbox.ts';
import { json } from '../peers/json-shapes.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import { declarePeerRequest, type PeerRequester, sendPeerRequest } from '../peers/typed-requests.ts';

const contentLoggingPeerRequest = declarePeerRequest('contentLogging', {
  request: json.object({}),
  response: json.object({}),
  timeoutMs: 1_000,
});

interface ContentLoggingCheckContext {
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
  readonly peers: () => readonly string[];
}

export function createContentLoggingCheck({ inbox, peers, transport }: ContentLoggingCheckContext) {
  inbox.handleRequest(contentLoggingPeerRequest, () => ({}));
  const olderPeers = new Set<string>();
  const ask = async (peer: string) => {
    try {
      await sendPeerRequest(transport, peer, contentLoggingPeerRequest, {});
      olderPeers.delete(peer);
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      if (error.kind === 'refused') olderPeers.add(peer);
    }
  };
  return async (): Promise<boolean> => {
    await Promise.all(peers().map(ask));
    return !peers().some((peer) => olderPeers.has(peer));
  };
}

/**
 * Restricts the messages of leaderless replicas to members of the cluster: it wraps their transport, and the request
 * router checks senders. A removed node may still run after it was replaced, and its answers would count twice
 * (docs/internals/leaderless.md).
 */

import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';

type Transport = Pick<PeerTransport, 'send' | 'request' | 'reportMalformed' | 'linkState'>;

const reason = 'it is no member of the cluster';

/** Also drops answers that arrive after the node was removed. */
export function restrictTransportToMembers(transport: Transport, isMember: (node: string) => boolean): Transport {
  return {
    send: (peer, kind, bytes, order) => (isMember(peer) ? transport.send(peer, kind, bytes, order) : 'link_down'),
    request: async (peer, kind, bytes, options) => {
      if (!isMember(peer)) throw new PeerRequestError('link_down', 'not_delivered', `${peer}: ${reason}`);
      const response = await transport.request(peer, kind, bytes, options);
      if (!isMember(peer)) throw new PeerRequestError('link_lost', 'unknown', `${peer}: ${reason}`);
      return response;
    },
    reportMalformed: (error) => transport.reportMalformed(error),
    linkState: (peer) => (isMember(peer) ? transport.linkState(peer) : { kind: 'down', reason, isRefused: true }),
  };
}

/** @throws PeerRequestRefusal */
export function requireClusterMember(node: string, isMember: (node: string) => boolean): void {
  if (!isMember(node)) throw new PeerRequestRefusal(`${node}: ${reason}`);
}

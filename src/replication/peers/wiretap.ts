/** Wraps the peer transport so that write traces (src/server/traces) can observe the messages to and from other nodes. */

import { peerMessageRegistry } from './messages.ts';
import type { PeerMessageBytes } from './peer-frames.ts';
import type { PeerTransport, PeerTransportOptions } from './peer-transport.ts';

export interface TappedPeerFrame {
  /** `lost`: the transport did not take the frame. */
  readonly direction: 'sent' | 'arrived' | 'lost';
  readonly peer: string;
  readonly kind: number;
  readonly bytes: PeerMessageBytes;
  /** Present for a response. */
  readonly requestBytes?: PeerMessageBytes;
}

export interface PeerWiretap {
  /** Must not throw. */
  listener: ((frame: TappedPeerFrame) => void) | undefined;
}

/** Such a request waits for the next write, so it may be older than the listener that wants its response. */
const longPollKind = peerMessageRegistry.streamUpdates.kind;

export function tapPeerTransport(tap: PeerWiretap, transport: PeerTransport): PeerTransport {
  return {
    ...transport,
    send(peer, kind, bytes, order) {
      tap.listener?.({ direction: sendDirectionOf(transport, peer), peer, kind, bytes });
      return transport.send(peer, kind, bytes, order);
    },
    request(peer, kind, bytes, options) {
      if (tap.listener === undefined && kind !== longPollKind) return transport.request(peer, kind, bytes, options);
      tap.listener?.({ direction: sendDirectionOf(transport, peer), peer, kind, bytes });
      return transport.request(peer, kind, bytes, options).then((response) => {
        tap.listener?.({ direction: 'arrived', peer, kind, bytes: response, requestBytes: bytes });
        return response;
      });
    },
  };
}

type Handlers = Pick<PeerTransportOptions, 'onMessage' | 'onRequest'>;

export function tapPeerHandlers(tap: PeerWiretap, { onMessage, onRequest }: Handlers): Handlers {
  return {
    onMessage(peer, kind, bytes) {
      tap.listener?.({ direction: 'arrived', peer, kind, bytes });
      onMessage(peer, kind, bytes);
    },
    onRequest(peer, kind, bytes, isOldest) {
      if (tap.listener === undefined && kind !== longPollKind) return onRequest(peer, kind, bytes, isOldest);
      tap.listener?.({ direction: 'arrived', peer, kind, bytes });
      return Promise.resolve(onRequest(peer, kind, bytes, isOldest)).then((response) => {
        tap.listener?.({ direction: 'sent', peer, kind, bytes: response, requestBytes: bytes });
        return response;
      });
    },
  };
}

function sendDirectionOf(transport: PeerTransport, peer: string): TappedPeerFrame['direction'] {
  return transport.linkState(peer).kind === 'up' ? 'sent' : 'lost';
}

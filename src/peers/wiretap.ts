/** Shows a listener the frames between this node and its peers. Without a listener a frame costs one check. */

import { messages } from './messages.ts';
import type { MessageBytes } from './peer-frames.ts';
import type { PeerTransport, PeerTransportOptions } from './peer-transport.ts';

export interface TappedFrame {
  /** `lost`: the transport did not take the frame. */
  readonly way: 'sent' | 'arrived' | 'lost';
  readonly peer: string;
  readonly kind: number;
  readonly bytes: MessageBytes;
  /** Present for an answer. */
  readonly question?: MessageBytes;
}

export interface Wiretap {
  /** Must not throw. */
  listener: ((frame: TappedFrame) => void) | undefined;
}

/** Such a question waits for the next write, so it may be older than the listener that wants its answer. */
const waitingKind = messages.streamNews.kind;

export function tapTransport(tap: Wiretap, transport: PeerTransport): PeerTransport {
  return {
    ...transport,
    send(peer, kind, bytes, order) {
      tap.listener?.({ way: wayTo(transport, peer), peer, kind, bytes });
      return transport.send(peer, kind, bytes, order);
    },
    request(peer, kind, bytes, options) {
      if (tap.listener === undefined && kind !== waitingKind) return transport.request(peer, kind, bytes, options);
      tap.listener?.({ way: wayTo(transport, peer), peer, kind, bytes });
      return transport.request(peer, kind, bytes, options).then((answer) => {
        tap.listener?.({ way: 'arrived', peer, kind, bytes: answer, question: bytes });
        return answer;
      });
    },
  };
}

type Handlers = Pick<PeerTransportOptions, 'onMessage' | 'onRequest'>;

export function tapHandlers(tap: Wiretap, { onMessage, onRequest }: Handlers): Handlers {
  return {
    onMessage(peer, kind, bytes) {
      tap.listener?.({ way: 'arrived', peer, kind, bytes });
      onMessage(peer, kind, bytes);
    },
    onRequest(peer, kind, bytes, isOldest) {
      if (tap.listener === undefined && kind !== waitingKind) return onRequest(peer, kind, bytes, isOldest);
      tap.listener?.({ way: 'arrived', peer, kind, bytes });
      return Promise.resolve(onRequest(peer, kind, bytes, isOldest)).then((answer) => {
        tap.listener?.({ way: 'sent', peer, kind, bytes: answer, question: bytes });
        return answer;
      });
    },
  };
}

function wayTo(transport: PeerTransport, peer: string): TappedFrame['way'] {
  return transport.linkState(peer).kind === 'up' ? 'sent' : 'lost';
}

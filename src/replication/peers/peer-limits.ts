/** The size limits and timeouts of the transport between nodes, with defaults. Both ends should have the same. */

export interface PeerTransportLimits {
  /** Body of one frame. More than a client may send in one request, because requests are forwarded. */
  readonly frameBytesMax: number;
  /** Bytes that wait on a link for the peer to read. Further messages are dropped, but one frame may always wait. */
  readonly queueBytesMax: number;
  /** Bytes that the socket gets at once. Bytes that it has not got yet certainly did not arrive. */
  readonly flushBytesMax: number;
  /** Requests without a response on one link, at either end. */
  readonly requestsMax: number;
  /** Bodies of requests that this node is serving for one peer, together with responses that the peer has not read yet. */
  readonly servingBytesMax: number;
  /** Time between two heartbeats of each end. */
  readonly beatMs: number;
  /** The stream is given up after this many heartbeats of this node without a frame from the peer. */
  readonly silentBeatsMax: number;
  /** Most time from dialling to an open stream. */
  readonly connectMsMax: number;
  readonly retryMsMin: number;
  readonly retryMsMax: number;
  /** How long closing waits for the last frames to be sent. */
  readonly closeMsMax: number;
}

export const defaultPeerTransportLimits: PeerTransportLimits = {
  frameBytesMax: 80_000_000,
  queueBytesMax: 16_000_000,
  flushBytesMax: 1_000_000,
  requestsMax: 4_096,
  servingBytesMax: 160_000_000,
  beatMs: 500,
  silentBeatsMax: 6,
  connectMsMax: 3_000,
  retryMsMin: 50,
  retryMsMax: 2_000,
  closeMsMax: 1_000,
};

/**
 * Chooses the address at which a node dials a peer: the configured one, or the one that the peer reports, which may only be
 * reachable for others.
 */

export interface PeerDialCandidates {
  readonly url: string;
  /** Undefined: the peer has not reported an address. */
  readonly reportedUrl: string | undefined;
  /** Failed attempts since the peer was last reached. */
  readonly failures: number;
}

/** Alternates between both addresses. */
export function choosePeerUrlToDial({ failures, reportedUrl, url }: PeerDialCandidates): string {
  return failures % 2 === 1 ? (reportedUrl ?? url) : url;
}

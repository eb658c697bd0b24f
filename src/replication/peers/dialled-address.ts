/** Chooses the URL at which PeerLink dials another node: the configured one, or the one that the node reports. */

export interface PeerDialCandidates {
  readonly url: string;
  /** Undefined: the peer has not reported an address. */
  readonly reportedUrl: string | undefined;
  /** Failed attempts since the peer was last reached. */
  readonly failures: number;
}

/** Alternates between both addresses, because the reported one may be reachable only for other nodes. */
export function choosePeerUrlToDial({ failures, reportedUrl, url }: PeerDialCandidates): string {
  return failures % 2 === 1 ? (reportedUrl ?? url) : url;
}

/**
 * The versions of the protocol between nodes, which the handshake negotiates, and the oldest release that may be a peer
 * in a rolling upgrade. When that release rises, delete the cases for the releases below it, and give the table in
 * docs/operating/upgrades.md a row. Stored data of every release keeps opening.
 *
 *   release           offers    takes heartbeat-only
 *   0.1.0, format 1   1         no
 *   0.1.0, format 2   2, 1      no
 *   0.3.0             2, 1      yes
 *   since 0.4.0       3         yes       the frames of version 2, with field versions in revisions; takes 2 from 0.3.0
 *   with buckets      4, 3      yes       the frames of version 3; takes only 4 once its cluster has a bucket
 *
 * Only the heartbeat-only protocol tells 0.3.0 from the release before it. So a node offers version 3, and that
 * protocol as its second choice. A peer that takes the second choice runs 0.3.0, and is dialled again with version 2
 * (peer-dial.ts). A handshake with version 2 waits until the node has dialled back in this way (peer-acceptor.ts). So
 * no frame ever passes between this node and an older one.
 *
 * Checksums, since 0.6.0, are no version: no proof covers the `Upgrade` header, so one changed bit could turn them off.
 * peer-handshake.ts negotiates them.
 */

const oldestPeerRelease = '0.3.0';

/** Tells that the node can read records of contents in a bucket. */
export const bucketPeerProtocol = 'tercet-peer/4';
export const currentPeerProtocol = 'tercet-peer/3';
export const oldestPeerProtocol = 'tercet-peer/2';
/** The best one first. */
export const supportedPeerProtocols: readonly string[] = [bucketPeerProtocol, currentPeerProtocol, oldestPeerProtocol];
/** In place of a version: the connection carries no frames, only heartbeats (heartbeat/heartbeat-sender.ts). */
export const heartbeatOnlyPeerProtocol = 'tercet-peer/pulse';
/** In place of a version: the connection carries HTTP with checksums (checksummed-socket.ts). */
export const httpPeerProtocol = 'tercet-peer/http';
/** A node that has no version in common with this one, and speaks this one, is the older of the two. */
export const retiredPeerProtocol = 'tercet-peer/1';

/** Such a node would store the records, and fail to serve or send their contents. */
export function explainPeerLacksBuckets(peer: string): string {
  return `The cluster keeps attachments in a bucket, and ${peer} runs a release without buckets: upgrade it.`;
}

/** Both nodes log this reason, and `tercet status` shows it. */
export function explainPeerTooOld(peer: string): string {
  return (
    `${peer} runs a release before ${oldestPeerRelease}, the oldest one that may be a peer. Upgrade all nodes to ` +
    `${oldestPeerRelease} first, one after the other. Or stop all nodes, upgrade them, and start them again.`
  );
}

/** Describes a peer from which multi-leader replication links pull, and names their checkpoints and progress. */

import { type ReplicationRequest, replicationDefaults } from '../../replicator/replication-request.ts';

export interface ReplicationPeer {
  readonly name: string;
  /** A URL without a closing slash. */
  readonly url: string;
  /** The region of which the peer is one node. Its other nodes count changes alike, and can take the peer's place. */
  readonly region?: { readonly name: string; readonly group: string } | undefined;
}

export function replicationLinkNameOf({ name, region }: ReplicationPeer): string {
  return region?.name ?? name;
}

/**
 * The copy of a peer's database in the form of a replication, which never runs. Lists for people show it, and its id names the
 * stored checkpoint of the stream.
 * @param into the region for which this node pulls. Its next leader goes on from the same checkpoints
 */
export function buildPullReplicationJobSpec(
  peer: ReplicationPeer,
  database: string,
  into?: string,
): ReplicationRequest {
  return {
    source: {
      kind: 'remote',
      url: `${peer.url}/${encodeURIComponent(database)}`,
      headers: {},
      // The identity has the peer's name, so that the replication resumes when the peer returns on another port.
      identity: `${peer.region === undefined ? `peer:${peer.name}` : `region:${peer.region.group}`}/${database}`,
    },
    target: { kind: 'local', name: database, ...(into !== undefined && { identity: `region:${into}/${database}` }) },
    // V8 is slow to add fields to a literal that begins with a spread, and a stream calls this for each checkpoint.
    ...replicationDefaults,
    continuous: true,
  };
}

export interface DatabasePullProgress {
  readonly database: string;
  /** The sequence of the peer's feed up to which everything is durable here. Undefined: the peer was not reached yet. */
  readonly through: string | undefined;
  /** The number of changes that the peer has and this node has not read, if the peer reported it. */
  readonly pending: number | undefined;
  /** Why copying does not continue; undefined when it does. */
  readonly error: string | undefined;
}

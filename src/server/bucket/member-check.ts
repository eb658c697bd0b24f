/** Asks the other nodes whether they could read contents in this node's bucket, before the cluster records it and uses it. */

import { json } from '../../replication/peers/json-shapes.ts';
import { PeerRequestError } from '../../replication/peers/peer-link.ts';
import { declarePeerRequest, type PeerRequester, sendPeerRequest } from '../../replication/peers/typed-requests.ts';
import type { BucketMemberCheck } from './core/next-step.ts';
import { explainSharedStore } from './core/state.ts';

export const bucketLocationPeerRequest = declarePeerRequest('bucketLocation', {
  /** `claim`: the id in the owner object, as the node has last read it. */
  request: json.object({ claim: json.string.optional() }),
  response: json.object({ location: json.string.optional(), claim: json.string.optional() }),
  timeoutMs: 1_000,
});

/** `waiting`: the node is no member yet. Only its release matters, and so does that of a witness. */
export interface CheckedPeer {
  readonly name: string;
  readonly role: 'replica' | 'witness' | 'waiting';
}

/** A sentence about the first node that holds the bucket up. Undefined: there is none. */
export async function findBucketBlocker(
  transport: PeerRequester,
  peers: readonly CheckedPeer[],
  { claim, location }: BucketMemberCheck,
): Promise<string | undefined> {
  const check = async ({ name, role }: CheckedPeer) => {
    try {
      const theirs = await sendPeerRequest(transport, name, bucketLocationPeerRequest, { claim });
      if (role !== 'replica') return undefined;
      if (theirs.location !== location)
        return `${name} has ${theirs.location ?? 'no bucket'}: restart it with --attachments ${location}.`;
      if (claim === undefined || theirs.claim === claim) return undefined;
      return `${name} has not found the leader's owner object. ${explainSharedStore(location)}`;
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      if (error.kind === 'refused') return `${name} runs a release without buckets: upgrade it.`;
      return role === 'waiting' ? undefined : `${name} does not answer.`;
    }
  };
  return (await Promise.all(peers.map(check))).find((blocker) => blocker !== undefined);
}

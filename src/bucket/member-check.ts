/** Asks the other nodes whether they could read contents in this node's bucket, before the cluster records it. */

import { json } from '../peers/json-shapes.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import { declarePeerRequest, type PeerRequester, sendPeerRequest } from '../peers/typed-requests.ts';

export const bucketLocationPeerRequest = declarePeerRequest('bucketLocation', {
  request: json.object({}),
  response: json.object({ location: json.string.optional() }),
  timeoutMs: 1_000,
});

/** `waiting`: the node is no member yet. Only its release matters, and so does that of a witness. */
export interface CheckedPeer {
  readonly name: string;
  readonly role: 'replica' | 'witness' | 'waiting';
}

/** A sentence about the first node that holds the record up. Undefined: there is none. */
export async function findBucketBlocker(
  transport: PeerRequester,
  peers: readonly CheckedPeer[],
  location: string,
): Promise<string | undefined> {
  const check = async ({ name, role }: CheckedPeer) => {
    try {
      const theirs = (await sendPeerRequest(transport, name, bucketLocationPeerRequest, {})).location;
      if (role !== 'replica' || theirs === location) return undefined;
      return `${name} has ${theirs ?? 'no bucket'}: restart it with --attachments ${location}.`;
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      if (error.kind === 'refused') return `${name} runs a release without buckets: upgrade it.`;
      return role === 'waiting' ? undefined : `${name} does not answer.`;
    }
  };
  return (await Promise.all(peers.map(check))).find((blocker) => blocker !== undefined);
}

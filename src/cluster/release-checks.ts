/**
 * Finds out whether peers run 0.5.0 or later, for the two features that a node of 0.3.0 or 0.4.0 would harm: the sweeping of
 * attachments, and the setting `fields`. Those releases refuse this request.
 */

import { failure } from '../errors/errors.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { json } from '../peers/json-shapes.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import { declarePeerRequest, type PeerRequester, sendPeerRequest } from '../peers/typed-requests.ts';

const releasePeerRequest = declarePeerRequest('release', {
  request: json.object({}),
  response: json.object({}),
  timeoutMs: 1_000,
});

const firstCheckTimeoutMs = 5_000;

async function askRelease(
  transport: PeerRequester,
  peer: string,
  timeoutMs?: number,
): Promise<'upgraded' | 'older' | 'silent'> {
  try {
    await sendPeerRequest(transport, peer, releasePeerRequest, {}, timeoutMs);
    return 'upgraded';
  } catch (error) {
    if (!(error instanceof PeerRequestError)) throw error;
    return error.kind === 'refused' ? 'older' : 'silent';
  }
}

interface ContentLoggingCheckContext {
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
  readonly peers: () => readonly string[];
}

/**
 * Tells the queue of compactions whether logged databases may be swept. An older leader lets a write name the content of any
 * replaced revision that it has, and a follower without that content has to fetch the whole database. A node that does not answer
 * counts as what it was last, and at first as upgraded.
 */
export function createContentLoggingCheck({ inbox, peers, transport }: ContentLoggingCheckContext) {
  inbox.handleRequest(releasePeerRequest, () => ({}));
  const olderPeers = new Set<string>();
  const ask = async (peer: string) => {
    const release = await askRelease(transport, peer);
    if (release === 'older') olderPeers.add(peer);
    else if (release === 'upgraded') olderPeers.delete(peer);
  };
  return async (): Promise<boolean> => {
    await Promise.all(peers().map(ask));
    return !peers().some((peer) => olderPeers.has(peer));
  };
}

/**
 * An older node gives two equal edits one id, so two votes would count as one. Neither error is 412, which tells the creator of
 * a database that it exists.
 * @param hasPassedBefore whether the cluster has rules already. The failure of a node then does not stop the creation of databases.
 * @throws TercetError `not_implemented`, `service_unavailable`
 */
export async function requirePeersKnowFieldRules(
  transport: PeerRequester,
  peers: readonly string[],
  hasPassedBefore: boolean,
): Promise<void> {
  const timeoutMs = hasPassedBefore ? undefined : firstCheckTimeoutMs;
  const releases = await Promise.all(peers.map((peer) => askRelease(transport, peer, timeoutMs)));
  const [older, silent] = ['older', 'silent'].map((kind) => peers.filter((_, at) => releases[at] === kind).join(', '));
  const need = '`fields` needs 0.5.0 on all nodes';
  if (older) throw failure('not_implemented', `${need}: upgrade ${older}.`);
  if (silent && !hasPassedBefore)
    throw failure('service_unavailable', `${need}, and there is no answer from ${silent}.`, { retryAfterSeconds: 1 });
}

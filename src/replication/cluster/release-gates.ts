/** The rules by which features wait for the upgrade of other nodes. member-releases.ts knows the releases. */

import { failure } from '../../core/errors/errors.ts';
import type { MemberReleases } from './member-releases.ts';

type KnownReleases = Pick<MemberReleases, 'refresh' | 'runsAtLeast'>;

/**
 * Tells the queue of compactions whether logged databases may be swept. A leader before 0.5.0 lets a write name the content of any
 * replaced revision that it has, and a follower without that content has to fetch the whole database. That costs only time, so an
 * unknown release does not count.
 */
export async function doAllPeersLogContents(releases: KnownReleases, peers: readonly string[]): Promise<boolean> {
  await releases.refresh();
  return peers.every((peer) => releases.runsAtLeast(peer, '0.5.0') !== false);
}

/**
 * An older node gives two equal edits one id, so two votes would count as one. Neither error is 412, which tells the creator of
 * a database that it exists.
 * @param hasPassedBefore whether the cluster has rules already. A node of an unknown release has then passed this check before.
 * @throws TercetError `not_implemented`, `service_unavailable`
 */
export async function requireNodesKnowFieldRules(
  releases: KnownReleases,
  nodes: readonly string[],
  hasPassedBefore: boolean,
): Promise<void> {
  await releases.refresh();
  const [older, unknown] = [false, undefined].map((outcome) =>
    nodes.filter((node) => releases.runsAtLeast(node, '0.5.0') === outcome).join(', '),
  );
  const need = '`fields` needs 0.5.0 on all nodes';
  if (older) throw failure('not_implemented', `${need}: upgrade ${older}.`);
  if (unknown && !hasPassedBefore)
    throw failure('service_unavailable', `${need}, and there is no answer from ${unknown}.`, { retryAfterSeconds: 1 });
}

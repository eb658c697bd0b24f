/**
 * Computes R and W of a leaderless database that gets one owner more or fewer, for the owner reconciler and for
 * restores. Every read must still meet every acknowledged write, also while some nodes use the old counts.
 *
 *     n=1 r=1 w=1  ─► n=2 r=1 w=2    the new owner is empty and answers no read, so r stays; from then on both take each write
 *     n=2 r=1 w=2  ─► r=2 first  ─► n=3 r=2 w=2
 *                     else a node that does not know the third owner yet asks one replica, and misses a write on the two others
 *
 * Databases whose reads may miss writes anyway stay that way.
 */

import { majoritySizeOf } from '../replication/quorum.ts';
import type { LeaderlessSettings } from './leaderless-settings.ts';

type QuorumSizes = Pick<LeaderlessSettings, 'n' | 'r' | 'w' | 'pr' | 'pw'>;

export function quorumsAfterAddingOwner<Settings extends QuorumSizes>(settings: Settings): Settings {
  const n = settings.n + 1;
  const w = Math.max(settings.w, majoritySizeOf(n));
  return { ...settings, n, w, r: doQuorumsOverlap(settings) ? Math.max(settings.r, n - w + 1) : settings.r };
}

/** The settings that every node must use before an owner is added. Undefined: the present ones are enough. */
export function quorumsBeforeAddingOwner<Settings extends QuorumSizes>(settings: Settings): Settings | undefined {
  // A node that does not know the new owner never asks it, so its reads have to meet the other W - 1 replicas with the write.
  const r = settings.n - (quorumsAfterAddingOwner(settings).w - 1) + 1;
  return doQuorumsOverlap(settings) && settings.r < r ? { ...settings, r } : undefined;
}

/** The settings after an owner was removed for good, together with the copies that only it had confirmed. */
export function quorumsAfterRemovingOwner<Settings extends QuorumSizes>(settings: Settings): Settings {
  const n = settings.n - 1;
  const atMost = (count: number) => Math.min(n, count);
  const r = doQuorumsOverlap(settings) ? Math.max(settings.r, settings.n - settings.w + 1) : settings.r;
  return { ...settings, n, r: atMost(r), w: atMost(settings.w), pr: atMost(settings.pr), pw: atMost(settings.pw) };
}

function doQuorumsOverlap({ n, r, w }: QuorumSizes): boolean {
  return r + w > n;
}

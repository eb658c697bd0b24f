/**
 * The presets of leaderless databases, named after known systems, and the check of the R and W that one request asks
 * for. The HTTP parser of settings, restores, and quorum reads and writes use them.
 *
 *     preset      siblings          quorum  read repair  anti-entropy
 *     dynamo      kept              sloppy  async        yes
 *     riak        kept              sloppy  async        yes
 *     cassandra   last write wins   strict  blocking     yes
 *     voldemort   kept              strict  async        no: documents that are never read stay unrepaired
 *
 * All of them keep three copies and ask for a majority of reads and writes, and all keep hints. Where a quorum is
 * sloppy, hints on fallback nodes count for W; where it is strict they never do.
 */

import { failure } from '../errors/errors.ts';
import type { LeaderlessPreset, LeaderlessSettings } from './leaderless-settings.ts';

type PresetSettings = Pick<LeaderlessSettings, 'quorum' | 'resolver' | 'hints' | 'readRepair' | 'antiEntropy'>;

export const leaderlessPresets: Readonly<Record<LeaderlessPreset, PresetSettings>> = {
  dynamo: { quorum: 'sloppy', resolver: 'siblings', hints: true, readRepair: 'async', antiEntropy: true },
  riak: { quorum: 'sloppy', resolver: 'siblings', hints: true, readRepair: 'async', antiEntropy: true },
  cassandra: { quorum: 'strict', resolver: 'last-write-wins', hints: true, readRepair: 'blocking', antiEntropy: true },
  voldemort: { quorum: 'strict', resolver: 'siblings', hints: true, readRepair: 'async', antiEntropy: false },
};

export const defaultReplicationFactor = 3;
const hourMs = 3_600_000;
export const defaultLeaderlessTimeouts = {
  readTimeoutMs: 2_000,
  writeTimeoutMs: 5_000,
  hintWindowMs: 3 * hourMs,
  tombstoneHorizonMs: 30 * 24 * hourMs,
};

/** @throws TercetError `bad_request` */
export function checkLeaderlessSettings(settings: LeaderlessSettings): void {
  const { n } = settings;
  if (!isCount(n, 1)) throw failure('bad_request', 'n must be a whole number from 1 on.');
  for (const name of ['r', 'w', 'pr', 'pw'] as const) {
    const least = name === 'r' || name === 'w' ? 1 : 0;
    if (!isCount(settings[name], least) || settings[name] > n) {
      throw failure('bad_request', `${name} must be a whole number from ${least} to n=${n}.`);
    }
  }
  const timed = ['readTimeoutMs', 'writeTimeoutMs', 'hintWindowMs', 'tombstoneHorizonMs'] as const;
  for (const name of timed) {
    if (!isCount(settings[name], 1)) {
      throw failure('bad_request', `${name} must be a whole number of milliseconds from 1 on.`);
    }
  }
}

/** The counts that one request names; the database's settings supply the others. */
export interface QuorumOverrides {
  readonly n?: number | undefined;
  readonly r?: number | undefined;
  readonly w?: number | undefined;
  readonly pr?: number | undefined;
  readonly pw?: number | undefined;
}

/**
 * The settings for one request. Its `n` may only repeat the database's: a subset of the owners would not be the subset that
 * other requests ask.
 * @throws TercetError `bad_request`
 */
export function applyQuorumOverrides(settings: LeaderlessSettings, overrides: QuorumOverrides): LeaderlessSettings {
  if (overrides.n !== undefined && overrides.n !== settings.n) {
    throw failure('bad_request', `This database has n=${settings.n} replicas; a request cannot change that.`);
  }
  const { r = settings.r, w = settings.w, pr = settings.pr, pw = settings.pw } = overrides;
  // Most requests name no counts.
  if (r === settings.r && w === settings.w && pr === settings.pr && pw === settings.pw) return settings;
  const changed = { ...settings, r, w, pr, pw };
  checkLeaderlessSettings(changed);
  return changed;
}

/** Whether every read of this kind meets every acknowledged write in at least one replica. */
export function doReadWriteQuorumsOverlap({ n, r, w, pr, pw, quorum }: LeaderlessSettings): boolean {
  return quorum === 'strict' ? r + w > n : pr + pw > n;
}

function isCount(value: number, least: number): boolean {
  return Number.isSafeInteger(value) && value >= least;
}

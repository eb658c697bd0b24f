/** Settings of leaderless databases and of their failure detector, for the simulator, the benchmark and tests. */

import { failure } from '../../src/core/errors/errors.ts';
import type { FailureDetectorOptions } from '../../src/core/leaderless/failure-detector.ts';
import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import {
  checkLeaderlessSettings,
  defaultLeaderlessTimeouts,
  defaultReplicationFactor,
  leaderlessPresets,
} from '../../src/core/leaderless/presets.ts';
import { majoritySizeOf } from '../../src/core/replication/quorum.ts';

/** A real node has its own, in src/replication/leaderless/open-leaderless.ts. */
export const failureDetectorDefaults: FailureDetectorOptions = {
  heartbeatMs: 1_000,
  intervalMsMax: 10_000,
  phiMax: 8,
  samplesMax: 100,
  slowFactor: 4,
  slowMsMin: 20,
};

/**
 * The settings of a new database in a cluster with `nodes` nodes: the values that the user named, and the preset's for all
 * others. By default `n` is the number of nodes, three at most, and `r` and `w` are majorities of `n`.
 * @throws TercetError `bad_request` when the counts contradict each other
 */
export function buildLeaderlessSettings(requested: Partial<LeaderlessSettings>, nodes: number): LeaderlessSettings {
  const preset = requested.preset ?? 'dynamo';
  const n = requested.n ?? Math.min(defaultReplicationFactor, nodes);
  const majority = majoritySizeOf(n);
  const counts = {
    n,
    r: requested.r ?? majority,
    w: requested.w ?? majority,
    pr: requested.pr ?? 0,
    pw: requested.pw ?? 0,
  };
  const given = Object.fromEntries(Object.entries(requested).filter(([, value]) => value !== undefined));
  const settings: LeaderlessSettings = {
    preset,
    ...leaderlessPresets[preset],
    ...defaultLeaderlessTimeouts,
    ...given,
    ...counts,
  };
  if (n > nodes) throw failure('bad_request', `n=${n} replicas need as many nodes; the cluster has ${nodes}.`);
  checkLeaderlessSettings(settings);
  return settings;
}

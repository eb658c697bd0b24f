/**
 * Parses and formats the settings of a leaderless database (`n`, `r`, `w` and others) for the HTTP endpoints that
 * create or configure one. A preset sets all values as the system of that name has them, and single values can be set
 * beside it.
 */

import { inferDesiredReplicaCount } from '../../../core/leaderless/desired-replica-count.ts';
import type { LeaderlessPreset, LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import {
  defaultLeaderlessTimeouts,
  defaultReplicationFactor,
  leaderlessPresets,
} from '../../../core/leaderless/presets.ts';
import { majoritySizeOf } from '../../../core/replication/quorum.ts';
import {
  type RequestParameterReader,
  readBooleanParameter,
  readEnumParameter,
  readIntegerParameter,
} from './parameter-source.ts';

const presetDefault: LeaderlessPreset = 'dynamo';
const presetNames = Object.keys(leaderlessPresets) as readonly LeaderlessPreset[];
const hour = 3_600_000;
const timeoutMsMax = 600_000;
const yearMs = 365 * 24 * hour;

/** The same in a JSON body and in a query. */
export const leaderlessParameterNames: readonly string[] = [
  'preset',
  'n',
  'r',
  'w',
  'pr',
  'pw',
  'quorum',
  'resolver',
  'hints',
  'read_repair',
  'anti_entropy',
  'read_timeout_ms',
  'write_timeout_ms',
  'hint_window_ms',
  'tombstone_horizon_ms',
];

export interface LeaderlessSettingsDefaults {
  /** Number of nodes in the cluster. */
  readonly nodes: number;
  /** Present settings, which stay where the request names no other value. Undefined for a new database. */
  readonly present?: LeaderlessSettings;
}

/** Choosing another preset resets its values. @throws TercetError as `parameters.invalid` makes it */
export function parseLeaderlessSettings(
  parameters: RequestParameterReader,
  { nodes, present }: LeaderlessSettingsDefaults,
): LeaderlessSettings {
  const preset = readEnumParameter(parameters, 'preset', presetNames) ?? present?.preset ?? presetDefault;
  const defaults = present?.preset === preset ? present : leaderlessPresets[preset];
  const n =
    replicasOf(parameters, Math.max(nodes, present?.n ?? 0)) ?? present?.n ?? Math.min(defaultReplicationFactor, nodes);
  const nWanted = n === present?.n ? present.nWanted : inferDesiredReplicaCount({ n, voters: nodes });
  const majority = majoritySizeOf(n);
  // A majority stays one when `n` changes.
  const kept = (count?: number) => (present && count === majoritySizeOf(present.n) ? undefined : count);
  const upToN = (name: string, min: number) => readIntegerParameter(parameters, name, { min, max: n });
  const settings: LeaderlessSettings = {
    preset,
    n,
    ...(nWanted !== undefined && { nWanted }),
    r: upToN('r', 1) ?? kept(present?.r) ?? majority,
    w: upToN('w', 1) ?? kept(present?.w) ?? majority,
    pr: upToN('pr', 0) ?? present?.pr ?? 0,
    pw: upToN('pw', 0) ?? present?.pw ?? 0,
    quorum: readEnumParameter(parameters, 'quorum', ['strict', 'sloppy']) ?? defaults.quorum,
    resolver: readEnumParameter(parameters, 'resolver', ['siblings', 'last-write-wins', 'merge']) ?? defaults.resolver,
    hints: readBooleanParameter(parameters, 'hints') ?? defaults.hints,
    readRepair: readEnumParameter(parameters, 'read_repair', ['off', 'async', 'blocking']) ?? defaults.readRepair,
    antiEntropy: readBooleanParameter(parameters, 'anti_entropy') ?? defaults.antiEntropy,
    ...timesOf(parameters, present),
  };
  checkQuorumSizes(parameters, settings);
  return settings;
}

/** The form in `GET /{db}` and `GET /{db}/_replication`. */
export function leaderlessSettingsToJson(settings: LeaderlessSettings): object {
  const { preset, n, r, w, pr, pw, quorum, resolver, hints } = settings;
  return {
    preset,
    n,
    r,
    w,
    pr,
    pw,
    quorum,
    resolver,
    hints,
    read_repair: settings.readRepair,
    anti_entropy: settings.antiEntropy,
    read_timeout_ms: settings.readTimeoutMs,
    write_timeout_ms: settings.writeTimeoutMs,
    hint_window_ms: settings.hintWindowMs,
    tombstone_horizon_ms: settings.tombstoneHorizonMs,
  };
}

function replicasOf(parameters: RequestParameterReader, nodes: number): number | undefined {
  const n = readIntegerParameter(parameters, 'n', { max: Number.MAX_SAFE_INTEGER });
  if (n !== undefined && n > nodes)
    throw parameters.invalid(`\`n\` must not exceed the number of nodes, which is ${nodes}.`);
  return n;
}

function timesOf(parameters: RequestParameterReader, present: LeaderlessSettings | undefined) {
  const base = present ?? defaultLeaderlessTimeouts;
  const timeout = (name: string) => readIntegerParameter(parameters, name, { max: timeoutMsMax });
  const window = (name: string) => readIntegerParameter(parameters, name, { max: yearMs });
  return {
    readTimeoutMs: timeout('read_timeout_ms') ?? base.readTimeoutMs,
    writeTimeoutMs: timeout('write_timeout_ms') ?? base.writeTimeoutMs,
    hintWindowMs: window('hint_window_ms') ?? base.hintWindowMs,
    tombstoneHorizonMs: window('tombstone_horizon_ms') ?? base.tombstoneHorizonMs,
  };
}

/** Values that were set one after the other may contradict each other. */
function checkQuorumSizes({ invalid }: RequestParameterReader, settings: LeaderlessSettings): void {
  const { n } = settings;
  for (const name of ['r', 'w', 'pr', 'pw'] as const) {
    if (settings[name] > n) throw invalid(`\`${name}\` is ${settings[name]} and must not exceed \`n\`, which is ${n}.`);
  }
  for (const [owners, all] of [
    ['pr', 'r'],
    ['pw', 'w'],
  ] as const) {
    if (settings[owners] > settings[all])
      throw invalid(`\`${owners}\` must not exceed \`${all}\`, which is ${settings[all]}.`);
  }
}

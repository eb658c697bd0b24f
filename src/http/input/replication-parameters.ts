/** Parses and formats a database's replication strategy and settings, for the endpoints that create or switch it. */

import {
  type ReplicationStrategyName,
  replicationStrategyNames,
  usesPullReplication,
} from '../../config/strategies.ts';
import type { ReplicationStrategyChoice } from '../../database/model.ts';
import type { ConflictResolverSetting } from '../../database/settings.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { failure } from '../../errors/errors.ts';
import { ackParameterNames, ackSettingsToJson, parseAckSettings } from './ack-parameters.ts';
import { parseFieldRules } from './field-rule-parameters.ts';
import {
  leaderlessParameterNames,
  leaderlessSettingsToJson,
  parseLeaderlessSettings,
} from './leaderless-parameters.ts';
import { type RequestParameterReader, readEnumParameter } from './parameter-source.ts';
import type { QueryParameters } from './query-parameters.ts';

const settingNames: Readonly<Record<ReplicationStrategyName, readonly string[]>> = {
  'multi-leader': ['resolver', 'fields'],
  'single-leader': [...ackParameterNames, 'resolver', 'fields'],
  leaderless: [...leaderlessParameterNames, 'fields'],
};

export interface ReplicationSettingsDefaults {
  /** Number of nodes in the cluster. */
  readonly nodes: number;
  /** The strategy if the request names none. */
  readonly defaultStrategy: ReplicationStrategyName;
  /** Present settings, which stay where the request names no other value. Undefined for a new database. */
  readonly present?: ReplicationStrategyChoice;
}

/** @throws TercetError as `parameters.invalid` makes it */
export function parseReplicationSettings(
  parameters: RequestParameterReader,
  { nodes, defaultStrategy, present }: ReplicationSettingsDefaults,
): ReplicationStrategyChoice {
  const strategy = readEnumParameter(parameters, 'strategy', replicationStrategyNames) ?? defaultStrategy;
  switch (strategy) {
    case 'multi-leader':
      return { strategy };
    case 'single-leader':
      return { strategy, ack: parseAckSettings(parameters, present?.strategy === strategy ? present.ack : undefined) };
    case 'leaderless': {
      const settings = present?.strategy === strategy ? { present: present.settings } : {};
      return { strategy, settings: parseLeaderlessSettings(parameters, { nodes, ...settings }) };
    }
  }
}

/** Whether the cluster's log has settings of the database besides its strategy. */
export function hasStrategySettings({ ack, settings }: ReplicationStrategyChoice): boolean {
  return ack !== undefined || settings !== undefined;
}

/**
 * How the leaders of a database treat conflicts. Undefined: the request does not say, or there are no leaders.
 * @throws as `parameters.invalid` makes it
 */
export function parseConflictResolverSetting(
  parameters: RequestParameterReader,
  { strategy }: ReplicationStrategyChoice,
): ConflictResolverSetting | undefined {
  if (parseFieldRules(parameters) !== undefined)
    return (
      readEnumParameter(parameters, 'resolver', strategy === 'multi-leader' ? ['merge', 'text'] : ['merge']) ?? 'merge'
    );
  return strategy === 'leaderless' ? undefined : readEnumParameter(parameters, 'resolver', conflictResolvers[strategy]);
}

/** The rule that a database keeps through a switch, as far as the new strategy has it. */
export function resolverAfterStrategySwitch(rule: string, strategy: ReplicationStrategyName): string | undefined {
  if (strategy !== 'leaderless') return conflictResolvers[strategy].find((known) => known === rule);
  if (rule === 'text') return 'merge';
  return rule === 'keep' ? undefined : rule;
}

const conflictResolvers = {
  'multi-leader': ['keep', 'last-write-wins', 'merge', 'text'],
  'single-leader': ['keep', 'last-write-wins'],
} as const;

/** Parameters that CouchDB's clients may send to any database. */
const couchNames: ReadonlySet<string> = new Set(['n', 'r', 'w']);

/** Refuses parameters of another strategy, because they would look like a promise. @throws TercetError `query_parse_error` */
export function rejectOtherStrategySettings(query: QueryParameters, { strategy }: ReplicationStrategyChoice): void {
  const foreign = replicationStrategyNames
    .flatMap((each) => settingNames[each])
    .find((name) => query.has(name) && !settingNames[strategy].includes(name) && !couchNames.has(name));
  if (foreign !== undefined)
    throw failure('query_parse_error', `A ${strategy} database has no setting ${JSON.stringify(foreign)}.`);
}

/** Refuses unknown settings, which may be misspelt. @throws TercetError `bad_request` */
export function rejectUnknownReplicationSettings(object: JsonObject, { strategy }: ReplicationStrategyChoice): void {
  const extra = Object.keys(object).find((name) => name !== 'strategy' && !settingNames[strategy].includes(name));
  if (extra !== undefined)
    throw failure('bad_request', `A ${strategy} database has no setting ${JSON.stringify(extra)}.`);
}

/** The settings in the form that creates a database with them. */
export function strategyAndResolverToJson(
  replication: ReplicationStrategyChoice,
  resolver: ConflictResolverSetting,
): object {
  const json = replicationSettingsToJson(replication);
  return usesPullReplication(replication) || resolver !== 'keep' ? { ...json, resolver } : json;
}

/** The form in `GET /{db}` and `GET /{db}/_replication`. */
export function replicationSettingsToJson(replication: ReplicationStrategyChoice): object {
  const { strategy } = replication;
  switch (strategy) {
    case 'multi-leader':
      return { strategy };
    case 'single-leader':
      return { strategy, ...ackSettingsToJson(replication.ack) };
    case 'leaderless':
      return {
        strategy,
        ...leaderlessSettingsToJson(replication.settings),
        ...(replication.owners && { owners: replication.owners.map(({ node }) => node) }),
      };
  }
}

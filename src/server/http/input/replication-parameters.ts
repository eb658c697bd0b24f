/** Parses and formats a database's replication strategy and settings, for the endpoints that create or switch it. */

import {
  type ReplicationStrategyName,
  replicationStrategyNames,
  usesPullReplication,
} from '../../../core/config/strategies.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import {
  type ConflictResolverSetting,
  type RequestedReplication,
  requireResolverTakesFieldRules,
} from '../../../storage/database/settings.ts';
import { ackParameterNames, ackSettingsToJson, parseAckSettings } from './ack-parameters.ts';
import { parseFieldRules, rejectRulesForSharedText } from './field-rule-parameters.ts';
import {
  leaderlessParameterNames,
  leaderlessSettingsToJson,
  parseLeaderlessSettings,
} from './leaderless-parameters.ts';
import { type RequestParameterReader, readEnumParameter, requestParameterReaderOfJson } from './parameter-source.ts';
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
  readonly presentFields?: FieldRules | undefined;
}

/** @throws TercetError `bad_request`, or as `parameters.invalid` makes it */
export function parseReplicationSettings(
  parameters: RequestParameterReader,
  defaults: ReplicationSettingsDefaults,
): RequestedReplication {
  const choice = parseStrategyChoice(parameters, defaults);
  const named = parseFieldRules(parameters);
  const fields = named === undefined ? defaults.presentFields : named;
  if (!fields) {
    const resolver = choice.settings ? undefined : readEnumParameter(parameters, 'resolver', resolversOfLeaders);
    return { choice, resolver, fields: defaults.presentFields && null };
  }
  const resolver = readEnumParameter(parameters, 'resolver', [...resolversOfLeaders, 'siblings']) ?? 'merge';
  requireResolverTakesFieldRules(resolver);
  if (resolver === 'text') rejectRulesForSharedText(fields);
  // `DatabaseSettings.fields` says why the quorums' settings name no merge.
  const logged = choice.settings
    ? { ...choice, settings: { ...choice.settings, resolver: 'siblings' as const } }
    : choice;
  return { choice: logged, resolver, fields };
}

function parseStrategyChoice(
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
 * The resolver for a request that names none: the present one, as far as the strategy has it and the rules for fields allow it.
 * A new preset brings its own.
 * @param hasSingleLeaderMerges false while a member may run a release before 0.6.0
 */
export function withInheritedResolver(
  wanted: JsonObject,
  present: ReplicationStrategyChoice,
  database: Database,
  hasSingleLeaderMerges: boolean,
): JsonObject {
  const parameters = requestParameterReaderOfJson(wanted);
  const strategy = readEnumParameter(parameters, 'strategy', replicationStrategyNames) ?? present.strategy;
  const preset = parameters.read('preset') ?? present.settings?.preset;
  const [rule, named] = [database.resolver(), parseFieldRules(parameters)];
  const inherit = (resolver: string) => ({ resolver, ...wanted });
  const hasAllResolvers = strategy === 'multi-leader' || (strategy === 'single-leader' && hasSingleLeaderMerges);
  if (named === undefined ? database.fieldRules() : named)
    return inherit(rule === 'text' && hasAllResolvers ? 'text' : 'merge');
  const isUnchanged = strategy === present.strategy && database.fieldRules() === undefined;
  if (isUnchanged || preset !== present.settings?.preset) return wanted;
  if (strategy !== 'leaderless') return inherit(hasAllResolvers || rule === 'last-write-wins' ? rule : 'keep');
  return rule === 'keep' ? wanted : inherit(rule === 'text' ? 'merge' : rule);
}

const resolversOfLeaders = ['keep', 'last-write-wins', 'merge', 'text'] as const;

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
  fields: FieldRules | null | undefined,
): object {
  const json = replicationSettingsToJson(replication);
  if (fields) return { ...json, resolver, fields };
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

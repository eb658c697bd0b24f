/** Reads the replication settings of a database from requests: `strategy`, and the settings of that strategy. */

import { isPulled, type StrategyName, strategyNames } from '../../config/strategies.ts';
import type { ReplicationChoice } from '../../database/model.ts';
import type { ConflictResolver } from '../../database/settings.ts';
import { failure } from '../../errors/errors.ts';
import type { JsonObject } from '../../services/services.ts';
import { ackNames, ackSettings, shownAckSettings } from './ack-parameters.ts';
import { leaderlessNames, leaderlessSettings, shownLeaderlessSettings } from './leaderless-parameters.ts';
import { oneOf, type Parameters } from './parameters.ts';
import type { Query } from './query.ts';

const settingNames: Readonly<Record<StrategyName, readonly string[]>> = {
  'multi-leader': ['resolver'],
  'single-leader': [...ackNames, 'resolver'],
  leaderless: leaderlessNames,
};

export interface ChoiceBase {
  /** Number of nodes in the cluster. */
  readonly nodes: number;
  /** The strategy if the request names none. */
  readonly standard: StrategyName;
  /** Present settings, which stay where the request names no other value. Undefined for a new database. */
  readonly present?: ReplicationChoice;
}

/** @throws TercetError as `parameters.complaint` makes it */
export function replicationChoice(parameters: Parameters, { nodes, standard, present }: ChoiceBase): ReplicationChoice {
  const strategy = oneOf(parameters, 'strategy', strategyNames) ?? standard;
  switch (strategy) {
    case 'multi-leader':
      return { strategy };
    case 'single-leader':
      return {
        strategy,
        ack: ackSettings(parameters, present?.strategy === strategy ? present.ack : undefined),
      };
    case 'leaderless': {
      const settings = present?.strategy === strategy ? { present: present.settings } : {};
      return { strategy, settings: leaderlessSettings(parameters, { nodes, ...settings }) };
    }
  }
}

/** Whether the cluster's log has settings of the database besides its strategy. */
export function hasSettings({ ack, settings }: ReplicationChoice): boolean {
  return ack !== undefined || settings !== undefined;
}

/**
 * How the leaders of a database treat conflicts. Undefined: the request does not say, or there are no leaders.
 * @throws as `parameters.complaint` makes it
 */
export function conflictResolver(
  parameters: Parameters,
  { strategy }: ReplicationChoice,
): ConflictResolver | undefined {
  return strategy === 'leaderless' ? undefined : oneOf(parameters, 'resolver', conflictResolvers[strategy]);
}

/** The rule that a database keeps through a switch, as far as the new strategy has it. */
export function inheritedResolver(rule: string, strategy: StrategyName): string | undefined {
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
export function mustBeOfStrategy(query: Query, { strategy }: ReplicationChoice): void {
  const foreign = strategyNames
    .flatMap((each) => settingNames[each])
    .find((name) => query.has(name) && !settingNames[strategy].includes(name) && !couchNames.has(name));
  if (foreign !== undefined) {
    throw failure('query_parse_error', `A ${strategy} database has no setting ${JSON.stringify(foreign)}.`);
  }
}

/** Refuses unknown settings, which may be misspelt. @throws TercetError `bad_request` */
export function mustBeKnown(object: JsonObject, { strategy }: ReplicationChoice): void {
  const extra = Object.keys(object).find((name) => name !== 'strategy' && !settingNames[strategy].includes(name));
  if (extra !== undefined) {
    throw failure('bad_request', `A ${strategy} database has no setting ${JSON.stringify(extra)}.`);
  }
}

/** The settings in the form that creates a database with them. */
export function shownWithRule(replication: ReplicationChoice, resolver: ConflictResolver): object {
  const shown = shownChoice(replication);
  return isPulled(replication) || resolver !== 'keep' ? { ...shown, resolver } : shown;
}

/** The form in `GET /{db}` and `GET /{db}/_replication`. */
export function shownChoice(replication: ReplicationChoice): object {
  const { strategy } = replication;
  switch (strategy) {
    case 'multi-leader':
      return { strategy };
    case 'single-leader':
      return { strategy, ...shownAckSettings(replication.ack) };
    case 'leaderless':
      return {
        strategy,
        ...shownLeaderlessSettings(replication.settings),
        ...(replication.owners && { owners: replication.owners.map(({ node }) => node) }),
      };
  }
}

/** HTTP handlers behind `/{db}/_replication` that begin, cancel and show a live switch of the replication strategy. */

import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { ActiveTask, NodeServices } from '../../../replication/services/node-services.ts';
import type {
  StrategySwitchProgressSurvey,
  StrategySwitchRequest,
  StrategySwitchServices,
} from '../../../replication/services/switching.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { EndedStrategySwitch, ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import type { ConflictResolverSetting } from '../../../storage/database/settings.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { replicationSettingsToJson, strategyAndResolverToJson } from '../input/replication-parameters.ts';
import { requireDatabaseAccessLevel } from '../request/access-control.ts';
import { describeStrategyGuaranteeChanges, type StrategyGuaranteeInputs } from './switch-guarantees.ts';

export async function handleBeginStrategySwitch(
  exchange: HttpExchange,
  database: Database,
  { isDryRun, ...request }: StrategySwitchRequest & { readonly isDryRun: boolean },
): Promise<void> {
  requireDatabaseAccessLevel(exchange, database, 'server_admin');
  if (isDryRun) return sendJsonResponse(exchange, 200, await dryRun(exchange, database, request));
  sendJsonResponse(exchange, 202, { ok: true, id: await switchesOf(exchange).begin(database.name, request) });
}

export async function handleCancelStrategySwitch(exchange: HttpExchange, database: Database): Promise<void> {
  await switchesOf(exchange).cancel(database.name);
  sendJsonResponse(exchange, 200, { ok: true });
}

async function dryRun(exchange: HttpExchange, database: Database, request: StrategySwitchRequest): Promise<object> {
  const from = exchange.services.databases.replication(database.name);
  const { blockers, nodes, pauseMsMax, to } = await switchesOf(exchange).survey(database.name, request.to);
  const bytes = nodes.find(({ role }) => role === 'base')?.bytes ?? 0;
  const openConflicts = database.openConflicts() ?? 0;
  const earlier = from.switching && {
    code: 'switching',
    node: null,
    text: `The database is being switched to ${from.switching.to.strategy} already.`,
  };
  return {
    from: strategyAndResolverToJson(from, database.resolver(), database.fieldRules()),
    to: strategyAndResolverToJson(to, request.resolver, request.fields),
    documents: Math.max(0, ...nodes.map(({ documents = 0 }) => documents)),
    open_conflicts: openConflicts,
    pause_ms_max: pauseMsMax,
    copies: nodes.flatMap(({ freeBytes = null, node, role }) =>
      role === 'copies' ? [{ node, bytes, free_bytes: freeBytes }] : [],
    ),
    drops: nodes.flatMap(({ isDropped, node }) => (isDropped ? [node] : [])),
    promises: describeStrategyGuaranteeChanges(
      guaranteesOf(from, database.resolver(), database.fieldRules()),
      guaranteesOf(to, request.resolver, request.fields ?? undefined),
      openConflicts,
    ),
    hindrances: earlier === undefined ? blockersToJson(blockers) : [earlier],
  };
}

function guaranteesOf(
  { settings, strategy }: ReplicationStrategyChoice,
  resolver: ConflictResolverSetting,
  fields: FieldRules | undefined,
): StrategyGuaranteeInputs {
  const rule = fields ? resolver : (settings?.resolver ?? resolver);
  return { strategy, rule: rule === 'siblings' ? 'keep' : rule, fields, replicas: settings?.n };
}

/** The fields `switch` and `last_switch`, each if there is one. */
export async function strategySwitchStatusToJson(exchange: HttpExchange, { name }: Database): Promise<object> {
  const { lastSwitch, switching } = exchange.services.databases.replication(name);
  const last = lastSwitch && { last_switch: endedSwitchToJson(lastSwitch) };
  if (switching === undefined) return { ...last };
  const { closed, fields, identity, resolver, setback = null, startedAtMs, to, tries } = switching;
  const { blockers, nodes } = await switchesOf(exchange).survey(name);
  const toGo = nodes.flatMap(({ changesToGo }) => changesToGo ?? []);
  const current = {
    id: identity,
    state: stateOf(closed),
    to: { ...replicationSettingsToJson(to), ...(fields && { resolver, fields }) },
    started_at: new Date(startedAtMs).toISOString(),
    tries,
    setback,
    changes_to_go: toGo.length === 0 ? null : Math.max(...toGo),
    progress: progressOf(nodes),
    nodes: nodes.map(({ changesToGo = null, node, role }) => ({ node, role, changes_to_go: changesToGo })),
    hindrances: blockersToJson(blockers),
  };
  return { switch: current, ...last };
}

/** In percent, of the copy that has come least far. The size on disk is compressed, so a first copy may seem further than it is. */
function progressOf(nodes: StrategySwitchProgressSurvey['nodes']): number {
  const baseBytes = nodes.find(({ role }) => role === 'base')?.bytes;
  const shares = nodes
    .filter(({ isCopyComplete, role }) => role === 'copies' && !isCopyComplete)
    .map(({ bytesCopied = 0 }) => bytesCopied / (baseBytes || 1));
  return baseBytes === undefined ? 0 : Math.floor(99 * Math.min(1, ...shares));
}

function blockersToJson(blockers: StrategySwitchProgressSurvey['blockers']): readonly object[] {
  return blockers.map(({ kind, node, reason }) => ({ code: kind, node, text: reason }));
}

function endedSwitchToJson(ended: EndedStrategySwitch): object {
  const { endedAtMs, from, identity, startedAtMs, takenBack, to, tries } = ended;
  return {
    id: identity,
    outcome: takenBack === undefined ? 'succeeded' : 'taken_back',
    from,
    to,
    reason: takenBack ?? null,
    tries,
    started_at: new Date(startedAtMs).toISOString(),
    ended_at: new Date(endedAtMs).toISOString(),
  };
}

export function activeStrategySwitchTasks({ clock, databases, node, switches }: NodeServices): readonly ActiveTask[] {
  return (switches?.underWay() ?? []).map((database) => {
    const { strategy, switching } = databases.replication(database);
    const { closed, startedAtMs, to, tries } = switching!;
    return {
      type: 'switch',
      database,
      node: node.name,
      from: strategy,
      to: to.strategy,
      state: stateOf(closed),
      tries,
      started_on: Math.floor(startedAtMs / 1_000),
      updated_on: Math.floor(clock.now() / 1_000),
    };
  });
}

function stateOf(closed: number | undefined): 'closed' | 'copying' {
  return closed === undefined ? 'copying' : 'closed';
}

function switchesOf({ services: { switches } }: HttpExchange): StrategySwitchServices {
  if (switches === undefined) throw failure('not_implemented', 'This node cannot switch the strategy of a database.');
  return switches;
}

/** The part of `/{db}/_replication` that switches a live database to another strategy, or to another `n`. */

import type { Database } from '../../database/database.ts';
import type { EndedSwitch, ReplicationChoice } from '../../database/model.ts';
import type { ConflictResolver } from '../../database/settings.ts';
import { failure } from '../../errors/errors.ts';
import type { ActiveTask, Services } from '../../services/services.ts';
import type { SwitchServices, SwitchSurvey, SwitchWish } from '../../services/switching.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { shownChoice, shownWithRule } from '../input/replication-parameters.ts';
import { requireDatabaseLevel } from '../request/gate.ts';
import { changedPromises, type Guarantees } from './switch-promises.ts';

export async function beginSwitch(
  exchange: Exchange,
  database: Database,
  { isDryRun, ...wish }: SwitchWish & { readonly isDryRun: boolean },
): Promise<void> {
  requireDatabaseLevel(exchange, database, 'server_admin');
  if (isDryRun) return sendJson(exchange, 200, await dryRun(exchange, database, wish));
  sendJson(exchange, 202, { ok: true, id: await switchesOf(exchange).begin(database.name, wish) });
}

export async function cancelSwitch(exchange: Exchange, database: Database): Promise<void> {
  await switchesOf(exchange).cancel(database.name);
  sendJson(exchange, 200, { ok: true });
}

async function dryRun(exchange: Exchange, database: Database, wish: SwitchWish): Promise<object> {
  const from = exchange.services.databases.replication(database.name);
  const { hindrances, nodes, pauseMsMax, to } = await switchesOf(exchange).survey(database.name, wish.to);
  const bytes = nodes.find(({ role }) => role === 'base')?.bytes ?? 0;
  const openConflicts = database.openConflicts() ?? 0;
  const earlier = from.switching && {
    code: 'switching',
    node: null,
    text: `The database is being switched to ${from.switching.to.strategy} already.`,
  };
  return {
    from: shownWithRule(from, database.resolver()),
    to: shownWithRule(to, wish.resolver),
    documents: Math.max(0, ...nodes.map(({ documents = 0 }) => documents)),
    open_conflicts: openConflicts,
    pause_ms_max: pauseMsMax,
    copies: nodes.flatMap(({ freeBytes = null, node, role }) =>
      role === 'copies' ? [{ node, bytes, free_bytes: freeBytes }] : [],
    ),
    drops: nodes.flatMap(({ isDropped, node }) => (isDropped ? [node] : [])),
    promises: changedPromises(guaranteesOf(from, database.resolver()), guaranteesOf(to, wish.resolver), openConflicts),
    hindrances: earlier === undefined ? shownHindrances(hindrances) : [earlier],
  };
}

function guaranteesOf({ settings, strategy }: ReplicationChoice, resolver: ConflictResolver): Guarantees {
  const rule = settings?.resolver ?? resolver;
  return { strategy, rule: rule === 'siblings' ? 'keep' : rule, replicas: settings?.n };
}

/** The members `switch` and `last_switch`, each if there is one. */
export async function shownSwitches(exchange: Exchange, { name }: Database): Promise<object> {
  const { lastSwitch, switching } = exchange.services.databases.replication(name);
  const last = lastSwitch && { last_switch: shownEnd(lastSwitch) };
  if (switching === undefined) return { ...last };
  const { closed, identity, setback = null, startedAtMs, to, tries } = switching;
  const { hindrances, nodes } = await switchesOf(exchange).survey(name);
  const toGo = nodes.flatMap(({ changesToGo }) => changesToGo ?? []);
  const shown = {
    id: identity,
    state: stateOf(closed),
    to: shownChoice(to),
    started_at: new Date(startedAtMs).toISOString(),
    tries,
    setback,
    changes_to_go: toGo.length === 0 ? null : Math.max(...toGo),
    progress: progressOf(nodes),
    nodes: nodes.map(({ changesToGo = null, node, role }) => ({ node, role, changes_to_go: changesToGo })),
    hindrances: shownHindrances(hindrances),
  };
  return { switch: shown, ...last };
}

/** In percent, of the copy that has come least far. The size on disk is compressed, so a first copy may seem further than it is. */
function progressOf(nodes: SwitchSurvey['nodes']): number {
  const baseBytes = nodes.find(({ role }) => role === 'base')?.bytes;
  const shares = nodes
    .filter(({ isCopyWhole, role }) => role === 'copies' && !isCopyWhole)
    .map(({ bytesCopied = 0 }) => bytesCopied / (baseBytes || 1));
  return baseBytes === undefined ? 0 : Math.floor(99 * Math.min(1, ...shares));
}

function shownHindrances(hindrances: SwitchSurvey['hindrances']): readonly object[] {
  return hindrances.map(({ kind, node, reason }) => ({ code: kind, node, text: reason }));
}

function shownEnd({ endedAtMs, from, identity, startedAtMs, takenBack, to, tries }: EndedSwitch): object {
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

export function switchTasks({ clock, databases, node, switches }: Services): readonly ActiveTask[] {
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

function switchesOf({ services: { switches } }: Exchange): SwitchServices {
  if (switches === undefined) throw failure('not_implemented', 'This node cannot switch the strategy of a database.');
  return switches;
}

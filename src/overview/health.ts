/** The figures of this node that the overview has beside its status. */

import type { StrategyName } from '../config/strategies.ts';
import { isClosedByRestore, readRestoreNotes } from '../database/unfinished-restores.ts';
import { TercetError } from '../errors/errors.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { Clock } from '../runtime/ports.ts';
import { within } from '../runtime/within.ts';
import type { Services } from '../services/services.ts';
import type { CountedNeed, Health, Need, Placement, SomeDatabases } from './core/overview.ts';
import { namesMax } from './core/shortfalls.ts';
import { sparing } from './sparing.ts';

const diskMsMax = 100;
const noDatabases: SomeDatabases = { databases: 0, names: [] };

interface HealthContext {
  readonly services: Services;
  readonly transport: Pick<PeerTransport, 'linkState'>;
  readonly clock: Clock;
}

export function healthReader({ clock, services, transport }: HealthContext): () => Promise<Health> {
  const { leaderless, node, replications } = services;
  let restoreNotes: ReadonlySet<string> = new Set();
  const counted = sparing({ clock, databases: services.databases }, () => ({
    ...ofDatabases(services),
    ...copiesOf(services),
    ...incompleteIn(services, restoreNotes),
    counted_at: new Date(clock.now()).toISOString(),
  }));
  let room: Health['room'] = null;
  let measuring: Promise<void> | undefined;
  const measure = async () => {
    restoreNotes = await readRestoreNotes(services.databases).catch((error: unknown) => {
      // The status reports a failing disk by itself, and has to answer then.
      if (error instanceof TercetError) return restoreNotes;
      throw error;
    });
    const told = await node.diskRoom?.();
    room = told ? { free_bytes: told.freeBytes, size_bytes: told.sizeBytes } : null;
  };
  return async () => {
    // A silent disk keeps a thread for each question, so it gets only one.
    measuring ??= measure().finally(() => {
      measuring = undefined;
    });
    await within(clock, diskMsMax, measuring);
    const hints = [...(leaderless?.figures().hintsPending.values() ?? [])];
    return {
      room,
      damaged_values: node.storeDamage?.().lost ?? 0,
      certificate: certificateOf(services, clock.now()),
      linked: node.peers.map(({ name }) => name).filter((name) => transport.linkState(name).kind === 'up'),
      refusals: node.peerRefusals?.() ?? [],
      hints: hints.reduce((sum, tally) => sum + tally.hints, 0),
      failing_replications: replications.figures?.().states.crashing ?? 0,
      ...switchesOf(services),
      ...counted(),
    };
  };
}

function switchesOf({ databases, switches }: Services): Pick<Health, 'switches'> {
  const shown = (switches?.underWay() ?? []).map((database) => {
    const { strategy: from, switching } = databases.replication(database);
    const state = switching!.closed === undefined ? 'copying' : 'closed';
    return { database, from, to: switching!.to.strategy, state } as const;
  });
  return shown.length === 0 ? {} : { switches: shown };
}

function certificateOf({ tls }: Services, now: number): Health['certificate'] {
  if (tls?.shown === undefined) return null;
  if (now >= tls.shown.validUntilMs) return 'expired';
  return now >= tls.shown.renewFromMs ? 'ending' : 'valid';
}

function ofDatabases(services: Services): Pick<Health, 'changes' | 'databases' | 'needs' | 'open_conflicts'> {
  const { databases } = services;
  const counts: Partial<Record<StrategyName, number>> = {};
  const needs = new Map<string, CountedNeed>();
  let conflicts = 0;
  let changes = 0;
  for (const name of databases.names()) {
    const { strategy } = databases.replication(name);
    if (!name.startsWith('_')) counts[strategy] = (counts[strategy] ?? 0) + 1;
    conflicts += databases.get(name).openConflicts() ?? 0;
    changes += databases.get(name).place;
    const need = needOf(services, name);
    if (need === undefined) continue;
    const key = JSON.stringify(need);
    const alike = needs.get(key) ?? { ...need, databases: 0, example: name };
    needs.set(key, { ...alike, databases: alike.databases + 1 });
  }
  return { changes, databases: counts, needs: [...needs.values()], open_conflicts: conflicts };
}

function copiesOf({ databases, leaderless, owners }: Services): Pick<Health, 'local' | 'placements'> {
  const placements = new Map<string, Placement>();
  const wanted = owners?.wanted();
  let local = noDatabases;
  for (const name of databases.names()) {
    const place = leaderless?.place(name);
    if (place === undefined) {
      if (databases.replication(name).reference === undefined && !name.startsWith('_'))
        local = withDatabase(local, name);
      continue;
    }
    const { n, r } = place.settings;
    const counts = { owners: place.owners.toSorted(), wanted: wanted?.get(name) ?? n, r };
    const key = JSON.stringify(counts);
    const alike = placements.get(key) ?? { ...noDatabases, filling: noDatabases };
    const filling = place.isOwner && !place.isWhole ? withDatabase(alike.filling, name) : alike.filling;
    placements.set(key, { ...counts, ...withDatabase(alike, name), filling });
  }
  return { local, placements: [...placements.values()] };
}

function incompleteIn({ databases }: Services, restoreNotes: ReadonlySet<string>): Pick<Health, 'lost' | 'restoring'> {
  const open = databases
    .names()
    .map((name) => databases.get(name))
    .filter(({ isLacking, isRetired }) => !isLacking && !isRetired);
  const namesWhere = (isSo: (database: (typeof open)[number]) => boolean) => open.filter(isSo).map(({ name }) => name);
  const restoring = new Set([...restoreNotes, ...namesWhere((database) => isClosedByRestore(database.security()))]);
  return {
    lost: namesWhere(({ hasLostData }) => hasLostData).reduce(withDatabase, noDatabases),
    restoring: [...restoring].reduce(withDatabase, noDatabases),
  };
}

function withDatabase({ databases, names }: SomeDatabases, name: string): SomeDatabases {
  return { databases: databases + 1, names: names.length < namesMax ? [...names, name] : names };
}

function needOf({ databases, leaderless }: Services, name: string): Need | undefined {
  const replication = databases.replication(name);
  if (replication.ack !== undefined) {
    const { followers, policy } = replication.ack;
    if (policy === 'sync') return { followers: 'all' };
    return policy === 'semi-sync' && followers !== 'majority' ? { followers } : undefined;
  }
  const place = leaderless?.place(name);
  if (place === undefined) return undefined;
  const { pw, quorum, w } = place.settings;
  const standIns = quorum === 'sloppy' ? place.standIns.toSorted() : [];
  return { owners: place.owners.toSorted(), stand_ins: standIns, w, pw };
}

/** Measures a node's health for `GET /_cluster/overview`: disk space, certificate, links, conflicts and replicas. */

import type { ReplicationStrategyName } from '../config/strategies.ts';
import { isDbLockedByRestore, listUnfinishedRestores } from '../database/unfinished-restores.ts';
import { TercetError } from '../errors/errors.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { Clock } from '../runtime/ports.ts';
import { awaitWithTimeout } from '../runtime/timeouts.ts';
import type { NodeServices } from '../services/node-services.ts';
import type {
  AckRequirementWithDatabaseCount,
  DatabaseCountAndNames,
  DatabasesWithSameOwnerNodes,
  NodeHealth,
  WriteAckRequirement,
} from './core/overview.ts';
import { listedDatabaseNamesMax } from './core/replica-shortfalls.ts';
import { memoizeWithTtlByDatabaseCount } from './memoize-by-database-count.ts';

const diskMsMax = 100;
const noDatabases: DatabaseCountAndNames = { databases: 0, names: [] };

interface NodeHealthContext {
  readonly services: NodeServices;
  readonly transport: Pick<PeerTransport, 'linkState'>;
  readonly clock: Clock;
}

export function createNodeHealthReader({ clock, services, transport }: NodeHealthContext): () => Promise<NodeHealth> {
  const { leaderless, node, replications } = services;
  let unfinishedRestores: ReadonlySet<string> = new Set();
  const counted = memoizeWithTtlByDatabaseCount({ clock, databases: services.databases }, () => ({
    ...countDatabases(services),
    ...copiesOf(services),
    ...incompleteIn(services, unfinishedRestores),
    counted_at: new Date(clock.now()).toISOString(),
  }));
  let space: NodeHealth['room'] = null;
  let measuring: Promise<void> | undefined;
  const measure = async () => {
    unfinishedRestores = await listUnfinishedRestores(services.databases).catch((error: unknown) => {
      // The status reports a failing disk by itself, and has to answer then.
      if (error instanceof TercetError) return unfinishedRestores;
      throw error;
    });
    const measured = await node.diskSpace?.();
    space = measured ? { free_bytes: measured.freeBytes, size_bytes: measured.sizeBytes } : null;
  };
  return async () => {
    // A silent disk keeps a thread for each request, so it gets only one.
    measuring ??= measure().finally(() => {
      measuring = undefined;
    });
    await awaitWithTimeout(clock, diskMsMax, measuring);
    const hints = [...(leaderless?.metrics().hintsPending.values() ?? [])];
    return {
      room: space,
      damaged_values: node.storeDamage?.().lost ?? 0,
      certificate: certificateOf(services, clock.now()),
      linked: node.peers.map(({ name }) => name).filter((name) => transport.linkState(name).kind === 'up'),
      refusals: node.peerRefusals?.() ?? [],
      secret_fingerprints: node.secretFingerprints ?? [],
      hints: hints.reduce((sum, counts) => sum + counts.hints, 0),
      failing_replications: replications.metrics?.().states.crashing ?? 0,
      ...switchesOf(services),
      ...counted(),
    };
  };
}

function switchesOf({ databases, switches }: NodeServices): Pick<NodeHealth, 'switches'> {
  const rows = (switches?.underWay() ?? []).map((database) => {
    const { strategy: from, switching } = databases.replication(database);
    const state = switching!.closed === undefined ? 'copying' : 'closed';
    return { database, from, to: switching!.to.strategy, state } as const;
  });
  return rows.length === 0 ? {} : { switches: rows };
}

function certificateOf({ tls }: NodeServices, now: number): NodeHealth['certificate'] {
  if (tls?.serverCertificate === undefined) return null;
  if (now >= tls.serverCertificate.validUntilMs) return 'expired';
  return now >= tls.serverCertificate.renewFromMs ? 'ending' : 'valid';
}

function countDatabases(
  services: NodeServices,
): Pick<NodeHealth, 'changes' | 'databases' | 'needs' | 'open_conflicts'> {
  const { databases } = services;
  const counts: Partial<Record<ReplicationStrategyName, number>> = {};
  const needs = new Map<string, AckRequirementWithDatabaseCount>();
  let conflicts = 0;
  let changes = 0;
  for (const name of databases.names()) {
    const { strategy } = databases.replication(name);
    if (!name.startsWith('_')) counts[strategy] = (counts[strategy] ?? 0) + 1;
    conflicts += databases.get(name).openConflicts() ?? 0;
    changes += databases.get(name).place;
    const need = ackRequirementOf(services, name);
    if (need === undefined) continue;
    const key = JSON.stringify(need);
    const group = needs.get(key) ?? { ...need, databases: 0, example: name };
    needs.set(key, { ...group, databases: group.databases + 1 });
  }
  return { changes, databases: counts, needs: [...needs.values()], open_conflicts: conflicts };
}

function copiesOf({ databases, leaderless, owners }: NodeServices): Pick<NodeHealth, 'local' | 'placements'> {
  const placements = new Map<string, DatabasesWithSameOwnerNodes>();
  const wanted = owners?.wanted();
  let local = noDatabases;
  for (const name of databases.names()) {
    const placement = leaderless?.placementOf(name);
    if (placement === undefined) {
      if (databases.replication(name).reference === undefined && !name.startsWith('_'))
        local = withDatabase(local, name);
      continue;
    }
    const { n, r } = placement.settings;
    const counts = { owners: placement.owners.toSorted(), wanted: wanted?.get(name) ?? n, r };
    const key = JSON.stringify(counts);
    const group = placements.get(key) ?? { ...noDatabases, filling: noDatabases };
    const bootstrapping =
      placement.isOwner && !placement.isCaughtUp ? withDatabase(group.filling, name) : group.filling;
    placements.set(key, { ...counts, ...withDatabase(group, name), filling: bootstrapping });
  }
  return { local, placements: [...placements.values()] };
}

function incompleteIn(
  { databases }: NodeServices,
  unfinishedRestores: ReadonlySet<string>,
): Pick<NodeHealth, 'lost' | 'restoring'> {
  const open = databases
    .names()
    .map((name) => databases.get(name))
    .filter(({ needsBootstrap, isRetired }) => !needsBootstrap && !isRetired);
  const namesWhere = (predicate: (database: (typeof open)[number]) => boolean) =>
    open.filter(predicate).map(({ name }) => name);
  const restoring = new Set([
    ...unfinishedRestores,
    ...namesWhere((database) => isDbLockedByRestore(database.security())),
  ]);
  return {
    lost: namesWhere(({ hasLostData }) => hasLostData).reduce(withDatabase, noDatabases),
    restoring: [...restoring].reduce(withDatabase, noDatabases),
  };
}

function withDatabase({ databases, names }: DatabaseCountAndNames, name: string): DatabaseCountAndNames {
  return { databases: databases + 1, names: names.length < listedDatabaseNamesMax ? [...names, name] : names };
}

function ackRequirementOf({ databases, leaderless }: NodeServices, name: string): WriteAckRequirement | undefined {
  const replication = databases.replication(name);
  if (replication.ack !== undefined) {
    const { followers, policy } = replication.ack;
    if (policy === 'sync') return { followers: 'all' };
    return policy === 'semi-sync' && followers !== 'majority' ? { followers } : undefined;
  }
  const placement = leaderless?.placementOf(name);
  if (placement === undefined) return undefined;
  const { pw, quorum, w } = placement.settings;
  const fallbackNodes = quorum === 'sloppy' ? placement.fallbackNodes.toSorted() : [];
  return { owners: placement.owners.toSorted(), stand_ins: fallbackNodes, w, pw };
}

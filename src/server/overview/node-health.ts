/** Measures a node's health for `GET /_cluster/overview`: disk space, certificate, links, conflicts and replicas. */

import type { ReplicationStrategyName } from '../../core/config/strategies.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { countDisksOfLoggedWrite } from '../../core/overview/acknowledging-disks.ts';
import type {
  AckRequirementWithDatabaseCount,
  DatabaseCountAndNames,
  DatabasesWithSameDiskCount,
  DatabasesWithSameOwnerNodes,
  LastReplicaCheck,
  NodeHealth,
  WriteAckRequirement,
} from '../../core/overview/overview.ts';
import { isQuotaUsedUp, writeRefusers } from '../../core/overview/refusals.ts';
import { listedDatabaseNamesMax } from '../../core/overview/replica-shortfalls.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { awaitWithTimeout } from '../../core/runtime/timeouts.ts';
import type { PeerTransport } from '../../replication/peers/peer-transport.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';
import { refusalsKeptMs } from '../../storage/database/admission/refusal-log.ts';
import { isBackupPointOverdue, readBackupTargetsIfReadable } from '../../storage/database/backup-targets.ts';
import type { DatabaseGroup } from '../../storage/database/census.ts';
import { readCheckRecord } from '../../storage/database/check-record.ts';
import { listUnfinishedRestores } from '../../storage/database/unfinished-restores.ts';
import { isSignUpOpen } from '../access/user-documents.ts';

const diskMsMax = 100;
const recentRefusalMs = 900_000;
const noDatabases: DatabaseCountAndNames = { databases: 0, names: [] };

interface NodeHealthContext {
  readonly services: NodeServices;
  readonly transport: Pick<PeerTransport, 'linkState'>;
  readonly clock: Clock;
}

export function createNodeHealthReader({ clock, services, transport }: NodeHealthContext): () => Promise<NodeHealth> {
  const { leaderless, node, replications } = services;
  let unfinishedRestores: ReadonlySet<string> = new Set();
  let space: NodeHealth['room'] = null;
  let full: readonly string[] = [];
  const measureQuotas = oneAtATime(async () => {
    full = await findFullDatabases(services);
  });
  // A silent disk keeps a thread for each request, so it gets only one.
  const measureDisk = oneAtATime(async () => {
    unfinishedRestores = await listUnfinishedRestores(services.databases).catch((error: unknown) => {
      // The status reports a failing disk by itself, and has to answer then.
      if (error instanceof TercetError) return unfinishedRestores;
      throw error;
    });
    const measured = await node.diskSpace?.();
    space = measured ? { free_bytes: measured.freeBytes, size_bytes: measured.sizeBytes } : null;
  });
  return async () => {
    await awaitWithTimeout(clock, diskMsMax, Promise.all([measureDisk(), measureQuotas()]));
    const hints = [...(leaderless?.metrics().hintsPending.values() ?? [])];
    return {
      room: space,
      damaged_values: node.storeDamage?.().lost ?? 0,
      certificate: certificateOf(services, clock.now()),
      linked: node.peers.map(({ name }) => name).filter((name) => transport.linkState(name).kind === 'up'),
      refusals: node.peerRefusals?.() ?? [],
      secret_fingerprints: node.secretFingerprints ?? [],
      sign_up: allowsSignUp(services),
      hints: hints.reduce((sum, counts) => sum + counts.hints, 0),
      failing_replications: countFailingReplications(replications),
      missing_documents: replications.countMissing?.() ?? 0,
      ...bucketOf(services),
      ...switchesOf(services),
      ...countDatabases(services),
      placements: placementsOf(services),
      ...incompleteIn(services, unfinishedRestores),
      ...backupsOf(services, clock.now()),
      ...refusingIn(services, full),
      check: lastCheckOf(services, clock.now()),
      acknowledging_disks: acknowledgingDisksAt(services),
      counted_at: new Date(clock.now()).toISOString(),
    };
  };
}

/** A call while the work runs joins that run. */
function oneAtATime(work: () => Promise<void>): () => Promise<void> {
  let running: Promise<void> | undefined;
  return () => {
    running ??= work().finally(() => {
      running = undefined;
    });
    return running;
  };
}

/** Measuring all databases would read all data, so a refusal has to point to a database first. */
async function findFullDatabases({ databases }: NodeServices): Promise<readonly string[]> {
  const full: string[] = [];
  for (const name of databases.refusals.databasesRefusedBy(['quota'], refusalsKeptMs)) {
    try {
      const usage = await databases.get(name).admission.quotaUsage();
      if (usage !== undefined && isQuotaUsedUp(usage)) full.push(name);
    } catch (error) {
      // The database was deleted meanwhile, or the disk fails, which the status reports by itself.
      if (!(error instanceof TercetError)) throw error;
    }
  }
  return full;
}

function refusingIn({ databases }: NodeServices, full: readonly string[]): Pick<NodeHealth, 'full' | 'refusing'> {
  const isFull = new Set(full);
  const others = databases.refusals
    .databasesRefusedBy(writeRefusers, recentRefusalMs)
    .filter((name) => !isFull.has(name));
  return { full: withDatabases(noDatabases, full), refusing: withDatabases(noDatabases, others) };
}

/** Databases outside of the catalog have a finding of their own. */
function acknowledgingDisksAt({ cluster, databases, region }: NodeServices): readonly DatabasesWithSameDiskCount[] {
  const [ofCluster, ofRegion] = [cluster?.status().members ?? [], region?.status()?.members ?? []];
  const disksOf = ({ ack, isOfRegion, settings }: DatabaseGroup['profile']): number => {
    if (ack === undefined) return settings?.w ?? (isOfRegion ? countDisksOfLoggedWrite(ofRegion, 'majority') : 1);
    return ack.policy === 'async'
      ? 1
      : countDisksOfLoggedWrite(ofCluster, ack.policy === 'sync' ? 'all' : ack.followers);
  };
  const rows = new Map<string, DatabasesWithSameDiskCount>();
  // A node that knows no members, as while its disk fails, acknowledges nothing.
  for (const { names, profile } of ofCluster.length === 0 ? [] : databases.census.groups()) {
    if (!profile.isInCatalog || profile.isSystem) continue;
    const kind = { strategy: profile.strategy, disks: disksOf(profile) };
    const key = JSON.stringify(kind);
    rows.set(key, { ...kind, ...withDatabases(rows.get(key) ?? noDatabases, names) });
  }
  return [...rows.values()];
}

function allowsSignUp(services: NodeServices): boolean {
  try {
    return isSignUpOpen(services, services.databases.get('_users'));
  } catch (error) {
    // Nobody signs up at a node that lacks `_users` or cannot read it, and the status has to answer then.
    if (error instanceof TercetError) return false;
    throw error;
  }
}

function bucketOf({ bucket }: NodeServices): Pick<NodeHealth, 'bucket'> {
  const status = bucket?.status();
  if (status?.location === undefined) return {};
  const { damagedContents, location, problem, state } = status;
  return { bucket: { location, state, problem, damaged_contents: damagedContents } };
}

function switchesOf({ databases, switches }: NodeServices): Pick<NodeHealth, 'switches'> {
  const rows = (switches?.underWay() ?? []).map((database) => {
    const { strategy: from, switching } = databases.replication(database);
    const state = switching!.closed === undefined ? 'copying' : 'closed';
    return { database, from, to: switching!.to.strategy, state } as const;
  });
  return rows.length === 0 ? {} : { switches: rows };
}

function lastCheckOf({ databases }: NodeServices, now: number): LastReplicaCheck {
  const { checked_at: checkedAt, differing, equal_at: equalAt } = readCheckRecord(databases);
  return {
    has_run: checkedAt !== undefined,
    equal_age_ms: equalAt === undefined ? undefined : ageMsOf(equalAt, now),
    differing: withDatabases(noDatabases, differing.map(({ database }) => database).sort()),
    nodes: [...new Set(differing.flatMap(({ nodes }) => nodes))].sort(),
  };
}

function ageMsOf(time: string, now: number): number {
  return Math.max(0, Math.round(now - Date.parse(time)));
}

function backupsOf({ databases }: NodeServices, now: number): Pick<NodeHealth, 'backups'> {
  const backups = readBackupTargetsIfReadable(databases).map((point) => ({
    target: point.target,
    age_ms: ageMsOf(point.made_at, now),
    complete: point.complete,
    overdue: isBackupPointOverdue(point, now),
    verified: point.verified && { age_ms: ageMsOf(point.verified.at, now), damaged: point.verified.damaged },
  }));
  return backups.length === 0 ? {} : { backups };
}

function certificateOf({ tls }: NodeServices, now: number): NodeHealth['certificate'] {
  if (tls?.serverCertificate === undefined) return null;
  if (now >= tls.serverCertificate.validUntilMs) return 'expired';
  return now >= tls.serverCertificate.renewFromMs ? 'ending' : 'valid';
}

function countDatabases(
  services: NodeServices,
): Pick<NodeHealth, 'changes' | 'databases' | 'local' | 'needs' | 'open_conflicts'> {
  const counts: Partial<Record<ReplicationStrategyName, number>> = {};
  const needs = new Map<string, AckRequirementWithDatabaseCount>();
  let local = noDatabases;
  let conflicts = 0;
  let changes = 0;
  for (const { names, profile, ...sums } of services.databases.census.groups()) {
    if (!profile.isSystem) counts[profile.strategy] = (counts[profile.strategy] ?? 0) + names.length;
    if (!profile.isSystem && !profile.isInCatalog) local = withDatabases(local, names);
    conflicts += sums.openConflicts;
    changes += sums.changes;
    const need = ackRequirementOf(services, names[0]!);
    if (need === undefined) continue;
    const key = JSON.stringify(need);
    const known = needs.get(key) ?? { ...need, databases: 0, example: names[0]! };
    needs.set(key, { ...known, databases: known.databases + names.length });
  }
  return { changes, databases: counts, local, needs: [...needs.values()], open_conflicts: conflicts };
}

function placementsOf({ databases: { census }, leaderless, owners }: NodeServices): DatabasesWithSameOwnerNodes[] {
  const bootstrapping = new Map<DatabaseGroup | undefined, string[]>(census.groups().map((group) => [group, []]));
  for (const name of leaderless?.bootstrappingDatabases() ?? []) bootstrapping.get(census.groupOf(name))?.push(name);
  const placements = new Map<string, DatabasesWithSameOwnerNodes>();
  for (const group of census.groups()) {
    const placement = leaderless?.placementOf(group.names[0]!);
    if (placement === undefined) continue;
    const { n, r } = placement.settings;
    // A database without chosen owners does not grow.
    const byWanted = (names: readonly string[]) =>
      owners !== undefined && Array.isArray(group.profile.owners) ? owners.groupByWanted(names) : new Map([[n, names]]);
    const bootstrappingByWanted = byWanted(bootstrapping.get(group)!.sort());
    for (const [wanted, names] of byWanted(group.names)) {
      const counts = { owners: placement.owners.toSorted(), wanted, r };
      const key = JSON.stringify(counts);
      const known = placements.get(key) ?? { ...noDatabases, filling: noDatabases };
      placements.set(key, {
        ...counts,
        ...withDatabases(known, names),
        filling: withDatabases(known.filling, bootstrappingByWanted.get(wanted) ?? []),
      });
    }
  }
  return [...placements.values()];
}

function incompleteIn(
  { databases: { census } }: NodeServices,
  unfinishedRestores: ReadonlySet<string>,
): Pick<NodeHealth, 'lost' | 'quarantined' | 'restoring'> {
  const namesWhere = (flag: 'hasLostData' | 'hasQuarantined' | 'isLockedByRestore') =>
    census.groups().flatMap(({ names, profile }) => (profile[flag] ? [names] : []));
  const onlyInJournal = [...unfinishedRestores].filter((name) => !census.groupOf(name)?.profile.isLockedByRestore);
  return {
    lost: namesWhere('hasLostData').reduce(withDatabases, noDatabases),
    quarantined: namesWhere('hasQuarantined').reduce(withDatabases, noDatabases),
    restoring: [onlyInJournal.sort(), ...namesWhere('isLockedByRestore')].reduce(withDatabases, noDatabases),
  };
}

/** @param more in byte order */
function withDatabases({ databases, names }: DatabaseCountAndNames, more: readonly string[]): DatabaseCountAndNames {
  const candidates = [...names, ...more.slice(0, listedDatabaseNamesMax)];
  return { databases: databases + more.length, names: candidates.sort().slice(0, listedDatabaseNamesMax) };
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

export function countFailingReplications(replications: NodeServices['replications']): number {
  const { crashing = 0, failed = 0 } = replications.states?.() ?? {};
  return crashing + failed;
}

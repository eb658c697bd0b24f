/**
 * The disks and logs of a run in which nodes are emptied, join and move. Each node has its own content. A log is agreed on at once
 * when a majority is in touch, and each node applies it at its own pace: the profiles of ../profiles.ts run Raft itself.
 */

import type { NodeReadinessStage } from '../../src/core/replication/readiness.ts';

export interface KnownDatabase {
  readonly name: string;
  readonly identity: string;
  /** The index of the entry that created it. */
  readonly reference: number;
}

export type CatalogEntry =
  | { readonly kind: 'create' | 'drop'; readonly database: KnownDatabase }
  /** A write to a single-leader database, which only takes time. */
  | { readonly kind: 'other' };

/** Each write makes a document of its own, named by a number. */
export interface BootstrapReplica {
  readonly database: KnownDatabase;
  readonly documents: Set<number>;
}

export interface RegionGroup {
  readonly region: string;
  /** The disk with which each member votes. An emptied member counts against the majority until it has the state again. */
  readonly members: Map<string, BootstrapDisk>;
  readonly log: BootstrapReplica[];
}

export class BootstrapDisk {
  stage: NodeReadinessStage | undefined;
  applied = 0;
  readonly replicas = new Map<string, BootstrapReplica>();
  /** Own replicas that those of the region have replaced. */
  moving: BootstrapReplica[] = [];
  /** Replicas of dropped databases. */
  readonly kept: BootstrapReplica[] = [];
  readonly notes = new Set<string>();
  region: { readonly group: RegionGroup; received: number; applied: number } | undefined;

  replicaOf(database: KnownDatabase): BootstrapReplica | undefined {
    const replica = this.replicas.get(database.name);
    return replica?.database === database ? replica : undefined;
  }

  has(document: number): boolean {
    return [...this.replicas.values(), ...this.moving, ...this.kept].some(({ documents }) => documents.has(document));
  }

  add({ database, documents }: BootstrapReplica): void {
    for (const document of documents) this.replicaOf(database)?.documents.add(document);
  }

  /** Applies received entries of the region's log. False: one of them waits for the cluster's log to bring its database. */
  applyRegion(): boolean {
    const { region } = this;
    for (; region !== undefined && region.applied < region.received; region.applied += 1) {
      const entry = region.group.log[region.applied]!;
      if (entry.database.reference > this.applied) return false;
      this.add(entry);
    }
    return true;
  }
}

/** The databases that exist at the end of these entries, by name. */
export function databasesAfter(entries: readonly CatalogEntry[]): ReadonlyMap<string, KnownDatabase> {
  const databases = new Map<string, KnownDatabase>();
  for (const entry of entries) {
    if (entry.kind === 'create') databases.set(entry.database.name, entry.database);
    if (entry.kind === 'drop') databases.delete(entry.database.name);
  }
  return databases;
}

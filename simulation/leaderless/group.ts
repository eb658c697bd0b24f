/**
 * The decisions of the cluster's group: its members, and the replacements of owners. Other simulations cover the agreement of a
 * majority (../world.ts and the files that build on it). Here an entry is decided at once, if the leader reaches a majority.
 * The other nodes get it from the leader, one entry after the other, as far as messages reach them: group-view.ts.
 */

import {
  applyReplicaOwnerReplacement,
  buildReplacementReplicaOwner,
} from '../../src/replication/log/catalog/replication-choice.ts';
import type { DatabaseReplicationConfig, LeaderlessOwnerNode } from '../../src/storage/database/model.ts';

export type LeaderlessReplication = Extract<DatabaseReplicationConfig, { strategy: 'leaderless' }>;

export type GroupEntry =
  | { readonly kind: 'add' | 'remove'; readonly node: string }
  | { readonly kind: 'replace_owner'; readonly node: string; readonly by: LeaderlessOwnerNode };

/** The members and owners before the first entry. */
export interface GroupStart {
  readonly members: readonly string[];
  readonly replication: LeaderlessReplication;
}

/** The members after these entries. */
export function membersAfter(start: GroupStart, entries: readonly GroupEntry[]): readonly string[] {
  let members = start.members;
  for (const { kind, node } of entries) {
    if (kind === 'add') members = [...members, node];
    if (kind === 'remove') members = members.filter((member) => member !== node);
  }
  return members;
}

export function replicationAfter(present: LeaderlessReplication, entry: GroupEntry): LeaderlessReplication {
  return entry.kind === 'replace_owner'
    ? (applyReplicaOwnerReplacement(present, entry) as LeaderlessReplication)
    : present;
}

export class ClusterGroupModel {
  readonly start: GroupStart;
  readonly #entries: GroupEntry[] = [];
  #replication: LeaderlessReplication;
  /** The node that sends the decisions to the others. */
  leader: string | undefined;

  constructor(start: GroupStart) {
    this.start = start;
    this.#replication = start.replication;
  }

  entries(): readonly GroupEntry[] {
    return this.#entries;
  }

  members(): readonly string[] {
    return membersAfter(this.start, this.#entries);
  }

  owners(): readonly LeaderlessOwnerNode[] {
    return this.#replication.owners!;
  }

  isOwner(node: string): boolean {
    return this.owners().some((owner) => owner.node === node);
  }

  change(kind: 'add' | 'remove', node: string): void {
    this.#decide({ kind, node });
  }

  /** @throws TercetError if the rules of the log do not allow it */
  replaceOwner(node: string, { by, disk }: { readonly by: string; readonly disk: string }): LeaderlessOwnerNode {
    const members = this.members().map((name) => ({
      id: `${name}#${name === by ? disk : '00000000'}`,
      name,
      kind: 'voter' as const,
    }));
    const joined = `entry ${this.#entries.length}`;
    const replacement = buildReplacementReplicaOwner(this.#replication, { by, node }, { joined, members });
    this.#decide({ kind: 'replace_owner', node, by: replacement });
    return replacement;
  }

  #decide(entry: GroupEntry): void {
    this.#entries.push(entry);
    this.#replication = replicationAfter(this.#replication, entry);
  }
}

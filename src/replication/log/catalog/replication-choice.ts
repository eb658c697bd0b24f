/**
 * Converts between the replication settings of a database in the cluster's log and those that each node derives from them, and
 * validates the owners of leaderless databases. Cluster calls it before it proposes a change, the catalog when it applies one.
 *
 *     log: create "cart", identity 7f3a…, leaderless     n1: incarnation of its own, from identity and disk
 *                                                        n2: another one
 *
 * An incarnation names one sequence of changes (see replication/feed-position.ts). The replicas of a single-leader database apply one
 * log and count alike, so they share the incarnation in the log. The replicas of other databases count each on its own. A token
 * of one of them must be foreign to the others, and to the same node with another disk: otherwise a client that changes nodes
 * would skip changes. All nodes know such a database by its identity.
 */

import { usesLogReplication, usesPullReplication } from '../../../core/config/strategies.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type {
  DatabaseReplicationConfig,
  LeaderlessOwnerNode,
  ReplicationStrategyChoice,
} from '../../../storage/database/model.ts';
import type { ReplicaOwnerReplacement } from '../../services/node-services.ts';
import { diskIdOfNodeId } from '../group/node-id.ts';
import type { RaftMemberStatus } from '../group/raft-group.ts';
import type { DatabaseRaftRef } from './raft-commands.ts';

/** The settings on which all nodes agree, without those that each node derives. */
export function toClusterWideStrategyChoice(replication: DatabaseReplicationConfig): ReplicationStrategyChoice {
  const { lastSwitch, past, switching } = replication;
  return {
    ...strategySettingsOf(replication),
    ...(switching && { switching }),
    ...(lastSwitch && { lastSwitch }),
    ...(past && { past }),
  };
}

function strategySettingsOf(replication: DatabaseReplicationConfig): ReplicationStrategyChoice {
  switch (replication.strategy) {
    case 'multi-leader':
      return { strategy: replication.strategy };
    case 'single-leader':
      return { strategy: replication.strategy, ack: replication.ack };
    case 'leaderless': {
      const { owners, settings, strategy } = replication;
      return { strategy, settings, ...(owners && { owners }) };
    }
  }
}

export function buildDatabaseReplicationConfig(
  choice: ReplicationStrategyChoice,
  ids: { readonly reference: DatabaseRaftRef; readonly identity: string; readonly region?: string | undefined },
): DatabaseReplicationConfig {
  const { reference, identity, region } = ids;
  if (usesLogReplication(choice)) return { ...choice, reference };
  const own = { reference, identity };
  return usesPullReplication(choice) && region !== undefined ? { ...choice, ...own, region } : { ...choice, ...own };
}

/** Chooses N of these nodes for a database of that identity, always the same ones. */
export type ChooseReplicaOwners = (input: {
  readonly identity: string;
  readonly nodes: readonly string[];
  readonly n: number;
}) => readonly string[];

interface PlacementOptions {
  readonly identity: string;
  readonly members: readonly RaftMemberStatus[];
  readonly place: ChooseReplicaOwners;
}

/** A witness has no documents. A learner may never become a voter, and a database keeps its owners. */
export function canMemberOwnReplicas({ kind }: Pick<RaftMemberStatus, 'kind'>): boolean {
  return kind === 'voter';
}

/**
 * Adds the owners of a new leaderless database. The log names them, because owners that follow the members would change with
 * them, and the quorums before and after could have no node in common.
 * @throws TercetError `bad_request` when fewer than N nodes can be owners
 */
export function assignInitialReplicaOwners(
  choice: ReplicationStrategyChoice,
  { identity, members, place }: PlacementOptions,
): ReplicationStrategyChoice {
  if (choice.settings === undefined) return choice;
  const { n } = choice.settings;
  const disks = new Map(members.filter(canMemberOwnReplicas).map(({ id, name }) => [name, diskIdOfNodeId(id)]));
  if (n > disks.size) {
    throw failure('bad_request', `n=${n} replicas need as many voters; the cluster has ${disks.size}.`);
  }
  const nodes = place({ identity, nodes: [...disks.keys()], n });
  return { ...choice, owners: nodes.map((node) => ({ node, disk: disks.get(node)! })) };
}

/** @throws TercetError `bad_request`: a new owner would have to bootstrap first, and the others to wait for one that goes */
export function requireUnchangedReplicaCount(
  present: ReplicationStrategyChoice,
  wanted: ReplicationStrategyChoice,
): void {
  if (present.settings === undefined || wanted.settings === undefined) return;
  const { n } = present.settings;
  if (wanted.settings.n !== n)
    throw failure('bad_request', `The database keeps its n=${n} replicas: only a switch changes that.`);
}

/** @throws TercetError `bad_request`; `precondition_failed` while the old owner may still answer requests */
export function buildReplacementReplicaOwner(
  present: DatabaseReplicationConfig,
  { by, node }: ReplicaOwnerReplacement,
  { joined, members }: { readonly joined: string; readonly members: readonly RaftMemberStatus[] },
): LeaderlessOwnerNode {
  const { owners } = present;
  if (owners === undefined) {
    throw failure('bad_request', 'The database has no owners that were chosen: it follows the list of nodes.');
  }
  if (!owners.some((owner) => owner.node === node)) throw failure('bad_request', `${node} is no owner.`);
  if (owners.some((owner) => owner.node === by)) throw failure('bad_request', `${by} is an owner already.`);
  const successor = members.find((member) => member.name === by && canMemberOwnReplicas(member));
  if (successor === undefined) throw failure('bad_request', `${by} is no voter of the cluster.`);
  if (members.some(({ name }) => name === node)) {
    throw failure(
      'precondition_failed',
      `${node} is a member of the cluster: only an owner that is gone for good is replaced. Stop it, and take it out with "tercet node remove ${node}" first.`,
    );
  }
  return { node: by, disk: diskIdOfNodeId(successor.id), joined };
}

interface ReassignmentOptions {
  readonly nodes: readonly string[];
  readonly settings: LeaderlessSettings;
  readonly joined: string;
  readonly members: readonly RaftMemberStatus[];
}

/** New owners get `joined`, because they have to bootstrap. @throws TercetError `bad_request` */
export function reassignReplicaOwners(
  present: DatabaseReplicationConfig,
  { joined, members, nodes, settings }: ReassignmentOptions,
): ReplicationStrategyChoice {
  if (present.owners === undefined) {
    throw failure('bad_request', 'The database has no owners that were chosen.');
  }
  const known = present.owners;
  const owners = nodes.map((node): LeaderlessOwnerNode => {
    const owner = known.find((each) => each.node === node);
    if (owner !== undefined) return owner;
    const member = members.find((each) => each.name === node && canMemberOwnReplicas(each));
    if (member === undefined) throw failure('bad_request', `${node} is no voter of the cluster.`);
    return { node, disk: diskIdOfNodeId(member.id), joined };
  });
  return { strategy: present.strategy, settings, owners };
}

/** Applies a replacement from the log. It changes nothing if the owner was replaced in the meantime. */
export function applyReplicaOwnerReplacement(
  present: DatabaseReplicationConfig,
  { by, node }: { readonly node: string; readonly by: LeaderlessOwnerNode },
): DatabaseReplicationConfig {
  if (present.owners === undefined) return present;
  const { owners } = present;
  if (owners.some((owner) => owner.node === by.node)) return present;
  const replaced = (owner: LeaderlessOwnerNode) => [...(owner.replaced ?? []), node];
  const changed = owners.map((owner) => (owner.node === node ? { ...by, replaced: replaced(owner) } : owner));
  return { ...present, owners: changed };
}

export function clusterWideDatabaseIdentityOf(databases: Databases, name: string): string {
  const replication = databases.replication(name);
  return 'identity' in replication ? replication.identity : databases.get(name).incarnation;
}

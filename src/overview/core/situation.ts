/**
 * Reads an overview: who leads, who can vote, and which databases take writes.
 *
 * Nodes answer at different moments, and each says only what it believes. A leader believes in its quorum for a second after its
 * followers have died. So a group counts as led only if its leader and a majority have answered this very overview.
 */

import { majorityOf } from '../../replication/quorum.ts';
import type { CountedNeed, Health, Overview, OverviewNode, Report } from './overview.ts';
import { leaderOf, regionsIn, type ShownCluster } from './status-answers.ts';

export type AnsweringNode = OverviewNode & Report;

export interface GroupSituation {
  readonly leader: string | undefined;
  /** Voters and witnesses. */
  readonly electors: readonly string[];
  /** Those of them that cannot vote now. */
  readonly missing: readonly string[];
  /** How many more may fail. Below zero there is no majority. */
  readonly spare: number;
}

export interface Situation {
  readonly asked: AnsweringNode;
  /** Without nodes of another cluster. */
  readonly answering: readonly AnsweringNode[];
  readonly silent: readonly OverviewNode[];
  /** The status of the leader, or else of the node that knows most. */
  readonly view: ShownCluster;
  /** The health of the node that knows most databases. */
  readonly catalog: Health | undefined;
  readonly group: GroupSituation;
  /** The regions with several nodes of which one answers. */
  readonly regions: readonly (GroupSituation & { readonly name: string; readonly term: number })[];
}

/** Undefined: the asked node does not answer. */
export function situationOf({ node, nodes }: Overview): Situation | undefined {
  const asked = nodes.filter(isAnswering).find(({ name }) => name === node);
  if (asked === undefined) return undefined;
  const strangers = namesOf(asked.cluster.split?.nodes ?? []);
  const answering = nodes.filter(isAnswering).filter(({ name }) => !strangers.includes(name));
  const views = answering.map(({ cluster }) => cluster).filter((each) => each.nodes.length > 0);
  const leading = leaderOf(answering);
  const view = leading ?? views.toSorted((left, right) => right.commit - left.commit)[0] ?? asked.cluster;
  const isMember = (name: string) => view.nodes.length === 0 || namesOf(view.nodes).includes(name);
  const sound = answering.filter(({ cluster }) => !cluster.disk);
  const voting = sound.filter(({ cluster }) => cluster.kind === 'voter' || cluster.kind === 'witness');
  return {
    asked,
    answering,
    silent: nodes.filter(({ answers, name }) => !answers && isMember(name)),
    view,
    catalog: answering
      .flatMap(({ health }) => health ?? [])
      .toSorted((left, right) => databaseCount(right) - databaseCount(left))[0],
    group: groupOf(view.nodes, leading?.has_quorum ? leading.node : null, voting),
    regions: regionsIn(answering).map(({ leader, name, nodes: members, term }) => ({
      ...groupOf(
        members,
        leader,
        sound.filter(({ cluster }) => cluster.region?.nodes.length),
      ),
      name: name ?? '',
      term,
    })),
  };
}

function groupOf(
  members: readonly { readonly name: string; readonly kind?: string }[],
  leader: string | null,
  voting: readonly OverviewNode[],
): GroupSituation {
  const electors = namesOf(members.filter(({ kind }) => kind !== 'learner'));
  const missing = electors.filter((name) => !namesOf(voting).includes(name));
  const spare = electors.length - missing.length - majorityOf(Math.max(1, electors.length));
  const isLed = leader !== null && spare >= 0 && !missing.includes(leader);
  return { leader: isLed ? leader : undefined, electors, missing, spare };
}

/** The nodes that can store a document now. */
export function writersIn({ answering }: Situation): readonly AnsweringNode[] {
  return answering.filter(({ cluster: { disk, kind } }) => !disk && (kind === 'voter' || kind === 'learner'));
}

/** The databases whose writes wait for more nodes than can confirm them. */
export function unmetNeeds(situation: Situation): readonly CountedNeed[] {
  const { catalog, group, view } = situation;
  const writers = namesOf(writersIn(situation));
  const present = (names: readonly string[]) => names.filter((name) => writers.includes(name)).length;
  const voters = namesOf(view.nodes.filter(({ kind }) => kind === 'voter'));
  const confirming = voters.filter((name) => !group.missing.includes(name)).length;
  return (catalog?.needs ?? []).filter((need) => {
    if ('owners' in need) {
      const owners = present(need.owners);
      return owners < Math.max(1, need.pw) || owners + present(need.stand_ins) < need.w;
    }
    const wanted = need.followers === 'all' ? voters.length : need.followers + 1;
    return group.leader !== undefined && confirming < wanted;
  });
}

export function namesOf(nodes: readonly { readonly name: string }[]): readonly string[] {
  return nodes.map(({ name }) => name);
}

export function databaseCount({ databases }: Health): number {
  return Object.values(databases).reduce((sum, count) => sum + count, 0);
}

function isAnswering(node: OverviewNode): node is AnsweringNode {
  return node.cluster !== undefined;
}

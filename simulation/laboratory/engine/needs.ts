/**
 * What a node needs before it can answer a request, and the faults that withhold it. A fault counts only while the rest is too
 * little: one dead follower of three nodes holds up a synchronous write, and no semi-synchronous one.
 */

import type { NodeState } from '../happening.ts';
import type { LabClientRequest } from '../setup.ts';
import type { LabRunHistory } from './history.ts';
import { ackOf, namesOf } from './stage.ts';

type Need =
  /** A message with the request or its answer is under way, or was lost. */
  | ('request' | 'answer' | 'lost')
  /** The process that holds the request is paused, or has ended. */
  | ('waking' | 'forgotten')
  /** No other node is needed. */
  | 'itself'
  /** The leader has to answer, or there is none. */
  | ('leader' | 'election' | 'appointment')
  /** Nodes have to store a write, confirm that their leader still leads, or answer a read. */
  | ('copies' | 'confirmation' | 'replies')
  /** A stand-in looks for a replica that takes the request over. */
  | 'replica'
  | 'switch';

export interface RequestWaitReason {
  readonly need: Need;
  readonly place: string;
  /** The receiver of a message, or the leader. */
  readonly peer?: string;
  /** `count` nodes are needed, `of` so many. */
  readonly share?: { readonly count: number; readonly of: number };
  /** The ids of the actions that caused the faults. */
  readonly faults: readonly number[];
}

export function needAt(history: LabRunHistory, place: string, request: LabClientRequest): RequestWaitReason {
  const { events, setup } = history;
  if (setup.strategy === 'single-leader') return underLeader(history, place, request);
  if (setup.strategy === 'leaderless') return withoutLeader(history, place, request);
  const isSwitched =
    setup.settings.switchesTo && events.some((one) => one.kind === 'acted' && one.action.kind === 'switch');
  if (!isSwitched) return { need: 'itself', place, faults: [] };
  return { need: 'switch', place, faults: faultsAmongNodes(history) };
}

function underLeader(history: LabRunHistory, place: string, request: LabClientRequest): RequestWaitReason {
  const { faults, present, setup } = history;
  const nodes = votersOf(history);
  const consistency = request.kind === 'read' ? (request.consistency ?? 'linearizable') : undefined;
  if (consistency === 'eventual') return { need: 'itself', place, faults: [] };
  const leaders = nodes
    .filter((name) => present.nodes[name]!.role === 'leader' && faults.status(name) !== 'down')
    .sort((left, right) => present.nodes[right]!.epoch! - present.nodes[left]!.epoch!);
  const leader = leaders.includes(place) ? place : leaders[0];
  if (leader === undefined) return forLeader(history, place);
  const majority = majorityOf(nodes);
  const count = { async: 1, 'semi-sync': majority, sync: nodes.length }[ackOf(setup, request) ?? 'semi-sync'];
  const ofLeader = quorum(history, consistency ? 'confirmation' : 'copies', leader, { count, among: nodes });
  if (leader === place) return count === 1 ? { need: 'itself', place, faults: [] } : ofLeader;
  const between = faultsBetween(history, place, leader);
  if (between.length === 0 && ofLeader.faults.length > 0) return ofLeader;
  return { need: 'leader', place, peer: leader, faults: between };
}

/** If a node can win the election, only the loss of the last leader is to blame. */
function forLeader(history: LabRunHistory, place: string): RequestWaitReason {
  const { events, present, setup } = history;
  const nodes = votersOf(history);
  const count = majorityOf(nodes);
  const last = events.findLast((one) => one.kind === 'changed' && one.state.role === 'leader');
  const ofLast = last?.kind === 'changed' ? quorum(history, 'election', last.node, { count, among: nodes }).faults : [];
  if (setup.settings.isAppointed) return { need: 'appointment', place, faults: ofLast };
  const votes = (voter: string, candidate: string) =>
    faultsBetween(history, voter, candidate).length === 0 && !isAhead(present.nodes[voter]!, present.nodes[candidate]!);
  const canWin = (candidate: string) => nodes.filter((voter) => votes(voter, candidate)).length >= count;
  const faults = nodes.some(canWin) ? ofLast : faultsAmongNodes(history);
  return { need: 'election', place, share: { count, of: nodes.length }, faults };
}

function withoutLeader(history: LabRunHistory, place: string, { kind }: LabClientRequest): RequestWaitReason {
  const { present, setup } = history;
  const { n, r, w } = present.quorum!;
  const nodes = namesOf(setup, 'node');
  const replicas = nodes.slice(0, n);
  if (!replicas.includes(place)) return quorum(history, 'replica', place, { count: 1, among: replicas });
  const { hasHints = true, isSloppy, preset = 'dynamo' } = setup.settings;
  const among = (isSloppy || preset === 'dynamo') && hasHints ? nodes : replicas;
  return quorum(history, kind === 'write' ? 'copies' : 'replies', place, {
    count: kind === 'write' ? w : r,
    among,
  });
}

function quorum(
  history: LabRunHistory,
  need: Need,
  place: string,
  { count, among }: { readonly count: number; readonly among: readonly string[] },
): RequestWaitReason {
  const ofPeers = among.map((peer) => faultsBetween(history, place, peer));
  const isReached = ofPeers.filter(({ length }) => length === 0).length >= count;
  return { need, place, share: { count, of: among.length }, faults: isReached ? [] : ofPeers.flat() };
}

/** The faults that keep two nodes from a prompt exchange. The lines of a stopped node do not matter. */
function faultsBetween({ faults }: LabRunHistory, one: string, other: string): number[] {
  const ends = [one, other];
  const kinds = [
    ends.map((name) => faults.stoppedBy(name)),
    [faults.cutBy(one, other), faults.cutBy(other, one)],
    one === other ? [] : ends.map((name) => faults.slowedBy(name)),
  ];
  return kinds.map((ids) => ids.filter((id) => id !== undefined)).find(({ length }) => length > 0) ?? [];
}

function faultsAmongNodes(history: LabRunHistory): number[] {
  const nodes = namesOf(history.setup, 'node');
  return nodes.flatMap((one) => nodes.flatMap((other) => faultsBetween(history, one, other)));
}

/** A node does not vote for a candidate whose log ends before its own. */
function isAhead(one: NodeState, other: NodeState): boolean {
  const [left, right] = [one, other].map(({ log }) => log?.at(-1) ?? { epoch: 0, index: 0 });
  return (left!.epoch - right!.epoch || left!.index - right!.index) > 0;
}

function votersOf({ present, setup }: LabRunHistory): string[] {
  const nodes = namesOf(setup, 'node');
  return setup.settings.hasNewcomer && !present.nodes[nodes.at(-1)!]!.isVoter ? nodes.slice(0, -1) : nodes;
}

function majorityOf(nodes: readonly string[]): number {
  return (nodes.length >> 1) + 1;
}

/** Turns the events of all nodes into one history: the epochs of a group, and each incident once. */

import { type ClusterEvent, clusterEventKeyOf } from '../../src/core/overview/events.ts';

/** A node keeps as many. */
export const eventsPerNodeMax = 1_000;
/** Nodes notice one incident within this time. */
const togetherMs = 5_000;

/** Each node has a limit of its own. Otherwise the page would forget the events of a quiet node, and ask for them for ever. */
export function withEvents(known: readonly ClusterEvent[], news: readonly ClusterEvent[]): readonly ClusterEvent[] {
  const ofNode = new Map<string, ClusterEvent[]>();
  for (const event of [...known, ...news].sort(byTime)) {
    if (!ofNode.has(event.node)) ofNode.set(event.node, []);
    ofNode.get(event.node)!.push(event);
  }
  return [...ofNode.values()].flatMap((own) => own.slice(-eventsPerNodeMax)).sort(byTime);
}

export interface Epoch {
  readonly term: number;
  readonly leader: string;
  /** Undefined: no running node remembers the time. */
  readonly from?: number;
  /** For how long the first node that knew this leader had known none. */
  readonly vacancyMs?: number;
}

/**
 * @param region undefined for the cluster's group
 * @param logged the epochs in the group's log, which outlive restarts and have no times
 */
export function epochsOf(
  events: readonly ClusterEvent[],
  region: string | undefined,
  logged: readonly Epoch[] = [],
): readonly Epoch[] {
  const epochs = new Map<number, Epoch>(
    logged.map(({ leader, term }) => [term, { term, leader: leader.replace(/#.*/, '') }]),
  );
  const unledSince = new Map<string, number>();
  for (const event of events) {
    if (event.kind !== 'role' || event.region !== region) continue;
    const { leader, node, term } = event;
    const [from, since = from] = [timeOf(event), unledSince.get(node)];
    if (leader === null) unledSince.set(node, since);
    else unledSince.delete(node);
    if (leader !== null && epochs.get(term)?.from === undefined)
      epochs.set(term, { term, leader, from, vacancyMs: from - since });
  }
  return [...epochs.values()].sort((left, right) => left.term - right.term);
}

export interface Incident {
  readonly event: ClusterEvent;
  /** The nodes that have noticed it. */
  readonly nodes: Set<string>;
}

/** Newest first. */
export function incidentsOf(events: readonly ClusterEvent[]): readonly Incident[] {
  const incidents: Incident[] = [];
  const lastOf = new Map<string, Incident>();
  const stateOf = new Map<string, string>();
  for (const event of events) {
    // An id names the run of its node, and ends with a number.
    const run = event.id.replace(/-\d+$/, '');
    const [subject, meaning] = [`${run} ${clusterEventKeyOf(event)}`, meaningOf(event)];
    const before = stateOf.get(subject);
    stateOf.set(subject, meaning);
    // A node that starts links to each of the others, and has no leader yet.
    const isStart = before === undefined && (('up' in event && event.up) || ('leader' in event && !event.leader));
    if (before === meaning || isStart) continue;
    const last = lastOf.get(meaning);
    if (last !== undefined && belongsTo(event, last)) last.nodes.add(event.node);
    else {
      incidents.push({ event, nodes: new Set([event.node]) });
      lastOf.set(meaning, incidents.at(-1)!);
    }
  }
  return incidents.reverse();
}

/** An epoch begins once, however late a node hears of it. */
function belongsTo(event: ClusterEvent, incident: Incident): boolean {
  if (event.kind === 'role' && event.leader !== null) return true;
  return !incident.nodes.has(event.node) && timeOf(event) - timeOf(incident.event) < togetherMs;
}

function meaningOf(event: ClusterEvent): string {
  if (event.kind === 'role') return `${clusterEventKeyOf(event)} ${event.leader && event.term}`;
  return JSON.stringify({ ...event, id: undefined, at: undefined, node: undefined });
}

function byTime(left: ClusterEvent, right: ClusterEvent): number {
  return timeOf(left) - timeOf(right);
}

function timeOf({ at }: ClusterEvent): number {
  return Date.parse(at);
}

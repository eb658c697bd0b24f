/**
 * Causes that no callback carries. A tick only decides when a node acts. The reason is something that the node holds, or a
 * message that did not come.
 */

import type { LabEventPayload, LabMessage } from '../happening.ts';
import type { LabRunHistory } from './history.ts';

/** Messages that a node sends at its next opportunity, because its state has changed. */
const ofKeptValues = ['recovered', 'hint'];
const ofLastChange = ['commit', 'changes', 'offer'];

/** The change of state that this message passes on. */
export function stateChangeReason(
  { events, present }: LabRunHistory,
  node: string,
  said: LabMessage,
): number | undefined {
  if (ofLastChange.includes(said.kind)) return present.nodes[node]?.event;
  if (!ofKeptValues.includes(said.kind)) return undefined;
  const changes = events.filter((one) => one.kind === 'changed').filter((one) => one.node === node);
  return changes[changes.findLastIndex(({ state }) => !state.kept.includes(said.values[0]!)) + 1]?.id;
}

/** The fault behind a silence, if a timer makes the node look for a leader or step down. */
export function silenceReason(history: LabRunHistory, node: string, consequence: LabEventPayload): number | undefined {
  const { events, faults, present } = history;
  const own = present.nodes[node];
  const said = consequence.kind === 'sent' ? consequence.message : undefined;
  const looks = said?.topic === 'election' || said?.kind === 'greeting';
  const changesRole = consequence.kind === 'changed' && consequence.state.role !== own?.role;
  if (own?.epoch === undefined || !(looks || changesRole)) return undefined;
  const faultFrom = (peer: string) => faults.stoppedBy(peer) ?? faults.cutBy(peer, node);
  if (own.role === 'leader') {
    const ofPeers = Object.keys(present.nodes).map((peer) => faultFrom(peer) ?? faults.cutBy(node, peer));
    return ofPeers.find((id) => id !== undefined) ?? lastPause(history, node);
  }
  const led = events.findLast((one) => one.kind === 'changed' && one.state.role === 'leader');
  return led?.kind === 'changed' ? faultFrom(led.node) : undefined;
}

/** The action that paused the node, if nothing but waking has changed the node since. */
function lastPause({ events }: LabRunHistory, node: string): number | undefined {
  const changes = events.filter((one) => one.kind === 'changed').filter((one) => one.node === node);
  return changes.slice(-2).find(({ state }) => state.status === 'paused')?.cause;
}

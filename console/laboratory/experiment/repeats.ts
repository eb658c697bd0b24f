import type { LabEvent, LabEventOf } from '../../../simulation/laboratory/happening.ts';

/**
 * The ids of messages that say nothing new, such as the pre-votes of a node that nobody answers. Such a message equals one that
 * has landed already, and in between nobody has acted and its sender has not changed.
 */
export function repeatsOf(events: readonly LabEvent[]): Set<number> {
  const repeats = new Set<number>();
  const firsts = new Map<string, LabEventOf<'sent'>>();
  const changedAt = new Map<string, number>();
  for (const event of events) {
    if (event.kind === 'acted') firsts.clear();
    if (event.kind === 'changed') changedAt.set(event.node, event.at);
    if (event.kind !== 'sent' || event.message.topic === 'routine') continue;
    const content = JSON.stringify([event.from, event.to, event.message]);
    const first = firsts.get(content);
    if (first === undefined || first.at < (changedAt.get(event.from) ?? 0)) firsts.set(content, event);
    else if (first.arrivesAt < event.at) repeats.add(event.id);
  }
  return repeats;
}

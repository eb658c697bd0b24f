/** Applies the commands of a switch to the record of a database. replication/switch-state.ts decides which of them count. */

import type { EndedSwitch, Replication, Switching } from '../../database/model.ts';
import { applySwitchCommand } from '../../replication/switch-state.ts';
import type { SwitchEntry } from './commands.ts';

export type Switched =
  | { readonly kind: 'ignored' }
  | { readonly kind: 'configured'; readonly replication: Replication }
  | { readonly kind: 'succeeded'; readonly switching: Switching; readonly ended: EndedSwitch };

export function applySwitchEntry(present: Replication, entry: SwitchEntry, index: number): Switched {
  const { switching, ...settled } = present;
  const { atMs, plan, step } = entry;
  const applied = applySwitchCommand(switching, step, index);
  if (applied.kind === 'ignored') return applied;
  if (applied.kind === 'changed') {
    const { identity, resolver, startedAtMs } = switching ?? { ...plan!, startedAtMs: atMs };
    const replication = { ...present, switching: { ...applied.state, identity, resolver, startedAtMs } };
    return { kind: 'configured', replication };
  }
  const { identity, startedAtMs, to, tries } = switching!;
  const ended = { identity, from: present.strategy, to: to.strategy, tries, startedAtMs, endedAtMs: atMs };
  if (applied.kind === 'succeeded') return { kind: 'succeeded', switching: switching!, ended };
  const takenBack = ('reason' in step ? step.reason : undefined) ?? 'An admin cancelled it.';
  return { kind: 'configured', replication: { ...settled, lastSwitch: { ...ended, takenBack } } };
}

/**
 * Computes how a log entry of a strategy switch changes the replication settings of a database, for the catalog state machine.
 * replication/switch-state.ts decides which entries count.
 */

import { applyStrategySwitchCommand } from '../../../core/replication/switch-state.ts';
import type {
  ActiveStrategySwitch,
  DatabaseReplicationConfig,
  EndedStrategySwitch,
} from '../../../storage/database/model.ts';
import type { StrategySwitchRaftCommand } from './raft-commands.ts';

export type StrategySwitchEntryOutcome =
  | { readonly kind: 'ignored' }
  | { readonly kind: 'configured'; readonly replication: DatabaseReplicationConfig }
  | { readonly kind: 'succeeded'; readonly switching: ActiveStrategySwitch; readonly ended: EndedStrategySwitch };

export function applyStrategySwitchEntry(
  present: DatabaseReplicationConfig,
  entry: StrategySwitchRaftCommand,
  index: number,
): StrategySwitchEntryOutcome {
  const { switching, ...withoutSwitch } = present;
  const { atMs, plan, step } = entry;
  const applied = applyStrategySwitchCommand(switching, step, index);
  if (applied.kind === 'ignored') return applied;
  if (applied.kind === 'changed') {
    const { fields, identity, resolver, startedAtMs } = switching ?? { ...plan!, startedAtMs: atMs };
    const replication = { ...present, switching: { ...applied.state, fields, identity, resolver, startedAtMs } };
    return { kind: 'configured', replication };
  }
  const { identity, startedAtMs, to, tries } = switching!;
  const ended = { identity, from: present.strategy, to: to.strategy, tries, startedAtMs, endedAtMs: atMs };
  if (applied.kind === 'succeeded') return { kind: 'succeeded', switching: switching!, ended };
  const takenBack = ('reason' in step ? step.reason : undefined) ?? 'An admin cancelled it.';
  return { kind: 'configured', replication: { ...withoutSwitch, lastSwitch: { ...ended, takenBack } } };
}

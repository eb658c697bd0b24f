/**
 * The state machine of a database's live switch to another replication strategy, which nodes apply from the Raft log.
 *
 *                 prepare              close              succeed
 *     no switch ──────────► copying ──────────► closed ──────────► a new database
 *               ◄──────────         ◄──────────
 *                  cancel              reopen
 *
 * Every node applies the same commands to the same state, so all nodes agree on which of them counted.
 *
 * 1. A command names the entry that it builds on. It counts only while that entry is in force, so a deposed leader, or a
 *    request that was long on its way, changes nothing.
 * 2. The commit of a `succeed` that counts is the point of no return. Until then the old replicas are complete and in use.
 *
 * cluster/switching/core/switch-leader.ts decides when the commands are logged, and post-switch-replica.ts what a node does at `succeed`.
 */

import type { ReplicationStrategyName } from '../config/strategies.ts';
import type { FeedPosition } from './feed-position.ts';

export interface ReplicationStrategyAndOwners {
  readonly strategy: ReplicationStrategyName;
  /** Undefined: every member with documents has a replica. */
  readonly owners?: readonly { readonly node: string }[] | undefined;
}

export interface StrategySwitchState<To extends ReplicationStrategyAndOwners = ReplicationStrategyAndOwners> {
  /** The index of the `prepare` in force. It names the switch, and the copies that nodes make for it. */
  readonly prepared: number;
  readonly to: To;
  /** The incarnation of the replica that gathers everything, and that the other nodes copy. */
  readonly base: string;
  /** The index of the `close` in force. While there is one, nodes hold writes back. */
  readonly closed?: number | undefined;
  /** How often the database was closed for this switch. */
  readonly tries: number;
  /** Why the last try was given up. */
  readonly setback?: string | undefined;
}

export interface SwitchCutoverCommand {
  readonly kind: 'succeed';
  readonly closed: number;
  /** The end of the base's feed. The replicas of the new database begin as the base is here. */
  readonly at: FeedPosition;
  /** The base has everything that the other feeds have up to these positions. */
  readonly gathered: readonly FeedPosition[];
}

/** The log's commands also name the database, and its `succeed` names the new identity. */
export type StrategySwitchCommand<To extends ReplicationStrategyAndOwners = ReplicationStrategyAndOwners> =
  /** `replaces`: the switch with this `prepared` begins anew, because its base or its copies are of no use. */
  | { readonly kind: 'prepare'; readonly to: To; readonly base: string; readonly replaces?: number }
  | { readonly kind: 'close'; readonly prepared: number }
  | { readonly kind: 'reopen'; readonly closed: number; readonly reason: string }
  /** `reason`: why the leader gave up. A user gives none. */
  | { readonly kind: 'cancel'; readonly prepared: number; readonly reason?: string }
  | SwitchCutoverCommand;

export type StrategySwitchCommandOutcome<To extends ReplicationStrategyAndOwners = ReplicationStrategyAndOwners> =
  | { readonly kind: 'ignored' }
  | { readonly kind: 'changed'; readonly state: StrategySwitchState<To> }
  | { readonly kind: 'cancelled' }
  | { readonly kind: 'succeeded'; readonly to: To };

const ignored = { kind: 'ignored' } as const;

/** @param index of the command's entry in the log */
export function applyStrategySwitchCommand<To extends ReplicationStrategyAndOwners>(
  state: StrategySwitchState<To> | undefined,
  command: StrategySwitchCommand<To>,
  index: number,
): StrategySwitchCommandOutcome<To> {
  if (command.kind === 'prepare') {
    if (command.replaces !== state?.prepared) return ignored;
    const { base, to } = command;
    return changed({ prepared: index, to, base, tries: state?.tries ?? 0, setback: state?.setback });
  }
  if (state === undefined) return ignored;
  // Invariant 1.
  if ('closed' in command ? command.closed !== state.closed : command.prepared !== state.prepared) return ignored;
  switch (command.kind) {
    case 'close':
      return state.closed === undefined ? changed({ ...state, closed: index, tries: state.tries + 1 }) : ignored;
    case 'reopen':
      return changed({ ...state, closed: undefined, setback: command.reason });
    case 'cancel':
      return { kind: 'cancelled' };
    case 'succeed':
      return { kind: 'succeeded', to: state.to };
  }
}

function changed<To extends ReplicationStrategyAndOwners>(
  state: StrategySwitchState<To>,
): StrategySwitchCommandOutcome<To> {
  return { kind: 'changed', state };
}

export function isReplicaHolder({ owners }: ReplicationStrategyAndOwners, node: string): boolean {
  return owners?.some((owner) => owner.node === node) ?? true;
}

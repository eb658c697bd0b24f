/** The plan and progress of a switch of a database's replication strategy, as the client library and CLI get them. */

import type { Call } from './client-types.ts';

/** The settings of a database's replication. */
export interface ShownReplication {
  readonly strategy: 'single-leader' | 'multi-leader' | 'leaderless';
  readonly [setting: string]: unknown;
}

export interface SwitchHindrance {
  /** With `busy` a switch begins, and waits. All others refuse it. */
  readonly code: 'silent' | 'earlier_release' | 'no_room' | 'owner_gone' | 'replicas_differ' | 'switching' | 'busy';
  readonly node: string | null;
  readonly text: string;
}

/** What a switch would do. */
export interface SwitchPlan {
  readonly from: ShownReplication;
  readonly to: ShownReplication;
  readonly documents: number;
  readonly open_conflicts: number;
  readonly pause_ms_max: number;
  readonly copies: readonly { readonly node: string; readonly bytes: number; readonly free_bytes: number | null }[];
  /** The nodes that give their replicas up. */
  readonly drops: readonly string[];
  /** What changes for the database's clients. */
  readonly promises: readonly { readonly code: string; readonly text: string }[];
  readonly hindrances: readonly SwitchHindrance[];
}

export interface SwitchProgress {
  readonly id: string;
  /** Writes wait while the database is `closed`. */
  readonly state: 'copying' | 'closed';
  readonly to: ShownReplication;
  /** In percent. */
  readonly progress: number;
  readonly changes_to_go: number | null;
  readonly tries: number;
  /** Why the last try was given up. */
  readonly setback: string | null;
  readonly hindrances: readonly SwitchHindrance[];
}

/** `deadlineMs` is for each request. `signal` ends the waiting, and the switch goes on. */
export interface SwitchOptions extends Call {
  /** Called a few times a second while the switch is under way, also when nothing has changed. */
  readonly onProgress?: ((progress: SwitchProgress) => void) | undefined;
}

/** The cluster with which a run begins, and the actions that change it. */

import type { FieldRules } from '../../src/core/document/merge/field-rules.ts';

export interface LabSetup {
  readonly strategy: 'single-leader' | 'multi-leader' | 'leaderless';
  readonly places: readonly LabParticipant[];
  /** The document of requests that name none. */
  readonly document: string;
  readonly settings: LabStrategySettings;
}

export interface LabParticipant {
  readonly name: string;
  /** A phone is a client with a replica of its own. */
  readonly kind: 'node' | 'client' | 'phone';
  /** Lines between different regions are long. */
  readonly region?: string;
}

/** Each strategy reads its own settings. */
export interface LabStrategySettings {
  readonly ack?: LabAckPolicy;
  readonly isAppointed?: boolean;
  /** The last node is no member at first, and asks to join once it runs. Logs are short, so it needs a snapshot. */
  readonly hasNewcomer?: boolean;
  /** By default every node copies from all others. */
  readonly topology?: 'all' | 'ring' | `star:${string}`;
  readonly resolver?: 'keep' | 'merge' | 'last-write-wins';
  /** Multi-leader only, with the resolver `merge`. The name of a field is the number of its line. */
  readonly fields?: FieldRules;
  readonly quorum?: LabQuorum;
  readonly preset?: 'dynamo' | 'voldemort';
  readonly hasHints?: boolean;
  /** Stand-ins count for R and W, whatever the preset says. */
  readonly isSloppy?: boolean;
  /** Leaderless replicas show their revision graphs. */
  readonly showsGraphs?: boolean;
  /** The strategy that the action `switch` gives the database. */
  readonly switchesTo?: 'single-leader';
  /** The actions `damage`, `check` and `repair` work. */
  readonly hasCheck?: boolean;
}

export interface LabQuorum {
  readonly n: number;
  readonly r: number;
  readonly w: number;
}

export type LabAckPolicy = 'async' | 'semi-sync' | 'sync';
export type LabReadConsistency = 'eventual' | 'session' | 'linearizable';

export type LabAction =
  | LabClientRequest
  /** `restart` starts a node, and kills it first if it runs. `promote` is for single-leader only. */
  | { readonly kind: 'kill' | 'restart' | 'pause' | 'resume' | 'promote'; readonly node: string }
  /** Begins the switch of the settings, if the node leads. */
  | { readonly kind: 'switch'; readonly node: string }
  /** The node's copy of the setup's document gets this value, and keeps its revision. */
  | { readonly kind: 'damage'; readonly node: string; readonly value: string }
  /** The node compares all replicas. `repair` then repairs the odd ones. */
  | { readonly kind: 'check' | 'repair'; readonly node: string }
  /** `isolate` cuts a place off from all nodes. Its clients still reach it. `rejoin` mends all its lines. */
  | { readonly kind: 'isolate' | 'rejoin'; readonly node: string }
  | { readonly kind: 'cut' | 'mend'; readonly from: string; readonly to: string; readonly isOneWay?: boolean }
  /** Each message from or to the place takes `ms` longer. 0 ends that. */
  | { readonly kind: 'slow'; readonly node: string; readonly ms: number }
  /** The wall clock is `ms` ahead, and timers run at `percent` of the true speed, by default 100. */
  | { readonly kind: 'skew'; readonly node: string; readonly ms: number; readonly percent?: number }
  /** Leaderless only. R and W count from now on. A database gets its N at creation, so the last N counts for the whole run. */
  | ({ readonly kind: 'quorum' } & LabQuorum)
  /** `begin` opens every run. `heal` ends all faults. `leave` ends the script. */
  | { readonly kind: 'begin' | 'heal' | 'leave' };

/** `client` asks `node`. A phone uses its own replica, whichever node is named. */
export type LabClientRequest = { readonly client: string; readonly node: string; readonly document?: string } & (
  | {
      readonly kind: 'write';
      readonly value: string;
      /** Single-leader only. */
      readonly ack?: LabAckPolicy;
      /** Multi-leader only: the line to replace, counted from 0. By default the value replaces all lines. */
      readonly line?: number;
    }
  | { readonly kind: 'read'; readonly consistency?: LabReadConsistency }
);

export interface TimedAction {
  /** Whole microseconds. The action follows everything else that happens at this time. */
  readonly at: number;
  readonly action: LabAction;
}

/** The choices of a person. Together with a story they give one run. */
export interface LabRunChoices {
  readonly seed: number;
  readonly actions: readonly TimedAction[];
  /** The run lasts at least until this time. It always outlasts the script and the last action. */
  readonly until?: number;
}

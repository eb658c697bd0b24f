/** The part of the laboratory that differs between strategies. A stage builds a cluster of the simulator, and translates it. */

import type { SimulatedClock } from '../../clock.ts';
import { calmDisk, type DiskCondition } from '../../disk.ts';
import type { SimulatedWorld } from '../../world.ts';
import type { LabClientResponse, NodeState } from '../happening.ts';
import type { LabRun } from '../run.ts';
import type { LabAckPolicy, LabClientRequest, LabParticipant, LabQuorum, LabSetup } from '../setup.ts';
import type { LabNetwork } from './lines.ts';
import type { LabEventRecorder } from './recorder.ts';

export interface StrategyStage {
  readonly messages: LabRun['messages'];
  /** The time in which the consequences of an action show. */
  readonly drainMs: number;
  start(): void;
  machine(name: string): LabMachine;
  /** Returns a new object, or undefined if the machine has no process. */
  look(name: string): Omit<NodeState, 'status'> | undefined;
  /** A request has arrived at its node. */
  serve(request: PendingLabRequest, reply: LabReplyCallback): void;
  promote?(name: string): void;
  switchStrategy?(name: string): void;
  damage?(name: string, document: string, text: string): void;
  check?(name: string, repairs: boolean): void;
}

export interface StageContext {
  readonly world: SimulatedWorld;
  readonly setup: LabSetup;
  readonly lines: LabNetwork;
  readonly recorder: LabEventRecorder;
}

/** A node or a phone. */
export interface LabMachine {
  readonly clock: SimulatedClock;
  start(): void;
  crash(): void;
  pause(): void;
  resume(): void;
}

export type PendingLabRequest = LabClientRequest & {
  /** The id of the happening with which the request began. */
  readonly asked: number;
  readonly document: string;
  readonly quorum?: LabQuorum;
  /** The highest position in the answers that the client has got. */
  readonly after?: number;
};

export type LabRequestResult = Pick<LabClientResponse, 'outcome'> &
  Partial<Pick<LabClientResponse, 'values' | 'copies'>> & { readonly position?: number };
export type LabReplyCallback = (result: LabRequestResult) => void;

/** Slow enough to be seen beside a message. */
export const visibleDisk: DiskCondition = { ...calmDisk, syncMsMin: 2, syncMsMax: 4 };

export function namesOf({ places }: LabSetup, ...kinds: readonly LabParticipant['kind'][]): string[] {
  return places.filter(({ kind }) => kinds.includes(kind)).map(({ name }) => name);
}

/** The policy of a write under a single leader. Other requests have none. */
export function ackOf({ settings, strategy }: LabSetup, request: LabClientRequest): LabAckPolicy | undefined {
  if (strategy !== 'single-leader' || request.kind !== 'write') return undefined;
  return request.ack ?? settings.ack ?? 'semi-sync';
}

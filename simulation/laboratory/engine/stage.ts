/** The part of the laboratory that differs between strategies. A stage builds a cluster of the simulator, and translates it. */

import type { SimulatedClock } from '../../clock.ts';
import { calmDisk, type DiskCondition } from '../../disk.ts';
import type { World } from '../../world.ts';
import type { NodeState, Told } from '../happening.ts';
import type { Run } from '../run.ts';
import type { Ack, Place, Quorum, Request, Setup } from '../setup.ts';
import type { Lines } from './lines.ts';
import type { Recorder } from './recorder.ts';

export interface Stage {
  readonly messages: Run['messages'];
  /** The time in which the consequences of an action show. */
  readonly settlingMs: number;
  start(): void;
  machine(name: string): Machine;
  /** Returns a new object, or undefined if the machine has no process. */
  look(name: string): Omit<NodeState, 'status'> | undefined;
  /** A request has arrived at its node. */
  serve(request: Asked, reply: Reply): void;
  promote?(name: string): void;
  switchStrategy?(name: string): void;
}

export interface Surroundings {
  readonly world: World;
  readonly setup: Setup;
  readonly lines: Lines;
  readonly recorder: Recorder;
}

/** A node or a phone. */
export interface Machine {
  readonly clock: SimulatedClock;
  start(): void;
  crash(): void;
  pause(): void;
  resume(): void;
}

export type Asked = Request & {
  /** The id of the happening with which the request began. */
  readonly asked: number;
  readonly document: string;
  readonly quorum?: Quorum;
  /** The highest position in the answers that the client has got. */
  readonly after?: number;
};

export type Result = Pick<Told, 'outcome'> & Partial<Pick<Told, 'values' | 'copies'>> & { readonly position?: number };
export type Reply = (result: Result) => void;

/** Slow enough to be seen beside a message. */
export const visibleDisk: DiskCondition = { ...calmDisk, syncMsMin: 2, syncMsMax: 4 };

export function namesOf({ places }: Setup, ...kinds: readonly Place['kind'][]): string[] {
  return places.filter(({ kind }) => kinds.includes(kind)).map(({ name }) => name);
}

/** The policy of a write under a single leader. Other requests have none. */
export function ackOf({ settings, strategy }: Setup, request: Request): Ack | undefined {
  if (strategy !== 'single-leader' || request.kind !== 'write') return undefined;
  return request.ack ?? settings.ack ?? 'semi-sync';
}

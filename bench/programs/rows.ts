/** The lines of the part `programs`: each work with many callers and with one, beside MongoDB and PostgreSQL. */

import type { RowDefinition } from '../rows.ts';
import { allWorks, type Work, workTitles } from './works.ts';

export const manyCallers = 32;
const peers = ['mongodb', 'postgres'] as const;
type Peer = (typeof peers)[number];
export type ProgramSystem = 'tercet' | Peer;
export type ProgramRowId = `programs-${Work}-${number}-${Peer}`;

export interface ProgramMeasurement {
  readonly work: Work;
  readonly callers: number;
}

export const programMeasurements: readonly ProgramMeasurement[] = [manyCallers, 1].flatMap((callers) =>
  allWorks.filter((work) => !work.endsWith('-session') || callers === 1).map((work) => ({ work, callers })),
);

/** Tercet has a second way to do these works. Both ways stand beside the one figure of a peer. */
const peerWorks: Partial<Record<Work, Work>> = { 'get-session': 'get', 'find-session': 'find', update: 'raise' };

const idOf = ({ callers, work }: ProgramMeasurement, peer: Peer): ProgramRowId => `programs-${work}-${callers}-${peer}`;

/** The peers' reads are not linearizable, so a lone read is judged at `session`. */
function aimsOf({ callers, work }: ProgramMeasurement): Partial<Record<Peer, number>> {
  if (work === 'update' || ((work === 'get' || work === 'find') && callers === 1)) return {};
  return callers === 1 ? { mongodb: 1 } : { mongodb: 2, postgres: 0.7 };
}

export const programRows: ReadonlyMap<ProgramRowId, RowDefinition> = new Map(
  programMeasurements.flatMap((measurement) =>
    peers.map((beside): [ProgramRowId, RowDefinition] => {
      const { callers, work } = measurement;
      const title = `${callers === 1 ? 'one caller' : `${callers} callers`}: ${workTitles[work]}`;
      const atLeast = aimsOf(measurement)[beside];
      const aim = atLeast ? ({ target: { kind: 'times_peer', atLeast } } as const) : {};
      return [idOf(measurement, beside), { title, unit: 'calls/s', beside, ...aim }];
    }),
  ),
);

/** The rows of the chosen works that show this measurement of a system. Without a row, the measurement is not made. */
export function programRowsOf(
  system: ProgramSystem,
  measurement: ProgramMeasurement,
  chosen = allWorks,
): readonly ProgramRowId[] {
  if (system === 'tercet') return chosen.includes(measurement.work) ? peers.map((peer) => idOf(measurement, peer)) : [];
  return chosen
    .filter((work) => (peerWorks[work] ?? work) === measurement.work)
    .map((work) => idOf({ ...measurement, work }, system))
    .filter((id) => programRows.has(id));
}

/** The ground below the figures: regions, and the lines between places with their cuts. */

import type { ClusterState } from '../../../simulation/laboratory/run.ts';
import type { Place } from '../../../simulation/laboratory/setup.ts';
import type { Arrow } from '../../diagram/chart.ts';
import { between } from '../../diagram/plane.ts';
import { nameOf } from '../experiment/names.ts';
import { type Boxes, routeOf } from './routes.ts';
import { facingRegions } from './seats.ts';

export type Faults = Pick<ClusterState, 'cuts' | 'slowMs'>;

interface Wire {
  readonly from: string;
  readonly to: string;
  readonly isOfClient: boolean;
}

/** All nodes are joined. A person has lines only to the nodes that the person uses in this run. */
export function wiresOf(places: readonly Place[], arrows: readonly Arrow[]): Wire[] {
  const isUsed = (...names: string[]) =>
    arrows.some(({ from, to }) => from !== to && names.includes(from) && names.includes(to));
  return places.flatMap((one, index) =>
    places
      .slice(index + 1)
      .filter((other) => (one.kind === 'node' && other.kind === 'node') || isUsed(one.name, other.name))
      .map((other) => ({
        from: one.name,
        to: other.name,
        isOfClient: [one.kind, other.kind].includes('client'),
      })),
  );
}

interface WiresProps {
  readonly places: readonly Place[];
  readonly wires: readonly Wire[];
  readonly boxes: Boxes;
  readonly faults: Faults;
}

export function Wires({ places, wires, boxes, faults }: WiresProps) {
  return (
    <svg class="lab-wires" aria-hidden="true">
      {facingRegions(places).map((name, side) => (
        <Region key={name} name={name} middle={side === 0 ? 23.5 : 76.5} />
      ))}
      {wires.map((wire) => (
        <Line key={wire} wire={wire} boxes={boxes} faults={faults} />
      ))}
    </svg>
  );
}

function Region({ name, middle }: { name: string; middle: number }) {
  return (
    <g class="lab-region">
      <rect x={`${middle - 22.5}%`} y="2%" width="45%" height="96%" rx={18} />
      <text x={`${middle}%`} y="2%" dy={15}>
        {nameOf(name)}
      </text>
    </g>
  );
}

function Line({ wire, boxes, faults }: { wire: Wire; boxes: Boxes; faults: Faults }) {
  const ends = [wire.from, wire.to];
  const cuts = faults.cuts.filter(({ from, to }) => ends.includes(from) && ends.includes(to));
  const [start, end] = routeOf(boxes, cuts[0] ?? wire);
  const { x, y } = between(start, end, 0.5);
  const degrees = (Math.atan2(end.y - start.y, end.x - start.x) * 180) / Math.PI;
  const isSlow = ends.some((name) => faults.slowMs[name]);
  return (
    <g class="lab-wire" data-client={wire.isOfClient} data-slow={isSlow} data-cuts={cuts.length}>
      <line x1={start.x} y1={start.y} x2={end.x} y2={end.y} />
      {cuts.length > 0 && (
        <g transform={`translate(${x} ${y})`}>
          <circle r={11} />
          {cuts.length === 1 ? (
            <path d="M-6 0h8m-4 -4l4 4l-4 4M5 -5v10" transform={`rotate(${degrees})`} />
          ) : (
            <path d="M-4 -4l8 8m0 -8l-8 8" />
          )}
        </g>
      )}
    </g>
  );
}

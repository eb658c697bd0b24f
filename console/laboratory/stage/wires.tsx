/** The ground below the figures: regions, and the lines between places with their cuts. */

import type { ClusterState } from '../../../simulation/laboratory/run.ts';
import type { LabParticipant } from '../../../simulation/laboratory/setup.ts';
import type { Arrow } from '../../diagram/chart.ts';
import { nameOf } from '../experiment/names.ts';
import { placeCutSymbols, type Route, type Routes, type Spot } from './routes.ts';
import { facingRegions } from './seats.ts';

export type Faults = Pick<ClusterState, 'cuts' | 'slowMs' | 'nodes'>;

interface Wire {
  readonly from: string;
  readonly to: string;
  readonly isOfClient: boolean;
}

/** All nodes are joined. A person has lines only to the nodes that the person uses in this run. */
export function wiresOf(places: readonly LabParticipant[], arrows: readonly Arrow[]): Wire[] {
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
  readonly places: readonly LabParticipant[];
  readonly wires: readonly Wire[];
  readonly routes: Routes;
  readonly faults: Faults;
}

export function Wires({ places, wires, routes, faults }: WiresProps) {
  const lines = wires.map((wire) => {
    const ends = [wire.from, wire.to];
    const cuts = faults.cuts.filter(({ from, to }) => ends.includes(from) && ends.includes(to));
    return { wire, cuts, route: routes(cuts[0] ?? wire) };
  });
  const cutSymbols = placeCutSymbols(
    lines.filter(({ cuts }) => cuts.length > 0).map(({ route }) => route),
    lines.map(({ route }) => route),
  );
  return (
    <svg class="lab-wires" aria-hidden="true">
      {facingRegions(places).map((name, side) => (
        <Region key={name} name={name} middle={side === 0 ? 23.5 : 76.5} />
      ))}
      {lines.map((line) => (
        <Line key={line.wire} {...line} cutSymbol={cutSymbols.get(line.route)} faults={faults} />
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

interface LineProps {
  readonly wire: Wire;
  readonly route: Route;
  readonly cuts: Faults['cuts'];
  readonly cutSymbol: Spot | undefined;
  readonly faults: Faults;
}

function Line({ wire, route, cuts, cutSymbol, faults }: LineProps) {
  const ends = [wire.from, wire.to];
  const isSlow = ends.some((name) => faults.slowMs[name]);
  const [ofFrom, ofTo] = ends.map((name) => faults.nodes[name]?.sources);
  const isIdle = ofFrom && ofTo && !ofFrom.includes(wire.to) && !ofTo.includes(wire.from);
  return (
    <g class="lab-wire" data-idle={isIdle} data-client={wire.isOfClient} data-slow={isSlow} data-cuts={cuts.length}>
      <polyline points={route.map(({ x, y }) => `${x},${y}`).join(' ')} />
      {cutSymbol && (
        <g transform={`translate(${cutSymbol.x} ${cutSymbol.y})`}>
          <circle r={11} />
          {cuts.length === 1 ? (
            <path d="M-6 0h8m-4 -4l4 4l-4 4M5 -5v10" transform={`rotate(${(cutSymbol.angle * 180) / Math.PI})`} />
          ) : (
            <path d="M-4 -4l8 8m0 -8l-8 8" />
          )}
        </g>
      )}
    </g>
  );
}

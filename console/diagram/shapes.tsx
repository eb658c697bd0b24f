/** The lanes, bands, arrows and marks of the diagram. */

import { bandLabelBox } from './captions.ts';
import type { Arrow, Band, Chart, Lane, Mark } from './chart.ts';
import { epochClass } from './epochs.ts';
import { between, type Plane, type Point, textWidth } from './plane.ts';

const line = (from: Point, to: Point) => `M${from.x} ${from.y}L${to.x} ${to.y}`;

interface LaneProps {
  readonly plane: Plane;
  readonly lane: Lane;
  readonly chart: Chart;
}

const laneClass = ({ isPerson }: Lane) => `st-lane ${isPerson ? 'st-person' : ''}`;

export function LaneShape({ plane, lane, chart }: LaneProps) {
  const [start, end] = [plane.point(lane.name, chart.from), plane.point(lane.name, chart.to)];
  return <path class={laneClass(lane)} d={line(start, end)} />;
}

export function LaneName({ plane, lane, chart }: LaneProps) {
  const start = plane.point(lane.name, chart.from);
  const widthMax = plane.isDown ? plane.across(chart).width / chart.lanes.length - 4 : start.x - 16;
  const place = plane.isDown ? { x: start.x, y: start.y - 24 } : { x: start.x - 12, y: start.y };
  const squeezed = textWidth(lane.label) * 1.1 > widthMax && { textLength: widthMax };
  return (
    <text class={laneClass(lane)} {...place} {...squeezed} lengthAdjust="spacingAndGlyphs">
      {lane.label}
    </text>
  );
}

const bandWidths = { leads: 14, holds: 14, follows: 4, waits: 6, off: 14, cut: 20 };

/** The ground of a band lies below the arrows, and its label above them. */
export function BandShape({ plane, band, layer }: { plane: Plane; band: Band; layer: 'ground' | 'label' }) {
  const [from, to] = [plane.point(band.lane, band.from), plane.point(band.lane, band.to)];
  const length = to.x - from.x + to.y - from.y;
  const width = bandWidths[band.kind];
  const label = band.label ?? '';
  if (layer === 'label' && !bandLabelBox(plane, band)) return null;
  return (
    <g
      class={`st-band st-${band.kind} ${epochClass(band.epoch)}`}
      transform={`translate(${from.x} ${from.y}) rotate(${plane.isDown ? 90 : 0})`}
    >
      <title>{label}</title>
      {layer === 'label' ? (
        <text x={8}>{label}</text>
      ) : (
        <rect y={-width / 2} width={Math.max(0, length)} height={width} rx={3} />
      )}
    </g>
  );
}

export function EventShape({ plane, event, isCause }: { plane: Plane; event: Arrow | Mark; isCause: boolean }) {
  return (
    <g class={`st-event st-${event.weight ?? 'plain'} ${isCause ? 'st-cause' : ''}`} data-event={event.id}>
      <title>{event.label}</title>
      {'lane' in event ? markShape(plane, event) : arrowShape(plane, event)}
    </g>
  );
}

function markShape(plane: Plane, { lane, at }: Mark) {
  if (lane === '') {
    const { x, y, width, height } = plane.across({ from: at, to: at });
    return <path stroke-dasharray="2 3" d={`M${x} ${y}l${width} ${height}`} />;
  }
  const { x, y } = plane.point(lane, at);
  return <path class="st-mark" d={`M${x} ${y - 6}l6 6l-6 6l-6 -6z`} />;
}

/** Computed, because the browser would visit a transform of each arrow in every frame. */
function head(from: Point, to: Point): string {
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const barbs = [angle - 0.38, angle + 0.38].map(
    (barbAngle) => `${to.x - 5.5 * Math.cos(barbAngle)} ${to.y - 5.5 * Math.sin(barbAngle)}`,
  );
  return `M${to.x} ${to.y}L${barbs.join('L')}z`;
}

function arrowShape(plane: Plane, arrow: Arrow) {
  const from = plane.point(arrow.from, arrow.at);
  const to = between(from, plane.point(arrow.to, arrow.endsAt), arrow.isLost ? 0.6 : 1);

  return (
    <>
      <path class="st-reach" d={line(from, to)} />
      <path d={line(from, to) + (arrow.isLost ? '' : head(from, to))} />
      {arrow.isLost && <path class="st-loss" d={`M${to.x - 3} ${to.y - 3}l6 6m0 -6l-6 6`} />}
    </>
  );
}

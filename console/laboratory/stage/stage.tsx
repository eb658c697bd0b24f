/**
 * The stage has three layers: wires as SVG, figures as HTML that a screen reader can read, and messages on a canvas.
 * The browser lays the figures out on a floor of fixed width. The other layers follow their boxes, and the floor is scaled to fit.
 */

import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { LabParticipant } from '../../../simulation/laboratory/setup.ts';
import type { Box } from '../../diagram/plane.ts';
import { useSize } from '../../diagram/size.ts';
import type { Player } from '../theatre/player.ts';
import { isStacked } from './media.ts';
import { Messages } from './messages.tsx';
import { type Boxes, routesOf } from './routes.ts';
import { facingRegions, seatsOf } from './seats.ts';
import { type Faults, Wires, wiresOf } from './wires.tsx';
import './stage.css';

interface StageProps {
  readonly player: Player;
  readonly places: readonly LabParticipant[];
  readonly faults?: Faults;
  readonly figure: (place: LabParticipant) => ComponentChildren;
}

const stackedZoomMin = 0.8;

export function Stage({ player, places, figure, faults = { cuts: [], slowMs: {}, nodes: {} } }: StageProps) {
  const frame = useRef<HTMLDivElement>(null);
  const floor = useRef<HTMLDivElement>(null);
  const viewport = useSize(frame);
  const [{ boxes, taken, height }, setLayout] = useState<Layout>({ boxes: new Map(), taken: [], height: 0 });
  const { arrows } = player.chart.value;
  // The floor only grows during a run. Otherwise the zoom would follow each answer that comes and goes.
  const tallest = useMemo(() => ({ height: 0 }), [viewport.width, innerHeight, arrows]);
  useLayoutEffect(() => {
    const next = measure(floor.current!);
    tallest.height = next.height;
    if (JSON.stringify([next.height, next.taken, ...next.boxes]) !== JSON.stringify([height, taken, ...boxes]))
      setLayout(next);
  });

  const wires = useMemo(() => wiresOf(places, arrows), [places, arrows]);
  const { isNarrow, width, minHeight, zoom } = fit(viewport, height);
  const routes = useMemo(() => routesOf(boxes, width), [boxes, width]);
  const isMeasured = height > 0 && zoom > 0;
  return (
    <div
      class="lab-stage"
      ref={frame}
      style={{ height: isStacked.value ? `${Math.round(height * zoom)}px` : undefined }}
    >
      <div
        class="lab-floor"
        ref={floor}
        data-narrow={isNarrow}
        data-regions={facingRegions(places).length}
        style={{ width: `${width}px`, minHeight: `${Math.max(minHeight, tallest.height)}px`, scale: String(zoom) }}
      >
        {isMeasured && <Wires places={places} wires={wires} routes={routes} faults={faults} />}
        {seatsOf(places, isNarrow).map(({ place, row, x, width }) => (
          <div
            key={place.name}
            class="lab-seat"
            data-place={place.name}
            style={{ gridRow: String(row + 1), width: `${width}%`, left: `${x - width / 2}%` }}
          >
            {figure(place)}
          </div>
        ))}
      </div>
      {isMeasured && (
        <Messages
          player={player}
          routes={routes}
          taken={taken}
          floor={{ width, height }}
          viewport={viewport}
          zoom={zoom}
          isTerse={isNarrow}
        />
      )}
    </div>
  );
}

/** The width and the zoom at which a floor of this height fits the room. */
function fit(viewport: { width: number; height: number }, height: number) {
  const isNarrow = viewport.width < 600;
  const width = isNarrow ? 390 : 1_000;
  // On a phone the beginning of the chapter should show below the stage.
  const heightMax = isStacked.value ? Math.max(innerHeight - 330, height * stackedZoomMin) : viewport.height;
  const zoom = Math.min(viewport.width / width, heightMax / height);
  const minHeight = isNarrow || isStacked.value ? 300 : Math.min(450, Math.floor((heightMax * width) / viewport.width));
  return { isNarrow, width, minHeight, zoom };
}

interface Layout {
  readonly boxes: Boxes;
  readonly taken: readonly Box[];
  readonly height: number;
}

/** Wires end at the element of a figure that has `data-plug`. */
function measure(floor: HTMLElement): Layout {
  const seatOf = (part: HTMLElement) => part.closest<HTMLElement>('.lab-seat')!;
  const boxOf = (part: HTMLElement): Box => ({
    x: seatOf(part).offsetLeft + part.offsetLeft,
    y: seatOf(part).offsetTop + part.offsetTop,
    width: part.offsetWidth,
    height: part.offsetHeight,
  });
  const all = (selector: string) => [...floor.querySelectorAll<HTMLElement>(selector)];
  const namesOfRegions = { x: 0, y: 0, width: floor.offsetWidth, height: 36 };
  return {
    boxes: new Map(all('[data-plug]').map((plug) => [seatOf(plug).dataset.place!, boxOf(plug)])),
    taken: [...all('[data-plug], .lab-bubble').map(boxOf), ...(floor.dataset.regions === '2' ? [namesOfRegions] : [])],
    height: floor.offsetHeight,
  };
}

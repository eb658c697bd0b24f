/** The space-time diagram: a lane for each node and person, and a line for each message. */

import type { ComponentChildren } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { bandLabelBox, eventCaption, personMarkBoxes, placeCaptions, timeCaptions } from './captions.ts';
import { type Chart, causesOf } from './chart.ts';
import { planeOf } from './plane.ts';
import { linearScale, type Scale } from './scale.ts';
import { BandShape, EventShape, LaneName, LaneShape } from './shapes.tsx';
import { useSize } from './size.ts';
import './space-time.css';

interface SpaceTimeProps {
  readonly chart: Chart;
  /** The diagram is one picture to a screen reader. The page offers the same events as a list. */
  readonly label: string;
  readonly scale?: Scale;
  /** The event whose causes stand out. */
  readonly chosen?: number | undefined;
  readonly onChoose?: (id: number) => void;
  /** Takes the time of a click beside the events. */
  readonly onSeek?: (at: number) => void;
  /** Leaves room for words, and names every event that it can. */
  readonly labelled?: boolean;
  /** Later events and folds get no words, which would stand out from under a cover. */
  readonly namedUntil?: number | undefined;
  /** Elements that lie exactly over the axis of time, such as a cursor. */
  readonly children?: ComponentChildren;
}

export function SpaceTime(props: SpaceTimeProps) {
  const frame = useRef<HTMLDivElement>(null);
  const { width } = useSize(frame);
  return (
    <div class="space-time" ref={frame}>
      {width > 0 && <Drawing {...props} width={width} />}
    </div>
  );
}

function Drawing(props: SpaceTimeProps & { readonly width: number }) {
  const { chart, chosen, labelled, width, namedUntil = Infinity, scale = linearScale(chart) } = props;
  const laneGap = labelled ? 60 : Math.max(18, Math.min(36, (innerHeight * 0.18) / chart.lanes.length));
  const plane = planeOf(chart, scale, { width, laneGap });
  const track = plane.across(chart);
  const causes = useMemo(() => new Set(causesOf(chart, chosen)), [chart, chosen]);
  const events = [...chart.arrows, ...chart.marks].filter(
    (event) => event.at >= chart.from && (event.weight !== 'quiet' || causes.has(event)),
  );
  const named = events
    .filter((event) => labelled || ('lane' in event && event.weight === 'strong'))
    .filter(({ at }) => at <= namedUntil)
    .sort((left, right) => Number(causes.has(right)) - Number(causes.has(left)));
  const captions = placeCaptions(
    plane,
    [...timeCaptions(plane, chart, scale, namedUntil), ...named.map((event) => eventCaption(plane, event))],
    [...chart.bands.flatMap((band) => bandLabelBox(plane, band) ?? []), ...personMarkBoxes(plane, chart)],
  );

  function point({ target, offsetX, offsetY }: PointerEvent) {
    const id = (target as Element).closest('[data-event]')?.getAttribute('data-event');
    if (id) return props.onChoose?.(Number(id));
    const share = plane.isDown ? (offsetY - track.y) / track.height : (offsetX - track.x) / track.width;
    props.onSeek?.(scale.timeOf(share));
  }

  return (
    <div class={plane.isDown ? 'st-down' : 'st-right'}>
      <svg class="st-names" aria-hidden="true" width={width} height={plane.isDown ? 28 : plane.height}>
        {chart.lanes.map((lane) => (
          <LaneName key={lane.name} plane={plane} lane={lane} chart={chart} />
        ))}
      </svg>
      <svg role="img" aria-label={props.label} width={width} height={plane.height} onPointerUp={point}>
        {scale.folds.map((fold) => (
          <rect key={fold.from} class="st-fold" {...plane.across(fold)} />
        ))}
        {chart.lanes.map((lane) => (
          <LaneShape key={lane.name} plane={plane} lane={lane} chart={chart} />
        ))}
        {chart.bands.map((band) => (
          <BandShape key={band} plane={plane} band={band} layer="ground" />
        ))}
        <g class={causes.size > 0 ? 'st-explaining' : ''}>
          {events.map((event) => (
            <EventShape key={event.id} plane={plane} event={event} isCause={causes.has(event)} />
          ))}
        </g>
        {chart.bands.map((band) => (
          <BandShape key={band} plane={plane} band={band} layer="label" />
        ))}
        {captions.map(({ text, kind, x, y, width, height }) => (
          <text key={`${x} ${y}`} class={`st-caption st-of-${kind}`} x={x + width / 2} y={y + height / 2}>
            {text}
          </text>
        ))}
      </svg>
      <div
        class="st-track"
        style={{ left: `${track.x}px`, top: `${track.y}px`, width: `${track.width}px`, height: `${track.height}px` }}
      >
        {props.children}
      </div>
    </div>
  );
}

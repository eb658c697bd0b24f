/** The words in the diagram. Each takes the first free place near its subject, and a word without a place is left out. */

import type { Arrow, Chart, Mark } from './chart.ts';
import { type Box, between, overlaps, type Plane, type Point, shortened, textWidth } from './plane.ts';
import { durationText, type Scale } from './scale.ts';

interface Caption {
  readonly text: string;
  readonly kind: 'time' | 'event';
  readonly places: readonly Point[];
}

const lettersMax = 32;

export function placeCaptions(plane: Plane, captions: readonly Caption[]): (Caption & Box)[] {
  const placed: (Caption & Box)[] = [];
  // Words keep off the names of the lanes.
  const leftMin = plane.isDown ? 0 : plane.timeStart - 8;
  for (const caption of captions) {
    const width = textWidth(caption.text) + 6;
    const free = caption.places
      .map(({ x, y }) => {
        const left = Math.max(leftMin, Math.min(plane.width - width, x - width / 2));
        return { x: left, y: y - 6, width, height: 12 };
      })
      .find((box) => !placed.some((other) => overlaps(box, other)));
    if (free) placed.push({ ...caption, ...free });
  }
  return placed;
}

export function eventCaption(plane: Plane, event: Arrow | Mark): Caption {
  const caption = { text: shortened(event.label, lettersMax), kind: 'event' } as const;
  if ('lane' in event) {
    const { x, y } = plane.point(event.lane, event.at);
    // The words stand before their mark, where the cursor has uncovered them, and on the side that has fewer lines.
    const before = plane.isDown ? x : x - textWidth(caption.text) / 2;
    const shifts = !plane.isDown && y > plane.height / 2 ? [14, -14] : [-14, 14];
    return { ...caption, places: shifts.map((shift) => ({ x: before, y: y + shift })) };
  }
  const [from, to] = [plane.point(event.from, event.at), plane.point(event.to, event.endsAt)];
  return { ...caption, places: [0.5, 0.75, 0.25].map((part) => between(from, to, part)) };
}

/** The lengths of the folds until a time, the longest first. A plus tells them from the times that an axis without folds shows. */
export function timeCaptions(plane: Plane, chart: Chart, scale: Scale, until: number): Caption[] {
  const sign = scale.folds.length > 0 ? '+' : '';
  const ticks = [0, 0.25, 0.5, 0.75, 1].map(scale.timeOf);
  const stretches =
    scale.folds.length > 0
      ? scale.folds.map((fold) => ({ ...fold, length: fold.to - fold.from }))
      : ticks.map((at) => ({ from: at, to: at, length: at - chart.from }));
  return stretches
    .filter(({ to }) => to <= until)
    .sort((left, right) => right.length - left.length)
    .map((stretch) => {
      const { x, y, width, height } = plane.across(stretch);
      const place = plane.isDown ? { x: x / 2, y: y + height / 2 } : { x: x + width / 2, y: y + height + 9 };
      return { text: sign + durationText(stretch.length), kind: 'time', places: [place] };
    });
}
